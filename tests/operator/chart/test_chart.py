"""The operator's chart: what it renders, and what it refuses. CHART_SNAPSHOTS=write renews the snapshots."""

import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml
from zkharness import tools
from zkharness.manual import block

HERE = Path(__file__).parent
REPO = HERE.parents[2]
CHART = REPO / "charts/zk-operator"
CASES = sorted(path.stem for path in (HERE / "values").glob("*.yaml"))


def helm(*arguments):
    return subprocess.run([tools.helm(), *map(str, arguments)], capture_output=True, text=True, timeout=60)


def render(*arguments):
    run = helm("template", "zk-operator", CHART, "--namespace", "operators", *arguments)
    assert run.returncode == 0, run.stderr
    return run.stdout


def without_files(rendered):
    """Leaves out the content of the chart's files. It only matters that each arrives unchanged."""
    for name, indent in (("alerts.yaml", 2), ("dashboard.json", 4)):
        text = (CHART / "files" / name).read_text().replace("\n", "\n" + " " * indent)
        rendered = rendered.replace(text, f"# files/{name}\n")
    return rendered


def objects(*arguments):
    return [found for found in yaml.safe_load_all(render(*arguments)) if found]


@pytest.mark.parametrize("case", CASES)
def test_lint_finds_nothing(case):
    run = helm("lint", "--strict", CHART, "--values", HERE / f"values/{case}.yaml")
    assert run.returncode == 0, run.stdout + run.stderr


@pytest.mark.parametrize("case", CASES)
def test_it_renders_as_it_did(case):
    kept = HERE / f"snapshots/{case}.yaml"
    rendered = without_files(render("--values", HERE / f"values/{case}.yaml"))
    # Versions of Helm differ in the empty lines at the end of an object.
    rendered = re.sub(r"\n+(?=\n---\n|\n\Z)", "", rendered)
    if os.environ.get("CHART_SNAPSHOTS") == "write":
        kept.write_text(rendered)
    assert rendered == kept.read_text(), "if it should be so: CHART_SNAPSHOTS=write, and look at the difference"


@pytest.mark.full
def test_the_definition_is_part_of_the_release_and_outlives_it():
    """An upgrade brings the new definition; to delete it would be to delete every ensemble."""
    rendered = [found for found in objects() if found["kind"] == "CustomResourceDefinition"]
    for definition in rendered:
        assert definition["metadata"].pop("annotations") == {"helm.sh/resource-policy": "keep"}
        definition["metadata"].pop("labels")
    assert rendered == [yaml.safe_load(path.read_text()) for path in sorted((REPO / "crds").iterdir())]


def test_no_role_goes_beyond_the_namespaces_it_is_for():
    kinds = {found["kind"] for found in objects("--values", HERE / "values/namespaced.yaml")}
    assert {"Role", "RoleBinding"} <= kinds
    assert not {"ClusterRole", "ClusterRoleBinding"} & kinds


OPERATOR, SERVER = "zkensemble/zk-operator:1", "zkensemble/zk-server"
IMAGES = [
    # A parent chart may have set this for other charts since 0.1.0.
    ("global.imageRegistry=other", f"ghcr.io/{OPERATOR}", f"ghcr.io/{SERVER}"),
    ("imageRegistry=my-host:5000/mirror/,image.registry=a,serverImage.registry=b", f"my-host:5000/mirror/{OPERATOR}", f"my-host:5000/mirror/{SERVER}"),
    ("image.registry=my-host", f"my-host/{OPERATOR}", f"ghcr.io/{SERVER}"),
    ("serverImage.registry=,serverImage.repository=zk,serverImage.tag=1.0-rc.1", f"ghcr.io/{OPERATOR}", "zk:1.0-rc.1"),
    # As after `helm upgrade --reuse-values` from chart 0.1.0.
]


@pytest.mark.parametrize("settings, operator, server", IMAGES)
def test_the_values_name_the_images_of_operator_agents_and_members(settings, operator, server):
    (deployment,) = (found for found in objects("--set=crds.install=false", "--set-string=image.tag=1", "--set", settings) if found["kind"] == "Deployment")
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    variables = {variable["name"]: variable.get("value") for variable in container["env"]}
    assert (container["image"], variables["ZK_AGENT_IMAGE"], variables["ZK_SERVER_IMAGE"]) == (operator, operator, server)


NONSENSE = [
    ("replicas=-1", "/replicas"),
    ("replicas=many", "/replicas"),
    ("replica=2", "replica"),
    ("image.tagg=1", "tagg"),
    ("image.digest=latest", "/image/digest"),
    ("serverImage.digest=sha256:0", "digest"),
    ("serverImage.repository=zk-server:1", "/serverImage/repository"),
    ("serverImage.tag=a/b", "/serverImage/tag"),
    ("imageRegistry=5", "/imageRegistry"),
    ("logFormat=xml", "/logFormat"),
    ("metrics.port=99999", "/metrics/port"),
    ("metrics.authentication=perhaps", "/metrics/authentication"),
    ("metrics.serviceMonitor.interval=often", "/metrics/serviceMonitor/interval"),
    ("watchNamespaces=prod", "/watchNamespaces"),
    ("watchNamespaces[0]=Not_A_Name", "/watchNamespaces/0"),
    ("crds.keep=perhaps", "/crds/keep"),
    ("concurrency=0", "/concurrency"),
]


@pytest.mark.parametrize("setting, named", NONSENSE)
def test_a_value_that_means_nothing_is_refused_by_name(setting, named):
    run = helm("template", "zk-operator", CHART, "--set", setting)
    assert run.returncode != 0
    assert named in run.stderr, run.stderr


def test_several_replicas_without_a_lease_are_refused():
    run = helm("template", "zk-operator", CHART, "--set", "replicas=2,leaderElection.enabled=false")
    assert run.returncode != 0 and "leaderElection" in run.stderr, run.stderr


def test_the_values_of_the_manual_turn_monitoring_on(tmp_path):
    (tmp_path / "values.yaml").write_text(block("tasks/monitoring.md", "prometheusRule"))
    labels = {found["kind"]: found["metadata"]["labels"] for found in objects("--values", tmp_path / "values.yaml")}
    assert "ConfigMap" in labels
    # Fault: kube-prometheus-stack selects by this label, and so loaded no alert.
    assert {labels[kind].get("release") for kind in ("ServiceMonitor", "PodMonitor", "PrometheusRule")} == {"kube-prometheus-stack"}


def test_the_values_of_the_manual_give_the_operator_a_role_in_each_watched_namespace(tmp_path):
    (tmp_path / "values.yaml").write_text(block("tasks/install.md", "watchNamespaces"))
    roles = {found["metadata"]["namespace"] for found in objects("--values", tmp_path / "values.yaml") if found["kind"] == "Role"}
    assert roles >= {"payments", "search"}


UNREACHABLE, NOT_READY = "node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"


@pytest.mark.parametrize("setting, seconds", [
    ("tolerations=null", {UNREACHABLE: 15, NOT_READY: 15}),
    (f"tolerations[0].key={UNREACHABLE},tolerations[0].tolerationSeconds=90", {UNREACHABLE: 90, NOT_READY: 15}),
    ("tolerations[0].operator=Exists", {None: None}),
    ("leaderElection.enabled=false", {}),
])  # fmt: skip
def test_the_operator_leaves_a_lost_node_soon_unless_the_user_decides_or_there_is_no_lease(setting, seconds):
    (deployment,) = (found for found in objects("--set=crds.install=false", "--set", setting) if found["kind"] == "Deployment")
    tolerations = deployment["spec"]["template"]["spec"].get("tolerations", [])
    assert {each.get("key"): each.get("tolerationSeconds") for each in tolerations} == seconds
