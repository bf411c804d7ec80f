"""Runs each command of docs/runbook.md against real ensembles, under the operator of the chart.

Several procedures wait a minute for the operator or for Kubernetes. So they run side by side, each with its own namespace and ensemble.
Only one of them uses the third node, because it turns that node off.
"""

import contextlib
import json
import re
import signal
import tarfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from kazoo.exceptions import SystemZookeeperError
from zkharness import names
from zkharness.agents import VOLUME
from zkharness.certificates import Authority
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.kubernetes import Namespace, host_address, kubectl, machine, secret
from zkharness.manual import block
from zkharness.resources import LONG_MEMORY, ZkEnsemble, merged
from zkharness.runbook import COMMANDS, EXCUSED, PAGE, Runbook
from zkharness.servers import member_facts, wait_until
from zkharness.volumes import VOLUMES, Volume

RUN_ELSEWHERE = {
    **dict.fromkeys(COMMANDS["Only an observer has the data"], "test_one_command.py runs it from the page"),
    'kubectl taint node "$NODE" node.kubernetes.io/out-of-service=nodeshutdown:NoExecute': "test_one_command.py runs it from the page",
    'kubectl zk acknowledge "$ENSEMBLE" -n "$NAMESPACE"': "test_clone.py runs it from the page",
    'kubectl zk resize "$ENSEMBLE" -n "$NAMESPACE" --replicas 3': "test_alerts.py runs it from the page",
    'kubectl zk fence "$ENSEMBLE" "$POD" -n "$NAMESPACE"': "test_faults.py runs it from the page",
    'kubectl zk unfence "$ENSEMBLE" -n "$NAMESPACE"': "test_faults.py runs it from the page",
    'kubectl zk resync "$ENSEMBLE" "$POD" -n "$NAMESPACE"': "test_alerts.py runs it from the page",
    'kubectl zk resync "$ENSEMBLE" "$POD" -n "$NAMESPACE" --direct': "the test without an operator runs it",
}
# `Volume.offline` cordons a node. Without this lock, one procedure can uncordon the node while another needs the cordon.
CORDON = threading.Lock()
HOST = "kubernetes.io/hostname"
WAIT_S = 240


class Site:
    """Gives each procedure its ensembles, and collects the commands that they ran."""

    def __init__(self, operator, folder):
        self.operator, self.folder, self.ran = operator, folder, set()
        self.nodes = [name.removeprefix("node/") for name in kubectl("get", "nodes", "-o", "name").split()]

    @contextlib.contextmanager
    def ensemble(self, title, node=0, **spec):
        """An ensemble that is not applied yet, and the runbook for it. With `node=None`, its pods may run on any node."""
        namespace = Namespace(f"runbook-{title}")
        place = None if node is None else {"nodeSelector": {HOST: self.nodes[node]}}
        # With the short tick of other tests, so many members on one machine lose their quorums.
        zoo = ZkEnsemble(namespace, "keeper", **merged({"config": {"tickTime": "2000"}, "podTemplate": place}, spec))
        page = Runbook(zoo, self.folder / namespace.name, self.operator.name)
        page.folder.mkdir()
        try:
            yield zoo, page
        except Exception as error:
            error.add_note(f"{namespace.zk('status')}\n{namespace.evidence()}")
            raise
        finally:
            self.ran |= page.ran
            namespace.delete()


def until(condition, what):
    """Polls seldom, because all procedures poll at the same time."""
    return wait_until(condition, WAIT_S, what, pause_s=2)


def wait_reason(zoo, condition, reason):
    until(lambda: zoo.condition(condition)["reason"] == reason, f"{condition}: {reason}")


def claim(name, **metadata):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "128Mi"}}}
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, **metadata}, "spec": spec}


def start_on(zoo, *nodes):
    """Starts the ensemble with the volume of each voter on the given node."""
    labels = {f"app.kubernetes.io/{key}": value for key, value in {"name": "zkensemble", "instance": zoo.name, "component": "voter", "managed-by": "zk-operator"}.items()}
    places = ({"volume.kubernetes.io/selected-node": node} for node in nodes)
    zoo.namespace.apply(*(claim(f"data-{zoo.name}-{ordinal}", labels=labels, annotations=place) for ordinal, place in enumerate(places)))
    return zoo.apply()


def keep(zoo):
    with client(zoo.wait(timeout_s=WAIT_S).address()) as zk:
        zk.create("/kept", b"here")


def assert_kept(zoo):
    assert {zoo.served_by(pod, "/kept") for pod in zoo.wait(timeout_s=WAIT_S).pods()} == {b"here"}


def wait_state(zoo, pod, part):
    until(lambda: any(member["name"] == pod and part in member["state"] for member in zoo.status()["members"]), f"{pod}: {part}")


def request_volume(zoo, pod):
    """Does not wait, because the procedure goes on while the request is open."""
    zoo.namespace.type(block("tasks/nodes.md", "replace zoo POD").replace("zoo POD --wait", f"{zoo.name} {pod}"))


def a_node_is_lost(site):
    """One ensemble moves a voter to the node. Another has its majority there."""
    first, second, doomed = site.nodes[:3]
    with site.ensemble("one-lost", node=None) as (zoo, page), site.ensemble("two-lost", node=None) as (majority, its_page):
        start_on(zoo, first, first, second)
        keep(start_on(majority, doomed, doomed, second))
        keep(zoo)
        page.expect("VotersNotSpread", "zk status", f"Node {first} has the voters keeper-0 and keeper-1")
        page.run("VotersNotSpread", "zk move", POD="keeper-1")
        zoo.wait("VotersSpread", WAIT_S).wait()
        assert zoo.pods()["keeper-1"]["spec"]["nodeName"] == doomed
        machine("power-off", doomed)
        try:
            wait_state(zoo, "keeper-1", f"node {doomed} is lost")
            zoo.namespace.type(block("tasks/nodes.md", "delete node").replace("NODE", doomed))
            wait_state(zoo, "keeper-1", "its volume is lost")
            page.expect("MemberUnreachable", "describe pod", "Pending", POD="keeper-1")
            page.expect("QuorumAtRisk", "get events", "FailedScheduling", POD="keeper-1")
            request_volume(zoo, "keeper-1")
            recover(majority, its_page)
            assert_kept(zoo)
        finally:
            machine("power-on", doomed)
            until(lambda: doomed in kubectl("get", "nodes", "-o", "name"), "the node is back")
            kubectl("wait", "--for=condition=Ready", f"node/{doomed}", "--timeout=50s")


def recover(zoo, page):
    lost = ("keeper-0", "keeper-1")
    for pod in lost:
        wait_state(zoo, pod, "its volume is lost")
    page.expect("QuorumLost", "zk status", "not serving", f"kubectl zk -n {zoo.namespace.name} recover keeper keeper-2")
    page.expect("QuorumLost", "get pods", "Pending", "Running")
    request_volume(zoo, lost[0])
    until(lambda: any("no member that answers leads" in request.get("message", "") for request in zoo.status().get("requests", [])), "replace waits for a leader")
    assert "withdrawn" in zoo.namespace.type(block("tasks/nodes.md", "--cancel").replace("zoo", zoo.name))
    page.expect("A majority of the volumes is lost", "zk recover", "Type the name", POD="keeper-2", stdin="keeper\n")
    assert_kept(zoo)


def members_do_not_trust_each_other(site, uses, path):
    with site.ensemble("tls", tls={use: {"secretName": "tls"} for use in uses}) as (zoo, page):
        (page.folder / "other").mkdir()
        authority, other = Authority(page.folder), Authority(page.folder / "other")
        files = authority.secret(authority.issue("keeper", hosts=[f"DNS:*.keeper-headless.{zoo.namespace.name}.svc.cluster.local"]))
        zoo.namespace.apply(secret("tls", files))
        keep(zoo.apply())
        name = json.loads(page.run("CertificateExpires", "get zke"))["quorum"]["secretName"]
        page.expect("CertificateExpires", "get secret", "keeper", "notAfter=", SECRET=name)
        zoo.namespace.kubectl("patch", "secret", name, "-p", json.dumps({"stringData": {"ca.crt": Path(other.trust["pem"]).read_text()}}))
        zoo.namespace.delete_pods(*zoo.pods())
        until(lambda: [pod["status"]["phase"] for pod in zoo.pods().values()] == ["Running"] * 3, "the new pods run")
        wait_reason(zoo, "Available", "NoLeader")
        until(lambda: "certificate" in page.run("Read the logs of a member", "--tail", POD="keeper-2"), "the log names the cause")
        page.run("The members reject each other's certificates", f'"{path}"')
        assert_kept(zoo)


def no_majority_agrees(site):
    """Each member has different data. The user chooses that of the second one."""
    with site.ensemble("divergent", node=1, config=LONG_MEMORY) as (zoo, page):
        with client(zoo.apply().wait(timeout_s=WAIT_S).address()) as zk:
            zxids = [zk.create(path, b"here", include_data=True)[1].czxid for path in ("/kept", "/dropped", "/dropped-too")]
        zoo.hand_over()
        with client(zoo.address()) as zk:
            zk.create("/later")
        zoo.annotate("pause", "true")
        wrong, right, last = sorted(zoo.pods())
        with CORDON, contextlib.ExitStack() as stack:
            volumes = [stack.enter_context(Volume(zoo.namespace, pod).offline()) for pod in (wrong, right, last)]
            for volume, zxid in zip(volumes, zxids, strict=True):
                assert volume.drop(zxid) > 0
        page.run("All members have different data", "zk resume")
        for pod in (wrong, right, last):
            wait_state(zoo, pod, "in doubt")
        page.expect("QuorumLost", "zk status", "until other members confirm their data")
        page.expect("Verify the files of a member", "zk check", "digest mismatch", POD=wrong, code=1)
        page.expect("Collect a bug report", "describe zke", "DataInDoubt", "Events:")
        with tarfile.open(page.folder / page.run("Collect a bug report", "zk report").strip()) as report:
            assert any(name.endswith(f"members/{wrong}/log.txt") for name in report.getnames())
        page.expect("All members have different data", "zk diff", "/kept", "missing", right, code=1)
        page.expect("All members have different data", "zk lead", "/kept", "LOST", POD=right, stdin="keeper\n")
        until(lambda: zoo.status()["synced"] == 3, "all members are synced")
        zoo.wait_reason("Degraded", "HistoryKept", timeout_s=WAIT_S)
        page.expect("HistoryKept", "zk aside", "kept-", "only copy")
        # Only `last` has a write that the leader lacks. The files of `wrong` become a quarantine if it joins after `last` has.
        page.expect("HistoryKept", "--kept", "/dropped", f"{last}/kept-", f"{wrong}/", code=1)
        assert_kept(zoo)
        with client(zoo.address()) as zk:
            assert not zk.exists("/dropped")
        page.expect("Before you begin", "zk status", "degraded")
        page.expect("HistoryKept", "zk discard", "has no version-2", POD=wrong, ITEM="version-2", code=1)
        for pod, items in json.loads(zoo.namespace.zk("aside", zoo.name, "-o", "json")).items():
            for item in items:
                page.expect("HistoryKept", "zk discard", "has deleted", POD=pod, ITEM=item["name"])
        until(lambda: zoo.condition("Degraded")["reason"] != "HistoryKept", "no history is kept")
        assert "kept-" not in page.run("HistoryKept", "zk aside")


def a_majority_is_damaged(site):
    with site.ensemble("damaged", node=1) as (zoo, page):
        keep(zoo.apply())
        zoo.annotate("pause", "true")
        survivor = zoo.leader()
        damaged = sorted(zoo.pods().keys() - {survivor})
        for pod in damaged:
            # Without the hard state, the member cannot know what it has acknowledged.
            with CORDON, Volume(zoo.namespace, pod).offline() as volume:
                volume.shell("rm promises*; echo five >acceptedEpoch")
        for pod in damaged:
            wait_state(zoo, pod, "data cannot be used")
        page.run("A majority has corrupt files", "zk resume")
        page.run("A majority has corrupt files", "zk recover", POD=survivor, stdin="keeper\n")
        assert_kept(zoo)


def members_restart(site):
    with site.ensemble("restarts") as (zoo, page):
        keep(zoo.apply())
        manifest = page.folder / "keeper.json"
        manifest.write_text(zoo.kubectl("get", "-o", r"jsonpath={.metadata.annotations.kubectl\.kubernetes\.io/last-applied-configuration}"))
        zoo.apply(podTemplate={"sidecars": [{"name": "broken", "image": "missing:1", "imagePullPolicy": "Never"}]}, rollout={"progressDeadlineSeconds": 5})
        # If the old pod ends slowly, the rollout stalls once before that, and the new pod counts as progress.
        until(lambda: "fails at revision" in zoo.condition("Progressing")["message"], "the new template fails")
        wait_reason(zoo, "Progressing", "RolloutStalled")
        page.expect("RolloutStalled", "zk status", "fails at revision")
        page.run("RolloutStalled", "apply", FILE=str(manifest))
        pod = zoo.wait(timeout_s=WAIT_S).follower()
        page.expect("DrainOverran", "get events", "RolloutStalled")
        zoo.kill(pod)
        page.expect("Read the logs of a member", "--previous", "serving epoch=", POD=pod)
        for section, part in (("SplitLeader", "delete pod"), ("VotersNotSpread", "zk drain")):
            until(lambda: all(member["state"].startswith("in sync") for member in zoo.status()["members"]), "all members are in sync")
            pod, epoch = zoo.leader(), zoo.status()["epoch"]
            page.run(section, part, POD=pod)
            until(lambda epoch=epoch: zoo.status().get("epoch", 0) > epoch, "a new leader")
        page.expect("QuorumLost", "zk why", "cause: keeper-")
        assert_kept(zoo)


def the_memory_is_full(site):
    with site.ensemble("memory", replicas=1, storage={"size": "512Mi"}, resources={"requests": {"cpu": "100m"}, "limits": {"memory": "128Mi"}}) as (zoo, page):
        with client(zoo.apply().wait(timeout_s=WAIT_S).address()) as zk, pytest.raises(SystemZookeeperError):
            for _ in range(128):
                zk.create("/large", bytes(1_000_000), sequence=True)
        wait_reason(zoo, "MemoryHealthy", "MemoryFull")
        page.expect("WritesRefused", "zk status", "refuses new data", "memory for data")
        page.expect("MemoryWillFill", "zk du", "/large")
        limits = [{"type": "Container", "max": {"memory": "200Mi"}}]
        zoo.namespace.apply({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "small"}, "spec": {"limits": limits}})
        page.run("WritesRefused", "--memory", MEMORY="256Mi")
        page.run("DrainOverran", "patch")
        wait_reason(zoo, "PodsAdmitted", "PodRefused")
        page.expect("PodRefused", "describe", "200Mi")
        zoo.namespace.kubectl("delete", "limitrange", "small")
        keep(zoo)
        pod = zoo.pods()["keeper-0"]["spec"]
        assert pod["containers"][0]["resources"]["limits"]["memory"] == "256Mi" and pod["terminationGracePeriodSeconds"] > 120


def a_disk_fills_and_a_backup_is_damaged(site):
    with site.ensemble("disk", replicas=1, backup=VOLUME) as (zoo, page):
        zoo.namespace.apply(claim("backups"))
        keep(zoo.apply())
        page.expect("EnsembleUnreachable", "zk why", "keeper-0")
        page.expect("EnsembleUnreachable", "networkpolicy", zoo.namespace.name)
        with client(zoo.address()):
            page.expect("OutstandingRequests", "zk top", "READS/S")
            page.expect("SlowWrites", "zk top", "FSYNC")
        page.expect("HighFsyncTime", "get pods", site.nodes[0])
        page.expect("HighFsyncTime", "describe node", "keeper-0", NODE=site.nodes[0])

        zoo.wait("BackupHealthy", WAIT_S)
        page.expect("BackupOld", "get zke", "lastArchivedTime", "nextScheduleTime")
        page.run("BackupOld", "zk export")
        assert [b"/kept" in file.read_bytes() for file in page.folder.glob("keeper-*.snapshot")] == [True]
        store = f"{VOLUMES}/{zoo.namespace.get('pvc', 'backups')['spec']['volumeName']}/data/zk"
        machine("exec", site.nodes[0], "sh", "-ec", f"truncate --no-create --size=10 {store}/keeper/*/*/snapshot.*")
        page.expect("BackupDamaged", "zk drill", "snapshot.", code=1)
        page.expect("BackupUnverified", "logs", "backup corrupt")

        Volume(zoo.namespace, "keeper-0").fill(free_kib=5000)
        wait_reason(zoo, "StorageHealthy", "DiskPressure")
        page.expect("DiskPressure", "get pvc", "data-keeper-0", "128Mi")
        page.run("DiskPressure", "resize", SIZE="256Mi")
        zoo.wait("StorageHealthy", WAIT_S)

        wait_reason(ZkEnsemble(zoo.namespace, "keeper-headless").apply(), "Ready", "NameTaken")
        page.expect("PassesFail", "grep", "keeper-headless", "NameTaken")
        page.expect("OperatorDown", "get pods", site.operator.name)
        page.expect("OperatorDown", "logs", "keeper")


def an_operator_lacks_a_permission(site):
    """This is a second operator, without ensembles. A restart of the first would start the waits of the other procedures again."""
    with site.ensemble("watch") as (zoo, page):
        namespace, page.operator = zoo.namespace, zoo.namespace.name
        values = (f"watchNamespaces={{{namespace.name}}}", "crds.install=false", "rbac.aggregate=false")
        release = release_on(site.nodes[0], namespace, *values)
        release.put(CHART)
        rules = [rule | {"verbs": [verb for verb in rule["verbs"] if verb != "watch"]} for rule in namespace.get("role", "zk-operator")["rules"]]
        namespace.kubectl("patch", "role", "zk-operator", "-p", json.dumps({"rules": rules}))
        before = set(namespace.list("pods"))
        page.run("PassesStuck", "rollout restart")
        until(lambda: before.isdisjoint(namespace.list("pods")), "the old pods are gone")
        until(lambda: "forbidden" in release.log(), "the operator tries to watch")
        page.expect("WatchNotCurrent", "grep", "forbidden")
        page.expect("WatchNotCurrent", "can-i", "no", code=1, RESOURCE="pods")
        release.put(CHART)
        page.expect("WatchNotCurrent", "can-i", "yes", RESOURCE="pods")


def release_on(node, namespace, *values):
    key = HOST.replace(".", r"\.")
    return Release(namespace, f"nodeSelector.{key}={node}", *values)


PROCEDURES = (
    (a_node_is_lost,),
    (members_do_not_trust_each_other, ("quorum",), "/spec/tls"),
    (members_do_not_trust_each_other, ("quorum", "client"), "/spec/tls/quorum"),
    (no_majority_agrees,),
    (a_majority_is_damaged,),
    (members_restart,),
    (the_memory_is_full,),
    (a_disk_fills_and_a_backup_is_damaged,),
    (an_operator_lacks_a_permission,),
)


@pytest.mark.timeout(900)
def test_each_command_of_the_runbook_does_what_the_page_says(crd, namespace, tmp_path):
    host_address()
    assert not re.findall(r"`kubectl (?:zk |(?!zk ))\w+ [^`]+`", PAGE), "a command with arguments belongs in a code block, where this test finds it"
    site = Site(namespace, tmp_path)
    # On a busy machine, an operator can lose its lease, and then does not act.
    release = release_on(site.nodes[0], namespace, "leaderElection.enabled=false", "resources.requests.cpu=400m")
    release.put(CHART)
    try:
        with ThreadPoolExecutor(len(PROCEDURES)) as pool:
            results = [pool.submit(procedure, site, *arguments) for procedure, *arguments in PROCEDURES]
        if errors := [result.exception() for result in results if result.exception()]:
            raise BaseExceptionGroup("procedures of the runbook failed", errors)
    finally:
        release.remove()
    assert {command for commands in COMMANDS.values() for command in commands} - site.ran == RUN_ELSEWHERE.keys() | EXCUSED


@pytest.mark.timeout(600)
def test_a_user_repairs_the_quorum_without_an_operator(operator, namespace, tmp_path):
    """Fault: the page had no command that ended this outage, and a waiting request later deleted the damaged files."""
    zoo = ZkEnsemble(namespace)
    keep(zoo.apply())
    page = Runbook(zoo, tmp_path)
    down, damaged = sorted(zoo.pods().keys() - {zoo.leader()})
    volume, address = Volume(namespace, damaged), zoo.pods()[damaged]["status"]["podIP"]

    def fact(name):
        try:
            return member_facts(address, 8080).get(name)
        except OSError:
            return None

    # In the first 30 s of an ensemble, only the operator can tell a restarted member where the others are.
    until(lambda: all(names.is_known(zoo.host(pod)) for pod in zoo.pods()), "DNS knows the members")
    with operator.down(signal.SIGKILL), Volume(namespace, down).offline():
        volume.shell("truncate --size=10 snapshot.*")
        zoo.kill(damaged)
        until(lambda: fact("data_error"), "the member finds the damage")
        namespace.zk("resync", zoo.name, damaged)
        page.run("Repair a member without the operator", "--direct", POD=damaged)
        until(lambda: fact("synced"), "the quorum is back")
        assert zoo.served_by(damaged, "/kept") == b"here"
        quarantine = volume.shell("ls -d ../quarantine-*")
    # A resync comes before a rollout, so a request that still waited would have run by the end of this one.
    namespace.zk("restart", zoo.name, "--wait", timeout_s=240)
    assert_kept(zoo)
    assert volume.shell("ls -d ../quarantine-*") == quarantine
