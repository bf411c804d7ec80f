"""The image follows the variables and volumes of Bitnami's and Confluent's images, or stops and names them."""

import os
import shutil
import signal
import sys
from pathlib import Path

import pytest
from containers import HOSTS, Container, Engine
from zkharness.certificates import PASSWORD, Authority
from zkharness.servers import REPO

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="containers need root")

BITNAMI, BITNAMI_CONF, BITNAMI_USER = "/bitnami/zookeeper", "/opt/bitnami/zookeeper/conf", "1001:1001"
CONFLUENT = ("/var/lib/zookeeper/data", "/var/lib/zookeeper/log")
HEALTHCHECK = "/opt/bitnami/scripts/zookeeper/healthcheck.sh && echo healthy"
MEMBERS = [f"{host}:2888:3888" for host in HOSTS]
# A shell, a JAAS file and zoo.cfg each give a meaning to one of these characters.
SECRET = "p\"a\\s$(id)`id`'s"
LOGIN = {"ZOO_ENABLE_AUTH": "yes", "ZOO_SERVER_USERS": "alice", "ZOO_SERVER_PASSWORDS": "secret"}
MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule required"
PROVIDER = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
KAZOO = """
import sys
from kazoo.client import KazooClient
address, folder, user, password = sys.argv[1:]
login = {"mechanism": "DIGEST-MD5", "username": user, "password": password}
zk = KazooClient(address, use_ssl=True, ca=f"{folder}/trust.pem", certfile=f"{folder}/zoo.pem", keyfile=f"{folder}/zoo.pem", sasl_options=login)
zk.start(60)
zk.create("/a")
"""


@pytest.fixture(scope="module")
def secrets(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """A volume with stores, passwords and JAAS files."""
    folder = tmp_path_factory.mktemp("secrets")
    authority = Authority(folder)
    identity = authority.issue("zoo", hosts=[f"IP:{HOSTS['zoo1']}", *(f"DNS:{host}" for host in ("localhost", *HOSTS))])
    assert all(Path(file).exists() for file in (identity["jks"], authority.trust["jks"], authority.trust["p12"]))
    (folder / "store-password").write_text(f"{PASSWORD}\n")
    (folder / "passwords").write_text(f"{SECRET},other\n")
    (folder / "server.jaas").write_text(f'Server {{ {MODULE} user_bob="other"; }};')
    for name, password in (("bob", "other"), ("wrong", "guess")):
        (folder / f"{name}.jaas").write_text(f'Client {{ {MODULE} username="bob" password="{password}"; }};')
    for path in (folder, *folder.iterdir()):
        path.chmod(0o755)
    return {"/secrets": folder}


def cli(command: str, server: str = "localhost", login: str = "", tls: bool = False, certificate: bool = True) -> str:
    """A command line of zk-cli that does not use the files of the server."""
    flags = [f"java.security.auth.login.config=/secrets/{login}.jaas"] if login else []
    flags += ["zookeeper.client.secure=true", "zookeeper.ssl.trustStore.location=/secrets/trust.pem"] * tls
    flags += ["zookeeper.ssl.keyStore.location=/secrets/zoo.pem"] * (tls and certificate)
    return f"zk-cli {' '.join(f'-D{flag}' for flag in flags)} -server {server} {command}"


def create_with_kazoo(engine: Engine, secrets: dict[str, Path], port: int, user: str, password: str) -> None:
    """Logs in at zoo1 over TLS, and creates /a."""
    process = engine.spawn("zoo2", [sys.executable, "-c", KAZOO, f"{HOSTS['zoo1']}:{port}", secrets["/secrets"], user, password], os.environ)
    assert process.wait(90) == 0


def refusal(container: Container) -> str:
    assert container.process.wait(60) == 1, container.log.read_text()
    return container.log.read_text().splitlines()[-1]


def bitnami_stores(side: str) -> dict[str, str]:
    stores = {"KEYSTORE_FILE": "zoo.jks", "TRUSTSTORE_FILE": "trust.jks", "KEYSTORE_PASSWORD_FILE": "store-password", "TRUSTSTORE_PASSWORD_FILE": "store-password"}
    return {f"ZOO_TLS_{side}_ENABLE": "true"} | {f"ZOO_TLS_{side}_{name}": f"/secrets/{file}" for name, file in stores.items()}


@pytest.mark.full
def test_the_pods_of_bitnamis_chart_form_an_ensemble_with_logins_tls_and_metrics(engine, secrets):
    variables = (
        bitnami_stores("CLIENT")
        | bitnami_stores("QUORUM")
        | {
            "ZOO_SERVERS": "".join(f"{member}::{number} " for number, member in enumerate(MEMBERS, 11)),
            "ZOO_DATA_LOG_DIR": "",
            "ZOO_PORT_NUMBER": "2182",
            "ZOO_MAX_CLIENT_CNXNS": "77",
            "ZOO_4LW_COMMANDS_WHITELIST": "srvr, conf, ruok",
            "ZOO_ENABLE_AUTH": "yes",
            "ALLOW_ANONYMOUS_LOGIN": "no",
            "ZOO_SERVER_USERS": "alice,bob",
            "ZOO_SERVER_PASSWORDS_FILE": "/secrets/passwords",
            "ZOO_CLIENT_USER": "alice",
            "ZOO_CLIENT_PASSWORD": SECRET,
            "ZOO_ENABLE_QUORUM_AUTH": "yes",
            "ZOO_QUORUM_LEARNER_USER": "member",
            "ZOO_QUORUM_LEARNER_PASSWORD": "between",
            "ZOO_QUORUM_SERVER_USERS": "member",
            "ZOO_QUORUM_SERVER_PASSWORDS": "between",
            "ZOO_ENABLE_PROMETHEUS_METRICS": "yes",
            "ZOO_PROMETHEUS_METRICS_PORT_NUMBER": "9141",
            "ZOO_CFG_minSessionTimeout": "4321",
        }
    )

    def pod(host: str, **changes: str) -> Container:
        mounts = secrets | engine.volumes(host, BITNAMI, BITNAMI_CONF, "/tmp", owner=BITNAMI_USER)
        setup = ["bash", "-ec", f"export ZOO_SERVER_ID=1{host[-1]}; exec /entrypoint.sh /run.sh"]
        return Container(engine, host, entrypoint=setup, mounts=mounts, user=BITNAMI_USER, read_only=True, **(variables | changes))

    one = pod("zoo1")
    one.until(HEALTHCHECK)
    two, stranger = pod("zoo2"), pod("zoo3", ZOO_QUORUM_LEARNER_PASSWORD="guess")
    # The stranger cannot tell the others that it has no data.
    for member in (one, two):
        member.until(f"zk-server initialize --config {BITNAMI_CONF}/zoo.cfg")
    one.until("zkServer.sh status")
    assert "sasl: alice" in one.until("/opt/bitnami/zookeeper/bin/zkCli.sh -server localhost:2182 whoami")
    create_with_kazoo(engine, secrets, 3181, "alice", SECRET)
    two.until(cli("ls /a", "zoo1:3181", login="bob", tls=True))
    for refused in ({}, {"login": "wrong"}, {"login": "bob", "certificate": False}):
        assert two.exec(cli("ls /", "zoo1:3181", tls=True, **refused)) is None, refused
    assert two.exec(cli("ls /", "zoo1:2182")) is None
    shown = set(one.exec("echo conf | nc localhost 2182").split())
    assert {"serverId=11", "initLimit=10", "maxClientCnxns=77", "minSessionTimeout=4321", f"dataLogDir={BITNAMI}/data/version-2"} <= shown
    assert "znode_count" in two.exec("curl -sf zoo1:9141/metrics")
    assert "BEGIN CERTIFICATE" in two.exec("openssl s_client -connect zoo1:3888 || true")
    stranger.until(HEALTHCHECK)
    assert stranger.exec("zkServer.sh status") is None
    stranger.stop()
    assert "[a, zookeeper]" in pod("zoo3").until(cli("ls /", "localhost:2182", login="bob")), "a restart takes the new password"


@pytest.mark.full
def test_a_single_server_of_bitnami_with_tls_has_no_plain_port(engine, secrets):
    stores = bitnami_stores("CLIENT") | {"ZOO_TLS_CLIENT_KEYSTORE_FILE": "/secrets/zoo.p12"}
    one = Container(engine, mounts=secrets, user="0:0", ZOO_4LW_COMMANDS_WHITELIST="ruok", **stores)
    one.until(HEALTHCHECK)
    assert one.until(cli("ls /", "localhost:3181", tls=True)) and one.exec("nc -z localhost 2181") is None


@pytest.mark.full
def test_the_health_check_of_signoz_for_bitnamis_image_passes(engine: Engine) -> None:
    """Fault: the admin port was off, so Compose never started the services that depend on this one."""
    one = Container(engine, user="0:0", ZOO_SERVER_ID="1", ALLOW_ANONYMOUS_LOGIN="yes")
    one.until("curl -s -m 2 http://localhost:8080/commands/ruok | grep error | grep null")
    assert one.exec("nc -z zoo1 8080") is None, "only callers in the container may reach it"


@pytest.mark.full
def test_the_health_checks_for_confluents_image_pass_only_while_a_server_answers(engine: Engine) -> None:
    one = Container(engine, mounts=engine.volumes("zoo1", *CONFLUENT), ZOOKEEPER_CLIENT_PORT="2181")
    one.until("cub zk-ready localhost:2181 30 && echo healthy")
    assert "[zookeeper]" in one.exec("zookeeper-shell localhost:2181 ls /")
    for unhealthy in ("cub zk-ready localhost:2182 1", "cub kafka-ready 1 30", "zookeeper-shell localhost:2181 ls /absent"):
        assert one.exec(unhealthy) is None, unhealthy


@pytest.mark.full
def test_confluents_variables_form_an_ensemble_with_logins_and_tls(engine, secrets):
    stores = {"KEYSTORE_LOCATION": "/secrets/zoo.jks", "KEYSTORE_PASSWORD": PASSWORD, "TRUSTSTORE_LOCATION": "/secrets/trust.p12", "TRUSTSTORE_PASSWORD": PASSWORD}
    variables = {f"ZOOKEEPER_SSL_{side}{name}": value for side in ("", "QUORUM_") for name, value in stores.items()} | {
        "ZOOKEEPER_SECURE_CLIENT_PORT": "2182",
        "ZOOKEEPER_SSL_QUORUM": "true",
        "ZOOKEEPER_TICK_TIME": "1500",
        "ZOOKEEPER_SERVER_ID": "name-of-the-pod",
        "ZOOKEEPER_AUTH_PROVIDER_1": PROVIDER,
        "KAFKA_OPTS": "-Djava.security.auth.login.config=/secrets/server.jaas -Dzookeeper.sessionRequireClientSASLAuth=true",
    }
    members = []
    for host in ("zoo1", "zoo3"):
        # Confluent's chart sets the id in its command, and writes 0.0.0.0 for the member itself.
        command = ["bash", "-c", f"ZOOKEEPER_SERVER_ID={host[-1]} exec /etc/confluent/docker/run"]
        servers = ";".join(MEMBERS).replace(host, "0.0.0.0")
        members.append(Container(engine, host, command, secrets | engine.volumes(host, *CONFLUENT), ZOOKEEPER_SERVERS=servers, **variables))
    # The host of the second member runs the client, so the others must not wait for it.
    for member in members:
        member.until("zk-server initialize --config /conf/zoo.cfg")
    members[0].until(cli("ls /", "zoo1:2182", login="bob", tls=True))
    create_with_kazoo(engine, secrets, 2182, "bob", "other")
    members[0].until(cli("stat /a", "zoo3:2182", login="bob", tls=True))
    assert members[0].exec(cli("ls /", "zoo3:2182", tls=True)) is None and members[0].exec("nc -z zoo3 2181") is None
    assert members[1].exec(f"ls {CONFLUENT[1]}/version-2/log.* && grep -x 3 {CONFLUENT[0]}/myid && grep -x tickTime=1500 /conf/zoo.cfg")


def kill(container: Container) -> None:
    os.kill(container.pid(), signal.SIGKILL)
    container.process.wait(30)


def write_data(engine: Engine, data: Path, log: Path) -> None:
    """Leaves the node /kept in the files of a server that was killed, so only the log has it."""
    for folder in (data, log):
        folder.mkdir(parents=True, exist_ok=True)
        os.chown(folder, 1000, 0)
    writer = Container(engine, mounts={"/data": data, "/datalog": log})
    writer.until(cli("create /kept"))
    kill(writer)


@pytest.mark.full
def test_existing_data_is_found_whatever_the_variables(engine, tmp_path):
    both, data, log = tmp_path / "bitnami/data", tmp_path / "data", tmp_path / "log"
    write_data(engine, both, both)
    write_data(engine, data, log)
    for mounts in ({BITNAMI: both.parent}, dict(zip(CONFLUENT, (data, log), strict=True)), {"/data": data, "/datalog": log}):
        for variables in ({}, {"ZOO_MY_ID": "1"}, {"ZOOKEEPER_CLIENT_PORT": "2181"}, {"ZOO_PORT_NUMBER": "2181"}):
            one = Container(engine, mounts=mounts, **variables)
            assert "kept" in one.until(cli("ls /")), (mounts, variables)
            kill(one)


@pytest.mark.parametrize(
    ("variables", "mode"),
    [
        ({}, "standalone"),
        ({"ZOO_STANDALONE_ENABLED": "false"}, "leader"),
        ({"ZOO_CFG_standaloneEnabled": "false"}, "leader"),
        ({"ZOO_CFG_EXTRA": "standaloneEnabled=false"}, "leader"),
    ],
)
def test_a_single_entry_in_bitnamis_form_is_the_only_voter_if_standalone_is_off(engine, variables, mode):
    """Fault: the entry was left out, so an ensemble could not shrink to one member."""
    one = Container(engine, ZOO_SERVER_ID="1", ZOO_SERVERS=f"{MEMBERS[0]}::1", **variables)
    assert f"Mode: {mode}" in one.until("zkServer.sh status")
    kill(one)


def test_data_that_would_be_left_out_stops_the_start(engine, tmp_path):
    data, log, config = tmp_path / "volume/data", tmp_path / "log", tmp_path / "zoo.cfg"
    write_data(engine, data, log)
    config.write_text("dataDir=/data\nclientPort=2181\n")
    assert f"mount it at {CONFLUENT[1]}" in refusal(Container(engine, mounts={CONFLUENT[0]: data}))
    assert f"both /data and {BITNAMI}/data have data" in refusal(Container(engine, mounts={"/data": data, BITNAMI: data.parent}, ZOO_SERVERS=MEMBERS[0]))
    assert f"{BITNAMI}/data has data" in refusal(Container(engine, mounts={"/conf/zoo.cfg": config, BITNAMI: data.parent}))
    assert "as its owner, user 1000" in refusal(Container(engine, mounts={BITNAMI: data.parent}, user="1001:0"))
    assert "ZOO_SERVER_ID is 2" in refusal(Container(engine, mounts={BITNAMI: data.parent}, ZOO_SERVER_ID="2", ZOO_SERVERS=",".join(MEMBERS)))


def test_a_new_server_with_only_confluents_data_volume_keeps_its_logs_there(engine):
    for command in ("create /kept", "stat /kept"):
        one = Container(engine, mounts=engine.volumes("zoo1", CONFLUENT[0]))
        one.until(cli(command))
        kill(one)


def as_java_leaves_them(*folders: Path) -> None:
    for folder in folders:
        for path in (folder / "version-2").iterdir():
            if not path.name.startswith(("log.", "snapshot.")):
                path.unlink()


def serves(engine: Engine, command: str = "ls /", **options) -> str:
    """Runs a command of zk-cli in a new container. Returns its output, and what only this container has logged."""
    (engine.folder / "zoo1.log").write_text("")
    one = Container(engine, **options)
    output = one.until(cli(command))
    kill(one)
    return output + one.log.read_text()


@pytest.mark.full
def test_a_new_log_volume_does_not_replace_confluents_old_one(engine):
    mounts, new = engine.volumes("zoo1", *CONFLUENT), engine.volumes("new", CONFLUENT[1])
    write_data(engine, *mounts.values())
    as_java_leaves_them(*mounts.values())
    data = {CONFLUENT[0]: mounts[CONFLUENT[0]]}
    parent = engine.volumes("parent", "/var/lib/zookeeper")
    (parent["/var/lib/zookeeper"] / "data").mkdir()
    for wrong in (data | new, parent | data):
        message = refusal(Container(engine, mounts=wrong))
        assert "the old volume, not a new one" in message and f"set ZOO_DATA_LOG_DIR={CONFLUENT[1]} " in message
    message = refusal(Container(engine, mounts=data | new, ZOOKEEPER_SERVER_ID="1", ZOOKEEPER_SERVERS=";".join(MEMBERS)))
    assert "start the other members first" in message and "ZOO_DATA_LOG_DIR" not in message
    assert "kept" in serves(engine, mounts=mounts)
    as_java_leaves_them(*mounts.values())
    assert "writes after the newest snapshot are missing" in serves(engine, "create /later", mounts=data | new, ZOO_DATA_LOG_DIR=CONFLUENT[1])
    assert "later, zookeeper]" in serves(engine, mounts=data | new)


def test_a_server_of_confluent_that_never_got_a_write_starts_with_its_volumes(engine):
    mounts = engine.volumes("zoo1", *CONFLUENT)
    write_data(engine, *mounts.values())
    as_java_leaves_them(*mounts.values())
    for log in mounts[CONFLUENT[1]].glob("version-2/log.*"):
        log.unlink()
    assert "[zookeeper]" in serves(engine, mounts=mounts)


@pytest.mark.full
def test_confluents_log_volume_is_not_ignored_after_a_start_without_it(engine):
    mounts = engine.volumes("zoo1", *CONFLUENT)
    data, log = mounts.values()
    write_data(engine, data, log)
    (data / "log").mkdir()
    shutil.copytree(log / "version-2", data / "log/version-2")
    assert f"both {CONFLUENT[0]}/log and {CONFLUENT[1]} have" in refusal(Container(engine, mounts=mounts))
    shutil.rmtree(data / "log/version-2")
    assert "kept" in serves(engine, mounts=mounts)


@pytest.mark.full
def test_the_id_of_the_official_image_decides_against_other_variables(engine, tmp_path):
    config = tmp_path / "zoo.cfg"
    config.write_text("dataDir=/data\nclientPort=2181\n")
    others = [("ZOO_SERVER_ID", "1", {}), ("ZOOKEEPER_SERVER_ID", "zk-0", {}), ("ZOOKEEPER_SERVERS", "zk-0:2181,zk-1:2181", {})]
    for name, value, mounts in [("ZOOKEEPER_SERVER_ID", "1", {"/conf/zoo.cfg": config}), *others]:
        own = "2" if mounts else "1"
        one = Container(engine, mounts=mounts, ZOO_MY_ID=own, **{name: value})
        one.until("curl -sf localhost:8080/commands/ruok")
        assert one.exec("cat /data/myid") == f"{own}\n"
        assert name in [line for line in one.log.read_text().splitlines() if "variables have no effect" in line][-1]
        kill(one)


@pytest.mark.full
def test_data_in_the_official_volume_keeps_the_image_that_wrote_it(engine):
    official, confluent = engine.volumes("official", "/data", "/datalog"), engine.volumes("confluent", "/data", "/datalog")
    write_data(engine, *official.values())
    output = serves(engine, mounts=official, ZOOKEEPER_CLIENT_PORT="32181", ZOOKEEPER_SERVER_ID="zk-0")
    assert "kept" in output and "no effect on /conf/zoo.cfg: ZOOKEEPER_CLIENT_PORT ZOOKEEPER_SERVER_ID" in output
    for command in ("create /kept", "stat /kept"):
        one = Container(engine, mounts=confluent, ZOOKEEPER_CLIENT_PORT="32181")
        one.until(cli(command, "localhost:32181"))
        kill(one)


def test_a_command_of_the_user_gets_a_configuration_unless_it_lacks_protection(engine, tmp_path):
    script = tmp_path / "start"
    script.write_text("#!/bin/sh\nexec gosu zookeeper zkServer.sh start-foreground\n")
    script.chmod(0o755)
    own = {"command": ["/start"], "mounts": {"/start": script}, "user": "0:0"}
    for options in ({"command": ["zk-server", "start", "--config", "/conf/zoo.cfg"]}, own):
        one = Container(engine, ZOOKEEPER_TICK_TIME="2000", **options)
        one.until(cli("ls /"))
        kill(one)
    refused = Container(engine, ALLOW_ANONYMOUS_LOGIN="no", **own)
    assert refused.process.wait(60) != 0 and "ALLOW_ANONYMOUS_LOGIN" in refused.log.read_text()


def test_an_empty_volume_that_the_server_does_not_use_is_named(engine):
    for path in (BITNAMI, CONFLUENT[0]):
        assert f"not the volume of {path}" in serves(engine, mounts=engine.volumes("zoo1", path), ZOO_MY_ID="1")


@pytest.mark.full
def test_the_remedy_of_a_refused_login_works(engine, secrets):
    variables = LOGIN | {"ZOO_MY_ID": "1", "ALLOW_ANONYMOUS_LOGIN": "no"}
    message = refusal(Container(engine, **variables))
    assert "ZOO_ENABLE_AUTH=yes" not in message and "JVMFLAGS=" in message and "/run.sh" in message
    flags = message.split('"')[1].replace("FILE", "/secrets/server.jaas")
    bob = {"ZOO_SERVER_USERS": "bob", "ZOO_SERVER_PASSWORDS": "other", "JVMFLAGS": "-Dzookeeper.requireClientAuthScheme=sasl"}
    for remedy in ({"JVMFLAGS": flags}, bob | {"command": ["/run.sh"]}):
        one = Container(engine, mounts=secrets, **(variables | remedy))
        one.until(cli("ls /", login="bob"))
        assert one.exec(cli("ls /")) is None
        kill(one)


def test_the_documented_check_accepts_the_volumes_of_the_image(engine):
    mounts = engine.volumes("zoo1", "/data", "/datalog")
    write_data(engine, *mounts.values())
    command = next(text for text in (REPO / "docs/reference/java.md").read_text().split("`") if text.startswith("check "))
    assert Container(engine, command=command.split(), mounts=mounts).process.wait(60) == 0


def test_a_mounted_configuration_counts_and_must_have_the_protection_of_the_variables(engine, secrets):
    mounts = secrets | engine.volumes("zoo1", BITNAMI, BITNAMI_CONF)
    config, text = mounts[BITNAMI_CONF] / "zoo.cfg", f"dataDir={BITNAMI}/data\nclientPort=2999\n"
    config.write_text(text)
    for name, value in (("ZOO_ENABLE_AUTH", "yes"), ("ZOO_TLS_CLIENT_ENABLE", "true"), ("ZOO_CFG_enforce_auth_enabled", "true")):
        assert f"{name} asks for protection" in refusal(Container(engine, mounts=mounts, **{name: value}))
    one = Container(engine, mounts=mounts, JVMFLAGS="-Djava.security.auth.login.config=/secrets/server.jaas", ZOO_ENABLE_AUTH="yes", ZOO_SNAPCOUNT="9")
    assert "sasl: bob" in one.until(cli("whoami", "localhost:2999", login="bob"))
    assert "no effect on /conf/zoo.cfg: ZOO_ENABLE_AUTH ZOO_SNAPCOUNT" in one.log.read_text() and config.read_text() == text
    assert "does not read /etc/kafka/zookeeper.properties" in refusal(Container(engine, "zoo2", mounts={"/etc/kafka/zookeeper.properties": config}))


def test_variables_of_kubernetes_services_change_nothing(engine):
    links = {"ZOOKEEPER_CLIENT_PORT": "tcp://10.99.0.9:2181", "ZOOKEEPER_SSL_SERVICE_HOST": "10.99.0.9", "ZOOKEEPER_SSL_PORT_2281_TCP_PROTO": "tcp"}
    one = Container(engine, **links)
    assert "dataDir=/data/" in one.until("echo conf | nc localhost 2181 | grep dataDir") and "entrypoint:" not in one.log.read_text()


# The last variable is the one that the message must name.
REFUSED = [
    {"ALLOW_ANONYMOUS_LOGIN": "no"},
    {"ZOO_ENABLE_AUTH": "yes"},
    {"ZOO_ENABLE_AUTH": "enabled"},
    {"ZOO_ENABLE_QUORUM_AUTH": "yes"},
    {"ZOO_TLS_CLIENT_ENABLE": "true"},
    {"ZOO_ENABLE_AUTH_FILE": "/absent"},
    {"ZOO_MY_ID": "1", "ZOO_ENABLE_AUTH": "yes"},
    LOGIN | {"ZOO_SERVER_PASSWORDS": "one two"},
    LOGIN | {"ZOO_SERVER_PASSWORDS": "${user.dir}"},
    {"ZOO_SERVERS": "zoo1:2888,zoo2:2888"},
    {"ZOO_SERVERS": "zoo1:2888:3888::1 zoo2:2888:3888::1"},
    {"ZOO_SERVER_ID": "a[$(id)]"},
    {"ZOO_SERVER_ID": "1", "ZOO_TICK_TIME": "2000\nskipACL=yes"},
    {"ZOOKEEPER_SERVERS": ";".join(MEMBERS)},
    {"ZOOKEEPER_SERVER_ID": "1", "ZOOKEEPER_SERVERS": f"{MEMBERS[0]}\nskipACL=yes"},
    {"ZOOKEEPER_SNAP_COUNT": "9\rskipACL=yes"},
    {"ZOOKEEPER_SSL_CONTEXT_SUPPLIER_CLASS": "com.example.Supplier"},
    {"ZOO_MY_ID": "1", "KAFKA_OPTS": "-Djava.security.auth.login.config=/absent"},
    {"ZOO_CFG_EXTRA": "secureClientPort=2281", "JAVA_TOOL_OPTIONS": "-Dzookeeper.ssl.keyStore.location=/absent"},
]


@pytest.mark.full
def test_a_variable_that_cannot_be_followed_stops_the_start_with_its_name(engine):
    for variables in REFUSED:
        assert list(variables)[-1] in refusal(Container(engine, **variables)), variables


# The Java server of these images starts with them, and protects nothing either.
WARNED = [
    {"ZOO_SERVER_USERS": "alice"},
    {"ZOO_TLS_QUORUM_KEYSTORE_FILE": "/etc/passwd"},
    {"ZOOKEEPER_SSL_KEYSTORE_LOCATION": "/etc/passwd"},
    {"ZOOKEEPER_AUTH_PROVIDER_SASL": PROVIDER},
    {"ZOOKEEPER_CLIENT_PORT": "2181", "ZOOKEEPER_REQUIRE_CLIENT_AUTH_SCHEME": "sasl"},
    {"KAFKA_OPTS": "-DrequireClientAuthScheme=sasl"},
    {"ZOO_CFG_requireClientAuthScheme": "sasl"},
    {"KAFKA_OPTS": "-Dquorum.auth.enableSasl=true"},
    {"ZOO_MY_ID": "1", "ZOOKEEPER_SERVERS": f"server.1={MEMBERS[0]}"},
]


@pytest.mark.full
def test_a_variable_without_effect_in_java_is_named_and_the_server_starts(engine):
    for variables in WARNED:
        one = Container(engine, **variables)
        one.until("echo srvr | nc localhost 2181 | grep Mode")
        one.stop()
        assert list(variables)[-1] in one.log.read_text(), variables
