"""The real Velero copies the objects of a namespace, and the files of its volumes while the members write."""

from contextlib import ExitStack

import pytest
from zkharness.clients import client
from zkharness.incidents import wait_healed
from zkharness.kubernetes import Namespace, host_address, kubectl
from zkharness.operators import WATCHES_NODES
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.velero import Velero
from zkharness.writers import assert_nothing_lost, wait_writes, writing

CHROOT = {"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkNode", "metadata": {"name": "app"}, "spec": {"ensemble": "zoo", "path": "/app"}}


def wait_restored(namespace, histories):
    zoo = ZkEnsemble(namespace)
    wait_healed(zoo.wait_rolled_out())
    namespace.kubectl("wait", "--for=condition=Ready", "zknode/app", "--timeout=50s")
    assert namespace.get("configmap", "app-zookeeper")["data"]["ZOOKEEPER"].startswith(f"zoo.{namespace.name}.")
    assert_nothing_lost(zoo.address(), histories)
    with client(zoo.address()) as zk:
        zk.create(f"/restored-in-{namespace.name}")
        assert zk.get("/zookeeper/config")[0].decode().count(f".{namespace.name}.") == 3
    return zoo


@WATCHES_NODES
@pytest.mark.timeout(1200)
def test_a_namespace_returns_beside_its_original_and_after_its_deletion(operator, namespace, tmp_path):
    with ExitStack() as stack:
        home, original, copy = Namespace("velero"), Namespace("original"), Namespace("copy")
        stack.callback(kubectl, "delete", "namespace", home.name, original.name, copy.name, "--wait=false", "--ignore-not-found")
        velero = stack.enter_context(Velero(home, stack.enter_context(S3(tmp_path, host_address()))))

        zoo = ZkEnsemble(original).apply().wait_rolled_out()
        original.apply(CHROOT)
        original.kubectl("wait", "--for=condition=Ready", "zknode/app", "--timeout=50s")
        with writing(zoo.address(), 1, "before") as before:
            wait_writes(before)
        saved = [writer.history for writer in before]

        with writing(zoo.address(), 1, "meanwhile") as meanwhile:
            velero.back_up("nightly", original)
            velero.restore("drill", "nightly", f"--namespace-mappings={original.name}:{copy.name}")
            wait_restored(copy, saved).delete()
        assert_nothing_lost(zoo.address(), [writer.history for writer in meanwhile])
        with client(zoo.address()) as zk:
            assert not zk.exists(f"/restored-in-{copy.name}")

        kubectl("delete", "namespace", original.name, timeout_s=240)
        velero.restore("disaster", "nightly")
        assert "3/3 restarted" in wait_restored(original, saved).namespace.zk("restart", "zoo", "--wait", timeout_s=180)
