"""Copies of the volumes, as a restore drill with volume snapshots makes them."""

from zkharness.clients import client
from zkharness.kubernetes import machine
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until
from zkharness.volumes import Volume

PODS = range(3)


def test_a_copy_becomes_an_ensemble_of_its_own(operator, namespace):
    """Fault: the copy dialled the original under the same ids, and split it into two leaders that both committed."""
    zoo, copy = ZkEnsemble(namespace).apply(), ZkEnsemble(namespace, "copy", storage={"reclaimPolicy": "Retain"}).apply()
    zoo.wait_rolled_out()
    copy.wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/both", b"copied")
    zoo.served_by("zoo-0", "/both")
    archives = [Volume(namespace, f"zoo-{pod}").shell("tar -C .. -cz --exclude='*.sock' . | base64 -w0") for pod in PODS]
    volumes = [Volume(namespace, f"copy-{pod}") for pod in PODS]
    copy.delete()
    for volume, archive in zip(volumes, archives, strict=True):
        machine("exec", volume.node, "sh", "-ec", f"cd {volume.data}/..; rm -rf ./*; echo {archive} | base64 -d | tar -xz")
    copy.apply().wait_rolled_out()

    def config(ensemble):
        with client(ensemble.address()) as zk:
            return zk.get("/zookeeper/config")[0].decode()

    wait_until(lambda: "zoo" not in config(copy), 60, "the copy has its own host names", pause_s=0.5)
    assert config(copy).partition("version=")[2] != config(zoo).partition("version=")[2], "a reconfiguration has stored them"
    zoo.kill("zoo-0")
    for ensemble in (zoo, copy):
        with client(ensemble.wait_rolled_out().address()) as zk:
            zk.create("/own", ensemble.name.encode())
    for ensemble in (zoo, copy):
        assert config(ensemble).count(f".{ensemble.name}-headless.") == 3
        for pod in (f"{ensemble.name}-{pod}" for pod in PODS):
            assert (ensemble.served_by(pod, "/both"), ensemble.served_by(pod, "/own")) == (b"copied", ensemble.name.encode())
