"""The image replaces the official one, and still runs what was written for zk-server's own arguments and paths."""

import os

import pytest
from containers import HOSTS, Container
from oci import USER
from zkharness.kerberos import Realm
from zkharness.servers import JAVA_SERVER, JVM_OPTIONS

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="containers need root")

# From the compose file in the documentation of the official image.
SERVERS = "server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181"
# The lines of zoo.cfg that the official image 3.9.4 writes for it.
OFFICIAL = (
    "dataDir=/data dataLogDir=/datalog tickTime=2000 initLimit=5 syncLimit=2 autopurge.snapRetainCount=3 autopurge.purgeInterval=0 "
    f"maxClientCnxns=60 standaloneEnabled=true admin.enableServer=true {SERVERS}"
).split()


def java(engine, host):
    """The Java server with the files that the official image gives it. The tests cannot pull that image."""
    (engine.volumes(host, "/data", "/datalog")["/data"] / "myid").write_text(f"{host[-1]}\n")
    config = engine.folder / f"{host}.cfg"
    config.write_text("\n".join(OFFICIAL).replace("=/data", f"={engine.folder}/{host}/data"))
    return engine.spawn(host, [JAVA_SERVER, "run", config], os.environ | {"ZKE_JVM_OPTS": f"{JVM_OPTIONS} -Djdk.net.hosts.file={engine.hosts}"})


@pytest.mark.full
def test_an_ensemble_changes_its_image_member_by_member_and_back(engine):
    """Fault: the three members became three empty standalone servers."""
    members = {host: java(engine, host) for host in HOSTS}
    tools, written = Container(engine, command=["sleep", "600"]), []

    def check(step, at):
        for host in HOSTS:
            tools.until(f"echo srvr | nc {host} 2181 | grep -E 'Mode: (leader|follower)'")
        tools.until(f"zkCli.sh -server {at} create /{step} || zkCli.sh -server {at} stat /{step}")
        written.append(step)
        for host in HOSTS:
            assert f"[{', '.join(sorted(written))}, zookeeper]" in tools.until(f"printf 'sync /\\nls /\\n' | zkCli.sh -server {host}")

    check("first", "zoo1")
    for host in HOSTS:
        members[host].terminate()
        members[host].wait(30)
        members[host] = Container(engine, host, mounts=engine.volumes(host, "/data", "/datalog"), ZOO_MY_ID=host[-1], ZOO_SERVERS=SERVERS)
        members[host].until("zkServer.sh status")
        assert members[host].exec("cat /conf/zoo.cfg").split() == OFFICIAL
        check(f"ours-{host}", host)
    for host in HOSTS:
        members[host].stop()
        java(engine, host)
        check(f"java-{host}", host)


def test_variables_and_probes_of_the_official_image_work(engine):
    flags = {"ZOO_TICK_TIME": "700", "ZOO_CFG_EXTRA": "maxSessionTimeout=9000 minSessionTimeout=800", "JVMFLAGS": "-Dzookeeper.admin.serverPort=9090"}
    one = Container(engine, ZOO_4LW_COMMANDS_WHITELIST="conf, ruok", ZOO_STANDALONE_ENABLED="false", **flags)
    assert "Mode: leader" in one.until("./bin/zkServer.sh status")
    assert {"tickTime=700", "maxSessionTimeout=9000", "minSessionTimeout=800"} <= set(one.exec("echo conf | nc localhost 2181").split())
    for probe in (
        "nc -z localhost 2181",
        "echo ruok | timeout 5 nc -w 5 localhost 2181 | grep imok",
        "wget -q -O - http://localhost:9090/commands/ruok",
        "curl -sf http://localhost:9090/commands/ruok",
        "bash -c '</dev/tcp/localhost/2181'",
        "/apache-zookeeper-3.9.4-bin/bin/zkCli.sh ls /",
        "/apache-zookeeper-3.10.0-bin/bin/zkServer.sh status",
        "/apache-zookeeper-3.8.4-bin/bin/zkServer.sh status",
        "wget -q -T 2 --timeout=5 --no-proxy -O - http://localhost:9090/commands/ruok | grep -P '\"error\" : null'",
        "curl -sf -X OPTIONS http://localhost:9090/commands/ruok",
        "echo ruok | netcat -q 1 localhost 2181 | egrep '^imok$'",
        "getent hosts localhost && hostname --short && ! getent hosts nowhere.invalid",
        "[[ $(ps -ef | awk '/[z]k-server /{print $2; exit}') == $(pgrep -ox zk-server) ]]",
        "date -d @0 --iso-8601=seconds | sed -E 's/-/\\U&/' | xargs --no-run-if-empty timeout --preserve-status 5 echo",
        "zkCleanup.sh -n 3",
        "zkTxnLogToolkit.sh --dump /datalog/version-2/log.100000001",
    ):
        assert one.exec(probe) is not None, probe
    one.stop()


def test_a_volume_of_root_is_taken_over_by_root_and_named_otherwise(engine, tmp_path):
    mounts = {"/data": tmp_path / "data", "/conf": tmp_path / "conf"}
    for folder in mounts.values():
        folder.mkdir()
    (tmp_path / "conf/zoo.cfg").write_text("dataDir=/data\nclientPort=2999\n")
    refused = Container(engine, mounts=mounts)
    assert refused.process.wait(30) == 1 and "user 1000 cannot write to /data" in refused.log.read_text()
    root = Container(engine, mounts=mounts, user="0:0")
    assert "Client port found: 2999" in root.until("zkServer.sh status")
    assert (tmp_path / "data/version-2").stat().st_uid == USER


def test_an_entrypoint_of_the_user_starts_and_restarts_the_server_with_gosu(engine):
    one = Container(engine, command=["sleep", "600"], user="0:0")
    one.until("test -f /data/myid && echo configured")
    for command in ("start", "restart"):
        assert "STARTED" in one.exec(f"gosu zookeeper zkServer.sh {command}")
        assert "Mode: standalone" in one.until("zkServer.sh status")
    assert one.exec("stat -c %u /data/version-2") == f"{USER}\n"


def test_the_image_runs_as_any_user_id_of_group_0(engine):
    """OpenShift runs a container as a user that the image does not know, in group 0."""
    assert "Mode: standalone" in Container(engine, user="1000680000:0").until("zkServer.sh status")


@pytest.mark.parametrize("given", ("nothing", "volume", "configuration", "arguments"))
def test_what_was_written_for_the_released_image_works(engine, tmp_path, given):
    config = "/etc/zookeeper/zoo.cfg"
    (tmp_path / "zoo.cfg").write_text("dataDir=/tmp/own\nclientPort=2181\n4lw.commands.whitelist=conf\n")
    options, data = {
        "nothing": ({}, "/data"),
        "volume": ({"mounts": engine.volumes("zoo1", "/var/lib/zookeeper")}, "/var/lib/zookeeper"),
        "configuration": ({"mounts": {config: tmp_path / "zoo.cfg"}}, "/tmp/own"),
        "arguments": ({"command": ["--log-format", "json", "start", config]}, "/var/lib/zookeeper"),
    }[given]
    one = Container(engine, **options)
    assert one.until("echo conf | nc localhost 2181 | grep dataDir=") == f"dataDir={data}/version-2\n"
    assert '"drained":true' in one.exec(f"zk-server drain --config {config}")
    assert one.process.wait(30) == 0


@pytest.mark.full
def test_server_and_client_of_the_image_log_in_with_kerberos(engine):
    """Fault: the library had no folder for its replay cache."""
    conf = engine.volumes("zoo1", "/conf")["/conf"]
    realm = Realm(conf)
    try:
        # The container cannot reach the KDC, so the client gets its ticket for the server beforehand.
        keys = realm.keytab("zookeeper/localhost", "server")
        realm.run("kinit", "-k", "-t", realm.keytab("bob"), "-c", conf / "tickets", "bob")
        realm.run("kvno", "-c", conf / "tickets", "zookeeper/localhost")
    finally:
        realm.stop()
    module = "com.sun.security.auth.module.Krb5LoginModule required"
    (conf / "jaas.conf").write_text(
        f'Server {{ {module} useKeyTab=true storeKey=true keyTab="/conf/{keys.name}" principal="zookeeper/localhost@{realm.name}"; }};\n'
        f'Client {{ {module} useTicketCache=true ticketCache="/conf/tickets"; }};\n'
    )
    flag = "-Djava.security.auth.login.config=/conf/jaas.conf"
    provider = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
    mounts = engine.volumes("zoo1", "/conf", "/data", "/datalog", "/logs")
    server = Container(engine, mounts=mounts, read_only=True, KRB5_CONFIG="/conf/krb5.conf", JVMFLAGS=flag, ZOO_CFG_EXTRA=provider)
    assert f"sasl: bob@{realm.name}" in server.until(f"zk-cli {flag} -server localhost whoami")
