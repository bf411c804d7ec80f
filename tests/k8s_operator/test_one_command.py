"""Each incident takes at most one command. The tests give only the command that `kubectl zk status` prints, beside a writer."""

import contextlib
import json
import os
import re
import subprocess
from pathlib import Path

import pytest
from zkharness.clients import client
from zkharness.kubernetes import kubectl, machine
from zkharness.resources import LONG_MEMORY, ZkEnsemble
from zkharness.servers import server_binary, wait_until
from zkharness.velero import OWNED, as_restored, restore_objects, saved_objects
from zkharness.volumes import Volume
from zkharness.writers import assert_nothing_lost, wait_writes, writing


def obey(zoo, expected):
    """Waits until the status names a command with `expected`, runs it, and types the name if it asks. Returns what it printed."""

    def named():
        shown = zoo.namespace.zk("status", zoo.name)
        found = re.search(r"^    (kubectl .*)$", shown, re.M)
        return found and expected in found[1] and (shown, found[1])

    shown, command = wait_until(named, 240, f"the status names {expected}", pause_s=1)
    environment = os.environ | {"PATH": f"{Path(server_binary()).parent}:{os.environ['PATH']}", "KUBECONFIG": os.environ["E2E_KUBECONFIG"]}
    done = subprocess.run(["bash", "-c", command], input=f"{zoo.name}\n", env=environment, capture_output=True, text=True, timeout=120)
    print(shown, f"$ {command}", done.stdout, done.stderr, sep="\n")
    assert done.returncode == 0
    return done.stdout + done.stderr


def wait_healed(zoo):
    def healed():
        status = zoo.status()
        return status["synced"] == 3 and "problems" not in status and zoo.condition("Ready")["status"] == "True"

    wait_until(healed, 360, "the ensemble is healthy", pause_s=1)
    assert "nextCommand" not in zoo.status()


def uids(namespace, kinds):
    return {name: item["metadata"]["uid"] for name, item in namespace.list(kinds).items()}


def test_an_ensemble_that_is_deleted_without_its_objects_and_restored_adopts_them(operator, namespace):
    """Fault: the status asked for eight deletions, and the first one stopped all members."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    namespace.apply({"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkNode", "metadata": {"name": "app"}, "spec": {"ensemble": "zoo", "path": "/app"}})
    namespace.kubectl("wait", "--for=condition=Ready", "zknode/app", "--timeout=50s")
    namespace.zk("resync", "zoo", zoo.follower(), "--wait", timeout_s=120)
    zoo.wait_rolled_out()
    pods, services = uids(namespace, "pods"), uids(namespace, "services")
    saved = [as_restored(item) for item in (zoo.get(), namespace.get("zknode", "app"))]
    with writing(zoo.address(), 1) as writers:
        namespace.kubectl("delete", "zke/zoo", "zknode/app", "--cascade=orphan")
        items = json.loads(namespace.kubectl("get", OWNED, "-o", "json"))["items"]
        assert not any(item["metadata"].get("ownerReferences") for item in items)
        namespace.apply(*saved)
        wait_healed(zoo.wait_rolled_out())
        namespace.kubectl("wait", "--for=condition=Ready", "zknode/app", "--timeout=50s")
        assert (uids(namespace, "pods"), uids(namespace, "services")) == (pods, services)
        assert "older than this resource" in zoo.status()["requests"][0]["message"]
        assert "3/3 restarted" in namespace.zk("restart", "zoo", "--wait", timeout_s=180)
        assert not set(uids(namespace, "pods").values()) & set(pods.values())
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    namespace.kubectl("delete", "zknode/app", "zke/zoo")
    wait_until(lambda: not namespace.list("statefulset,service,pdb,pod"), 90, "the adopted objects go with the resource", pause_s=1)


@pytest.mark.timeout(600)
def test_a_restore_by_velero_takes_no_command_and_restarts_no_member(operator, namespace):
    """Fault: only the status knew that the members had reloaded a setting, so all of them restarted."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    zoo.apply(config={"maxCnxns": "321"}).wait_rolled_out()
    with writing(zoo.address(), 1) as before:
        wait_writes(before)
    revision, resource = zoo.status()["rollout"]["revision"], as_restored(zoo.get())
    saved = saved_objects(namespace)
    zoo.delete()
    wait_until(lambda: not namespace.list("statefulset,service,pdb,pod"), 90, "only the claims are left", pause_s=1)
    restore_objects(namespace, saved)
    namespace.wait_ready(3)
    pods = uids(namespace, "pods")
    assert_nothing_lost(zoo.address(), [writer.history for writer in before])
    with client(zoo.address()) as zk:
        namespace.apply(resource)
        wait_healed(zoo.wait_rolled_out())
        assert (uids(namespace, "pods"), zoo.status()["rollout"]["revision"]) == (pods, revision)
        zk.create("/restored")
    assert "3/3 restarted" in namespace.zk("restart", "zoo", "--wait", timeout_s=180)
    assert_nothing_lost(zoo.address(), [writer.history for writer in before])


@pytest.mark.timeout(600)
@pytest.mark.parametrize("auto", [None, {"threshold": 80, "step": "128Mi", "max": "512Mi"}], ids=["one-command", "none-with-autoExpand"])
def test_full_disks_that_grow_only_in_a_new_pod(operator, namespace, auto):
    """Fault: each restart waited for the full disks of the other members."""
    zoo = ZkEnsemble(namespace, storage={"storageClassName": "offline", "autoExpand": auto}).apply().wait_rolled_out()
    with writing(zoo.address(), 1) as writers:
        for pod in zoo.pods():
            Volume(namespace, pod).fill(free_kib=7000)
        wait_until(lambda: "short of disk" in namespace.zk("status", "zoo"), 60, "the status shows the disks", pause_s=1)
        if not auto:
            obey(zoo, '"size":"256Mi"')
        wait_healed(zoo)
    assert sorted(zoo.restarted()) == [1, 2, 3]
    assert {claim["status"]["capacity"]["storage"] for claim in namespace.list("pvc").values()} == {"256Mi"}
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@pytest.mark.timeout(600)
@pytest.mark.parametrize("has_record", [True, False], ids=["the-third-is-complete", "that-is-unknown"])
def test_two_damaged_volumes(operator, namespace, has_record):
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY).apply().wait_rolled_out()
    leader = zoo.leader()
    damaged = [Volume(namespace, pod) for pod in sorted(zoo.pods()) if pod != leader]
    with writing(zoo.address(), 1, outage=True) as writers:
        wait_writes(writers)
        with contextlib.ExitStack() as stack:
            for volume in damaged:
                stack.enter_context(volume.offline())
                volume.shell("printf '\\377' | dd of=$(ls log.* | head -1) bs=1 seek=40 conv=notrunc" + ("" if has_record else "; rm promises*"))
        if not has_record:
            assert "its files stay on its volume" in obey(zoo, f"recover zoo {leader}")
        wait_healed(zoo)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    # A member that mends its log from the third keeps the old file in damaged-ZXID.
    kept = [volume.shell("ls ../kept-*/log.* ../quarantine-*/log.* ../damaged-*/log.* || true") for volume in damaged]
    assert all(kept), kept


@pytest.mark.timeout(900)
@pytest.mark.parametrize("are_zones", [False, True], ids=["nodes", "zones"])
def test_two_lost_nodes_take_one_command(operator, namespace, are_zones):
    """Faults: the user deleted the nodes, two claims and two pods before the recovery. If each node was a zone, the recovery never ended."""
    spread = {"topologyKey": "kubernetes.io/hostname", "maxSkew": 1, "minDomains": 3, "whenUnsatisfiable": "DoNotSchedule"}
    zoo = ZkEnsemble(namespace, **({"podTemplate": {"topologySpreadConstraints": [spread]}} if are_zones else {})).apply().wait_rolled_out()
    leader, pods = zoo.leader(), zoo.pods()
    nodes = {pod["spec"]["nodeName"] for name, pod in pods.items() if name != leader}
    assert len(nodes - {pods[leader]["spec"]["nodeName"]}) == 2
    lost = [namespace.get("pvc", f"data-{name}")["spec"]["volumeName"] for name in pods if name != leader]
    try:
        with writing(f"{pods[leader]['status']['podIP']}:2181", 1, outage=True) as writers:
            wait_writes(writers)
            for node in nodes:
                machine("power-off", node)
            printed = obey(zoo, f"recover zoo {leader}")
            assert all(part in printed for part in ["its claims are deleted", *lost]), printed
            if are_zones:
                obey(zoo, "topologySpreadConstraints")
            wait_healed(zoo)
        kept = [namespace.get("pv", name) for name in lost]
        assert {(volume["spec"]["persistentVolumeReclaimPolicy"], volume["status"]["phase"]) for volume in kept} == {("Retain", "Released")}
        assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    finally:
        for node in nodes:
            machine("power-on", node)
        kubectl("wait", "--for=condition=Ready", "nodes", "--all", "--timeout=120s", timeout_s=130)


def test_members_that_all_differ_take_one_command_which_shows_the_evidence(operator, namespace):
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zxids = [zk.create(path, include_data=True)[1].czxid for path in ("/first", "/second", "/third")]
    zoo.hand_over()
    with writing(zoo.address(), 1, outage=True) as writers:
        wait_writes(writers)
        with contextlib.ExitStack() as stack:
            volumes = [stack.enter_context(Volume(namespace, pod).offline()) for pod in sorted(zoo.pods())]
            assert all(volume.drop(zxid) > 0 for volume, zxid in zip(volumes, zxids, strict=True))
        printed = obey(zoo, " lead zoo ")
        assert all(part in printed for part in ("/first", "/second", "missing", "LOST", "Type the name")), printed
        wait_healed(zoo)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
