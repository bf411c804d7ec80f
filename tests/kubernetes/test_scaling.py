"""Members come and go while clients write, over volumes that were kept, and a lost majority is recovered on request."""

import signal
import time

import pytest
from zkharness.clients import client
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, wait_writes, writing


def scale(zoo, replicas):
    """Scales with kubectl, while the writers continue."""
    zoo.kubectl("scale", f"--replicas={replicas}")
    zoo.spec["replicas"] = replicas
    zoo.wait_rolled_out()
    assert zoo.status()["configuration"]["voters"] == list(range(1, replicas + 1))
    wait_until(lambda: len(zoo.pods()) == replicas, 60, f"{replicas} pods", pause_s=0.5)


@pytest.mark.parametrize("sizes", [pytest.param((1, 3, 1), marks=pytest.mark.oldest), (3, 5, 3, 5, 3), (1, 3, 5, 3, 1)], ids=lambda sizes: "-".join(map(str, sizes)))
def test_members_come_and_go_while_clients_write(operator, namespace, sizes, story):
    """Traps: members that begin as voters without data, pods that are gone before they have left the configuration, and volumes
    of earlier days, whose configuration gives their members a vote, and whose data is old."""
    zoo = ZkEnsemble(namespace, replicas=sizes[0]).apply().wait_rolled_out()
    with writing(zoo.address(), 2) as writers:
        for replicas in sizes[1:]:
            scale(zoo, replicas)
    assert sorted(namespace.list("pvc")) == [f"data-zoo-{ordinal}" for ordinal in range(max(sizes))]
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    story.reach("scaling")


def test_all_pods_deleted_at_once_come_back_with_everything(operator, namespace):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    with writing(zoo.address(), 2, outage=True) as writers:
        time.sleep(2)
        namespace.kubectl("delete", "pod", *zoo.pods(), "--wait=false")
        wait_until(lambda: zoo.condition("Available")["status"] != "True", 60, "no member serves", pause_s=0.1)
        zoo.wait_rolled_out()
        wait_writes(writers, 100)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def test_a_majority_that_lost_its_volumes_is_recovered_from_the_copy_that_a_person_names(operator, namespace):
    """Risk: members without data that elect each other and take the last copy from the one that has it."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/kept", b"here")

    # An operator that sees the members stop learns what they have acknowledged, and then needs no person.
    with operator.down(signal.SIGKILL):
        namespace.kubectl("delete", "pvc", "data-zoo-0", "data-zoo-1", "--wait=false")
        namespace.delete_pods("zoo-0", "zoo-1")

    wait_until(lambda: zoo.condition("Available")["reason"] == "NoLeader", 60, "the quorum is lost", pause_s=0.5)
    wait_until(lambda: [m["state"] for m in zoo.status()["members"]][:2] == ["without data"] * 2, 120, "two members without data", pause_s=0.5)
    assert zoo.condition("Available")["status"] == "False"
    expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1800))
    zoo.annotate("recover", f"3@{expiry}")
    zoo.wait_rolled_out()
    with client(zoo.address()) as zk:
        assert zk.get("/kept")[0] == b"here"


def test_a_resource_that_is_made_again_smaller_finds_all_members_and_shrinks_in_order(operator, namespace):
    """Risk: three of five volumes taken for the whole ensemble, where two of them need not have what three had acknowledged."""
    zoo = ZkEnsemble(namespace, replicas=5).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/kept", b"here")
    zoo.delete()
    wait_until(lambda: not namespace.list("statefulset,pod", "-l", "app.kubernetes.io/instance=zoo"), 60, "nothing runs", pause_s=0.5)
    zoo.apply(replicas=3)
    wait_until(lambda: "zoo-4" in zoo.pods(), 60, "the fifth member is started again", pause_s=0.2)
    zoo.wait_rolled_out()
    assert len(zoo.pods()) == 3
    with client(zoo.address()) as zk:
        assert zk.get("/kept")[0] == b"here"


def test_the_last_copy_is_recovered_after_the_resource_was_made_again(operator, namespace):
    """Risk: the start of an ensemble waits for volumes that are gone, and the request to go on without them waits for the start."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/kept", b"here")
    zoo.delete()
    wait_until(lambda: not namespace.list("statefulset,pod", "-l", "app.kubernetes.io/instance=zoo"), 60, "nothing runs", pause_s=0.5)
    namespace.kubectl("delete", "pvc", "data-zoo-0", "data-zoo-1")
    zoo.apply()
    wait_until(lambda: " recover zoo zoo-2`" in zoo.condition("Progressing")["message"], 120, "the way out is named", pause_s=0.5)
    expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 1800))
    zoo.annotate("recover", f"3@{expiry}")
    zoo.wait_rolled_out()
    with client(zoo.address()) as zk:
        assert zk.get("/kept")[0] == b"here"
