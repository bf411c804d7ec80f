"""The operator as its chart installs it: with the project's own image, no rights but the chart's, and nothing but restricted pods."""

import shutil

import pytest
import yaml
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.incidents import timed
from zkharness.kubernetes import Namespace, kubectl, nodes_lost
from zkharness.operators import forwarded_page
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until

# A field that the definition of the earlier release lacks.
NEWER = ("rollout", "maxLagZxids")
# A namespace that is being deleted takes no new objects. The check of owner references learns of a new kind only after up to 30 s.
REFUSED_FOR_EACH_ROLE = ("is being terminated", "cannot find RESTMapping")


def earlier(folder):
    """The chart as it was before the definition had one of its fields."""
    chart = folder / "zk-operator"
    shutil.copytree(CHART, chart)
    file = chart / "files/zkensembles.yaml"
    definition = yaml.safe_load(file.read_text())
    group, field = NEWER
    spec = definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"][group]
    del spec["properties"][field], spec["default"][field]
    file.write_text(yaml.safe_dump(definition))
    return chart


def knows(field):
    definition = kubectl("get", "crd", "zkensembles.zkensemble.dev", "-o", "yaml")
    return f" {field}:" in definition


@pytest.fixture
def restricted(namespace):
    """A namespace that refuses pods with any privilege."""
    kubectl("label", "namespace", namespace.name, "pod-security.kubernetes.io/enforce=restricted")
    return namespace


@pytest.mark.parametrize("everywhere", [pytest.param(False, marks=pytest.mark.slice), True])
def test_it_is_installed_upgraded_and_removed_and_the_ensembles_stay(restricted, tmp_path, everywhere):
    """Risk: charts whose removal takes the definition with it, and so every ensemble and its data."""
    release = Release(restricted, *([] if everywhere else [f"watchNamespaces={{{restricted.name}}}"]))
    release.put(earlier(tmp_path))
    assert not knows(NEWER[1])
    zoo = ZkEnsemble(restricted).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/kept", b"here")
    before = {name: pod["metadata"]["uid"] for name, pod in zoo.pods().items()}

    release.put(CHART)
    assert knows(NEWER[1])
    zoo.apply(rollout={NEWER[1]: 500}).wait_rolled_out()
    assert {name: pod["metadata"]["uid"] for name, pod in zoo.pods().items()} == before, "an upgrade of the operator restarts no member"
    zoo.annotate("restartedAt", "now")
    zoo.wait_restarted(3)
    refused = [line for line in release.log().splitlines() if "forbidden" in line and not any(cause in line for cause in REFUSED_FOR_EACH_ROLE)]
    assert not refused
    account = f"--as=system:serviceaccount:{restricted.name}:zk-operator"
    assert may("get", "secrets", account, restricted.name) and not may("list", "secrets", account, restricted.name)
    assert may("list", "pods", account, "default") == everywhere

    release.remove()
    with client(zoo.address()) as zk:
        assert zk.get("/kept")[0] == b"here"
    assert len(zoo.pods()) == 3 and len(restricted.list("pvc")) == 3
    release.put(CHART)
    restricted.zk("pause", "zoo")
    wait_until(lambda: zoo.condition("ReconciliationPaused")["status"] == "True", 60, "it is looked after again", pause_s=0.5)
    zoo.delete()
    release.remove()


def test_an_upgrade_turns_the_lease_off(crd, namespace):
    """Fault: Helm 4 left the defaults of `rollingUpdate` in the Deployment, and the API server refused them beside `Recreate`."""
    release = Release(namespace, f"watchNamespaces={{{namespace.name}}}")
    release.put(CHART)
    release.put(CHART, "--set=leaderElection.enabled=false")
    assert namespace.get("deployment", "zk-operator")["spec"]["strategy"] == {"type": "Recreate"}
    release.remove()


def may(verb, kind, account, namespace):
    try:
        return "yes" in kubectl("auth", "can-i", verb, kind, account, "--namespace", namespace)
    except AssertionError:
        return False


def test_a_deleted_namespace_does_not_stop_the_operator_for_the_others(crd, namespace):
    """Fault: after its next start, the operator waited until it could list the first namespace."""
    other = Namespace("deleted")
    release = Release(namespace, f"watchNamespaces={{{other.name},{namespace.name}}}")
    release.put(CHART)
    kubectl("delete", "namespace", other.name)
    namespace.kubectl("rollout", "restart", "deployment/zk-operator")
    namespace.kubectl("rollout", "status", "deployment/zk-operator", "--timeout=50s")
    ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    namespace.wait_ready(2, "-l", "app.kubernetes.io/name=zk-operator")


@pytest.mark.timeout(600)
def test_the_second_replica_shows_the_ensembles_and_acts_soon_after_the_loss_of_the_first_node(crd, namespace):
    """Fault: the operator acted again only after 338 s, and so long an ensemble could wait for it."""
    release = Release(namespace, f"watchNamespaces={{{namespace.name}}}")
    release.put(CHART)
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    operators = namespace.list("pods", "-l", "app.kubernetes.io/name=zk-operator")
    acting = operators.pop(namespace.get("lease", "zk-operator")["spec"]["holderIdentity"].partition("_")[0])
    (standby,) = operators.values()

    assert "zoo-0" in forwarded_page(namespace, f"pod/{standby['metadata']['name']}")

    with nodes_lost(acting["spec"]["nodeName"]), timed("from the loss of its node until the operator acts", 60):
        zoo.annotate("pause", "true")
        wait_until(lambda: zoo.condition("ReconciliationPaused")["status"] == "True", 60, "the operator acts", pause_s=0.5)
    release.remove()
