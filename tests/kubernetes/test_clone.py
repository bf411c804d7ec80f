"""Copies of the volumes, as a restore drill with volume snapshots makes them."""

import contextlib

import pytest
from zkharness.clients import client
from zkharness.incidents import obey, wait_healed
from zkharness.kubernetes import Namespace, machine, nodes_lost
from zkharness.operators import WATCHES_NODES, Operator
from zkharness.resources import ZkEnsemble
from zkharness.runbook import Runbook
from zkharness.servers import wait_until
from zkharness.velero import restore_objects, saved_objects
from zkharness.volumes import Volume
from zkharness.writers import assert_nothing_lost, writing

PODS = range(3)


def volumes_of(ensemble):
    return [Volume(ensemble.namespace, f"{ensemble.name}-{pod}") for pod in PODS]


def archives_of(volumes):
    return [volume.shell("tar -C .. -cz --exclude='*.sock' . | base64 -w0") for volume in volumes]


def restore(volumes, archives):
    for volume, archive in zip(volumes, archives, strict=True):
        machine("exec", volume.node, "sh", "-ec", f"cd {volume.data}/..; rm -rf ./*; echo {archive} | base64 -d | tar -xz")


def test_a_copy_becomes_an_ensemble_of_its_own(operator, namespace):
    """Fault: the copy dialled the original under the same ids, and split it into two leaders that both committed."""
    zoo, copy = ZkEnsemble(namespace).apply(), ZkEnsemble(namespace, "copy", storage={"reclaimPolicy": "Retain"}).apply()
    zoo.wait_rolled_out()
    copy.wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/both", b"copied")
    zoo.served_by("zoo-0", "/both")
    archives, volumes = archives_of(volumes_of(zoo)), volumes_of(copy)
    copy.delete()
    restore(volumes, archives)
    copy.apply().wait_rolled_out()

    def config(ensemble):
        with client(ensemble.address()) as zk:
            return zk.get("/zookeeper/config")[0].decode()

    wait_until(lambda: "zoo" not in config(copy), 60, "the copy has its own host names", pause_s=0.5)
    assert config(copy).partition("version=")[2] != config(zoo).partition("version=")[2], "a reconfiguration has stored them"
    zoo.kill("zoo-0")
    for ensemble in (zoo, copy):
        with client(ensemble.wait_rolled_out().address()) as zk:
            zk.create("/own", ensemble.name.encode())
    for ensemble in (zoo, copy):
        assert config(ensemble).count(f".{ensemble.name}-headless.") == 3
        for pod in (f"{ensemble.name}-{pod}" for pod in PODS):
            assert (ensemble.served_by(pod, "/both"), ensemble.served_by(pod, "/own")) == (b"copied", ensemble.name.encode())


@pytest.mark.timeout(600)
@pytest.mark.parametrize("source", ["volumes", "logs_and_snapshots", "export"])
def test_a_reconfiguration_of_the_original_never_leads_a_copy_to_it(operator, namespace, tmp_path, source):
    """The logs of an ensemble that has grown name its pods, and so does the znode `/zookeeper/config`."""
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out().apply(replicas=3).wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/both", b"copied")
    for pod in zoo.pods():
        zoo.served_by(pod, "/both")

    if source == "export":
        namespace.zk("export", "zoo", tmp_path / "export")
        copy = ZkEnsemble(namespace, "copy", bootstrap={"file": True}).apply()
        namespace.zk("restore", "copy", tmp_path / "export")
    else:
        copy = ZkEnsemble(namespace, "copy", storage={"reclaimPolicy": "Retain"}).apply().wait_rolled_out()
        volumes = volumes_of(copy)
        copy.delete()
        restore(volumes, archives_of(volumes_of(zoo)))
        if source == "logs_and_snapshots":
            for volume in volumes:
                volume.shell("rm ../zoo.cfg.*")
        copy.apply()

    with client(copy.wait_rolled_out().address()) as zk:
        wait_until(lambda: zk.get("/zookeeper/config")[0].count(b".copy-headless.") == 3, 60, "the copy has its own host names", pause_s=0.5)

    # A member of the copy restarts while the original elects a leader.
    copy.kill("copy-2")
    zoo.kill(zoo.leader())
    for ensemble in (zoo, copy):
        with client(ensemble.wait_rolled_out().address()) as zk:
            zk.create("/own", ensemble.name.encode())
            assert zk.get("/zookeeper/config")[0].count(f".{ensemble.name}-headless.".encode()) == 3
        for pod in ensemble.pods():
            assert (ensemble.served_by(pod, "/both"), ensemble.served_by(pod, "/own")) == (b"copied", ensemble.name.encode())


@WATCHES_NODES
def test_a_member_with_copied_files_waits_for_an_absent_voter_until_the_user_ends_the_wait(operator, namespace):
    """Fault: the status called the files unusable, and offered only `recover`, which deletes the volume of the absent voter."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/kept", b"here")
    absent, copied = zoo.leader(), zoo.follower()
    zoo.served_by(copied, "/kept")
    volume = Volume(namespace, copied)
    archives = archives_of([volume])

    with nodes_lost(zoo.pods()[absent]["spec"]["nodeName"]):
        with operator.down(), volume.offline():
            restore([volume], archives)
            # A tool that copies a running member may catch its hard state in the middle of a write.
            volume.shell("truncate -s 7 promises*")

        wait = f"{copied} does not vote until {absent} is back"
        wait_until(lambda: wait in namespace.zk("status", "zoo"), 120, "the status names the absent voter", pause_s=1)
        assert "DataUnusable" not in {problem["reason"] for problem in zoo.status()["problems"]}
        obey(zoo, f"exec {copied} -c zookeeper -- zk-server trust")
        zoo.wait("Available", timeout_s=30)
    wait_healed(zoo)

    assert zoo.served_by(copied, "/kept") == b"here"
    assert "MemberResyncing" not in namespace.reasons("zoo")


@pytest.mark.timeout(600)
@pytest.mark.parametrize("tls", [None, {"quorum": {"enabled": False}}], ids=["default", "no TLS"])
def test_a_restore_of_all_objects_into_another_namespace_never_dials_the_original(operator, namespace, tmp_path, tls):
    """Fault: the restored ConfigMap named the pods of the original. The copy joined them, and the original lost writes."""
    with contextlib.ExitStack() as stack:
        drill = Namespace("drill")
        stack.callback(drill.delete)
        stack.callback(Operator(drill, tmp_path / "drill.log").start().stop)
        # The first run of the copy only makes its PVCs.
        zoo, copy = ZkEnsemble(namespace, tls=tls).apply(), ZkEnsemble(drill, tls=tls).apply()
        with client(zoo.wait_rolled_out().address()) as zk:
            zk.create("/both", b"copied")
        for pod in zoo.pods():
            zoo.served_by(pod, "/both")
        volumes = volumes_of(copy.wait_rolled_out())
        copy.delete()
        wait_until(lambda: not drill.list("statefulset,service,pdb"), 60, "only the claims are left", pause_s=1)
        restore(volumes, archives_of(volumes_of(zoo)))
        with writing(zoo.address(), 1) as writers:
            restore_objects(drill, saved_objects(namespace))
            if tls is None:
                # The pods start with the certificate of the original. They accept each other once the operator has issued their own.
                wait_until(lambda: [pod["status"]["phase"] for pod in copy.pods().values()] == ["Running"] * 3, 90, "the pods run", pause_s=1)
                copy.apply()
            drill.wait_ready(3, timeout_s=180)
            with client(copy.address()) as zk:
                zk.create("/own")
                assert sorted(zk.get_children("/")) == ["both", "own", "zookeeper"]
            zoo.hand_over()
            copy.apply().wait_rolled_out()
        assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
        with client(zoo.address()) as original, client(copy.address()) as restored:
            assert not original.exists("/own")
            wait_until(lambda: restored.get("/zookeeper/config")[0].count(drill.name.encode()) == 3, 60, "its own host names", pause_s=0.5)


def test_volumes_restored_to_an_older_state_degrade_the_ensemble_until_the_user_acknowledges_it(operator, namespace, story):
    """Fault: acknowledged writes were lost, and the status said `Ready` and nothing else."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    volumes = volumes_of(zoo)
    archives = archives_of(volumes)
    with client(zoo.address()) as zk:
        lost = zk.create("/lost", include_data=True)[1].czxid
    wait_until(lambda: int(zoo.status()["lastCommit"]["zxid"], 16) >= lost, 90, "the status has the write", pause_s=0.5)
    with operator.down():
        with contextlib.ExitStack() as stack:
            restore([stack.enter_context(volume.offline()) for volume in volumes], archives)
        namespace.wait_ready(3)
        with client(zoo.address()) as zk:
            assert zk.create("/later", include_data=True)[1].czxid > lost, "the order of the zxids shows no loss"
    message = zoo.wait_reason("Degraded", "WritesLost")
    committed = zoo.status()["lostWrites"]["committed"]
    assert f"had committed {committed}" in message
    wait_until(lambda: "WritesLost" in namespace.reasons("zoo"), 30, "the event", pause_s=0.5)
    assert f'zk_ensemble_writes_lost{{namespace="{namespace.name}",ensemble="zoo"}} 1' in operator.get("/metrics")
    # All pods were down for the restore. If that took a minute, QuorumLost has fired, and must have ended.
    story.reach("volumes-went-back").follows_a_fault = True
    assert committed in Runbook(zoo, story.folder).run("WritesLost", "zk acknowledge")
    zoo.wait_reason("Degraded", "AsExpected")
    story.assert_pages_ended()
