"""The procedures of docs/tasks/backup.md and restore.md, by the commands on those pages."""

import json
import re
import subprocess
from base64 import b64decode

import pytest
from kazoo.security import CREATOR_ALL_ACL
from zkharness.clients import client
from zkharness.kubernetes import Namespace, host_address, kubectl
from zkharness.manual import block, commands
from zkharness.operators import Operator
from zkharness.reader import TIME, Reader
from zkharness.resources import ZkEnsemble, merged
from zkharness.s3 import S3
from zkharness.servers import wait_until


def application(namespace):
    data = namespace.get("secret", "clickhouse-zookeeper")["data"]
    login = ":".join(b64decode(data[key]).decode() for key in ("username", "password"))
    return client(f"{namespace.service_address('zoo')}/apps/clickhouse", auth_data=[("digest", login)], default_acl=CREATOR_ALL_ACL)


def apply_as_helm(zoo, spec, count, *options):
    """Applies `spec` on the server's side, with or without one more setting. Returns the value of that setting afterwards."""
    manifest = zoo.manifest() | {"spec": merged(spec, {"config": {"autopurge.snapRetainCount": count}})}
    zoo.namespace.kubectl("apply", "--server-side", "--field-manager=helm", *options, "-f", "-", stdin=json.dumps(manifest))
    return zoo.get()["spec"]["config"].get("autopurge.snapRetainCount")


def interrupt(reader, restore, zoo):
    """Ends the command for a restore in place as soon as it has deleted the old resource."""
    command = ["bash", "-c", f"exec {reader.fill(restore)}"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, env=reader.environment, text=True) as process:
        process.stdin.write("zoo\n")
        process.stdin.flush()
        wait_until(lambda: zoo.name not in zoo.namespace.list("zke"), 120, "the old resource is gone", pause_s=0.2)
        process.kill()


@pytest.mark.timeout(900)
def test_an_application_reads_its_nodes_after_its_namespace_was_deleted(crd, namespace, tmp_path):
    lost, recovered = Namespace("lost"), Namespace("recovered")
    kubectl("delete", "namespace", recovered.name)
    operator = Operator(namespace, tmp_path / "operator.log", everywhere=True).start()
    try:
        with S3(tmp_path, host_address()) as s3:
            reader = Reader(tmp_path, s3, lost)
            reader.run("cp examples/backup.yaml zoo.yaml")
            assert "restorable: " in reader.follow("tasks/backup.md", "Set up backups")
            assert " is verified: " in reader.follow("tasks/backup.md", "Take a backup now")
            assert re.search(r"BACKUP +FROM +TO .*\n(.*Z\n){2}", reader.follow("tasks/backup.md", "List and test the backups"))
            reader.run("kubectl apply -f examples/applications/clickhouse.yaml; kubectl wait --for=condition=Ready zknode/clickhouse --timeout=2m")
            with application(lost) as zk:
                zk.create("/tables/one", b"kept", makepath=True)
                reader.note_time()
                # No copy by the interval follows, so only the last copy can have it.
                zk.create("/last")
                zxid = zk.last_zxid
            kubectl("delete", "namespace", lost.name, timeout_s=240)
            reader.values["recovered"] = recovered.name
            (tmp_path / "zoo.yaml").unlink()
            assert re.search(r"restored: \d+ znodes at \w+, last write at ", reader.follow("tasks/restore.md", "After a disaster"))
            with application(recovered) as zk:
                assert (zk.get("/tables/one")[0], zk.exists("/last")) == (b"kept", None)
            uid = min(s3.objects.glob("zookeeper/zoo/*"), key=lambda folder: min(path.name for path in folder.iterdir())).name
            reader.run(f"kubectl zk drill zoo --from s3://backups/zookeeper --uid {uid} --zxid {zxid:#x}")
    finally:
        operator.stop()
        kubectl("delete", "namespace", lost.name, recovered.name, "--wait=false", "--ignore-not-found")


@pytest.mark.timeout(900)
def test_a_time_is_restored_under_the_old_name(operator, namespace, tmp_path, story):
    with S3(tmp_path, host_address()) as s3:
        reader, zoo = Reader(tmp_path, s3, namespace), ZkEnsemble(namespace)
        reader.values["retentionPolicy: 30d"] = "retentionPolicy: 30d\n  replicas: 1"
        reader.run("cp examples/backup.yaml zoo.yaml")
        reader.follow("tasks/backup.md", "Set up backups")
        del reader.values["retentionPolicy: 30d"]
        # Fault: the restore applied zoo.yaml, which lacks these changes, and so turned authentication off.
        (tmp_path / "jaas.conf").write_text(block("tasks/authentication.md", "user_admin="))
        reader.run("kubectl label zke zoo team=data; kubectl zk resize zoo --memory 600Mi; kubectl scale zke/zoo --replicas=3")
        reader.follow("tasks/authentication.md", "Turn on SASL")
        zoo.wait_rolled_out()
        with client(zoo.address()) as zk:
            zk.create("/precious", b"here")
            reader.note_time()
            zk.delete("/precious")
        wait_until(lambda: zoo.status()["backup"]["lastRecoverabilityPoint"] >= reader.values[TIME], 120, "the time is copied", pause_s=1)
        reader.run("kubectl apply -f examples/restore.yaml")
        restored = ZkEnsemble(namespace, "restored").wait_rolled_out()
        assert (restored.served_by("restored-0", "/precious"), restored.restarted()) == (b"here", [])
        restored.delete()

        chart = zoo.get()["spec"]
        apply_as_helm(zoo, chart, "4", "--force-conflicts")
        before, ca = zoo.get(), zoo.status().get("caCertificate")
        restore, aside = commands("tasks/restore.md", "Restore in place")
        assert "the backups begin at" in namespace.zk("restore", "zoo", "--time", "2001-01-01T00:00:00Z", "--confirm", "zoo", code=1)
        assert "nothing was changed" in namespace.zk("restore", "zoo", stdin="zo\n", code=1)
        assert zoo.get()["metadata"]["uid"] == before["metadata"]["uid"]

        interrupt(reader, restore, zoo)
        assert "was interrupted" in namespace.zk("status", "zoo", code=1)
        assert "To finish it" in namespace.zk("restore", "zoo", "--zxid", "0x1", "--confirm", "zoo", code=1)
        assert re.search(r"zoo is restored, with \d+ znodes", reader.run(f"echo zoo | {restore}"))
        after = zoo.get()
        assert after["spec"] == before["spec"] | {key: after["spec"][key] for key in ("bootstrap", "networkPolicy")}
        assert (after["metadata"]["labels"], zoo.status().get("caCertificate")) == ({"team": "data"}, ca)
        assert (after["spec"]["auth"]["secretName"], after["spec"]["replicas"], after["spec"]["resources"]["limits"]["memory"]) == ("zoo-users", 3, "600Mi")
        assert "super:" in reader.run("kubectl zk cli zoo whoami")
        assert {zoo.served_by(pod, "/precious") for pod in zoo.pods()} == {b"here"}
        zoo.wait("BackupHealthy")
        story.reach("restore")

        # Fault: the plugin owned all fields of the new resource, so Helm could neither change nor remove one.
        assert (apply_as_helm(zoo, chart, "5"), apply_as_helm(zoo, chart, None)) == ("5", None)
        assert f"of {namespace.name}/zoo with the uid" in namespace.zk("restore", "zoo", "--uid", before["metadata"]["uid"], "--manifest")

        replaced = f"replaced-{before['metadata']['uid']}"
        assert all(re.search(rf"{pod}:\s+{replaced}", reader.run(aside)) for pod in zoo.pods())
        # A restart does not restore again.
        reader.run("kubectl zk cli zoo create /later")
        namespace.delete_pods("-l", "app.kubernetes.io/name=zkensemble")
        wait_until(lambda: len(zoo.pods()) == 3, 60, "the pods are back", pause_s=0.5)
        namespace.kubectl("wait", "pods", "-l", "app.kubernetes.io/name=zkensemble", "--for=condition=Ready", "--timeout=120s", timeout_s=130)
        assert {zoo.served_by(pod, "/later") for pod in zoo.pods()} <= {b"", None}
