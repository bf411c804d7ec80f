"""Nodes that are lost with the members on them."""

from contextlib import ExitStack, contextmanager

from zkharness.charts import CHART, Release
from zkharness.kubernetes import kubectl, machine
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, writing

# The Service leads to the lost node until Kubernetes finds it not ready, so a session must outlast that time.
SESSION_S = 40
CONFIG = {"maxSessionTimeout": f"{SESSION_S}000"}


@contextmanager
def lost_during_a_restart(zoo):
    """A follower's node is off, with a restart under way and clients writing. Gives the pod, the node, and what `Ready` says."""
    pod = zoo.follower()
    node = zoo.pods()[pod]["spec"]["nodeName"]
    with writing(zoo.address(), 1, timeout=SESSION_S) as writers:
        machine("power-off", node)
        try:
            zoo.annotate("restartedAt", "once")
            yield pod, node, zoo.wait_reason("Ready", "NodeLost", timeout_s=300)
        finally:
            machine("power-on", node)
        zoo.wait_rolled_out()
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def test_a_node_that_is_lost_during_a_restart_is_named_with_the_remedy_and_the_restart_ends(operator, namespace):
    """Risk: its pod stays Terminating for as long as the node object exists, and everything waits for it."""
    zoo = ZkEnsemble(namespace, config=CONFIG).apply().wait_rolled_out()
    with lost_during_a_restart(zoo) as (pod, node, message):
        assert f"node {node}, which does not answer" in message, message
        assert zoo.condition("Available")["status"] == "True"
        status = namespace.zk("status", "zoo")
        assert f"node {node} is lost" in status and f"    kubectl zk -n {namespace.name} replace zoo {pod}\n" in status, status


def test_a_node_that_is_gone_for_good_during_a_restart_costs_no_member(operator, namespace):
    """Risk: the volume of the member is on the node, and its pod waits for ever for a place to run."""
    zoo = ZkEnsemble(namespace, config=CONFIG, replaceLostMembersAfter="10s").apply().wait_rolled_out()
    with lost_during_a_restart(zoo) as (pod, node, _):
        namespace.kubectl("delete", "node", node)
        zoo.wait_rolled_out()
    replaced = [event["message"] for event in namespace.list("events").values() if event["reason"] == "MemberReplaced"]
    assert replaced and all(message.endswith("no node can use its volume") for message in replaced), replaced
    assert zoo.pods()[pod]["spec"]["nodeName"] != node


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
