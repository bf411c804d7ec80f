"""Nodes that are lost with the members on them."""

from contextlib import contextmanager

from zkharness.kubernetes import machine
from zkharness.resources import ZkEnsemble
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
    with lost_during_a_restart(zoo) as (_, node, message):
        assert f"kubectl delete node {node}" in message, message
        assert zoo.condition("Available")["status"] == "True"
        status = namespace.zk("status", "zoo")
        assert f"node {node} is lost" in status and f"kubectl delete node {node}" in status, status


def test_a_node_that_is_gone_for_good_during_a_restart_costs_no_member(operator, namespace):
    """Risk: the volume of the member is on the node, and its pod waits for ever for a place to run."""
    zoo = ZkEnsemble(namespace, config=CONFIG, replaceLostMembersAfter="10s").apply().wait_rolled_out()
    with lost_during_a_restart(zoo) as (pod, node, _):
        namespace.kubectl("delete", "node", node)
        zoo.wait_rolled_out()
    replaced = [event["message"] for event in namespace.list("events").values() if event["reason"] == "MemberReplaced"]
    assert replaced and all(message.endswith("no node can use its volume") for message in replaced), replaced
    assert zoo.pods()[pod]["spec"]["nodeName"] != node
