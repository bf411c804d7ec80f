"""What deletes the PVCs of members, and what must not."""

import time
from contextlib import contextmanager

import pytest
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.operators import WATCHES_NODES
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until

DELETE = {"reclaimPolicy": "Delete"}
# Time in which the garbage collector or the operator would have deleted a PVC.
QUIET_S = 8


def claims(namespace):
    """The uids of the PVCs that are not being deleted."""
    found = {name: claim["metadata"] for name, claim in namespace.list("pvc").items()}
    return {name: metadata["uid"] for name, metadata in found.items() if "deletionTimestamp" not in metadata}


def wait_owners(namespace, kinds):
    def owners():
        return {tuple(owner["kind"] for owner in claim["metadata"].get("ownerReferences", [])) for claim in namespace.list("pvc").values()}

    wait_until(lambda: owners() == {kinds}, 30, f"all claims belong to {kinds}", pause_s=0.5)


def pod_uids(zoo):
    return {pod["metadata"]["uid"] for pod in zoo.pods().values()}


def with_a_node(zoo):
    with client(zoo.apply().wait_rolled_out().address()) as zk:
        zk.create("/kept", b"here")
    return zoo


@pytest.mark.oldest
def test_the_pvcs_outlive_their_statefulset_and_go_with_the_resource(operator, namespace):
    """Fault: with the policy Delete, `kubectl delete statefulset` deleted all data of a living ensemble."""
    zoo = with_a_node(ZkEnsemble(namespace, replicas=1, observers=1, storage=DELETE | {"log": {"size": "128Mi"}}))
    before, pods = claims(namespace), pod_uids(zoo)
    assert len(before) == 4
    namespace.kubectl("delete", "statefulset", "zoo", "zoo-observer")
    wait_until(lambda: len(pod_uids(zoo) - pods) == 2, 90, "the pods are new", pause_s=0.5)
    assert claims(namespace) == before
    namespace.wait_ready(2)
    assert zoo.served_by("zoo-0", "/kept") == b"here"
    zoo.apply(observers=0)
    namespace.wait_ready(1)
    assert claims(namespace) == before, "a member that is removed keeps its claims"
    zoo.delete()
    wait_until(lambda: not namespace.list("pvc"), 60, "the claims are gone", pause_s=0.5)


def test_the_pvcs_stay_after_a_change_to_retain_and_after_an_orphaning_deletion(operator, namespace):
    one, two = (ZkEnsemble(namespace, name, replicas=1, storage=DELETE).apply() for name in ("one", "two"))
    one.wait(), two.wait()
    wait_owners(namespace, ("ZkEnsemble",))
    before = claims(namespace)
    two.kubectl("delete", "--cascade=orphan")
    one.annotate("pause", "true")
    one.apply(storage={"reclaimPolicy": "Retain"})
    wait_owners(namespace, ())
    one.delete()
    time.sleep(QUIET_S)
    assert claims(namespace) == before


def test_a_restore_that_finds_old_data_says_that_it_restored_nothing(operator, namespace, tmp_path):
    """Fault: a restore under the old name found the old PVCs, and reported only Ready."""
    zoo = with_a_node(ZkEnsemble(namespace))
    namespace.zk("export", "zoo", tmp_path / "export")
    zoo.delete()
    message = zoo.apply(bootstrap={"file": True}).wait_reason("Ready", "OldDataFound")
    assert [zoo.condition(name)["status"] for name in ("Available", "Ready", "Restored")] == ["True", "False", "False"]
    assert message.startswith("the PVCs data-zoo-0, data-zoo-1, data-zoo-2 have data, and the status shows no restore"), message
    assert "Warning" in {event["type"] for event in namespace.list("events").values() if event["reason"] == "OldDataFound"}
    operator.stop()
    operator.start()
    generation = zoo.apply(rollout={"settleSeconds": 1}).get()["metadata"]["generation"]
    wait_until(lambda: zoo.status()["observedGeneration"] == generation, 60, "the new process has written the status", pause_s=0.5)
    zoo.wait_reason("Ready", "OldDataFound")
    assert message[1:] in namespace.zk("status", "zoo")
    zoo.delete()
    namespace.kubectl("delete", "pvc", "--all")
    zoo.apply()
    namespace.zk("restore", "zoo", tmp_path / "export")
    assert zoo.wait_rolled_out().condition("Restored")["status"] == "absent"
    assert zoo.served_by("zoo-2", "/kept") == b"here"


@contextmanager
def without_a_node(zoo, pod):
    """The pod finds no node, although its volume and its node are healthy."""
    node = zoo.pods()[pod]["spec"]["nodeName"]
    zoo.namespace.kubectl("cordon", node)
    try:
        zoo.namespace.kubectl("delete", "pod", pod)
        wait_until(lambda: not all(member["joined"] for member in zoo.status()["members"]), 30, "a member is down", pause_s=0.5)
        time.sleep(QUIET_S)
        yield
    finally:
        zoo.namespace.kubectl("uncordon", node)
    zoo.wait_rolled_out()


def test_a_request_for_a_healthy_member_never_deletes_its_volume(operator, namespace):
    """Fault: the request waited unseen, and took effect when the pod next found no node."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    before = claims(namespace)
    zoo.annotate("replace", time.strftime("1@%Y-%m-%dT%H:%M:%SZ", time.gmtime()))
    wait_until(lambda: zoo.status().get("requests"), 30, "the operator has seen the request", pause_s=0.5)
    with without_a_node(zoo, "zoo-0"):
        assert claims(namespace) == before
    assert "was refused: zoo-0 could use its volume" in namespace.zk("status", "zoo")
    assert "can use its volume" in namespace.zk("replace", "zoo", 1, code=1)
    namespace.zk("replace", "zoo", "--cancel")
    wait_until(lambda: "requests" not in zoo.status(), 30, "the request is gone", pause_s=0.5)


@WATCHES_NODES
def test_a_volume_that_a_node_can_use_is_not_lost_whatever_its_pvc_says(operator, namespace):
    """Fault: a zonal disk outlives the node for which it was created, and the operator deleted it with that node."""
    zoo = ZkEnsemble(namespace, replaceLostMembersAfter="1s").apply().wait_rolled_out()
    before = claims(namespace)
    namespace.kubectl("annotate", "--overwrite", "pvc", "data-zoo-0", "volume.kubernetes.io/selected-node=gone")
    with without_a_node(zoo, "zoo-0"):
        assert claims(namespace) == before
        assert " replace zoo " not in namespace.zk("status", "zoo")


def test_an_operator_with_only_a_role_advises_no_replacement_in_a_drain(crd, namespace):
    """Fault: it may not read the volume, so it took each drain for a possible loss of that volume."""
    release = Release(namespace, f"watchNamespaces={{{namespace.name}}}")
    release.put(CHART)
    try:
        zoo = ZkEnsemble(namespace, replicas=1, storage=DELETE).apply().wait_rolled_out()
        wait_owners(namespace, ("ZkEnsemble",))
        with without_a_node(zoo, "zoo-0"):
            status = namespace.zk("status", "zoo")
            assert "kubectl uncordon" in status and " replace zoo " not in status, status
    finally:
        release.remove()
