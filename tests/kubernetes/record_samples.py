"""Records what the operator and the server in SAMPLE_PROGRAMS store on a cluster. tests/samples/README.md has the command."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from zkharness.agents import VOLUME
from zkharness.charts import Release
from zkharness.chroots import READY, credentials, expect, node
from zkharness.clients import client
from zkharness.cluster_samples import namespace_of, save_objects, save_volumes
from zkharness.kubernetes import CLUSTER, POLL_S, Namespace, kubectl, secret
from zkharness.places import REPO
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until


def install(programs: Path, namespace: Namespace, images: Path) -> None:
    chart = programs / "charts/zk-operator"
    version = yaml.safe_load((chart / "Chart.yaml").read_text())["appVersion"]
    subprocess.run([sys.executable, REPO / "tests/harness/image.py", "--binaries", programs, "--output", images, "--tag", version], check=True)
    subprocess.run([CLUSTER, "load-image", *images.glob("*.tar")], check=True)
    Release(namespace, f"watchNamespaces={{{namespace.name}}}").put(chart)


def add_chroots(zoo: ZkEnsemble, needs_label: bool) -> None:
    """One has a Secret of the operator, and one has the user's own."""
    namespace = zoo.namespace
    namespace.apply(secret("own", {"username": "app", "password": "mine"}))
    if needs_label:
        namespace.kubectl("label", "secret", "own", "zkensemble.dev/credentials=true")
    namespace.apply(node("generated", "/generated"), node("own", "/own", secretName="own"))

    for name in ("generated", "own"):
        expect(namespace, READY, name)
    for name, login in (("generated", credentials(namespace, "generated")), ("own", "app:mine")):
        with client(zoo.address(), auth_data=[("digest", login)]) as zk:
            zk.create(f"/{name}/kept", b"here")


def add_backups(zoo: ZkEnsemble) -> None:
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "128Mi"}}}
    zoo.namespace.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": claim})
    zoo.apply(backup=VOLUME).wait_rolled_out()
    wait_until(lambda: zoo.status().get("backup", {}).get("firstRecoverabilityPoint"), 180, "there is a backup", pause_s=POLL_S)


def bound_a_vote(zoo: ZkEnsemble) -> None:
    """A follower gets a new PVC, and its pod finds no node."""
    follower = zoo.follower()
    kubectl("cordon", "--selector=kubernetes.io/hostname")
    zoo.namespace.kubectl("delete", "pvc", f"data-{follower}", "--wait=false")
    zoo.namespace.delete_pods(follower)
    wait_until(lambda: zoo.status().get("voteBounds"), 120, "the status has a bound", pause_s=POLL_S)


@pytest.mark.timeout(900)
def test_record(tmp_path: Path) -> None:
    commit, programs = os.environ["SAMPLE_COMMIT"], Path(os.environ["SAMPLE_PROGRAMS"])
    namespace = namespace_of(commit)
    install(programs, namespace, tmp_path)
    definitions = kubectl("get", "crd", "-o", "json")

    # The removed observer leaves a PVC without a pod.
    zoo = ZkEnsemble(namespace, observers=1, storage={"reclaimPolicy": "Delete"}).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/kept", b"here")
    zoo.apply(observers=0).wait_rolled_out()
    wait_until(lambda: len(zoo.pods()) == 3, 120, "the observer is gone", pause_s=POLL_S)

    # Each build stores what its definitions have fields for.
    if "zknodes" in definitions:
        add_chroots(zoo, needs_label="unlabelledSecret" in definitions)
        add_backups(zoo)
    if "voteBounds" in definitions:
        bound_a_vote(zoo)

    namespace.kubectl("delete", "deployment", "zk-operator", "--cascade=foreground")
    save_objects(namespace, commit)
    namespace.kubectl("scale", "statefulset,deployment", "--all", "--replicas=0")
    wait_until(lambda: not namespace.list("pods"), 120, "all pods have ended", pause_s=POLL_S)
    save_volumes(namespace, commit)
