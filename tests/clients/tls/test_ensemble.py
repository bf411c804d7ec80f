"""Applies `spec.tls` and `spec.auth` to a running ensemble with `zk-operator local`, while clients write."""

import contextlib
import re
import socket
import ssl
import subprocess
from pathlib import Path

import pytest
import yaml
from kazoo.exceptions import ConnectionLoss, SessionClosedRequireSaslError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import make_acl
from zkharness import certificates, servers
from zkharness.clients import client
from zkharness.ports import base_port
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, writing

# Offsets from the base port of local mode to the other ports of members.
QUORUM, ELECTION, SECURE = 200, 300, 400
RESOURCE = {
    "apiVersion": "zkensemble.dev/v1alpha1",
    "kind": "ZkEnsemble",
    "metadata": {"name": "zoo"},
    "spec": {"config": {"tickTime": "500", "preAllocSize": "64"}, "rollout": {"settleSeconds": 1, "drainSeconds": 20}},
}
CLIENT, BETWEEN_MEMBERS = {"client": {"secretName": "zoo-tls"}}, {"quorum": {"secretName": "zoo-tls"}}


class Local:
    """Local mode on a file of its own."""

    def __init__(self, folder):
        self.folder = folder
        self.base = base_port()
        self.hosts = self.ports(0)
        self.log = folder / "log"
        self.say()
        server = servers.server_binary()
        command = [Path(server).with_name("zk-operator"), "local", folder / "zoo.yaml", "--base-port", self.base]
        command += ["--data-dir", folder / "data", "--server-binary", server]
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(list(map(str, command)), stdout=log, stderr=log, start_new_session=True)

    def ports(self, offset):
        return ",".join(f"127.0.0.1:{self.base + offset + member}" for member in range(3))

    def say(self, **spec):
        """Edits the file."""
        (self.folder / "zoo.yaml").write_text(yaml.safe_dump(RESOURCE | {"spec": RESOURCE["spec"] | spec}))

    def wait_for(self, ending):
        """Waits until all members run a template whose revision ends so."""

        def there():
            assert self.process.poll() is None, self.log.read_text()
            with contextlib.suppress(OSError):
                status = yaml.safe_load((self.folder / "data/zoo.status.yaml").read_text())
                ready = any(c["type"] == "Ready" and c["status"] == "True" for c in status["conditions"])
                return ready and status["rollout"]["revision"].endswith(ending) and status["members"]

        try:
            return wait_until(there, 200, f"every member at ...{ending}", pause_s=0.3)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log.read_text()[-8000:]}") from None

    def wait_for_other_than(self, members):
        """Waits until all members run another template than `members` did, and returns them."""
        before = members[0]["revision"]

        def there():
            present = self.wait_for("")
            return present[0]["revision"] != before and present

        return wait_until(there, 200, f"every member at another template than {before}", pause_s=0.3)

    def stop(self):
        self.process.terminate()
        self.process.wait(60)


@pytest.fixture
def local(tmp_path):
    running = Local(tmp_path)
    yield running
    running.stop()


def put(folder, files):
    """Writes a Secret, which local mode looks for as a directory."""
    folder.mkdir(exist_ok=True)
    for name, text in files.items():
        (folder / name).write_text(text)


def shown(port, authority, identity):
    """The certificate that a server shows to a trusted client."""
    context = ssl.create_default_context(cafile=authority.trust["pem"])
    context.load_cert_chain(identity["pem"])
    with socket.create_connection(("127.0.0.1", port), 5) as plain, context.wrap_socket(plain, server_hostname="127.0.0.1") as secure:
        return secure.getpeercert(binary_form=True)


def refuses_plain(port):
    with socket.create_connection(("127.0.0.1", port), 5) as plain:
        plain.sendall(b"\0\0\0\0" * 8)
        with contextlib.suppress(ConnectionResetError):
            return plain.recv(1) == b""
        return True


@pytest.mark.full
def test_a_running_ensemble_comes_to_the_ca_of_a_user_and_back_while_clients_write(local, tmp_path, authority, client_store):
    first = local.wait_for("")
    put(tmp_path / "zoo-tls", authority.secret(authority.issue("zoo")))
    secure = certificates.options(authority, client_store)
    with writing(local.hosts, 1) as plain:
        local.say(tls=CLIENT)
        second = local.wait_for_other_than(first)
        with writing(local.ports(SECURE), 1, "secure", **secure) as protected:
            local.say(tls=CLIENT | BETWEEN_MEMBERS)
            members = local.wait_for_other_than(second)
            for port in (local.base + ELECTION, local.base + ELECTION + 1):
                assert refuses_plain(port) and shown(port, authority, client_store)
            leader = next(index for index, member in enumerate(members) if member["role"] == "leader")
            assert refuses_plain(local.base + QUORUM + leader)
            # Another certificate comes into force by itself.
            before = shown(local.base + ELECTION, authority, client_store)
            put(tmp_path / "zoo-tls", authority.secret(authority.issue("zoo")))
            for port in (local.base + ELECTION, local.base + SECURE):
                wait_until(lambda port=port: shown(port, authority, client_store) != before, 30, "the new certificate", pause_s=0.5)
            assert [m["revision"] for m in local.wait_for("-tls3")] == [m["revision"] for m in members]
            local.say(tls=CLIENT)
            local.wait_for_other_than(members)
    assert_nothing_lost(local.hosts, [writer.history for writer in plain + protected])


def test_members_speak_tls_by_default_and_clients_get_it_without_a_file(local, tmp_path):
    first = local.wait_for("-tls3")
    assert all(refuses_plain(local.base + ELECTION + member) for member in range(3))

    local.say(tls={"client": {"plaintext": False}})
    local.wait_for_other_than(first)
    with client(local.ports(SECURE), use_ssl=True, ca=str(tmp_path / "data/zoo.tls-acts/ca.crt")) as zk:
        assert zk.exists("/")
    assert (tmp_path / "data/zoo.tls-acts").stat().st_mode & 0o077 == 0


def test_required_authentication_admits_the_command_that_local_mode_suggests(local):
    """Fault: local mode had no administrator, so its owner was shut out."""
    first = local.wait_for("")
    local.say(auth={"required": True}, observers=1)
    local.wait_for_other_than(first)
    found = wait_until(lambda: re.search(r"\S*zk-cli -server .* -D.*", local.log.read_text()), 30, "the command")
    program = Path(servers.server_binary()).with_name("zk-cli")
    assert "super: administrator" in subprocess.check_output([program, *found[0].split()[1:], "whoami"], text=True)


def test_clients_log_in_as_the_secret_says(local, tmp_path):
    first = local.wait_for("")
    login = 'Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_ann="secret"; };'
    put(tmp_path / "users", {"jaas.conf": login})
    local.say(auth={"secretName": "users", "required": True})
    local.wait_for_other_than(first)
    with client(local.hosts, sasl_options={"mechanism": "DIGEST-MD5", "username": "ann", "password": "secret"}) as zk:
        zk.create("/own", b"", acl=[make_acl("auth", "", all=True)])
        assert zk.get_acls("/own")[0][0].id.id == "ann"
    with pytest.raises((ConnectionLoss, KazooTimeoutError, SessionClosedRequireSaslError)):
        with client(local.hosts, connection_retry={"max_tries": 1}) as zk:
            zk.get_async("/").get(timeout=10)
