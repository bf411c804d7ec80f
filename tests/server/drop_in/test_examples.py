"""Each `zoo.cfg` of examples/ starts a server or an ensemble that serves, and the demonstration loses no write."""

import json
import os
import re
import shutil
import subprocess
import time
from functools import partial
from pathlib import Path

import pytest
from zkharness.clients import client
from zkharness.manual import block
from zkharness.places import REPO
from zkharness.ports import base_port, free_port
from zkharness.proxy import Proxy
from zkharness.servers import OURS, Member, server_binary, wait_until

EXAMPLES = sorted((REPO / "examples").rglob("*.cfg"))
SERVER_LINE = re.compile(r"^server\.(\d+)=.*", re.MULTILINE)
ENSEMBLES = [example for example in EXAMPLES if SERVER_LINE.search(example.read_text())]
STANDALONE = [example for example in EXAMPLES if example not in ENSEMBLES]
NO_VOTE = re.compile(r"WARN .*cannot vote.*zk-server initialize")


def each(examples):
    assert examples, "examples/ has no such file"
    return pytest.mark.parametrize("example", examples, ids=lambda example: example.name)


def localized(text, member):
    """`text` with the paths and ports of `member`."""
    places = {"dataDir": member.data, "dataLogDir": member.directory / "logs", "clientPort": member.port}
    # The admin server also listens if the file names no port for it.
    if "admin.serverPort=" not in text:
        text += "admin.serverPort=8080\n"
    text = re.sub(r"^([\w.]+Port)=\d+$", lambda line: f"{line[1]}={free_port()}", text, flags=re.MULTILINE)
    return re.sub(rf"^({'|'.join(places)})=.*", lambda line: f"{line[1]}={places[line[1]]}", text, flags=re.MULTILINE)


@pytest.fixture
def members(example, tmp_path):
    """The servers of the example. None of them runs yet."""
    text = SERVER_LINE.sub(lambda line: re.sub(r"=[^:]+:\d+:\d+", f"=127.0.0.1:{free_port()}:{free_port()}", line[0]), example.read_text())
    made = [Member(tmp_path / sid, OURS, int(sid)) for sid in SERVER_LINE.findall(text) or ["0"]]
    for member in made:
        member.config.write_text(localized(text, member))
    yield made
    for member in made:
        member.kill()


@pytest.fixture
def initialize_script(tmp_path):
    """zkServer-initialize.sh beside the server under test, as in the archive."""
    scripts = shutil.copytree(REPO / "packaging/bin", tmp_path / "bin")
    (scripts / "zk-server").symlink_to(Path(server_binary()).resolve())
    return scripts / "zkServer-initialize.sh"


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done
    return done.stdout


def grow_old(member):
    """Makes it look as if the member's files were written a day ago."""
    then = time.time() - 24 * 3600
    for path in member.directory.rglob("*"):
        os.utime(path, (then, then))


def warnings(member):
    return NO_VOTE.findall(member.log.read_text())


def assert_serve(members):
    for member in members:
        member.wait_ready(30)
    with client(members[0].address) as zk:
        zk.create("/example", b"written")
    for member in members:
        with client(member.address) as zk:
            zk.sync("/example")
            assert zk.get("/example")[0] == b"written"
        assert not list(member.directory.rglob("initialize")), "a member that loses its data must not vote as a new one"


@each(STANDALONE)
def test_a_standalone_server_serves(members):
    assert_serve([member.launch() for member in members])


@each(ENSEMBLES)
def test_an_ensemble_begins_after_the_script_has_prepared_each_member(members, initialize_script):
    """Fault: the script wrote `initialize` into dataDir, and the server looked for it only in dataLogDir."""
    for member in members:
        run(initialize_script, "--configfile", member.config, "--myid", str(member.sid))
        grow_old(member)
    # The first member changes its directories before the others start.
    members[0].launch()
    wait_until(lambda: "role=looking" in members[0].log.read_text(), 30, "the first member looks for a leader")
    members[0].kill()
    assert_serve([member.launch() for member in members])
    assert not any(map(warnings, members))


@each(ENSEMBLES)
@pytest.mark.parametrize("keep_folders", (True, False))
def test_a_member_that_was_emptied_beside_an_old_file_does_not_vote(members, initialize_script, keep_folders):
    """The Java server leaves the file `initialize` in dataDir for good."""
    member = members[0]
    run(initialize_script, "--configfile", member.config, "--myid", str(member.sid))
    grow_old(member)
    for folder in list(member.directory.rglob("version-2")):
        (folder / "log.1").touch()
        (folder / "log.1").unlink() if keep_folders else shutil.rmtree(folder)
    wait_until(partial(warnings, member.launch()), 30, "the member warns that it cannot vote")


@each(ENSEMBLES)
def test_an_ensemble_begins_by_the_command_that_its_members_name(members):
    """Fault: the members looked for a leader, and their logs named no cause."""
    for member in members:
        member.launch()
    wait_until(lambda: all(map(warnings, members)), 30, "each member warns that it cannot vote")
    assert not any(member.mode() for member in members)
    for member in members:
        # Fault: a person is slower than the election, and the last member then refused the command.
        if member is members[-1]:
            member.wait_ready(30)
        run(server_binary(), "initialize", member.config)
    assert_serve(members)
    assert [len(warnings(member)) for member in members] == [1] * len(members)


@each(ENSEMBLES)
def test_the_page_for_hosts_shows_the_example_and_its_commands_work(example, members):
    page = (REPO / "docs/tasks/hosts.md").read_text()
    assert block("tasks/hosts.md", "db.autocreate") == example.read_text()
    commands = re.findall(r"^ *(?:until )?zk-server (\w+ --config) /etc/zookeeper/conf/zoo.cfg([^#;\n]*)", page, re.MULTILINE)
    # test_change_of_members.py runs these.
    commands = [(command, rest) for command, rest in commands if command != "reconfig --config"]
    assert [command for command, _ in commands[:2]] == ["initialize --config", "status --config"]
    # Fault: right after `systemctl enable --now`, the command found no server and failed.
    early = [subprocess.Popen([server_binary(), "initialize", "--config", member.config, "-o", "json"]) for member in members]
    time.sleep(0.5)
    for member in members:
        member.launch()
    assert [command.wait(60) for command in early] == [0] * len(members)
    assert_serve(members)
    modes = {json.loads(run(server_binary(), "status", "--config", member.config, "-o", "json"))["mode"]: member for member in members}
    assert set(modes) == {"leader", "follower"}
    follower = modes["follower"]
    for command, rest in commands[1:]:
        if command == "check --config":
            follower.stop()
        run(server_binary(), *command.split(), follower.config, *rest.split())
    assert not follower.alive(), "the page ends with the check of a stopped member"


@each(ENSEMBLES)
def test_the_lines_for_tls_of_the_page_for_hosts_work(members, tmp_path):
    lines, folder = block("tasks/hosts.md", "sslQuorum=true"), tmp_path / "localhost"
    commands = block("tasks/hosts.md", "openssl rand") + block("tasks/hosts.md", "for host in")
    subprocess.run(["sh", "-ec", commands.replace("zk-1.example.net", folder.name)], cwd=tmp_path, check=True)
    ports = [free_port() for _ in members]
    for member, port in zip(members, ports, strict=True):
        by_name = member.config.read_text().replace("=127.0.0.1:", f"={folder.name}:")
        member.config.write_text(by_name + lines.replace("/etc/zookeeper/conf", str(folder)).replace("=2281", f"={port}"))
        member.launch()
    wait_until(lambda: all(map(warnings, members)), 30, "each member warns that it cannot vote")
    for member in members:
        run(server_binary(), "initialize", "--config", member.config)
    assert_serve(members)
    assert "Mode: " in run(server_binary(), "status", "--config", members[0].config)
    with client(f"127.0.0.1:{ports[0]}", use_ssl=True, ca=str(folder / "ca.crt")) as zk:
        assert zk.exists("/example")


def test_the_commands_for_local_mode_and_the_proxy_serve_a_client(tmp_path):
    (program, *arguments), port = block("tutorials/local.md", "zk-operator local").split(), base_port()
    with subprocess.Popen([Path(server_binary()).with_name(program), *arguments, f"--base-port={port}", f"--data-dir={tmp_path}/data"], cwd=REPO) as local:
        try:
            members = re.sub(r"zk(\d):2181", lambda found: f"127.0.0.1:{port + int(found[1]) - 1}", block("tasks/proxy.md", "zk1:2181"))
            wait_until(lambda: any(file.read_text().count("state: in sync") == 3 for file in tmp_path.glob("data/*.status.yaml")), 120, "the members serve")
            with Proxy(tmp_path, *members.removeprefix("zk-server proxy --members").split()) as proxy, client(proxy.address) as zk:
                assert zk.create("/a") == "/a"
        finally:
            local.terminate()


def test_the_demonstration_shows_a_repair_and_loses_no_write():
    printed = run(REPO / "packaging/demo.sh", Path(server_binary()).parent, str(base_port()))
    assert re.search(r"(?s)hand over .*member 1 logs: .*corrupt files are kept in quarantine-.*\n\d{3,} writes were acknowledged, .* and 0 are lost", printed), printed
