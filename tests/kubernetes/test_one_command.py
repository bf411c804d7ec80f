"""Each incident takes at most one command. The tests give only the command that `kubectl zk status` prints, beside a writer."""

import contextlib
import json
import time

import pytest
from zkharness.clients import client
from zkharness.incidents import discard_kept, obey, timed, wait_healed, wait_shown
from zkharness.kubernetes import nodes_lost
from zkharness.operators import WATCHES_NODES
from zkharness.resources import LONG_MEMORY, ZkEnsemble
from zkharness.runbook import Runbook
from zkharness.servers import wait_until
from zkharness.velero import OWNED, as_restored, restore_objects, saved_objects
from zkharness.volumes import Volume
from zkharness.writers import assert_nothing_lost, wait_no_writes, wait_writes, writing


def test_an_ensemble_that_is_deleted_without_its_objects_and_restored_adopts_them(operator, namespace):
    """Fault: the status asked for eight deletions, and the first one stopped all members."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    namespace.apply({"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkNode", "metadata": {"name": "app"}, "spec": {"ensemble": "zoo", "path": "/app"}})
    namespace.kubectl("wait", "--for=condition=Ready", "zknode/app", "--timeout=50s")
    namespace.zk("resync", "zoo", zoo.follower(), "--wait", timeout_s=120)
    zoo.wait_rolled_out()
    pods, services = namespace.uids("pods"), namespace.uids("services")
    saved = [as_restored(item) for item in (zoo.get(), namespace.get("zknode", "app"))]
    with writing(zoo.address(), 1) as writers:
        namespace.kubectl("delete", "zke/zoo", "zknode/app", "--cascade=orphan")
        items = json.loads(namespace.kubectl("get", OWNED, "-o", "json"))["items"]
        assert not any(item["metadata"].get("ownerReferences") for item in items)
        namespace.apply(*saved)
        wait_healed(zoo.wait_rolled_out())
        namespace.kubectl("wait", "--for=condition=Ready", "zknode/app", "--timeout=50s")
        assert (namespace.uids("pods"), namespace.uids("services")) == (pods, services)
        assert "older than this resource" in zoo.status()["requests"][0]["message"]
        assert "3/3 restarted" in namespace.zk("restart", "zoo", "--wait", timeout_s=180)
        assert not set(namespace.uids("pods").values()) & set(pods.values())
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    namespace.kubectl("delete", "zknode/app", "zke/zoo")
    wait_until(lambda: not namespace.list("statefulset,service,pdb,pod"), 90, "the adopted objects go with the resource", pause_s=1)


@contextlib.contextmanager
def services_frozen(namespace):
    """An admission policy refuses each change of a Service in the namespace."""
    head = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": namespace.name}}
    services = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["UPDATE"], "resources": ["services"]}
    here = {"matchLabels": {"kubernetes.io/metadata.name": namespace.name}}
    rules = {"matchConstraints": {"resourceRules": [services], "namespaceSelector": here}, "validations": [{"expression": "false", "message": "Services are frozen"}]}
    policy = head | {"kind": "ValidatingAdmissionPolicy", "spec": rules}
    binding = head | {"kind": "ValidatingAdmissionPolicyBinding", "spec": {"policyName": namespace.name, "validationActions": ["Deny"]}}

    def is_enforced():
        try:
            namespace.kubectl("label", "service/zoo", "example.com/test=yes", "--dry-run=server")
        except AssertionError as refusal:
            return "Services are frozen" in str(refusal)
        return False

    namespace.apply(policy, binding)
    try:
        wait_until(is_enforced, 30, "the API server enforces the policy", pause_s=0.5)
        yield
    finally:
        namespace.kubectl("delete", "validatingadmissionpolicy,validatingadmissionpolicybinding", namespace.name)


def test_the_status_says_why_an_adoption_fails(operator, namespace):
    """Fault: the resource had no status at all."""
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    pods, saved = namespace.uids("pods"), as_restored(zoo.get())
    namespace.kubectl("delete", "zke/zoo", "--cascade=orphan")

    with services_frozen(namespace):
        namespace.apply(saved)
        wait_shown(zoo, "cannot adopt the Service", "Services are frozen")

    zoo.wait_rolled_out()
    assert namespace.uids("pods") == pods and "cannot adopt" not in namespace.zk("status", "zoo")


@pytest.mark.timeout(600)
def test_a_restore_by_velero_takes_no_command_and_restarts_no_member(operator, namespace, story):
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
    pods = namespace.uids("pods")
    assert_nothing_lost(zoo.address(), [writer.history for writer in before])
    with client(zoo.address()) as zk:
        namespace.apply(resource)
        wait_healed(zoo.wait_rolled_out())
        assert (namespace.uids("pods"), zoo.status()["rollout"]["revision"]) == (pods, revision)
        zk.create("/restored")
    assert "3/3 restarted" in namespace.zk("restart", "zoo", "--wait", timeout_s=180)
    assert_nothing_lost(zoo.address(), [writer.history for writer in before])
    story.reach("restore-by-velero")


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
            obey(zoo, "--storage 256Mi")
        wait_healed(zoo)
    assert sorted(zoo.restarted()) == [1, 2, 3]
    assert {claim["status"]["capacity"]["storage"] for claim in namespace.list("pvc").values()} == {"256Mi"}
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@pytest.mark.timeout(600)
def test_disks_that_refuse_writes_get_their_new_pods_at_once(operator, namespace):
    """Fault: the operator waited two minutes for the file systems to grow in use."""
    zoo = ZkEnsemble(namespace, storage={"storageClassName": "offline"}).apply().wait_rolled_out()
    with writing(zoo.address(), 1, outage=True, refusals=True) as writers:
        for pod in zoo.pods():
            Volume(namespace, pod).fill(free_kib=512)
        wait_no_writes(writers)
        obey(zoo, "--storage 256Mi")
        with timed("from the new size to service", 90):
            wait_writes(writers, 3, timeout_s=90)
        wait_healed(zoo)
    assert {claim["status"]["capacity"]["storage"] for claim in namespace.list("pvc").values()} == {"256Mi"}
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@pytest.mark.timeout(600)
@pytest.mark.parametrize("has_record", [True, False], ids=["the-third-is-complete", "that-is-unknown"])
def test_two_damaged_volumes(operator, namespace, has_record, story):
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
            story.reach("two-damaged-volumes")
            assert "its files stay on its volume" in obey(zoo, f"recover zoo {leader}")
        wait_until(lambda: zoo.status()["synced"] == 3 and zoo.condition("Ready")["status"] == "True", 360, "all members serve", pause_s=1)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    # A member that repairs its log from the third keeps the old file in damaged-ZXID.
    kept = [volume.shell("ls ../kept-*/log.* ../quarantine-*/log.* ../damaged-*/log.* || true") for volume in damaged]
    assert all(kept), kept
    if not has_record:
        discard_kept(zoo)
    wait_healed(zoo)
    story.assert_pages_ended()


@pytest.mark.timeout(900)
@pytest.mark.parametrize("are_zones", [False, True], ids=["nodes", "zones"])
@WATCHES_NODES
def test_two_lost_nodes_take_one_command(operator, namespace, are_zones, story, tmp_path):
    """Faults: the user deleted the nodes, two PVCs and two pods before the recovery. If each node was a zone, the recovery never ended."""
    spread = {"topologyKey": "kubernetes.io/hostname", "maxSkew": 1, "minDomains": 3, "whenUnsatisfiable": "DoNotSchedule"}
    zoo = ZkEnsemble(namespace, **({"podTemplate": {"topologySpreadConstraints": [spread]}} if are_zones else {})).apply().wait_rolled_out()
    leader, pods = zoo.leader(), zoo.pods()
    nodes = {pod["spec"]["nodeName"] for name, pod in pods.items() if name != leader}
    assert len(nodes - {pods[leader]["spec"]["nodeName"]}) == 2
    lost = [namespace.get("pvc", f"data-{name}")["spec"]["volumeName"] for name in pods if name != leader]
    with writing(zoo.member_addresses(), 1, outage=True) as writers, nodes_lost(*nodes), contextlib.ExitStack() as taints:
        story.reach("two-lost-nodes")
        # One of the two users skips this step, and so waits for DNS.
        for node in () if are_zones else nodes:
            Runbook(zoo, tmp_path).run("A majority of the volumes is lost", "taint node", NODE=node)
            taints.callback(namespace.kubectl, "taint", "node", node, "node.kubernetes.io/out-of-service-")
        printed = obey(zoo, f"recover zoo {leader}")
        assert all(part in printed for part in ["its PVCs are deleted", *lost]), printed
        if are_zones:
            obey(zoo, "topologySpreadConstraints")
        with timed("from the last command to service", 150):
            wait_writes(writers, 3, timeout_s=150)
        wait_healed(zoo)
        kept = [namespace.get("pv", name) for name in lost]
        assert {(volume["spec"]["persistentVolumeReclaimPolicy"], volume["status"]["phase"]) for volume in kept} == {("Retain", "Released")}
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    story.assert_pages_ended()


@pytest.mark.timeout(600)
def test_the_data_of_an_observer_outlasts_the_loss_of_all_voters(operator, namespace, tmp_path):
    """Fault: the status advised a backup, and no command ended the wait."""
    zoo = ZkEnsemble(namespace, observers=1).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/only-copy", b"value")
    wait_healed(zoo)
    voters = [f"zoo-{index}" for index in range(3)]
    namespace.kubectl("delete", "pvc", "--wait=false", *(f"data-{pod}" for pod in voters))
    # Without their termination messages, nothing proves that the observer has each commit.
    namespace.delete_pods(*voters, "--force")

    section = "Only an observer has the data"
    wait_shown(zoo, "the observer zoo-observer-0", section, timeout_s=180)
    page = Runbook(zoo, tmp_path)
    page.run(section, "tar c", POD="zoo-observer-0")
    page.run(section, "delete pod")
    obey(zoo, "recover zoo zoo-0")

    wait_healed(zoo)
    with client(zoo.address()) as zk:
        assert zk.get("/only-copy")[0] == b"value"


@pytest.mark.timeout(600)
@pytest.mark.parametrize("count", [1, 2], ids=["one", "two"])
@WATCHES_NODES
def test_volumes_that_cannot_be_mounted_take_one_command(operator, namespace, count):
    """Fault: the status named no cause, and both requests waited for ever for pods that had never started."""
    zoo = ZkEnsemble(namespace, replaceLostMembersAfter="10s").apply().wait_rolled_out()
    leader, claims = zoo.leader(), namespace.uids("pvc")
    broken = sorted(zoo.pods().keys() - {leader})[:count]
    with writing(zoo.address(), 1, outage=count > 1) as writers:
        for pod in broken:
            Volume(namespace, pod).break_mount()
        namespace.kubectl("delete", "pod", *broken)
        wait_until(lambda: all("FailedMount" in namespace.reasons(pod) for pod in broken), 60, "the mounts fail", pause_s=1)
        command = f"replace zoo {broken[0]}" if count == 1 else f"recover zoo {leader}"
        with timed("from the failed mount to the advice", 180):
            wait_shown(zoo, command, timeout_s=180)
        assert set(broken) <= {problem.get("member") for problem in zoo.status()["problems"]}
        # An attachment can be slow. This is longer than the operator waits before it replaces a lost volume.
        time.sleep(20)
        assert namespace.uids("pvc") == claims and not any("deletionTimestamp" in claim["metadata"] for claim in namespace.list("pvc").values())
        with timed("from the command to health", 120):
            obey(zoo, command)
            wait_healed(zoo, 120)
    assert [name for name, uid in namespace.uids("pvc").items() if uid != claims[name]] == [f"data-{pod}" for pod in broken]
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def test_members_that_all_differ_take_one_command_which_shows_the_evidence(operator, namespace, story):
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zxids = [zk.create(path, include_data=True)[1].czxid for path in ("/first", "/second", "/third")]
    zoo.hand_over()
    with writing(zoo.address(), 1, outage=True) as writers:
        wait_writes(writers)
        with contextlib.ExitStack() as stack:
            volumes = [stack.enter_context(Volume(namespace, pod).offline()) for pod in sorted(zoo.pods())]
            assert all(volume.drop(zxid) > 0 for volume, zxid in zip(volumes, zxids, strict=True))
        story.reach("all-members-differ")
        printed = obey(zoo, " lead zoo ")
        assert all(part in printed for part in ("/first", "/second", "missing", "LOST", "Type the name")), printed
        story.reach("history-kept")
        discard_kept(zoo)
        wait_healed(zoo)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    story.assert_pages_ended()
