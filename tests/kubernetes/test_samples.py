"""The operator takes over what any build has stored on a cluster, without the programs of that build."""

import json

import pytest
from zkharness.chroots import READY, credentials, expect
from zkharness.clients import client
from zkharness.cluster_samples import namespace_of, objects_of, restore
from zkharness.manual import block
from zkharness.operators import Operator
from zkharness.places import STORING_BUILDS, VERSION
from zkharness.policies import enforced, visitor, wait_reach
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until

# It has each kind of object, each in its oldest form: a StatefulSet that owns PVCs, chroots without records, and a Secret without its label.
IN_SLICE = "fc38864"
# The operator can compute the template of these builds, and keeps it while the ensemble is down. The cluster has only the image of VERSION.
KEPT_IMAGES = {"05f5d50": "0.5.0"}
# Its ensemble has run without a NetworkPolicy.
WITHOUT_POLICY = "e21affd"


@pytest.fixture(params=[pytest.param(commit, marks=pytest.mark.slice if commit == IN_SLICE else ()) for commit in STORING_BUILDS])
def commit(request):
    return request.param


@pytest.fixture
def namespace(commit, crd):
    made = namespace_of(commit)
    restore(made, commit)
    yield made
    made.delete()


def owners_of_data(namespace):
    claims = [claim["metadata"] for name, claim in namespace.list("pvc").items() if name.startswith("data-")]
    return {tuple(owner["kind"] for owner in claim.get("ownerReferences", [])) for claim in claims}


def completed_release(zoo):
    return zoo.status()["rollout"].get("lastCompletedRelease")


def leave_kept_template(zoo, image_tag, stored_release):
    command = f"kubectl zk -n {zoo.namespace.name} restart zoo"
    if image_tag != VERSION:
        wait_until(lambda: command in zoo.status()["rollout"].get("hold", ""), 60, "the status names the way out", pause_s=0.5)
    zoo.namespace.type(command)
    wait_until(lambda: completed_release(zoo) != stored_release, 300, "all members have the present template", pause_s=0.5)


def assert_chroots_go_on(zoo):
    namespace = zoo.namespace
    for name, login in (("generated", credentials(namespace, "generated")), ("own", "app:mine")):
        # The new generation shows that the present operator has applied the resource.
        expect(namespace, READY, name, quota={"count": 5}, reclaimPolicy="Retain")
        with client(zoo.address(), auth_data=[("digest", login)]) as zk:
            assert zk.get(f"/{name}/kept")[0] == b"here"
            zk.create(f"/{name}/afterwards")


def assert_no_client_is_cut_off_until_the_patch(zoo):
    namespace, spec = zoo.namespace, zoo.get()["spec"]
    del spec["networkPolicy"]
    manifest = json.dumps({"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "metadata": {"name": "zoo"}, "spec": spec})
    with enforced(namespace), visitor(zoo, "elsewhere") as application:
        wait_reach(application, zoo, {2181, 8080})

        # `replace` also drops the `enabled: false` that the sample's definition has stored.
        for verb in (["apply"], ["apply", "--server-side", "--force-conflicts"], ["replace"]):
            namespace.kubectl(*verb, "-f", "-", stdin=manifest)
            assert "closeCommand" in zoo.wait_rolled_out().status(), verb
        assert zoo.get()["spec"]["networkPolicy"] == {}
        wait_reach(application, zoo, {2181, 8080})

        patch = zoo.status()["closeCommand"]["command"]
        assert patch in namespace.zk("status", "zoo")
        assert patch.replace(f" -n {namespace.name}", "") == block("tasks/security.md", 'Strict"}').strip()
        namespace.type(patch)
        wait_reach(application, zoo, {8080})


@pytest.mark.timeout(900)
def test_a_sample_opens_whole_after_its_statefulsets_are_deleted(commit, namespace, tmp_path):
    """Fault: with the policy Delete, the first operators made the StatefulSet the owner of the PVCs."""
    zoo, claims = ZkEnsemble(namespace), namespace.uids("pvc")
    kinds = {item["kind"] for item in objects_of(commit)}
    stored_release = completed_release(zoo)
    operator = Operator(namespace, tmp_path / "operator.log").start()
    try:
        wait_until(lambda: owners_of_data(namespace) == {("ZkEnsemble",)}, 60, "the resource owns all PVCs", pause_s=0.5)

        old_pods = set(namespace.uids("pods").values())
        namespace.kubectl("delete", "statefulset", "--all")
        wait_until(lambda: old_pods.isdisjoint(pod["metadata"]["uid"] for pod in zoo.pods().values()), 120, "the old pods are gone", pause_s=0.5)
        if commit in KEPT_IMAGES:
            leave_kept_template(zoo, KEPT_IMAGES[commit], stored_release)
        namespace.wait_ready(3, "-l", "app.kubernetes.io/component=voter")
        zoo.wait_rolled_out()

        assert {pod: zoo.served_by(pod, "/kept") for pod in zoo.pods()} == {f"zoo-{index}": b"here" for index in range(3)}
        if "ZkNode" in kinds:
            assert_chroots_go_on(zoo)
        if commit == WITHOUT_POLICY:
            assert_no_client_is_cut_off_until_the_patch(zoo)
        assert namespace.uids("pvc") == claims
        assert not [name for name, claim in namespace.list("pvc").items() if "deletionTimestamp" in claim["metadata"]]
    finally:
        operator.stop()
