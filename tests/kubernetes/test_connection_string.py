"""Four client libraries keep their sessions with the recommended connection string. Each is unpatched, and has its defaults."""

import logging
import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from zkharness import java, tools
from zkharness.clients import client as connected
from zkharness.kubernetes import dns_address, is_ready, kubectl, nodes_lost
from zkharness.places import REPO
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until

HOLDERS = Path(__file__).with_name("holders")
# Clients choose their member at random, so several of them meet more cases.
CLIENTS_PER_LIBRARY = 3
KAZOO_CLIENTS = 30


@pytest.fixture(scope="module")
def libraries(tmp_path_factory) -> dict[str, list]:
    """For each library, the command of a program that holds a session. It resolves names as a pod does."""
    folder = tmp_path_factory.mktemp("holders")
    subprocess.run([tools.go(), "build", "-buildvcs=false", "-o", folder / "go", "./holder"], cwd=REPO / "tests/server/consistency/clients", check=True)
    subprocess.run(["cc", "-DTHREADED", "-Wall", "-Werror", "-o", folder / "c", HOLDERS / "holder.c", "-lzookeeper_mt"], check=True)
    commands = {
        "kazoo": [sys.executable, HOLDERS / "holder.py"],
        "go": [folder / "go"],
        "c": [folder / "c"],
        "java": java.command(java.compiled(folder), "SessionHolder"),
    }

    (folder / "resolv.conf").write_text(f"nameserver {dns_address()}\n")
    with_cluster_dns = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/resolv.conf && exec "$@"', folder / "resolv.conf"]
    return {name: [*with_cluster_dns, *command] for name, command in commands.items()}


def session_of(holder: subprocess.Popen) -> str:
    """The session, once the client is connected. A client that has lost its session never gives one."""
    answers = []

    def holds():
        print(file=holder.stdin, flush=True)
        answers.append(next((line for line in holder.stdout if line.startswith(("holds", "fails"))), "ended").strip())
        return answers[-1].startswith("holds")

    try:
        wait_until(holds, 20, "the client has its session", pause_s=0.5)
    except (AssertionError, BrokenPipeError):
        return f"none: {answers[-1:]}"
    return answers[-1]


@contextmanager
def sessions_kept(libraries: dict[str, list], hosts: str, count: int = CLIENTS_PER_LIBRARY) -> Iterator[None]:
    """Starts clients of each library. After the block, each must have the session that it began with."""
    with ExitStack() as stack:
        holders = {}
        for library, command in libraries.items():
            for number in range(count):
                holder = subprocess.Popen([*command, hosts, f"/{uuid.uuid4()}"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
                stack.callback(holder.wait)
                stack.callback(holder.kill)
                holders[library, number] = holder

        before = {name: session_of(holder) for name, holder in holders.items()}
        assert all(session.startswith("holds") for session in before.values()), before
        yield
        assert {name: session_of(holder) for name, holder in holders.items()} == before


@pytest.mark.timeout(600)
def test_a_rollout_and_a_drain_cost_no_client_its_session(operator, namespace, libraries):
    """Faults: with the names of the pods, kazoo waited at an old address until its session expired, and go-zookeeper never came back."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    hosts = zoo.member_addresses()

    with sessions_kept(libraries, hosts):
        namespace.zk("restart", "zoo", "--wait", timeout_s=240)
        zoo.wait_rolled_out()

        node = zoo.pods()[zoo.leader()]["spec"]["nodeName"]
        try:
            kubectl("drain", node, "--pod-selector=app.kubernetes.io/instance=zoo", "--delete-emptydir-data", "--timeout=120s", timeout_s=130)
            # The volume is local, so the member has no running pod while its node is cordoned.
            with sessions_kept(libraries, hosts, count=1):
                assert sum("podIP" in pod["status"] for pod in zoo.pods().values()) <= 2
        finally:
            kubectl("uncordon", node)
        zoo.wait_rolled_out()

    assert zoo.member_addresses() == hosts


@pytest.mark.timeout(600)
def test_a_lost_node_costs_no_client_its_session(operator, namespace, libraries):
    """kazoo cannot always keep it, as the next test shows."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    node = zoo.pods()[zoo.leader()]["spec"]["nodeName"]
    others = {name: command for name, command in libraries.items() if name != "kazoo"}

    with ExitStack() as outage, sessions_kept(others, zoo.member_addresses()):
        outage.enter_context(nodes_lost(node, by="unplug"))
        zoo.wait_reason("Ready", "NodeLost")


@pytest.mark.timeout(600)
@pytest.mark.parametrize("role", ["leader", "follower"])
def test_kazoo_loses_a_session_only_if_it_waits_at_the_address_of_the_lost_node(operator, namespace, caplog, role):
    """Its timeout for a connect is the whole session timeout, and a Service leads to a lost node for some time."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    node = zoo.pods()[getattr(zoo, role)()]["spec"]["nodeName"]
    loggers = [logging.getLogger(f"holder-{number}") for number in range(KAZOO_CLIENTS)]
    clients = {logger.name: KazooClient(zoo.member_addresses(), logger=logger) for logger in loggers}

    with ExitStack() as stack:
        for client in clients.values():
            client.start()
            stack.callback(client.close)
            stack.callback(client.stop)
        before = {name: client.client_id for name, client in clients.items()}

        with nodes_lost(node, by="unplug"):
            zoo.wait_reason("Ready", "NodeLost")
            wait_until(lambda: all(client.connected for client in clients.values()), 60, "all clients have a session", pause_s=0.5)
            expired = {name for name, client in clients.items() if client.client_id != before[name]}

    waited = {record.name for record in caplog.records if "socket connection error" in record.getMessage() and "refused" not in record.getMessage()}
    print(f"of {KAZOO_CLIENTS} clients, {len(waited)} waited at the silent address, and {len(expired)} lost their session")
    assert expired <= waited


@pytest.mark.timeout(600)
def test_the_string_reaches_a_member_beside_a_failing_sidecar_and_in_read_only_mode(operator, namespace):
    """Fault: the members' Services led only to ready pods."""
    image = ZkEnsemble(namespace).apply().wait_rolled_out().pods()["zoo-0"]["spec"]["containers"][0]["image"]
    probe = {"exec": {"command": ["test", "!", "-e", "/dev/shm/fails"]}, "periodSeconds": 1}
    sidecar = {"name": "shipper", "image": image, "command": ["bash", "-c", "trap exit TERM; sleep 999 & wait"], "readinessProbe": probe}
    zoo = ZkEnsemble(namespace, config={"readonlymode.enabled": "true"}, podTemplate={"sidecars": [sidecar]}).apply().wait_rolled_out()

    def publishing():
        return sorted(name for name, service in namespace.list("services").items() if "member" in name and service["spec"].get("publishNotReadyAddresses"))

    for pod in zoo.pods():
        namespace.kubectl("exec", pod, "-c", "shipper", "--", "touch", "/dev/shm/fails")
    wait_until(lambda: len(publishing()) == 3, 60, "each Service leads to its unready pod", pause_s=0.5)
    with connected(zoo.member_addresses()) as zk:
        zk.create("/kept", b"here")

    namespace.kubectl("exec", "zoo-0", "-c", "shipper", "--", "rm", "/dev/shm/fails")
    for pod in ("zoo-1", "zoo-2"):
        namespace.kubectl("exec", pod, "-c", "zookeeper", "--", "zk-server", "fence", "/etc/zookeeper/zoo.cfg")
    wait_until(lambda: publishing() == ["zoo-member-1"] and not is_ready(zoo.pods()["zoo-0"]), 90, "only the read-only member is left", pause_s=0.5)
    with connected(zoo.member_addresses(), read_only=True) as zk:
        assert zk.get("/kept")[0] == b"here"
