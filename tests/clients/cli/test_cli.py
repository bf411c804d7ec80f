"""zk-cli does what upstream's zkCli.sh does: the same lines, each to an empty server of its own, print the same and exit alike."""

import difflib
import json
import os
import re
import subprocess
from pathlib import Path

import pytest
from zkharness import java, servers
from zkharness.ports import free_port

RUN_TIMEOUT_S = 120
QUIET = Path(__file__).with_name("logback.xml")
# Lines that must differ: the address, the welcome, and events, which upstream prints from another thread.
OWN = re.compile(r"(Connecting to|Welcome to|JLine support|WATCHER::|WatchedEvent) ?.*")
DATE = re.compile(r"(?<=time = )[A-Z][a-z]{2} [A-Z][a-z]{2} \d\d \d\d:\d\d:\d\d [A-Z0-9+-]+ \d{4}$", re.M)
SESSION = re.compile(r"(?<=ephemeralOwner = )0x[0-9a-f]{4,}")


def ours(address):
    return [servers.binary("zk-cli"), "-server", address]


def upstream(address):
    return [*java.JVM, "-cp", java.class_path(), f"-Dlogback.configurationFile={QUIET}", "org.apache.zookeeper.ZooKeeperMain", "-server", address]


@pytest.fixture
def addresses(tmp_path):
    """An empty server for each of the two shells."""
    made = [servers.Member(tmp_path / name, servers.implementation()) for name in ("upstream", "ours")]
    for member in made:
        member.launch()
    yield [member.wait_ready().address for member in made]
    for member in made:
        member.kill()


def shown(text):
    """The part of the output that must be equal."""
    lines = [line for line in text.splitlines() if line and not OWN.fullmatch(line)]
    return SESSION.sub("SESSION", DATE.sub("DATE", "\n".join(lines))).splitlines()


def run(command, script=""):
    return subprocess.run(command, input=script, capture_output=True, text=True, timeout=RUN_TIMEOUT_S, env={**os.environ, "TZ": "UTC"})


def assert_same_lines(addresses, script):
    expected, found = run(upstream(addresses[0]), script), run(ours(addresses[1]), script)
    wanted, got = ([f"out {line}" for line in shown(done.stdout)] + [f"err {line}" for line in shown(done.stderr)] for done in (expected, found))
    difference = "\n".join(difflib.unified_diff(wanted, got, "upstream", "ours", lineterm="", n=1))
    assert not difference, difference
    assert found.returncode == expected.returncode


NODES = """\
ls /
create /a
create /a "some data"
create /a/b 'other data' world:anyone:cdrwa
create /a/c
create -s /a/s- x
create -e /a/e x
create -c /a/container
create -t 100000 /a/ttl x
create -s -t 100000 /a/ttl- x
create -e /a/e/below
create /no/parent
create -s -c /a/x
create -e -t 5 /a/x
create -t 0 /a/x
create wrong
create /a/
create /a//b
ls /a
ls -s /a
ls -R /
ls /none
stat /a
stat /none
get /a
get -s /a/b
get -b /a/b
get -x /a/b
get /none
set /a new
set -s /a newer
set -v 1 /a x
set -v 2 /a x
set -b /a eHl6
get /a
set -s -v 3 /a "0123456789 and so on, over a line"
get -x /a
delete -v 9 /a/b
delete -v 0 /a/b
delete /a
delete /none
getAllChildrenNumber /a
getEphemerals
getEphemerals /a
deleteall /a
deleteall /a
ls /
"""


def test_nodes_are_read_and_written_with_the_same_output(addresses):
    assert_same_lines(addresses, NODES)


ACCESS = """\
create /a
getAcl /a
getAcl -s /a
setAcl -s /a world:anyone:cdrwa,ip:127.0.0.1:r
setAcl -v 7 /a world:anyone:r
setAcl /a world:anyone:cdrwxa
getAcl /a
create /t
create /t/u
create /t/u/v
setAcl -R /t world:anyone:cdra
getAcl /t/u/v
addauth digest user:pass
whoami
create /mine x auth::rw
getAcl /mine
setAcl /t/u auth::r
delete /mine
sync /a
sync /none
config
config -s
setquota -n 2 /t
listquota /t
setquota -B 100 /t
listquota /t
setquota -n 5 /t/u
setquota -n 5 /none
setquota -n 0 /a
delquota -n /t
listquota /t
delquota /t
listquota /t
delquota /t
ls -R /zookeeper
history
redo 0
redo 99
printwatches
printwatches off
printwatches
get /none
"""


def test_access_quotas_and_the_shell_itself_give_the_same_output(addresses):
    assert_same_lines(addresses, ACCESS)


WATCHES = """\
create /a
ls -w /
get -w /a
stat -w /b
ls -w /a
set /a x
create /b
create /a/c
get -w /a
removewatches /a -d
removewatches /a
addWatch /p
create /p
create /p/q
set /p/q x
removewatches /p -r
addWatch -m PERSISTENT /p
set /p y
delete /p/q
ls -R -w /p
deleteall /p
"""


def events(command):
    """The events that a shell prints; it is told to leave once the last one is there."""
    shell = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    try:
        shell.stdin.write(WATCHES + "create /end\nget -w /end\nset /end x\n")
        shell.stdin.flush()
        found = []
        for line in shell.stdout:
            if line.startswith("WatchedEvent"):
                found.append(line.rstrip())
                if " path:/end " in line:
                    return found
        raise AssertionError(f"the shell ended early, after {found}")
    finally:
        shell.kill()
        shell.wait()


def test_watches_give_the_same_events(addresses):
    expected, found = events(upstream(addresses[0])), events(ours(addresses[1]))
    # Events of one transaction, and those of several watches that go together, have no order of their own.
    assert sorted(found) == sorted(expected)


@pytest.mark.parametrize("words", [["ls", "/"], ["get", "/none"], ["nonsense"], ["ls", "-z", "/"], ["set", "/"], ["create", "/a", "b c"]], ids=" ".join)
@pytest.mark.full
def test_one_command_exits_with_the_same_code(addresses, words):
    expected, found = run([*upstream(addresses[0]), *words]), run([*ours(addresses[1]), *words])
    assert (found.returncode, shown(found.stdout)) == (expected.returncode, shown(expected.stdout))


@pytest.mark.parametrize("script", ("get /nope\nquit\n", "nonsense\nquit\n", "get /nope\nls /\nquit\n"))
@pytest.mark.full
def test_a_script_exits_with_the_same_code(addresses, script):
    """Fault: `quit` made the exit code 0."""
    assert run(ours(addresses[1]), script).returncode == run(upstream(addresses[0]), script).returncode


def test_a_shell_that_leaves_while_it_connects_ends(standalone):
    """Fault: the shell kept the session alive for ever, because it closed the connection before that existed."""
    for _ in range(20):
        assert run([*ours(standalone.address), "nonsense"]).returncode == 127


def answer(address, *words):
    done = run([*ours(address), "--output", "json", *words])
    return done.returncode, json.loads(done.stdout)


def test_json_has_one_object_a_command(standalone):
    address = standalone.address
    assert answer(address, "create", "/j", "text") == (0, {"created": "/j"})
    code, found = answer(address, "get", "-s", "/j")
    assert (code, found["data"], found["stat"]["dataLength"]) == (0, "text", 4)
    assert answer(address, "get", "/none") == (1, {"error": "NoNode", "message": "Node does not exist: /none"})
    assert answer(address, "getAcl", "/j") == (0, {"acl": [{"scheme": "world", "id": "anyone", "perms": "cdrwa"}]})
    done = run([*ours(address), "--output", "json"], "ls /j\nls -R /j\nnonsense\n")
    assert [json.loads(line) for line in done.stdout.splitlines()] == [
        {"children": []},
        {"paths": ["/j"]},
        {"error": "CommandNotFound", "message": "Command not found: nonsense"},
    ]
    assert done.returncode == 127


def test_below_a_chroot_paths_begin_there(standalone):
    run(ours(standalone.address), "create /top\ncreate /top/app\n")
    done = run(ours(f"{standalone.address}/top/app"), "create /x 1\nls -R /\nget /x\nsetquota -n 9 /x\nlistquota /x\ngetEphemerals\n")
    assert "/x\n1\n" in done.stdout and "Output quota for /x count=9" in done.stdout, done.stdout + done.stderr
    assert "/zookeeper/quota/top/app/x/zookeeper_limits" in run(ours(standalone.address), "ls -R /zookeeper\n").stdout


def test_a_session_goes_on_at_the_next_server_with_its_watches(ensemble):
    """An ephemeral node, an identity and a watch outlive the server that the shell was connected to."""
    by_port = {member.port: member for member in ensemble.members}
    shell = subprocess.Popen(ours(ensemble.hosts), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    lost = None

    def wait_for(text):
        for line in shell.stdout:
            if text in line:
                return line
        raise AssertionError(f"the shell ended before {text!r}")

    def say(*lines):
        shell.stdin.write("".join(f"{line}\n" for line in lines))
        shell.stdin.flush()

    try:
        say("addauth digest u:p", "create -e /moving here", "get -w /moving", "getEphemerals")
        wait_for("[/moving]")
        lost = next(member for port, member in by_port.items() if "/moving" in connections(member))
        lost.kill()
        wait_for("state:SyncConnected")
        say("whoami", "getEphemerals")
        wait_for("digest: u")
        wait_for("[/moving]")
        say("set /moving there")
        wait_for("type:NodeDataChanged path:/moving")
        say("quit")
        assert shell.wait(RUN_TIMEOUT_S) == 0
    finally:
        shell.kill()
        shell.wait()
        if lost:
            lost.start()


def connections(member):
    """The paths that clients of this member watch."""
    return member.word("wchp") or ""


def test_version_prints_one_line_and_needs_no_server():
    done = run([*ours(f"127.0.0.1:{free_port()}"), "-waitforconnection", "version"])
    assert done.returncode == 0 and re.fullmatch(r"ZooKeeper CLI version: \S+\n", done.stdout)


def test_an_argument_that_is_not_utf_8_is_named():
    done = run([*ours(f"127.0.0.1:{free_port()}"), "get", b"/M\xfcller"])
    assert done.returncode == 2 and "ller' is not UTF-8" in done.stderr


def test_an_unusable_jaas_file_stops_the_client_only_if_its_command_line_names_it(standalone, tmp_path, monkeypatch):
    """Fault: `JVMFLAGS` named the file of the server, and a user who could not read it had no client."""
    flag = f"-Djava.security.auth.login.config={tmp_path}/absent.conf"
    program, *arguments = ours(standalone.address)
    assert run([program, flag, *arguments, "ls", "/"]).returncode == 2

    monkeypatch.setenv("JVMFLAGS", flag)
    done = run([program, *arguments, "ls", "/"])
    assert (done.returncode, "zookeeper" in done.stdout) == (0, True) and "goes on without this file" in done.stderr
