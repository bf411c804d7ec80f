"""Nodes that are lost with the members on them."""

import socket
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from zkharness import names
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.incidents import obey, timed, wait_healed, wait_shown
from zkharness.kubernetes import kubectl, machine, node_is_ready, nodes_lost
from zkharness.operators import WATCHES_NODES
from zkharness.resources import ZkEnsemble
from zkharness.servers import member_facts, server_binary, wait_until
from zkharness.writers import LOST, assert_nothing_lost, wait_writes, writing

# The Service leads to the lost node until Kubernetes finds it not ready, so a session must outlast that time.
SESSION_S = 40
CONFIG = {"maxSessionTimeout": f"{SESSION_S}000"}


@contextmanager
def lost_during_a_restart(zoo):
    """A follower's node is off, with a restart under way and clients writing. Gives the pod, the node, and what `Ready` says."""
    pod = zoo.follower()
    node = zoo.pods()[pod]["spec"]["nodeName"]
    with writing(zoo.address(), 1, timeout=SESSION_S) as writers:
        with nodes_lost(node):
            zoo.annotate("restartedAt", "once")
            yield pod, node, zoo.wait_reason("Ready", "NodeLost", timeout_s=300)
        zoo.wait_rolled_out()
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@WATCHES_NODES
def test_a_node_that_is_lost_during_a_restart_is_named_with_the_remedy_and_the_restart_ends(operator, namespace):
    """Risk: its pod stays Terminating for as long as the node object exists, and everything waits for it."""
    zoo = ZkEnsemble(namespace, config=CONFIG).apply().wait_rolled_out()
    with lost_during_a_restart(zoo) as (pod, node, message):
        assert f"node {node}, which does not answer" in message, message
        assert zoo.condition("Available")["status"] == "True"
        status = namespace.zk("status", "zoo")
        assert f"node {node} is lost" in status and f"    kubectl zk -n {namespace.name} replace zoo {pod}\n" in status, status


@WATCHES_NODES
def test_a_node_that_is_gone_for_good_during_a_restart_costs_no_member(operator, namespace):
    """Risk: the volume of the member is on the node, and its pod waits for ever for a place to run."""
    zoo = ZkEnsemble(namespace, config=CONFIG, replaceLostMembersAfter="10s").apply().wait_rolled_out()
    with lost_during_a_restart(zoo) as (pod, node, _):
        namespace.kubectl("delete", "node", node)
        zoo.wait_rolled_out()
    replaced = [event["message"] for event in namespace.list("events").values() if event["reason"] == "MemberReplaced"]
    assert replaced and all(message.endswith("no node can use its volume") for message in replaced), replaced
    assert zoo.pods()[pod]["spec"]["nodeName"] != node


@WATCHES_NODES
def test_a_lost_node_is_named_at_once_and_one_command_replaces_its_member(operator, namespace, story):
    """Fault: both waited for the five minutes for which Kubernetes keeps the pods of a lost node."""
    zoo = ZkEnsemble(namespace, config=CONFIG).apply().wait_rolled_out()
    pod = zoo.follower()
    node = zoo.pods()[pod]["spec"]["nodeName"]
    with writing(zoo.address(), 1, timeout=SESSION_S) as writers, nodes_lost(node):
        wait_until(lambda: not node_is_ready(node), 60, f"{node} is not ready", pause_s=0.3)
        with timed("from the node that is not ready to its name in the status", 30):
            wait_until(lambda: any(node in problem["message"] + problem.get("detail", "") for problem in zoo.status().get("problems", [])), 30, "the node is named", pause_s=0.3)
        wait_shown(zoo, node)
        story.reach("one-lost-node", pod)
        with timed("from the command to health", 120):
            obey(zoo, f"replace zoo {pod}")
            wait_healed(zoo, 120)
        assert zoo.pods()[pod]["spec"]["nodeName"] != node
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@contextmanager
def new_clients(addresses):
    """One short session after the other at each address. Gives the nodes that they created.

    A new session knows no zxid, so any quorum takes it."""
    created, stopping = [], threading.Event()

    def visit(number, address):
        attempt = 0
        while not stopping.wait(0.2):
            attempt += 1
            zk = KazooClient(address, timeout=2)
            with suppress(*LOST):
                zk.start(timeout=2)
                created.append(zk.create_async(f"/new-{number}-{attempt}", address.encode()).get(timeout=2))
            zk.stop()
            zk.close()

    threads = [threading.Thread(target=visit, args=one, daemon=True) for one in enumerate(addresses)]
    for thread in threads:
        thread.start()
    try:
        yield created
    finally:
        stopping.set()
        for thread in threads:
            thread.join()


def is_fenced(address):
    # While the route returns, a longer wait for the connection would be all that the test measures.
    with suppress(OSError), socket.create_connection((address, 8080), timeout=0.3):
        return member_facts(address, 8080)["fenced"]


@contextmanager
def kubelets_frozen(nodes):
    """Each machine sees only its own processes."""
    for node in nodes:
        machine("exec", node, "sh", "-ec", "kill -STOP $(pidof kubelet)")
    try:
        yield
    finally:
        for node in nodes:
            machine("exec", node, "sh", "-ec", "kill -CONT $(pidof kubelet)")


@pytest.mark.timeout(600)
@pytest.mark.parametrize("cut", ["unplug", "cut-off"], ids=["apart", "together"])
@WATCHES_NODES
def test_members_that_return_after_a_recovery_take_no_write(operator, namespace, cut):
    """Risk: the two old members are a quorum, and DNS still has their addresses. If they reach each other, they have led all the time.

    Fault: they served clients that had kept their addresses, until their kubelets ended them."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    # Behind the cut there is no DNS. The followers find each other only if an election has connected them, which the first need not do.
    wait_until(lambda: all(names.is_known(zoo.host(pod)) for pod in zoo.pods()), 60, "DNS knows the members", pause_s=0.3)
    namespace.zk("lead", "zoo", zoo.follower(), "--wait")
    survivor, pods = zoo.wait_rolled_out().leader(), zoo.pods()
    old = [pod for name, pod in pods.items() if name != survivor]
    with ExitStack() as stack:
        # A client on the far side of the cut would lose writes, as the command warns.
        writers = stack.enter_context(writing(f"{pods[survivor]['status']['podIP']}:2181", 1, outage=True))
        nodes, addresses = [pod["spec"]["nodeName"] for pod in old], [pod["status"]["podIP"] for pod in old]
        with nodes_lost(*nodes, by=cut), kubelets_frozen(nodes):
            assert "Turn lost nodes off first" in obey(zoo, f"recover zoo {survivor}")
            with timed("from the command to service", 90):
                wait_writes(writers, 3, timeout_s=90)
            # Only the status knows the old pods then.
            operator.stop()
            operator.start()
            created = stack.enter_context(new_clients([zoo.address(), *zoo.member_addresses().split(",")]))
            for node in nodes:
                machine("plug-in", node)
            returned = time.monotonic()
            with timed("from the return until the old members are fenced", 15):
                wait_until(lambda: all(map(is_fenced, addresses)), 15, "the old members are fenced", pause_s=0.1)
            with new_clients([f"{address}:2181" for address in addresses]) as at_old_members:
                wait_until(lambda: namespace.reasons("zoo").count("OldPodFenced") == 2 and "lostPods" not in zoo.status(), 60, "two events", pause_s=1)
                time.sleep(3)
            assert not at_old_members
        if cut == "cut-off":
            # As a quorum, the old members have committed the expiry of the writer's session.
            obey(zoo, "acknowledge")
        wait_healed(zoo)
        # Longer than DNS keeps an old address.
        time.sleep(max(0, returned + 35 - time.monotonic()))
    for pod in zoo.pods().values():
        address = f"{pod['status']['podIP']}:2181"
        assert_nothing_lost(address, [writer.history for writer in writers])
        with client(address) as zk:
            assert created and {path[1:] for path in created} - set(zk.get_children("/")) == set()


def test_the_lead_leaves_a_node_that_an_autoscaler_has_tainted(crd, namespace):
    """Only an operator for the whole cluster watches the nodes."""
    release = Release(namespace)
    release.put(CHART)
    with ExitStack() as stack:
        stack.callback(release.remove)
        zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
        leader = zoo.leader()
        node = zoo.pods()[leader]["spec"]["nodeName"]
        kubectl("taint", "node", node, "karpenter.sh/disrupted:NoSchedule")
        try:
            wait_until(lambda: zoo.status().get("leader") not in (None, leader), 60, "another member leads", pause_s=1)
            assert "is being removed" in namespace.zk("lead", "zoo", leader, "--wait", code=1)
            # Fault: a rollout stopped the member, although only the tainted node could use its volume.
            namespace.zk("restart", "zoo")
            waits = f"{leader} must wait: its volume is on a node that takes no new pod"
            wait_until(lambda: waits in namespace.zk("status", "zoo"), 120, "the rollout waits", pause_s=1)
            assert zoo.status()["synced"] == 3
        finally:
            kubectl("taint", "node", node, "karpenter.sh/disrupted-")
        zoo.wait_rolled_out()

        # Fault: after a drain, the status blamed the template. Any taint has that effect.
        kubectl("taint", "node", node, "maintenance=true:NoSchedule")
        try:
            namespace.zk("restart", "zoo")
            wait_until(lambda: waits in namespace.zk("status", "zoo"), 120, "the rollout waits", pause_s=1)
            namespace.kubectl("delete", "pod", leader)
            advice = f"only node {node} can use its volume, and that node is cordoned or has a taint"
            wait_until(lambda: advice in namespace.zk("status", "zoo"), 60, "the status names the node", pause_s=1)
            assert "template" not in namespace.zk("status", "zoo")
        finally:
            kubectl("taint", "node", node, "maintenance-")
        zoo.wait_rolled_out()


@pytest.mark.timeout(600)
@WATCHES_NODES
def test_the_writes_of_an_old_quorum_are_reported_as_lost(operator, namespace):
    """Fault: clients behind the partition lost hundreds of acknowledged writes, and the ensemble ended as ready."""
    # The nodes are cut off one after the other, and their members must stay connected meanwhile: they have no DNS afterwards.
    zoo = ZkEnsemble(namespace, config={"syncLimit": "40"}).apply().wait_rolled_out()
    survivor, pods = zoo.follower(), zoo.pods()
    with client(f"{pods[survivor]['status']['podIP']}:2181") as zk:
        zk.create("/before-the-partition")
    old = [pod for name, pod in pods.items() if name != survivor]
    nodes, address = [pod["spec"]["nodeName"] for pod in old], old[0]["status"]["podIP"]

    with nodes_lost(*nodes, by="cut-off"), kubelets_frozen(nodes):
        obey(zoo, f"recover zoo {survivor}")
        wait_until(lambda: zoo.status().get("leader") == survivor, 120, "the survivor leads", pause_s=1)
        assert "lostWrites" not in zoo.status()

        # Only its own node reaches an old pod now.
        machine("exec", nodes[0], Path(server_binary()).with_name("zk-cli"), "-server", f"{address}:2181", "create", "/behind-the-partition")
        for node in nodes:
            machine("plug-in", node)
        lost = wait_until(lambda: zoo.status().get("lostWrites"), 60, "the status reports the loss", pause_s=0.5)
        wait_until(lambda: "lostPods" not in zoo.status(), 60, "both old pods are fenced", pause_s=0.5)
        old_commit = max(int(member_facts(pod["status"]["podIP"], 8080)["zxid_committed"], 16) for pod in old)
        assert int(lost["found"], 16) < int(zoo.status()["lostWrites"]["committed"], 16) == old_commit

    obey(zoo, "acknowledge")
    wait_healed(zoo)
