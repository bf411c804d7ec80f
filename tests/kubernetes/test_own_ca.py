"""The operator as the CA, on a cluster."""

import socket
import ssl
import time

import pytest
from zkharness.kubernetes import host_address
from zkharness.manual import block
from zkharness.policies import visitor
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, writing

SECRETS = ("zoo.tls-acts", "zoo.tls-copy-acts")
# A server without credentials that asks to observe, and prints what it then has of the data.
STRANGER = """cd /tmp && mkdir -p data && echo 99 > data/myid && printf '%s\\n' "$@" > zoo.cfg
# DNS remembers for 30 s that the name of a new pod was missing.
for host in $(grep -o 'zoo-[0-9][^:]*' zoo.cfg); do until getent hosts "$host" >/dev/null; do sleep 1; done; done
timeout 12 zk-server start --config zoo.cfg > log 2>&1; grep -rl data-canary data; true"""


def verifies(ca, pod, host):
    """Whether a client with only this CA accepts the member. It checks as strictly as Python 3.13 does."""
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    try:
        with socket.create_connection((pod["status"]["podIP"], 2281), 5) as plain, context.wrap_socket(plain, server_hostname=host):
            return True
    except ssl.SSLCertVerificationError:
        return False


def refresh_files(zoo):
    """A kubelet renews the files of a pod at once when that pod changes."""
    zoo.namespace.kubectl("annotate", "--overwrite", "pods", *zoo.pods(), f"example.com/refresh={time.time_ns()}")


@pytest.mark.timeout(600)
@pytest.mark.parametrize(("tls", "is_copied"), [(None, False), ({"quorum": {"enabled": False}}, True)], ids=["default", "turned off"])
def test_without_enforced_policies_a_stranger_cannot_act_as_a_member(operator, namespace, tls, is_copied):
    """Fault: a server without credentials joined as an observer, and copied data that an ACL protects."""
    zoo = ZkEnsemble(namespace, tls=tls).apply().wait_rolled_out()
    namespace.zk("cli", "zoo", "create", "/private", "data-canary", "auth::cdrwa")
    members = namespace.get("configmap", "zoo-members")["data"]["zoo.cfg.dynamic"].split()
    with visitor(zoo, "stranger") as pod:
        settings = ["dataDir=/tmp/data", "tickTime=500", "initLimit=10", "syncLimit=5", "peerType=observer", "clientPort=2181"]
        settings += [line.partition(";")[0] for line in members] + [f"server.99={pod['status']['podIP']}:2888:3888:observer"]
        copied = namespace.kubectl("exec", "-n", pod["metadata"]["namespace"], "idle", "--", "sh", "-c", STRANGER, "sh", *settings, timeout_s=120)
    assert bool(copied) == is_copied


@pytest.mark.timeout(1200)
def test_no_deletion_scaling_or_replacement_cuts_off_a_client_with_the_first_ca(operator, namespace, tmp_path):
    zoo = ZkEnsemble(namespace, tls={"client": {"dnsNames": ["zoo.example.com"]}}).apply().wait_rolled_out()
    first = zoo.ca_file(tmp_path)
    assert "ca.json" not in namespace.kubectl("exec", "zoo-0", "--", "ls", "/etc/zookeeper-tls-quorum", "/etc/zookeeper-tls-client")

    with S3(tmp_path, host_address()) as s3, writing(zoo.address().replace("2181", "2281"), 1, use_ssl=True, ca=first) as writers:
        reader, password = Reader(tmp_path, s3, namespace), zoo.administrator()
        keys = namespace.get("secret", SECRETS[0])["data"]
        namespace.kubectl("delete", "secret", *SECRETS, "zoo.admin-acts")
        zoo.hand_over()
        assert namespace.get("secret", SECRETS[0])["data"] == keys and zoo.administrator() != password

        zoo.apply(observers=1).wait_rolled_out()
        refresh_files(zoo)
        for host in (f"zoo-member-101.{namespace.name}.svc.cluster.local", "zoo.example.com", "zoo"):
            wait_until(lambda host=host: all(verifies(first, pod, host) for pod in zoo.pods().values()), 150, host, pause_s=1)
        wait_until(lambda: "super: administrator" in namespace.zk("cli", "zoo", "whoami"), 10, "the new password")

        def authorities():
            return reader.run(block("tasks/tls.md", "storeutl")).splitlines()

        (old,) = authorities()
        reader.run(block("tasks/tls.md", "replace-ca"))
        wait_until(lambda: len(authorities()) == 2, 30, "both CAs are trusted", pause_s=1)
        zoo.hand_over()
        wait_until(lambda: old not in authorities(), 420, "the old CA has gone", pause_s=10)
        assert zoo.restarted() == []
        reader.run(block("tasks/tls.md", "zk restart"))
        zoo.wait_restarted(4)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])

    (tmp_path / "new").mkdir()
    second = zoo.ca_file(tmp_path / "new")
    zoo.delete()
    pods = zoo.apply().wait_rolled_out().pods().values()
    assert all(verifies(ca, pod, "zoo") for ca in (first, second) for pod in pods)
