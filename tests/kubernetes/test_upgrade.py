"""From each release to this one, with its chart, its resources and its servers, while clients write."""

import subprocess
import sys

import pytest
import yaml
from zkharness import tools
from zkharness.charts import CHART, Release
from zkharness.kubernetes import kubectl
from zkharness.manual import block
from zkharness.operators import CRD
from zkharness.places import RELEASES, REPO
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, writing

# The version to which the manual rolls back.
EXAMPLE_VERSION = "0.5.0"


def app_version(chart):
    return yaml.safe_load((chart / "Chart.yaml").read_text())["appVersion"]


def has_our_version(commit):
    return app_version(tools.released(commit) / "charts/zk-operator") == app_version(CHART)


def tags(commit, tag):
    """The values that give the images of a release this tag. Two builds of one version differ only by their tags, as with `make deploy`."""
    return f"image.tag={tag},serverImage.tag={tag}" if has_our_version(commit) else f"image.tag={tag}"


@pytest.fixture(scope="module", params=RELEASES)
def commit(request, tmp_path_factory):
    """A release. The cluster has its images with the commit as their tag, and its server with the tag that its operator names."""
    images = [["--tag", request.param]]
    if not has_our_version(request.param):
        images.append(["--tag", app_version(tools.released(request.param) / "charts/zk-operator"), "zk-server"])
    for arguments in images:
        folder = tmp_path_factory.mktemp("images")
        subprocess.run([sys.executable, REPO / "tests/harness/image.py", "--binaries", tools.released(request.param), "--output", folder, *arguments], check=True)
        subprocess.run([REPO / "tests/harness/cluster/cluster.py", "load-image", *folder.glob("*.tar")], check=True)
    return request.param


def release(ensemble):
    """The release of the operator whose template all members run, as the status tells it."""
    return ensemble.status()["rollout"].get("lastCompletedRelease")


@pytest.mark.timeout(1200)
def test_a_new_operator_changes_one_ensemble_at_a_time_and_none_that_names_its_version(commit, crd, namespace):
    """Fault: all ensembles of a cluster were restarted at once."""
    watch = f"watchNamespaces={{{namespace.name}}}"
    Release(namespace, watch, tags(commit, commit)).put(tools.released(commit) / "charts/zk-operator")
    changed = [ZkEnsemble(namespace, "one").apply(), ZkEnsemble(namespace, "two", replicas=1).apply()]
    pinned = ZkEnsemble(namespace, "pinned", version=commit, service={"type": "NodePort"}).apply()
    for ensemble in [*changed, pinned]:
        ensemble.wait_rolled_out()
    before, pods = release(pinned), {pod["metadata"]["uid"] for pod in pinned.pods().values()}

    with writing(changed[0].address(), 1) as writers, writing(pinned.address(), 1) as others:
        Release(namespace, tags(commit, "")).put(CHART, "--reuse-values")
        wait_until(lambda: all(release(ensemble) != before for ensemble in changed), 600, "both have the new template", pause_s=0.5)
        for ensemble in changed:
            ensemble.wait_rolled_out()
        first, second = sorted(map(ZkEnsemble.restart_times, changed))
        assert {len(first), len(second)} == {1, 3} and first[-1] < second[0], (first, second)
        assert {pod["metadata"]["uid"] for pod in pinned.pods().values()} == pods
        # A release is a version and the hash of its template. If only the image is new, a pinned ensemble lacks nothing.
        is_new = not (before or "").endswith(release(changed[0]).rpartition("-")[2])
        assert release(pinned) == (before if is_new else release(changed[0]))
        assert ("comes with the next rollout" in pinned.condition("Progressing")["message"]) == is_new
        # Only the user starts the upgrade of a pinned server.
        pinned.apply(version=None)
        pinned.wait_restarted(3, 300)
    assert release(pinned) == release(changed[0])
    assert {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in pinned.pods().values()}.isdisjoint({commit})
    assert_nothing_lost(changed[0].address(), [writer.history for writer in writers])
    assert_nothing_lost(pinned.address(), [writer.history for writer in others])


@pytest.mark.timeout(1200)
def test_helm_goes_back_to_the_previous_operator_and_its_server(commit, crd, namespace):
    installed = Release(namespace)
    installed.put(tools.released(commit) / "charts/zk-operator", f"--set=watchNamespaces={{{namespace.name}}}", f"--set={tags(commit, commit)}")
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()

    def images():
        return {pod["spec"]["containers"][0]["image"] for pod in zoo.pods().values()}

    old, before = images(), release(zoo)
    (old_tag,) = {image.rpartition(":")[2] for image in old}
    try:
        with writing(zoo.address(), 1) as writers:
            installed.put(CHART, "--reuse-values", f"--set={tags(commit, '')}")
            wait_until(lambda: images().isdisjoint(old), 200, "all members run the new server", pause_s=0.5)
            upgraded = release(zoo.wait_restarted(3, 300))

            # A session that the new server has opened outlasts the rollback too.
            with writing(zoo.address(), 1, "later") as later:
                namespace.type(block("tasks/upgrade.md", "patch zke zoo").replace(EXAMPLE_VERSION, old_tag))
                wait_until(lambda: images() == old, 200, "all members run the old server", pause_s=0.5)
                zoo.wait_rolled_out()
            writers = [*writers, *later]

            # The previous operator leaves a pinned ensemble at its template, so it shows that it has taken over only without the pin.
            installed.type(block("tasks/upgrade.md", "helm rollback"))
            namespace.kubectl("rollout", "status", "deployment/zk-operator", "--timeout=120s")
            namespace.kubectl("patch", "zke", "zoo", "--type=merge", "-p", '{"spec":{"version":null}}')
            wait_until(lambda: release(zoo) == before, 400, "all members have the previous operator's template", pause_s=0.5)
            zoo.wait_rolled_out()
            assert images() == old and upgraded != before
        assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    finally:
        # The other tests of this cluster need the present definitions.
        kubectl("apply", "--server-side", "--force-conflicts", "-f", CRD)
