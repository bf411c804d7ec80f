"""Real faults make the chart's alerts fire in a real Prometheus, and the fix of the runbook ends each alert."""

import pytest
from kazoo.exceptions import SystemZookeeperError
from zkharness.clients import client
from zkharness.divergence import make_divergent
from zkharness.prometheus import Prometheus
from zkharness.resources import LONG_MEMORY, ZkEnsemble
from zkharness.runbook import Runbook
from zkharness.volumes import Volume

MANUAL = {"policy": "Manual"}


@pytest.fixture
def prometheus(operator, tmp_path):
    with Prometheus(operator, tmp_path) as running:
        yield running


def pod_of(zoo, labels):
    """The pod of the member that an alert names."""
    assert (labels["namespace"], labels["ensemble"]) == (zoo.namespace.name, zoo.name)
    return next(member["name"] for member in zoo.status()["members"] if str(member["id"]) == labels["member"])


def test_a_member_that_lacks_a_write_alerts_until_the_user_resyncs_it(operator, namespace, prometheus, tmp_path):
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY, resync=MANUAL).apply().wait()
    page, alerts = Runbook(zoo, tmp_path), ("MembersDivergent", "DigestMismatch")
    prometheus.wait_silent(*alerts)
    pod = make_divergent(zoo).pod
    assert prometheus.wait_firing("MembersDivergent")["ensemble"] == "zoo"
    labels = prometheus.wait_firing("DigestMismatch")
    assert pod_of(zoo, labels) == pod
    zoo.wait_message("MembersConsistent", f"kubectl zk -n {zoo.namespace.name} resync zoo {labels['member']}")
    assert "MemberFenced" not in namespace.reasons("zoo") and prometheus.firing("MembersDivergent")

    page.run("MembersDivergent", "zk resync", POD=pod)
    zoo.wait_resynced(pod)
    prometheus.wait_silent(*alerts)
    assert pod_of(zoo, prometheus.wait_firing("MemberDiverged")) == pod
    assert zoo.served_by(pod, "/lost") == b"by one"
    assert "quarantine-" in namespace.kubectl("exec", pod, "--", "ls", "/var/lib/zookeeper/data")


def test_wrong_epoch_files_alert_until_a_new_epoch_or_a_resync_repairs_them(operator, namespace, prometheus, tmp_path):
    zoo = ZkEnsemble(namespace, observers=1, resync=MANUAL).apply().wait()
    page, alert = Runbook(zoo, tmp_path), "EpochFileUnhealthy"
    prometheus.wait_silent(alert)

    # Without the pause, the operator could repair a voter before Prometheus scrapes it.
    namespace.zk("pause", "zoo")
    zoo.wait("ReconciliationPaused")
    voter, epoch = Volume(namespace, zoo.follower()), zoo.status()["epoch"]
    voter.shell("echo 0 > acceptedEpoch")
    assert pod_of(zoo, prometheus.wait_firing(alert)) == voter.pod
    page.expect(alert, "zk status", "paused", "EpochFilesHealthy is false")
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


def test_disks_that_fill_up_alert_until_the_user_grows_the_volumes(operator, namespace, prometheus, tmp_path):
    zoo = ZkEnsemble(namespace).apply().wait()
    page, alerts = Runbook(zoo, tmp_path), ("DiskPressure", "WritesRefused")
    prometheus.wait_silent(*alerts)
    volumes = [Volume(namespace, pod) for pod in zoo.pods()]

    # For a volume of 128 MiB, this is between `disk.lowBytes` and `disk.criticalBytes`.
    volumes[0].fill(free_kib=5000)
    assert prometheus.wait_firing("DiskPressure")["ensemble"] == "zoo"
    assert not prometheus.firing("WritesRefused")

    # A leader hands over while another voter has room.
    volumes[0].empty()
    for volume in volumes:
        volume.fill(free_kib=1024)
    assert prometheus.wait_firing("WritesRefused")["resource"] == "disk"
    with client(zoo.address()) as zk:
        with pytest.raises(SystemZookeeperError):
            zk.create("/more", b"data")
        page.run("DiskPressure", "patch", SIZE="256Mi")
        prometheus.wait_silent(*alerts)
        zk.create("/more", b"data")
    assert zoo.condition("StorageHealthy")["status"] == "True"
