"""Upstream's scripts, as the tar archive has them."""

import os
import subprocess

import pytest
from zkharness.certificates import Authority
from zkharness.clients import client
from zkharness.ports import free_port
from zkharness.servers import JAVA, Member, four_letter, listens, wait_until


class Home:
    """An unpacked archive with a zoo.cfg. Its path has a space."""

    def __init__(self, archive, folder):
        self.path, self.port, self.data = folder / "my zoo", free_port(), folder / "data"
        self.path.mkdir()
        subprocess.run(["tar", "-xf", archive, "--strip-components=1", "-C", self.path], check=True)
        self.address, self.pid_file = f"127.0.0.1:{self.port}", self.data / "zookeeper_server.pid"
        self.configure(f"clientPort={self.port}")

    def configure(self, *lines):
        self.write("zoo.cfg", f"dataDir = {self.data}", "admin.enableServer=false", "preAllocSize=8", *lines)

    def write(self, name, *lines):
        (self.path / "conf" / name).write_text("\n".join(lines) + "\n")

    def run(self, script, *arguments, code=0, stdin="", **environment):
        done = subprocess.run([self.path / "bin" / script, *arguments], input=stdin, capture_output=True, text=True, env=os.environ | environment)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    def start(self, command="start"):
        assert "... STARTED" in self.run("zkServer.sh", command)
        wait_until(lambda: "Mode" in (four_letter(self.port, "srvr") or ""), 30, "it serves")


@pytest.fixture
def home(packages, tmp_path):
    made = Home(packages[0], tmp_path)
    yield made
    made.run("zkServer.sh", "--config", tmp_path, "stop", ZOOPIDFILE=str(made.pid_file))


def test_a_server_is_started_asked_restarted_and_stopped(home):
    assert "It is probably not running" in home.run("zkServer.sh", "status", code=1)
    home.start()
    first = home.pid_file.read_text()
    assert f"already running as process {first}" in home.run("zkServer.sh", "start", code=1)
    assert f"Client port found: {home.port}. Client address: localhost. Client SSL: false.\nMode: standalone\n" in home.run("zkServer.sh", "status")
    home.run("zkCli.sh", "-server", home.address, "create", "/a", "kept")
    # Fault: scripts that take the last line but one got no answer, because the prompts of Java's client were missing.
    piped = home.run("zkCli.sh", "-server", home.address, stdin="get /a\n").splitlines()
    assert piped[-2:] == [f"[zk: {home.address}(CONNECTED) 0] kept", f"[zk: {home.address}(CONNECTED) 1] "]
    (output,) = home.path.glob("logs/*.out")
    before = output.read_text()
    home.start("restart")
    assert output.read_text().startswith(before), "the output may be the only copy of the audit log"
    assert home.pid_file.read_text() != first and "kept" in home.run("zkCli.sh", "-server", home.address, "get", "/a")
    assert "STOPPED" in home.run("zkServer.sh", "stop") and not listens(home.port) and not home.pid_file.exists()
    assert "no zookeeper to stop" in home.run("zkServer.sh", "stop")
    assert home.run("zkServer.sh", "version").startswith("Apache ZooKeeper, version 3.10.")
    assert "zk-server start --config /other/z.cfg >> " in home.run("zkServer.sh", "print-cmd", "/other/z.cfg")


@pytest.mark.full
def test_restart_replaces_a_java_server_and_stop_spares_a_stranger(home, tmp_path):
    java = Member(tmp_path, JAVA, port=home.port).start()
    home.run("zkCli.sh", "-server", home.address, "create", "/a", "by-java")
    home.pid_file.write_text(str(java.pid))
    home.start("restart")
    assert not java.alive() and "by-java" in home.run("zkCli.sh", "-server", home.address, "get", "/a")
    home.run("zkServer.sh", "stop")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as stranger:
        home.pid_file.write_text(str(stranger.pid))
        home.run("zkServer.sh", "stop")
        assert stranger.poll() is None


def test_stop_waits_for_a_process_that_has_lost_its_command_line(home):
    """Fault: `stop` ended while the exiting server still had its ports."""
    home.data.mkdir()
    script = "trap 'exec sleep 1' TERM; echo; while sleep 0.05; do :; done"
    with subprocess.Popen(["bash", "-c", script, "zk-server"], stdout=subprocess.PIPE) as slow:
        slow.stdout.readline()
        home.pid_file.write_text(str(slow.pid))
        home.run("zkServer.sh", "stop")
        assert slow.poll() == 0


def test_a_failed_start_shows_the_cause(home):
    home.configure("tickTime=fast")
    said = home.run("zkServer.sh", "start", code=1)
    assert "FAILED TO START" in said and 'zoo.cfg:4: invalid value "fast" for tickTime' in said
    home.write("java.env", "\ufeffJVMFLAGS=-Dzookeeper.enforce.auth.enabled=true")
    assert "java.env:1: the file has a byte order mark" in home.run("zkServer.sh", "start", code=1)


@pytest.mark.full
def test_the_files_with_flags_count_in_upstreams_order(home, tmp_path):
    module = "org.apache.zookeeper.server.auth.DigestLoginModule required"
    (tmp_path / "jaas").write_text(f'Server {{ {module} user_bob="${{secret}}"; }};\nClient {{ {module} username="bob" password="pw"; }};')
    home.configure(f"clientPort={home.port}", "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
    words = "-Dzookeeper.4lw.commands.whitelist"
    home.write("zookeeper-env.sh", f'SERVER_JVMFLAGS="-Xmx1g {words}=conf -Djute.maxbuffer=3000000"', f"JVMFLAGS={words}=mntr")
    home.write("java.env", f'JVMFLAGS="$JVMFLAGS {words}=ruok -Dsecret=pw -Djava.security.auth.login.config={tmp_path}/jaas"')
    home.start()
    assert four_letter(home.port, "ruok") == "imok"
    assert "sasl: bob" in home.run("zkCli.sh", "-server", home.address, "whoami")
    with client(home.address) as zk:
        assert zk.create("/large", bytes(2_000_000)) == "/large"


@pytest.mark.full
def test_status_needs_neither_myid_nor_secrets(home):
    """A monitoring user may not read them."""
    home.start()
    members = ["initLimit=5", "syncLimit=2", *(f"server.{n}=127.0.0.{n}:2888:3888;{n}" for n in (1, 2, 3))]
    home.configure(f"clientPort={home.port}", "java.security.auth.login.config=/absent", *members)
    assert "Mode: standalone" in home.run("zkServer.sh", "status")
    home.configure(*members)
    assert "myid: cannot be read" in home.run("zkServer.sh", "status", code=1)


@pytest.mark.full
def test_status_uses_tls_if_there_is_no_plain_port(home, tmp_path):
    authority = Authority(tmp_path)
    stores = authority.issue("zoo").settings("ssl.keyStore", "pem") | authority.trust.settings("ssl.trustStore", "pem")
    lines = [f"{key}={value}" for key, value in stores.items()]
    home.configure(f"secureClientPort={home.port}", *lines)
    home.run("zkServer.sh", "start")
    wait_until(lambda: "serving" in next(home.path.glob("logs/*.out")).read_text(), 30, "it serves")
    assert "Mode: standalone" in home.run("zkServer.sh", "status")

    # Another user cannot open the socket either.
    next(home.data.glob("*.sock")).unlink()
    assert "CLIENT_JVMFLAGS" in home.run("zkServer.sh", "status", code=1)
    assert "Mode: standalone" in home.run("zkServer.sh", "status", CLIENT_JVMFLAGS=" ".join(f"-Dzookeeper.{line}" for line in lines))


@pytest.mark.full
def test_initialize_deletes_data_only_by_force_and_never_under_a_server(home):
    assert "zkServer-initialize.sh" in home.run("zkServer.sh", "start", code=1, ZOO_DATADIR_AUTOCREATE_DISABLE="1")
    home.run("zkServer-initialize.sh", "--myid=7")
    assert (home.data / "myid").read_text() == "7\n" and (home.data / "initialize").exists()
    home.start()
    assert "already exists" in home.run("zkServer-initialize.sh", code=1)
    assert "stop it first" in home.run("zkServer-initialize.sh", "--force", code=1)
    home.run("zkServer.sh", "stop")
    home.run("zkServer-initialize.sh", "--force", "--myid", "x", code=1)
    assert any(home.data.glob("version-2/*"))
    home.run("zkServer-initialize.sh", "--force")
    assert not any(home.data.glob("version-2/*"))


def test_the_tools_read_and_clean_a_data_directory(home):
    def files(kind):
        return sorted(home.data.glob(f"version-2/{kind}.*"), key=lambda path: int(path.suffix[1:], 16))

    home.configure(f"clientPort={home.port}", "snapCount=10")
    home.start()
    with client(home.address) as zk:
        wait_until(lambda: zk.create("/n", b"x", sequence=True) and len(files("snapshot")) > 6, 60, "snapshots")
        nodes = sorted(zk.get_children("/"))
    log, (oldest, *_, newest) = files("log")[0], files("snapshot")
    for command in (
        ["zkTxnLogToolkit.sh", "-d", log],
        ["zkSnapShotToolkit.sh", "-json", newest],
        ["zkSnapshotComparer.sh", "-r", newest, "-l", oldest],
    ):
        assert f"/{nodes[0]}" in home.run(*command)
    assert "/zookeeper" in home.run("zkSnapshotRecursiveSummaryToolkit.sh", newest, "/", "2")
    copy = home.path / log.name
    copy.write_bytes(log.read_bytes())
    home.run("zkTxnLogToolkit.sh", "-c", "-z", "0x2", copy)
    assert "exists already" in home.run("zkTxnLogToolkit.sh", "-c", "-z", "0x2", copy, code=1)
    chopped = home.run("zkTxnLogToolkit.sh", f"{copy}.chopped2")
    assert nodes[0] in chopped and nodes[1] not in chopped
    home.run("zkCleanup.sh", "-n", "2", code=1)
    assert f"Removing file: {oldest}" in home.run("zkCleanup.sh", "-n", "4") and not log.exists()
    home.run("zkServer.sh", "stop")
    home.run("zkCleanup.sh", home.data, "-n", "3")
    assert len(files("snapshot")) == 3
    home.start()
    with client(home.address) as zk:
        assert sorted(zk.get_children("/")) == nodes
