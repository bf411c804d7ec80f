"""The commands of the pages on monitoring, sizing and upgrades that need no registry."""

import re

import pytest
import yaml
from zkharness.kubernetes import host_address
from zkharness.manual import block, commands
from zkharness.places import REPO, VERSION
from zkharness.prometheus import Prometheus
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.servers import wait_until


@pytest.fixture
def reader(operator, namespace, tmp_path):
    with S3(tmp_path, host_address()) as s3:
        yield Reader(tmp_path, s3, namespace)


def test_the_ensemble_for_a_test_alert_pages_and_leaves_nothing_behind(reader, namespace, story):
    """The row `first-class` demands the alert NotServing, and names this class."""
    reader.values["no-such-class"] = "standrad"
    create, status, *delete = commands("tasks/monitoring.md", "Fire a test alert")
    reader.run(create)
    story.reach("first-class", ensemble="alert-test")
    assert "cannot start" in reader.run(status)
    reader.run("".join(delete))
    wait_until(lambda: not namespace.list("zke") and not namespace.list("pvc"), 60, "the ensemble and its PVCs are gone", pause_s=1)


def test_a_reader_checks_prometheus_sizes_an_ensemble_and_pins_its_version(reader, operator, namespace, tmp_path):
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    with Prometheus(operator, tmp_path) as prometheus:
        prometheus.wait_silent("QuorumLost")
        reader.values["localhost:9090"] = prometheus.address
        assert '"name":"QuorumLost"' in reader.run(block("tasks/monitoring.md", "api/v1/rules"))

    sized = {"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "metadata": {"name": "large"}} | yaml.safe_load(block("tasks/sizing.md", "memory: 5Gi"))
    assert "30Gi" in namespace.kubectl("apply", "--dry-run=server", "--validate=strict", "-o", "yaml", "-f", "-", stdin=yaml.safe_dump(sized))

    assert reader.run(block("tasks/upgrade.md", "crds/").replace("crds/", f"{REPO}/crds/")).count("serverside-applied") == 2
    # test_upgrade.py runs earlier servers. This cluster has only the present one.
    reader.values["0.5.0"] = VERSION
    assert re.search(f"{namespace.name} +zoo ", reader.follow("tasks/upgrade.md", "Roll back the server"))
    assert zoo.wait_rolled_out().get()["spec"]["version"] == VERSION
