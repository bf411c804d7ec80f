"""Members of both implementations that prove to each other who they are, with DIGEST-MD5 or with Kerberos."""

import subprocess

import pytest
from zkharness import servers
from zkharness.clients import assert_equal_trees, client
from zkharness.kerberos import Realm
from zkharness.servers import JAVA, wait_until

OURS = servers.implementation()
REQUIRED = {
    "quorum.auth.enableSasl": "true",
    "quorum.auth.learnerRequireSasl": "true",
    "quorum.auth.serverRequireSasl": "true",
    "quorum.auth.kerberos.servicePrincipal": "zkquorum/_HOST",
}
PASSWORD = "org.apache.zookeeper.server.auth.DigestLoginModule required"
TICKET = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true"


def set_up(member, server, learner, **properties):
    """Gives the member its own login. Java takes the file from the command line alone, ours from zoo.cfg too."""
    jaas = member.directory / "jaas.conf"
    jaas.write_text(f"QuorumServer {{ {server}; }};\nQuorumLearner {{ {learner}; }};\n")
    member.properties = {"java.security.auth.login.config": jaas, "zookeeper.fips-mode": "false", **properties}
    if member.impl == OURS:
        text = member.config.read_text().replace("java.security", "#java.security")
        member.config.write_text(f"{text}java.security.auth.login.config={jaas}\n")


def take_part_only_with(ensemble, right, wrong, refusal):
    """The third member is refused with a `wrong` login, and taken with a `right` one."""
    for member, set_login in zip(ensemble.members, (right, right, wrong), strict=True):
        set_login(member)
        member.initialize().launch()
    for member in ensemble.members[:2]:
        member.wait_ready()
    with client(ensemble[1].address) as zk:
        zk.create("/a", b"1")
    wait_until(lambda: refusal in ensemble[1].log.read_text(), 30, "the third is refused")
    assert ensemble[3].mode() is None
    ensemble[3].stop()
    right(ensemble[3])
    ensemble[3].start()
    assert_equal_trees(ensemble.members)


@pytest.mark.skipif(OURS == JAVA, reason="the Java server does not wait for the third member")
def test_a_member_that_waits_names_the_address_and_the_last_error_of_the_silent_one(make_ensemble):
    """Fault: its status only said to start a server, which was running."""
    ensemble = make_ensemble([OURS] * 3)
    for member, password in zip(ensemble.members, ("secret", "secret", "wrong"), strict=True):
        set_up(member, f'{PASSWORD} user_zoo="secret"', f'{PASSWORD} username="zoo" password="{password}"')
        member.config.write_text(member.config.read_text() + "".join(f"{key}={value}\n" for key, value in REQUIRED.items()) + "fips-mode=false\n")

    def wait_for_status(cause):
        command = [servers.server_binary(), "status", ensemble[1].config]
        text = f"Server 3 is at 127.0.0.1:{ensemble.election_ports[3]}{cause}"
        wait_until(lambda: text in subprocess.run(command, capture_output=True, text=True).stderr, 30, text, pause_s=0.2)

    ensemble[1].launch()
    ensemble[2].launch()
    wait_for_status(", and the last connection to it has failed: Connection refused")
    ensemble[3].launch()
    wait_for_status(". This member has refused its last connection: SASL authentication failed")


def test_only_members_that_know_the_password_take_part(make_ensemble):
    def knows(password):
        return lambda member: set_up(member, f'{PASSWORD} user_zoo="secret"', f'{PASSWORD} username="zoo" password="{password}"')

    ensemble = make_ensemble([OURS, JAVA, OURS], settings=REQUIRED)
    take_part_only_with(ensemble, knows("secret"), knows("wrong"), "SASL authentication failed")


@pytest.fixture
def realm(tmp_path, monkeypatch):
    realm = Realm(tmp_path)
    for key, value in realm.environment.items():
        monkeypatch.setenv(key, value)
    yield realm
    realm.stop()


@pytest.mark.full
def test_only_members_with_a_ticket_for_their_host_take_part(make_ensemble, realm):
    def login(principal):
        return f'{TICKET} keyTab="{realm.directory}/{principal.replace("/", "_")}.keytab" principal="{principal}@{realm.name}"'

    def comes_as(principal):
        realm.keytab(principal)
        return lambda member: set_up(member, login("zkquorum/127.0.0.1"), login(principal), **{"java.security.krb5.conf": realm.config})

    ensemble = make_ensemble([OURS, JAVA, OURS], settings=REQUIRED)
    right, wrong = comes_as("zkquorum/127.0.0.1"), comes_as("zkquorum/elsewhere")
    take_part_only_with(ensemble, right, wrong, "zkquorum/elsewhere@ZOO.TEST does not belong to one of the members")
