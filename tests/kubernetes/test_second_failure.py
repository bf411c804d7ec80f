"""An ensemble that can safely serve does serve: beside an emptied member, with old data, and without one zone."""

import json
from contextlib import ExitStack, contextmanager

import pytest
from zkharness.clients import client
from zkharness.incidents import obey, timed, wait_healed
from zkharness.kubernetes import nodes_lost
from zkharness.operators import READS_VOLUMES, WATCHES_NODES, Operator
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until
from zkharness.volumes import Volume
from zkharness.writers import assert_nothing_lost, wait_no_writes, wait_writes, writing

SESSION_S = 40
CONFIG = {"maxSessionTimeout": f"{SESSION_S}000"}


def claim_uids(namespace):
    return {name: claim["metadata"]["uid"] for name, claim in namespace.list("pvc").items() if "deletionTimestamp" not in claim["metadata"]}


def node_of(zoo, pod):
    return zoo.pods()[pod]["spec"]["nodeName"]


def wait_writes_at(zoo, pod):
    """kazoo tries the address of a lost pod for its whole session timeout, so only a client of `pod` shows when the ensemble serves."""
    with writing(f"{zoo.pods()[pod]['status']['podIP']}:2181", 1, f"at-{pod}", outage=True, timeout=SESSION_S):
        pass


@WATCHES_NODES
@pytest.mark.parametrize("lost", ["leader", "follower"])
def test_writes_return_if_a_node_fails_while_a_member_gets_a_new_volume(operator, namespace, lost):
    """Fault: the ensemble stopped until a person ran `recover`, which deleted the volume of the intact member."""
    zoo = ZkEnsemble(namespace, config=CONFIG).apply().wait_rolled_out()
    leader, emptied = zoo.leader(), zoo.follower()
    [follower] = set(zoo.pods()) - {leader, emptied}
    failing, survivor = (leader, follower) if lost == "leader" else (follower, leader)

    with writing(f"{zoo.pods()[survivor]['status']['podIP']}:2181", 1, outage=True, timeout=SESSION_S) as writers:
        nodes = list(namespace.list("nodes"))
        namespace.kubectl("cordon", *nodes)
        try:
            namespace.kubectl("delete", "pvc", f"data-{emptied}", "--wait=false")
            wait_until(lambda: zoo.status().get("voteBounds"), 90, "the operator has recorded a bound", pause_s=0.3)
            claims = claim_uids(namespace)
            # The operator may have run on the node that fails.
            operator.kill()
            lost_node = node_of(zoo, failing)
            with nodes_lost(lost_node):
                with timed("from the failure to the next writes", 30):
                    operator.start()
                    wait_no_writes(writers)
                    namespace.kubectl("uncordon", *set(nodes) - {lost_node})
                    wait_writes(writers, 5)
        finally:
            namespace.kubectl("uncordon", *nodes)
        wait_healed(zoo)

    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    assert claim_uids(namespace).items() >= claims.items()
    assert "MemberMayVote" in namespace.reasons("zoo") and "lostWrites" not in zoo.status()


@contextmanager
def pods_kept(namespace, *pods):
    """The pods can stop, but get no successors."""

    def set_finalizers(finalizers):
        for pod in pods:
            namespace.kubectl("patch", "pod", pod, "--type=merge", "-p", json.dumps({"metadata": {"finalizers": finalizers}}))

    set_finalizers(["example.com/test"])
    try:
        yield
    finally:
        set_finalizers(None)


NEW_VOLUME = {
    "deleted_pvc": lambda zoo: zoo.namespace.kubectl("delete", "pvc", f"data-{zoo.follower()}", "--wait=false"),
    "move": lambda zoo: zoo.namespace.zk("move", "zoo", zoo.follower()),
    "storage_class": lambda zoo: zoo.apply(storage={"storageClassName": "fixed"}),
}


@READS_VOLUMES
@pytest.mark.parametrize("cause", NEW_VOLUME)
def test_writes_return_if_the_leaders_node_fails_while_a_member_stops_for_a_new_volume(operator, namespace, tmp_path, cause):
    """Fault: the bound came only from a leader that outlived the member's old pod."""
    standby = Operator(namespace, tmp_path / "standby.log", has_cluster_role=True).start()
    with ExitStack() as cleanup:
        cleanup.callback(standby.stop)
        zoo = ZkEnsemble(namespace, config=CONFIG).apply().wait_rolled_out()
        leader = zoo.leader()

        with writing(zoo.member_addresses(), 1, outage=True, timeout=SESSION_S) as writers:
            with ExitStack() as failure:
                with pods_kept(namespace, *set(zoo.pods()) - {leader}):
                    NEW_VOLUME[cause](zoo)
                    wait_until(lambda: any("deletionTimestamp" in pod["metadata"] for pod in zoo.pods().values()), 90, "a member stops", pause_s=0.1)
                    [survivor] = (name for name, pod in zoo.pods().items() if name != leader and "deletionTimestamp" not in pod["metadata"])
                    # The operator may have run on the node that fails.
                    operator.kill()
                    failure.enter_context(nodes_lost(node_of(zoo, leader)))
                    outage = failure.enter_context(ExitStack())
                    outage.enter_context(timed("from the failure to the next writes", 30))
                wait_no_writes(writers)
                wait_writes_at(zoo, survivor)
                outage.close()
                wait_writes(writers, 5)
            wait_healed(zoo)

        assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
        assert "MemberMayVote" in namespace.reasons("zoo") and "lostWrites" not in zoo.status()


@WATCHES_NODES
def test_writes_return_if_the_new_pod_is_assigned_to_the_node_that_has_failed(operator, namespace):
    """Fault: the PVC waited for that node, and its deletion ended the bound."""
    zoo = ZkEnsemble(namespace, config=CONFIG).apply().wait_rolled_out()
    leader, emptied = zoo.leader(), zoo.follower()
    nodes = set(namespace.list("nodes"))

    with writing(zoo.member_addresses(), 1, outage=True, timeout=SESSION_S) as writers:
        namespace.kubectl("cordon", *nodes)
        try:
            namespace.kubectl("delete", "pvc", f"data-{emptied}", "--wait=false")
            wait_until(lambda: zoo.status().get("voteBounds"), 90, "the operator has recorded a bound", pause_s=0.3)
            lost_node = node_of(zoo, leader)
            [survivor] = set(zoo.pods()) - {leader, emptied}
            with nodes_lost(lost_node):
                with timed("from the failure to the next writes", 30):
                    # As the scheduler does while it takes the node for healthy.
                    namespace.kubectl("annotate", "pvc", f"data-{emptied}", f"volume.kubernetes.io/selected-node={lost_node}")
                    wait_no_writes(writers)
                    namespace.kubectl("uncordon", *nodes)
                    wait_writes_at(zoo, survivor)
                wait_writes(writers, 5)
        finally:
            namespace.kubectl("uncordon", *nodes)
        wait_healed(zoo)

    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    assert "VolumeRescheduled" in namespace.reasons("zoo") and "lostWrites" not in zoo.status()


@WATCHES_NODES
def test_the_status_offers_trust_before_recover_if_the_survivor_may_lack_a_commit(operator, namespace):
    zoo = ZkEnsemble(namespace, config=CONFIG).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/kept", b"here")
    failing, emptied = zoo.leader(), zoo.follower()
    claim = claim_uids(namespace)[f"data-{failing}"]

    with nodes_lost(node_of(zoo, failing)):
        namespace.kubectl("delete", "pvc", f"data-{emptied}", "--wait=false")
        # Without its termination message, the operator cannot know what the member had acknowledged.
        namespace.delete_pods(emptied, "--force")
        obey(zoo, f"exec {emptied} -c zookeeper -- zk-server trust")
        zoo.wait("Available", timeout_s=30)
    wait_healed(zoo)

    assert zoo.served_by(emptied, "/kept") == b"here"
    assert claim_uids(namespace)[f"data-{failing}"] == claim


def test_deleted_pvcs_are_rescued_although_each_member_has_old_data(operator, namespace):
    """Fault: one directory `cut-*` stopped the rescue, and the data ended with the pods."""
    zoo = ZkEnsemble(namespace, config=CONFIG).apply().wait_rolled_out()
    for pod in zoo.pods():
        Volume(namespace, pod).shell("mkdir cut-100000007 && echo one transaction > cut-100000007/log.100000008")
    zoo.annotate("restartedAt", "once")
    zoo.wait_restarted(3)
    wait_until(lambda: namespace.zk("aside", "zoo").count("cut-100000007") >= 3, 90, "the members list their old data", pause_s=1)
    before = set(claim_uids(namespace).values())

    with writing(zoo.wait_rolled_out().address(), 1, timeout=SESSION_S) as writers:
        namespace.kubectl("delete", "pvc", "--all", "--wait=false")
        wait_until(lambda: len(set(claim_uids(namespace).values()) - before) == 3, 180, "all claims are new", pause_s=1)
        wait_healed(zoo)

    namespace.delete_pods(*zoo.pods())
    wait_healed(zoo)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@contextmanager
def two_nodes(namespace):
    """One of the three nodes takes no pods."""
    node = min(namespace.list("nodes"))
    namespace.kubectl("cordon", node)
    try:
        yield
    finally:
        namespace.kubectl("uncordon", node)


ONE_FOR_EACH_NODE = {
    "affinity": {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app.kubernetes.io/instance": "zoo"}}}]
        }
    }
}


@READS_VOLUMES
@pytest.mark.parametrize("restores", [False, True], ids=["first_install", "restore"])
def test_a_quorum_begins_while_one_voter_has_never_had_a_volume(operator, namespace, tmp_path, restores):
    """Fault: nothing began until each voter had answered."""
    if restores:
        old = ZkEnsemble(namespace, "old", replicas=1).apply().wait_rolled_out()
        with client(old.address()) as zk:
            zk.create("/kept", b"here")
        namespace.zk("export", "old", tmp_path / "export")
        old.delete()

    zoo = ZkEnsemble(namespace, config=CONFIG, podTemplate=ONE_FOR_EACH_NODE, **({"bootstrap": {"file": True}} if restores else {}))
    with two_nodes(namespace), timed("from the apply to a quorum", 90):
        zoo.apply()
        if restores:
            namespace.zk("restore", "zoo", tmp_path / "export", timeout_s=90)
        zoo.wait("Available", timeout_s=90)
        assert zoo.status()["synced"] == 2
        with writing(zoo.address(), 1, timeout=SESSION_S) as writers:
            wait_writes(writers)

    wait_healed(zoo)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    assert not restores or all(zoo.served_by(pod, "/kept") == b"here" for pod in zoo.pods())


@WATCHES_NODES
def test_a_new_ensemble_waits_for_a_voter_whose_pvc_may_get_a_free_volume(operator, namespace):
    """Fault: it began empty after 30 s, although the volume on the cordoned node had the only copy of the data."""
    old = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    with client(old.address()) as zk:
        zk.create("/kept", b"here")
    node, volume = node_of(old, "zoo-0"), namespace.list("pvc")["data-zoo-0"]["spec"]["volumeName"]
    namespace.kubectl("patch", "pv", volume, "-p", '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}')
    old.delete()
    namespace.kubectl("delete", "pvc", "--all")

    namespace.kubectl("cordon", node)
    try:
        namespace.kubectl("patch", "pv", volume, "-p", '{"spec":{"claimRef":null}}')
        ZkEnsemble(namespace, podTemplate=ONE_FOR_EACH_NODE).apply()
        wait_until(lambda: f"PersistentVolume {volume}" in namespace.zk("status", "zoo"), 90, "the status names the volume", pause_s=1)
    finally:
        namespace.kubectl("uncordon", node)
        namespace.kubectl("patch", "pv", volume, "-p", '{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}')
    wait_until(lambda: "Only the volumes of" in namespace.zk("status", "zoo"), 90, "the old data is found", pause_s=1)
