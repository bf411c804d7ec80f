"""The procedures of the manual for TLS, for authentication and for network policies."""

import base64
import re
import time

import pytest
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl
from zkharness.clients import client
from zkharness.kubernetes import host_address
from zkharness.manual import block
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.servers import wait_until

pytestmark = pytest.mark.timeout(900)

# A member looks at its certificate files every 2 s.
RELOAD_S = 3


@pytest.fixture
def reader(operator, namespace, tmp_path):
    with S3(tmp_path, host_address()) as s3:
        yield Reader(tmp_path, s3, namespace)


def failure(reader, script):
    """What a script that must fail prints."""
    return reader.run(f"if {{ {script}}} 2>&1; then exit 1; fi")


def wait_for_the_secret(zoo):
    """Stands for the two minutes of the page. A kubelet renews the files of a pod at once when that pod changes."""
    namespace, data = zoo.namespace, zoo.namespace.get("secret", "zoo-tls")["data"]
    wanted = "".join(base64.b64decode(data[name]).decode() for name in ("ca.crt", "tls.crt")) * 2
    files = [f"/etc/zookeeper-tls-{use}/{name}" for use in ("client", "quorum") for name in ("ca.crt", "tls.crt")]
    namespace.kubectl("annotate", "--overwrite", "pods", *zoo.pods(), f"example.com/refresh={time.time_ns()}")
    wait_until(lambda: all(namespace.kubectl("exec", pod, "--", "cat", *files).split() == wanted.split() for pod in zoo.pods()), 150, "the new files", pause_s=1)
    time.sleep(RELOAD_S)


def rotate_the_ca(reader, zoo):
    def in_new_folder(script):
        return reader.run(f"mkdir -p new && cd new\n{script}")

    in_new_folder(block("tasks/tls.md", "-keyout ca.key"))
    assert in_new_folder(block("tasks/tls.md", "> both.crt")) == "2\n"
    in_new_folder(block("tasks/tls.md", "ca.crt=both.crt"))
    wait_for_the_secret(zoo)
    in_new_folder(block("tasks/tls.md", "subjectAltName") + block("tasks/tls.md", "--from-file=tls.key --dry-run"))
    wait_for_the_secret(zoo)
    (issuer,) = re.findall(r"zoo-ca-\d+", in_new_folder("openssl x509 -noout -subject -in ca.crt"))
    assert reader.run(block("tasks/tls.md", "s_client")).count(issuer) == 3
    in_new_folder("kubectl delete secret my-app-tls\n" + block("tasks/tls.md", "-subj /CN=my-app"))
    in_new_folder(block("tasks/tls.md", "zoo-tls --from-file=ca.crt --dry-run"))
    wait_for_the_secret(zoo)
    assert "3 of 3 voters synced" in reader.run(block("tasks/tls.md", "zk status"))


def test_an_ensemble_closes_to_plain_and_anonymous_clients_without_any_file(reader, namespace):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    assert "config" in reader.follow("tasks/tls.md", "Turn on TLS for clients")

    with client(zoo.address()) as zk:
        zk.create("/app", acl=[make_acl("ip", "192.0.2.1", all=True)])
        pytest.raises(NoAuthError, zk.get, "/app")
        assert "192.0.2.1" in reader.follow("tasks/authentication.md", "Repair an ACL that locks you out")
        zk.sync("/")
        zk.get("/app")
        for command in (block("tasks/tls.md", "zk top"), block("tasks/authentication.md", "zk top")):
            assert "1 client would be shut out" in failure(reader, command)

    reader.run(block("tasks/authentication.md", "alsoAccept: [ZkNode]}"))
    assert "failed to authenticate" in failure(reader, block("tasks/authentication.md", "ls /\n"))
    reader.run(block("tasks/tls.md", "plaintext: false"))
    assert "ConnectionLoss" in failure(reader, block("tasks/tls.md", "ls /\n"))
    assert "super: administrator" in reader.run(block("tasks/authentication.md", "zk cli zoo whoami"))
    assert "open" not in zoo.status()


def test_own_certificates_turn_on_tls_and_the_ca_changes_without_a_restart(reader, namespace):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    reader.follow("tasks/tls.md", "Your own certificates")
    assert reader.follow("tasks/tls.md", "Wait for a change between the members").endswith("-tls3")
    assert "x509: CN=my-app" in reader.follow("tasks/tls.md", "Connect a client with a certificate")

    restarts = zoo.restarted()
    rotate_the_ca(reader, zoo)
    assert zoo.restarted() == restarts

    # In this rolling restart, the members connect to each other with the certificate of the new CA.
    reader.run(block("tasks/tls.md", "plaintext: false"))
    assert "ConnectionLoss" in failure(reader, block("tasks/tls.md", "ls /\n"))

    reader.run(block("tasks/authentication.md", "Certificate]"))
    assert "x509: CN=my-app" in reader.follow("tasks/tls.md", "Connect a client with a certificate")


def test_sasl_admits_users_refuses_anonymous_clients_and_takes_a_new_password(reader, namespace):
    def write(name, text):
        (reader.folder / name).write_text(text)

    users, credentials = block("tasks/authentication.md", "user_admin"), block("tasks/authentication.md", "username=")
    anonymous = block("tasks/authentication.md", "ls /\n")
    ZkEnsemble(namespace).apply().wait_rolled_out()
    write("jaas.conf", users)
    write("client.conf", credentials)
    reader.follow("tasks/authentication.md", "Turn on SASL")
    assert "sasl: app" in reader.follow("tasks/authentication.md", "Connect a client")
    assert "[zookeeper]" in reader.run(anonymous)

    reader.run(block("tasks/authentication.md", "alsoAccept: [ZkNode]}"))
    assert "Session closed because client failed to authenticate" in failure(reader, anonymous)
    assert "super: administrator" in reader.run(block("tasks/authentication.md", "zk cli zoo whoami"))

    write("jaas.conf", users.replace("APP-PASSWORD", "second"))
    reader.follow("tasks/authentication.md", "Change a password")
    reader.run("kubectl delete secret my-app-sasl\n" + block("tasks/authentication.md", "kind: Pod"))
    assert "AuthFailed" in failure(reader, block("tasks/authentication.md", "/sasl/client.conf"))
    reader.run("kubectl delete pod/sasl-client secret/my-app-sasl --now")
    write("client.conf", credentials.replace("APP-PASSWORD", "second"))
    assert "sasl: app" in reader.follow("tasks/authentication.md", "Connect a client")

    reader.run(block("tasks/security.md", "zookeeper-client"))
    wait_until(lambda: "zookeeper-client" in str(namespace.get("networkpolicy", "zoo")["spec"]), 60, "the list of clients", pause_s=0.5)
    assert "zookeeper-client=zoo" in reader.run(block("tasks/security.md", "describe networkpolicy"))
