"""Volumes that grow, that cannot, and that are full. Each is as large as its PVC."""

import pytest
from zkharness.kubernetes import machine
from zkharness.operators import READS_VOLUMES
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until
from zkharness.volumes import Volume
from zkharness.writers import assert_nothing_lost, wait_writes, writing


def capacities(namespace):
    return {name: claim["status"]["capacity"]["storage"] for name, claim in namespace.list("pvc").items()}


@pytest.mark.oldest
def test_volumes_grow_in_use_when_the_resource_asks_for_more(operator, namespace, story):
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    before = zoo.pods()["zoo-0"]["metadata"]["uid"]
    zoo.apply(storage={"size": "192Mi"})
    wait_until(lambda: capacities(namespace) == {"data-zoo-0": "192Mi"}, 60, "the volume has grown", pause_s=0.5)
    zoo.wait_rolled_out()
    assert zoo.pods()["zoo-0"]["metadata"]["uid"] == before, "no member was restarted for it"
    assert "VolumeGrowing" in namespace.reasons("zoo")
    story.reach("volumes-grow")


def test_a_size_that_no_volume_gets_is_told_of_and_can_be_taken_back(operator, namespace):
    """Fault: the API server refused the way back from a typing error, and every condition was true."""
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    zoo.apply(storage={"size": "100000Ti"})
    message = zoo.wait_reason("StorageHealthy", "VolumeNotGrown")
    assert "no storage has 100000Ti" in message and "spec.storage.size may be lowered to 128Mi" in message, message
    zoo.apply(storage={"size": "128Mi"})
    # Kubernetes takes a request back as far as it stays above what the volume has.
    wait_until(lambda: capacities(namespace) == {"data-zoo-0": "129Mi"}, 150, "the volume has what it asks for", pause_s=0.5)
    wait_until(lambda: zoo.condition("StorageHealthy")["status"] == "True", 60, "all is well", pause_s=0.5)
    zoo.apply(storage={"size": "64Mi"}).wait_rolled_out()
    assert capacities(namespace) == {"data-zoo-0": "129Mi"}


def test_an_ensemble_whose_first_volumes_are_too_large_begins_with_smaller_ones(operator, namespace, story):
    """Risk: the API server refuses every change of a PVC that has no volume."""
    zoo = ZkEnsemble(namespace, replicas=1, storage={"size": "100000Ti"}).apply()
    wait_until(lambda: namespace.list("pvc") and zoo.status().get("volumes"), 60, "the claim is there", pause_s=0.5)
    story.reach("first-size")
    zoo.apply(storage={"size": "128Mi"}).wait()
    assert capacities(namespace) == {"data-zoo-0": "128Mi"}


def test_a_class_that_does_not_let_volumes_grow_is_told_of_and_keeps_nothing_else_waiting(operator, namespace):
    zoo = ZkEnsemble(namespace, replicas=1, storage={"storageClassName": "fixed"}).apply().wait_rolled_out()
    zoo.apply(storage={"size": "192Mi"}, config={"snapCount": "5000"})
    message = zoo.wait_reason("StorageHealthy", "ExpansionNotSupported")
    assert "zoo-0" in message, message
    wait_until(lambda: zoo.restarted() == [1], 60, "the rollout goes on", pause_s=0.5)
    assert capacities(namespace) == {"data-zoo-0": "128Mi"}


def test_volumes_for_logs_that_cannot_grow_are_told_of_for_as_long_as_they_cannot(operator, namespace):
    """Risk: an event alone, which is gone in an hour."""
    log = {"size": "128Mi", "storageClassName": "fixed"}
    zoo = ZkEnsemble(namespace, replicas=1, storage={"log": log}).apply().wait_rolled_out()
    zoo.apply(storage={"log": {"size": "192Mi"}})
    message = zoo.wait_reason("StorageHealthy", "ExpansionNotSupported")
    assert "zoo-0" in message, message
    assert capacities(namespace) == {"data-zoo-0": "128Mi", "log-zoo-0": "128Mi"}


@READS_VOLUMES
def test_a_node_whose_disk_is_nearly_full_evicts_its_member_which_comes_back_when_there_is_space(operator, namespace):
    """Risk: a pod that was evicted is there and runs nothing."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    pod = zoo.follower()
    node = zoo.pods()[pod]["spec"]["nodeName"]
    with writing(zoo.address(), 1) as writers:
        # The kubelet wants a tenth to be free.
        full = "total=$(df -k --output=size /var/lib | tail -1) free=$(df -k --output=avail /var/lib | tail -1)"
        machine("exec", node, "sh", "-ec", f"{full}; fallocate -l $((free - total / 20))K /var/lib/filler")
        try:
            state = wait_until(lambda: away(zoo, pod), 120, f"{pod} is evicted", pause_s=0.5)
            assert "Evicted" in namespace.reasons(pod), state
            assert zoo.condition("Available")["status"] == "True"
            wait_writes(writers, 100)
        finally:
            machine("exec", node, "rm", "-f", "/var/lib/filler")
        zoo.wait_rolled_out()
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def away(zoo, pod):
    """The status of a member whose pod has no node."""
    state = next(member["state"] for member in zoo.status()["members"] if member["name"] == pod)
    return state if "Evicted" in state or "has a taint" in state else None


@pytest.mark.slice
def test_a_leader_whose_disk_fills_hands_over_and_its_volume_grows(operator, namespace):
    """Risk: growth that waits until all members are healthy, although the full disk is what makes them unhealthy."""
    auto = {"threshold": 80, "step": "128Mi", "max": "256Mi"}
    zoo = ZkEnsemble(namespace, storage={"autoExpand": auto}).apply().wait_rolled_out()
    leader = zoo.leader()
    with writing(zoo.address(), 1) as writers:
        Volume(namespace, leader).fill(free_kib=1024)
        wait_until(lambda: capacities(namespace)[f"data-{leader}"] == "256Mi", 90, "the volume has grown", pause_s=0.5)
        wait_until(lambda: zoo.condition("StorageHealthy")["status"] == "True", 90, "room again", pause_s=0.5)
        zoo.wait_rolled_out()
    # It may grow before its member has found its disk full.
    assert "VolumeGrowing" in namespace.reasons("zoo")
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def test_a_leader_whose_disk_is_full_and_cannot_grow_hands_over_and_comes_back_when_there_is_space(operator, namespace):
    zoo = ZkEnsemble(namespace, storage={"storageClassName": "fixed"}).apply().wait_rolled_out()
    leader = zoo.leader()
    volume = Volume(namespace, leader)
    with writing(zoo.address(), 1) as writers:
        volume.fill(free_kib=512)
        assert f"{leader} " in zoo.wait_reason("StorageHealthy", "DiskPressure")
        wait_until(lambda: zoo.leader() not in (None, leader), 90, "another one leads", pause_s=0.5)
        wait_writes(writers, 100)
        assert "DiskPressure" in namespace.reasons("zoo")
        volume.empty()
        wait_until(lambda: zoo.condition("StorageHealthy")["status"] == "True", 90, "room again", pause_s=0.5)
        zoo.wait_rolled_out()
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@pytest.mark.timeout(600)
def test_a_new_class_reaches_the_members_in_turn_also_after_a_typing_error(operator, namespace):
    """Each node has a voter, so there is no spare one."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    leader = zoo.leader()
    with writing(zoo.address(), 1) as writers:
        zoo.apply(storage={"storageClassName": "fxied"})
        wait_until(lambda: "fxied" in classes(namespace), 90, "a claim with the wrong class", pause_s=1)
        zoo.apply(storage={"storageClassName": None}).wait_rolled_out()
        assert len(set(classes(namespace))) == 1
        zoo.apply(storage={"storageClassName": "fixed"})
        wait_until(lambda: classes(namespace) == ["fixed"] * 3, 300, "all claims have the class", pause_s=1)
        zoo.wait_rolled_out()
    created = {name: claim["metadata"]["creationTimestamp"] for name, claim in namespace.list("pvc").items()}
    assert max(created, key=created.get) == f"data-{leader}"
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def classes(namespace):
    return [claim["spec"]["storageClassName"] for claim in namespace.list("pvc").values()]
