"""Real faults make the chart's alerts fire in a real Prometheus, and the fix of the runbook ends each alert."""

import contextlib
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen

import pytest
from kazoo.exceptions import SystemZookeeperError
from zkharness.charts import CHART
from zkharness.clients import client
from zkharness.divergence import make_divergent
from zkharness.incidents import obey, wait_healed
from zkharness.kubernetes import node_is_ready, nodes_lost
from zkharness.operators import WATCHES_NODES
from zkharness.policies import in_network
from zkharness.prometheus import Prometheus
from zkharness.recordings import RULES
from zkharness.resources import LONG_MEMORY, ZkEnsemble
from zkharness.runbook import Runbook
from zkharness.servers import wait_until
from zkharness.volumes import NO_CHECK_OF_MEMORY, Volume

MANUAL = {"policy": "Manual"}


@pytest.fixture
def prometheus(operator, tmp_path):
    with Prometheus(operator, tmp_path) as running:
        yield running


def pod_of(zoo, labels):
    """The pod of the member that an alert names."""
    assert (labels["namespace"], labels["ensemble"]) == (zoo.namespace.name, zoo.name)
    return next(member["name"] for member in zoo.status()["members"] if str(member["id"]) == labels["member"])


def test_a_member_that_lacks_a_write_alerts_until_the_user_resyncs_it(operator, namespace, prometheus, tmp_path, story):
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY, resync=MANUAL).apply().wait()
    page, alerts = Runbook(zoo, tmp_path), ("MembersDivergent", "DigestMismatch")
    prometheus.wait_silent(*alerts)
    pod = make_divergent(zoo).pod
    assert pod_of(zoo, prometheus.wait_firing("MembersDivergent")) == pod
    zoo.wait_message("MembersConsistent", f"kubectl zk -n {zoo.namespace.name} resync zoo {pod}")
    assert "MemberFenced" not in namespace.reasons("zoo") and prometheus.firing("MembersDivergent")

    scene = story.reach("divergence-under-manual", pod)
    page.run("MembersDivergent", "zk resync", POD=pod)
    zoo.wait_resynced(pod)
    prometheus.wait_silent(*alerts)
    assert pod_of(zoo, prometheus.wait_firing("MemberDiverged")) == pod
    assert zoo.served_by(pod, "/lost") == b"by one"
    assert "quarantine-" in namespace.kubectl("exec", pod, "--", "ls", "/var/lib/zookeeper/data")
    story.assert_pages_ended()
    log = operator.log_tail(1000)
    assert [len(re.findall(f"problem {verb}.*{pod} has wrong data", log)) for verb in ("began", "ended")] == [1, 1], log
    assert f"{pod} has wrong data. Its repair waits for" in namespace.kubectl("get", "events")
    false_rule = "\n      - { alert: Noise, expr: member_serving == 1, labels: { severity: warning } }\n"
    for rules in (RULES + false_rule, re.sub(r" +- alert: MembersDivergent\n(.+\n)+", "", RULES)):
        with pytest.raises(AssertionError, match=scene.row):
            scene.judge(rules)


def test_wrong_epoch_files_alert_until_a_new_epoch_or_a_resync_repairs_them(operator, namespace, prometheus, tmp_path, story):
    zoo = ZkEnsemble(namespace, observers=1, resync=MANUAL).apply().wait()
    page, alert = Runbook(zoo, tmp_path), "EpochFileUnhealthy"
    prometheus.wait_silent(alert)

    # Without the pause, the operator could repair a voter before Prometheus scrapes it.
    namespace.zk("pause", "zoo")
    zoo.wait("ReconciliationPaused")
    voter, epoch = Volume(namespace, zoo.follower()), zoo.status()["epoch"]
    voter.shell("echo 0 > acceptedEpoch")
    assert pod_of(zoo, prometheus.wait_firing(alert)) == voter.pod
    story.reach("epoch-file-in-a-pause", voter.pod)
    page.run(alert, "zk resume")
    prometheus.wait_silent(alert)
    assert int(voter.shell("cat acceptedEpoch")) > epoch and "MemberResyncing" not in namespace.reasons("zoo")

    observer = Volume(namespace, "zoo-observer-0")
    observer.shell("rm currentEpoch")
    assert pod_of(zoo, prometheus.wait_firing(alert)) == observer.pod
    zoo.wait_message("EpochFilesHealthy", "spec.resync.policy is Manual")
    page.run(alert, "zk resync", POD=observer.pod)
    zoo.wait_resynced(observer.pod)
    prometheus.wait_silent(alert)
    assert int(observer.shell("cat currentEpoch")) == zoo.status()["epoch"]
    story.assert_pages_ended()


def test_disks_that_fill_up_alert_until_the_user_grows_the_volumes(operator, namespace, prometheus, tmp_path, story):
    zoo = ZkEnsemble(namespace).apply().wait()
    page, alerts = Runbook(zoo, tmp_path), ("DiskPressure", "WritesRefused")
    prometheus.wait_silent(*alerts)
    volumes = [Volume(namespace, pod) for pod in zoo.pods()]

    # For a volume of 128 MiB, this is between `disk.lowBytes` and `disk.criticalBytes`.
    volumes[0].fill(free_kib=5000)
    assert prometheus.wait_firing("DiskPressure")["ensemble"] == "zoo"
    assert not prometheus.firing("WritesRefused")
    story.reach("disk-nearly-full", volumes[0].pod)

    # A leader hands over while another voter has free space.
    volumes[0].empty()
    for volume in volumes:
        volume.fill(free_kib=1024)
    assert prometheus.wait_firing("WritesRefused")["resource"] == "disk"
    story.reach("disks-full")
    with client(zoo.address()) as zk:
        with pytest.raises(SystemZookeeperError):
            zk.create("/more", b"data")
        page.run("DiskPressure", "resize", SIZE="256Mi")
        prometheus.wait_silent(*alerts)
        zk.create("/more", b"data")
    assert zoo.condition("StorageHealthy")["status"] == "True"
    story.assert_pages_ended()


@contextlib.contextmanager
def reading(address, path):
    """Reads all the time, and demands that each read succeeds."""
    has_ended = threading.Event()

    def read(zk):
        while not has_ended.wait(0.05):
            zk.get_async(path).get(timeout=10)

    with client(address) as zk, ThreadPoolExecutor(1) as pool:
        reads = pool.submit(read, zk)
        try:
            yield
        finally:
            has_ended.set()
        reads.result()


@pytest.mark.parametrize("case", ["one-volume", "log-volume", "one-down"])
def test_a_leak_alerts_until_the_user_deletes_it(operator, namespace, prometheus, tmp_path, case):
    storage = {"log": {"size": "128Mi"}} if case == "log-volume" else {}
    zoo = ZkEnsemble(namespace, storage=storage).apply().wait_rolled_out()
    page, alerts = Runbook(zoo, tmp_path), ("DiskPressure", "WritesRefused")
    prometheus.wait_silent(*alerts)
    if case == "one-down":
        namespace.zk("fence", "zoo", down := zoo.follower())
        wait_until(lambda: any(member.get("fenced") for member in zoo.status()["members"]), 60, "the member is out", pause_s=0.5)

    leader = f"{zoo.pods()[zoo.leader()]['status']['podIP']}:2181"
    with client(leader) as zk, reading(leader, "/"):
        zk.create("/leak")
        with pytest.raises(SystemZookeeperError):
            for _ in range(100_000):
                zk.create("/leak/entry-", bytes(20_000), sequence=True)
        assert prometheus.wait_firing("WritesRefused")["resource"] == "disk"

        status = " ".join(namespace.zk("status", "zoo").split())
        assert "refuses new data" in status and "the znodes are as large as its snapshots allow" in status, status
        page.expect("WritesRefused", "zk du", "/leak")
        zk.delete("/leak", recursive=True)
        wait_until(lambda: not any(map(prometheus.firing, alerts)), 90, "the alerts end", pause_s=0.5)
        zk.create("/more", b"data")

    if case == "one-down":
        namespace.zk("unfence", "zoo", down)
    prometheus.wait_silent(*alerts)
    assert {zoo.served_by(pod, "/more") for pod in zoo.pods()} == {b"data"}
    assert not any(member["restarts"] for member in zoo.status()["members"])


def test_a_leader_with_wrong_data_is_repaired_and_pages_no_person(operator, namespace, story):
    """Fault: it raised "acknowledged writes may be lost", and no alert named its divergence."""
    zoo = ZkEnsemble(namespace, config=NO_CHECK_OF_MEMORY).apply().wait_rolled_out()
    leader = zoo.leader()
    with client(f"{zoo.pods()[zoo.follower()]['status']['podIP']}:2181") as zk:
        zk.create("/in-memory-a")
        assert Volume(namespace, leader).corrupt_memory(b"in-memory-a", b"in-memory-b") > 0
        zk.create_async("/in-memory-a")
        story.reach("divergent-leader", leader)


def test_a_member_that_ends_for_damaged_memory_alerts(operator, namespace, story):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    pod = zoo.follower()
    with client(zoo.address()) as zk:
        zk.create("/a", b"a right value")
    zoo.served_by(pod, "/a")
    assert Volume(namespace, pod).corrupt_memory(b"a right value", b"a wrong value") > 0
    story.reach("damaged-memory", pod)
    assert zoo.served_by(pod, "/a") == b"a right value"


def test_a_damaged_member_that_waits_for_a_person_pages(operator, namespace, story):
    zoo = ZkEnsemble(namespace, resync=MANUAL).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/a")
    with Volume(namespace, zoo.follower()).offline() as volume:
        volume.shell("truncate --size=10 snapshot.* log.*")
    story.reach("damage-under-manual", volume.pod)
    # Fault: a resync that could not go on ended the page.
    pod, rule = zoo.pods()[volume.pod], ("OUTPUT", "-p", "tcp", "--dport", "2888", "-j", "DROP")
    in_network(pod, "iptables", "--append", *rule)
    obey(zoo, "resync")
    story.reach("resync-hangs", volume.pod)
    in_network(pod, "iptables", "--delete", *rule)
    wait_healed(zoo)
    story.assert_pages_ended()


@WATCHES_NODES
def test_a_reboot_of_the_leaders_node_alerts_no_person(operator, namespace, story):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    node = zoo.pods()[zoo.leader()]["spec"]["nodeName"]
    with nodes_lost(node):
        wait_until(lambda: not node_is_ready(node), 60, f"{node} is not ready", pause_s=1)
        zoo.wait_reason("Ready", "NodeLost")
    story.reach("reboot")


@pytest.mark.timeout(600)
def test_full_memory_and_a_deleted_pvc_of_the_only_voter_page(operator, namespace, story):
    zoo = ZkEnsemble(namespace, replicas=1, storage={"size": "512Mi"}, resources={"limits": {"memory": "128Mi"}}).apply().wait_rolled_out()
    with client(zoo.address()) as zk, pytest.raises(SystemZookeeperError):
        for _ in range(128):
            zk.create("/large", bytes(1_000_000), sequence=True)
    story.reach("memory-full")
    obey(zoo, "memory")
    zoo.wait_rolled_out()
    namespace.kubectl("delete", "pvc", "--all", "--wait=false")
    story.reach("only-claim-deleted")
    Runbook(zoo, story.folder).run("ClaimDeleted", "--replicas")
    wait_healed(zoo)
    story.assert_pages_ended()


def test_a_first_install_with_a_wrong_class_names_it(operator, namespace, story):
    ZkEnsemble(namespace, storage={"storageClassName": "standrad"}).apply()
    story.reach("first-class")
    wait_until(lambda: re.search("Warning.*zkensemble/zoo.*storage class standrad", namespace.kubectl("get", "events")), 60, "the event", pause_s=1)


def test_a_first_install_with_thousandths_of_a_byte_names_the_limit(operator, namespace, story):
    zoo = ZkEnsemble(namespace, resources={"requests": {"memory": "512m"}, "limits": {"memory": "512m"}}).apply()
    story.reach("first-memory")
    zoo.apply(resources={"requests": {"memory": "128Mi"}, "limits": {"memory": "512Mi"}}).wait_rolled_out()


def test_a_first_install_with_a_missing_secret_names_it(operator, namespace, story):
    ZkEnsemble(namespace, tls={"client": {"secretName": "missing"}}).apply()
    story.reach("first-secret")


def test_the_deletion_of_a_namespace_does_not_page(operator, namespace, prometheus):
    """Fault: Kubernetes deletes the ensemble only after the last pod of the namespace, so QuorumLost fired meanwhile."""
    zoo = ZkEnsemble(namespace).apply().wait()
    prometheus.wait_silent("QuorumLost")
    slow_to_end = {"name": "application", "finalizers": ["example.com/slow"]}
    spec = {"schedulingGates": [{"name": "example.com/never"}], "containers": [{"name": "none", "image": "none"}]}
    namespace.apply({"apiVersion": "v1", "kind": "Pod", "metadata": slow_to_end, "spec": spec})

    try:
        namespace.kubectl("delete", "namespace", namespace.name, "--wait=false")
        wait_until(lambda: not zoo.pods(), 120, "the members have ended", pause_s=0.5)
        wait_until(lambda: not prometheus.query("zk_ensemble_condition"), 30, "the operator reports no ensemble", pause_s=0.5)
        assert not prometheus.firing("QuorumLost")
    finally:
        namespace.kubectl("patch", "pod", "application", "--type=merge", "--patch", '{"metadata": {"finalizers": null}}')


def test_the_check_in_the_notes_of_helm_tells_whether_prometheus_has_the_rules(operator, namespace, prometheus):
    """The API server of the test cluster reaches no pod, so this asks Prometheus directly for the path behind its proxy."""
    path, pattern = re.findall(r"/proxy(/\S+)' \| grep -o '(.+)'", (CHART / "templates/NOTES.txt").read_text())[0]
    ZkEnsemble(namespace, replicas=1).apply().wait()
    prometheus.wait_silent("QuorumLost")

    with urlopen(f"http://{prometheus.address}{path}", timeout=10) as answer:
        assert pattern in answer.read().decode()
