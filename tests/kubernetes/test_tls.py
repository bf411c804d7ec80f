"""TLS on a cluster, with a Secret as cert-manager writes it."""

import socket
import ssl
from functools import partial

import pytest
from zkharness import certificates
from zkharness.certificates import Authority
from zkharness.clients import client
from zkharness.kubernetes import secret
from zkharness.names import is_known
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, writing

SECRET = "zoo-tls"
ADMIN_PORT = 8080


def secure_address(namespace):
    service = namespace.get("service", "zoo")["spec"]
    port = next(port["port"] for port in service["ports"] if port["name"] == "secure-client")
    return f"{service['clusterIP']}:{port}"


def speaks_tls(address, port, authority, identity):
    """Whether it shows a certificate of the authority."""
    context = ssl.create_default_context(cafile=authority.trust["pem"])
    context.check_hostname = False
    context.load_cert_chain(identity["pem"])
    with socket.create_connection((address, port), 5) as plain, context.wrap_socket(plain) as secure:
        return bool(secure.getpeercert())


def answers_plain(pod):
    """Whether its port for clients answers what a plain one does."""
    with socket.create_connection((pod["status"]["podIP"], 2181), 5) as plain:
        plain.sendall(b"ruok\n")
        try:
            return plain.recv(4) == b"imok"
        except (ConnectionResetError, TimeoutError):
            return False


def settings(namespace, pod):
    """The `zoo.cfg` that its member runs with."""
    revision = pod["metadata"]["annotations"]["zkensemble.dev/revision"]
    return namespace.get("configmap", f"zoo-{revision}")["data"]["zoo.cfg"].splitlines()


@pytest.mark.timeout(600)
def test_a_running_ensemble_comes_to_the_ca_of_a_user_while_clients_write(operator, namespace, tmp_path):
    authority = Authority(tmp_path)
    names = (f"DNS:*.zoo-headless.{namespace.name}.svc.cluster.local", f"DNS:zoo.{namespace.name}.svc")
    files = authority.secret(authority.issue("zoo", hosts=names))
    identity = authority.issue("client")
    secret = {"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": {"name": SECRET}, "stringData": files}
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    namespace.apply(secret)
    with writing(zoo.address(), 1) as plain:
        zoo.apply(tls={"client": {"secretName": SECRET}}).wait_rolled_out()
        options = certificates.options(authority, identity)
        with writing(secure_address(namespace), 1, "secure", **options) as protected:
            zoo.apply(tls={"quorum": {"secretName": SECRET}}).wait_rolled_out(600)
    # Once for the port of clients, and twice on the way from the operator's CA.
    assert len(zoo.restarted()) == 9
    assert_nothing_lost(zoo.address(), [writer.history for writer in plain + protected])
    pods = zoo.pods()
    leader = pods[zoo.leader()]["status"]["podIP"]
    assert all(speaks_tls(leader, port, authority, identity) for port in (2888, 3888, ADMIN_PORT))
    # And nothing else: a plain hello that is true to the protocol would part a member from the others.
    assert all({"sslQuorum=true", "portUnification=false"} <= set(settings(namespace, pod)) for pod in pods.values())
    assert all(answers_plain(pod) for pod in pods.values())
    # The port for clients refuses plain text once the resource asks for that.
    zoo.apply(tls={"client": {"plaintext": False}}).wait_rolled_out()
    # Before each restart of a leader, the operator asked it to resign, in the end with TLS.
    assert "without having resigned" not in operator.log_tail(10_000)
    for address in (secure_address(namespace), zoo.address()):
        with client(address, **options) as zk:
            assert zk.exists("/failover")
    pods = zoo.pods().values()
    assert all(speaks_tls(pod["status"]["podIP"], 2181, authority, identity) for pod in pods)
    assert not any(answers_plain(pod) for pod in pods)


def test_a_certificate_for_another_ensemble_is_named_and_its_replacement_is_enough(operator, namespace, tmp_path, story):
    """Fault: a new ensemble with the Secret of an old one did not start, and only the logs of its members had the cause."""
    authority = Authority(tmp_path)

    def issue(name):
        identity = authority.issue(name, hosts=[f"DNS:*.{name}-headless.{namespace.name}.svc.cluster.local"])
        namespace.apply(secret(SECRET, authority.secret(identity)))

    issue("old")
    zoo = ZkEnsemble(namespace, tls={"quorum": {"secretName": SECRET}}).apply()
    assert "is not for zoo-" in zoo.wait_reason("Degraded", "HandshakeFailed")
    story.reach("first-certificate")
    issue("zoo")
    assert zoo.wait_rolled_out().condition("Degraded")["status"] == "False"


def test_the_connection_string_has_only_the_services_that_the_certificate_covers(operator, namespace, tmp_path):
    authority, domain = Authority(tmp_path), f"{namespace.name}.svc.cluster.local"
    names = (f"DNS:*.zoo-headless.{domain}", f"DNS:zoo-member-2.{domain}")
    namespace.apply(secret(SECRET, authority.secret(authority.issue("zoo", hosts=names))))

    zoo = ZkEnsemble(namespace, tls={"client": {"secretName": SECRET, "plaintext": False, "clientAuth": "None"}}).apply().wait_rolled_out()

    hosts = [f"zoo-0.zoo-headless.{domain}", f"zoo-member-2.{domain}", f"zoo-2.zoo-headless.{domain}"]
    assert zoo.member_addresses() == ",".join(f"{host}:2281" for host in hosts)
    context = ssl.create_default_context(cafile=authority.trust["pem"])
    for host in hosts:
        # DNS remembers that a member asked for the name before its pod existed.
        wait_until(partial(is_known, host), 40, f"DNS knows {host}", pause_s=0.5)
        with socket.create_connection((host, 2281), 5) as plain, context.wrap_socket(plain, server_hostname=host) as secure:
            assert secure.getpeercert()
