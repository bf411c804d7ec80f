"""From each release to this one, with its chart, its resources and its servers, while clients write."""

import json
import subprocess
import sys

import pytest
import yaml
from zkharness import tools
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.kubernetes import host_address, kubectl
from zkharness.manual import block
from zkharness.operators import CRD
from zkharness.places import RELEASES, REPO
from zkharness.policies import enforced, visitor, wait_reach
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, writing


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
        assert {len(first), len(second)} == {3, 9} and first[-1] < second[0], (first, second)
        assert {pod["metadata"]["uid"] for pod in pinned.pods().values()} == pods
        # A release is a version and the hash of its template. If only the image is new, a pinned ensemble lacks nothing.
        is_new = not (before or "").endswith(release(changed[0]).rpartition("-")[2])
        assert release(pinned) == (before if is_new else release(changed[0]))
        assert ("comes with the next rollout" in pinned.condition("Progressing")["message"]) == is_new
        # Only the user starts the upgrade of a pinned server.
        pinned.apply(version=None)
        pinned.wait_restarted(9, 300)
    assert release(pinned) == release(changed[0])
    assert {pod["spec"]["containers"][0]["image"].rpartition(":")[2] for pod in pinned.pods().values()}.isdisjoint({commit})
    assert_nothing_lost(changed[0].address(), [writer.history for writer in writers])
    assert_nothing_lost(pinned.address(), [writer.history for writer in others])


@pytest.mark.timeout(1200)
def test_helm_goes_back_to_the_previous_operator_and_its_server(commit, crd, namespace, tmp_path):
    installed = Release(namespace)
    installed.put(tools.released(commit) / "charts/zk-operator", f"--set=watchNamespaces={{{namespace.name}}}", f"--set={tags(commit, commit)}")
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()

    def images():
        return {pod["spec"]["containers"][0]["image"] for pod in zoo.pods().values()}

    old = images()
    (old_tag,) = {image.rpartition(":")[2] for image in old}
    try:
        with S3(tmp_path, host_address()) as s3, writing(zoo.address(), 1) as writers:
            installed.put(CHART, "--reuse-values", f"--set={tags(commit, '')}")
            wait_until(lambda: images().isdisjoint(old), 200, "all members run the new server", pause_s=0.5)
            zoo.wait_restarted(9, 300)
            assert "members without TLS" not in zoo.status()["open"] and "super: administrator" in namespace.zk("cli", "zoo", "whoami")

            first_ca = zoo.apply(tls={"client": {}}).wait_rolled_out().ca_file(tmp_path)
            reader = Reader(tmp_path, s3, namespace)
            reader.run(block("tasks/upgrade.md", "create secret generic zoo-client-tls"))
            reader.run(block("tasks/upgrade.md", "secretName: zoo-client-tls"))
            zoo.wait_rolled_out()
            # A session of this time has a secret password.
            wait_until(lambda: "guessable session passwords" not in zoo.status()["open"], 60, "the members use their secret", pause_s=0.5)
            with writing(zoo.address(), 1, "later") as later:
                pods = {pod["metadata"]["uid"] for pod in zoo.pods().values()}
                namespace.type(block("tasks/upgrade.md", '"autoSessionSecret":"false"'))
                wait_until(lambda: pods.isdisjoint(pod["metadata"]["uid"] for pod in zoo.pods().values()), 200, "all members have restarted", pause_s=0.5)
                zoo.wait_rolled_out()
                namespace.type(block("tasks/upgrade.md", '"autoSessionSecret":null').replace("0.4.0", old_tag))
                wait_until(lambda: images() == old, 200, "all members run the old server", pause_s=0.5)
                zoo.wait_rolled_out()
            writers = [*writers, *later]
            installed.type(block("tasks/upgrade.md", "helm rollback"))
            wait_until(lambda: "-tls" not in zoo.status()["rollout"]["revision"], 400, "the previous operator turns TLS off", pause_s=0.5)
            zoo.wait_rolled_out()
        with client(zoo.address().replace("2181", "2281"), use_ssl=True, ca=first_ca) as zk:
            assert zk.exists("/")
        assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    finally:
        # The other tests of this cluster need the present definitions.
        kubectl("apply", "--server-side", "--force-conflicts", "-f", CRD)


@pytest.mark.timeout(900)
def test_an_upgrade_closes_the_quorum_ports_and_cuts_off_no_client(commit, crd, namespace):
    """The ensemble names its version, so that only the policy could restart a member."""
    installed = Release(namespace)
    installed.put(tools.released(commit) / "charts/zk-operator", f"--set=watchNamespaces={{{namespace.name}}}", f"--set={tags(commit, commit)}")
    zoo = ZkEnsemble(namespace, version=commit).apply().wait_rolled_out()
    pods = {pod["metadata"]["uid"] for pod in zoo.pods().values()}
    manifest = json.dumps({"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "metadata": {"name": "zoo"}, "spec": zoo.spec})

    try:
        with enforced(namespace), visitor(zoo, "elsewhere") as application:
            with writing(zoo.address(), 1) as writers:
                installed.put(CHART, "--reuse-values", f"--set={tags(commit, '')}")
                wait_until(lambda: "closeCommand" in zoo.status(), 120, "the new operator has seen the ensemble", pause_s=0.5)
                wait_reach(application, zoo, {2181, 8080})

                # `replace` also drops the `enabled: false` that the previous definition has stored.
                for verb in (["apply"], ["apply", "--server-side", "--force-conflicts"], ["replace"]):
                    namespace.kubectl(*verb, "-f", "-", stdin=manifest)
                    assert "closeCommand" in zoo.wait_rolled_out().status(), verb
                assert zoo.get()["spec"]["networkPolicy"] == {}
                wait_reach(application, zoo, {2181, 8080})
            assert_nothing_lost(zoo.address(), [writer.history for writer in writers])

            patch = zoo.status()["closeCommand"]["command"]
            assert patch in namespace.zk("status", "zoo")
            assert patch.replace(f" -n {namespace.name}", "") == block("tasks/security.md", 'Strict"}').strip()
            namespace.type(patch)
            wait_reach(application, zoo, {8080})

            installed.type(block("tasks/upgrade.md", "helm rollback"))
            wait_until(lambda: not namespace.list("networkpolicies"), 120, "the previous operator has removed the policy", pause_s=0.5)
            wait_reach(application, zoo.wait_rolled_out(), {2181, 2888, 3888, 8080})
        assert {pod["metadata"]["uid"] for pod in zoo.pods().values()} == pods
    finally:
        kubectl("apply", "--server-side", "--force-conflicts", "-f", CRD)
