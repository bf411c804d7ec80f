"""The procedures of docs/backup.md, by the commands on that page."""

import os
import re
import subprocess
import time
from base64 import b64decode
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml
from kazoo.security import CREATOR_ALL_ACL
from zkharness.clients import client
from zkharness.kubernetes import Namespace, host_address, kubectl
from zkharness.operators import Operator
from zkharness.resources import SPEC, ZkEnsemble, merged
from zkharness.s3 import KEYS, S3
from zkharness.servers import REPO, server_binary, wait_until

PAGE = (REPO / "docs/backup.md").read_text()
TIME = "2027-01-31T12:00:00Z"


class Reader:
    """Types the commands of the page, with its own keys, time and names in place of the examples'."""

    def __init__(self, folder, s3, namespace):
        self.folder, self.s3, self.values = folder, s3, {"eu-west-1": "us-east-1"}
        self.values |= {"KEY_ID=...": f"KEY_ID={KEYS['accessKeyId']}", "ACCESS_KEY=...": f"ACCESS_KEY={KEYS['secretAccessKey']}"}
        config = folder / "kubeconfig"
        config.write_text(Path(os.environ["E2E_KUBECONFIG"]).read_text())
        path = f"{Path(server_binary()).parent}:{os.environ['PATH']}"
        self.environment = {"PATH": path, "HOME": str(folder), "KUBECONFIG": str(config), "AWS_ENDPOINT_URL": s3.url}
        self.environment |= {"AWS_ACCESS_KEY_ID": KEYS["accessKeyId"], "AWS_SECRET_ACCESS_KEY": KEYS["secretAccessKey"]}
        self.run(f"kubectl config set-context --current --namespace {namespace.name}")

    def fill(self, text):
        for example, own in self.values.items():
            text = text.replace(example, own)
        return text

    def run(self, script):
        """The examples get the address of the test's store, and small volumes."""
        for name in re.findall(r"examples/\S+yaml", script):
            resource = yaml.safe_load(re.sub(r"( +)destinationPath: .*", rf"\g<0>\n\1endpointURL: {self.s3.url}", self.fill((REPO / name).read_text())))
            if resource["kind"] == "ZkEnsemble":
                resource["spec"] = merged(merged(SPEC, {"config": {"enforceQuota": "true"}}), resource["spec"])
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(yaml.safe_dump(resource))
        done = subprocess.run(["bash", "-ec", self.fill(script)], cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=600)
        print(done.stdout + done.stderr)
        assert done.returncode == 0
        return done.stdout

    def follow(self, heading):
        section = re.split(r"\n#+ ", PAGE.partition(f"# {heading}\n")[2])[0]
        return self.run("".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)))

    def note_time(self):
        """A whole second after the last write becomes the time to restore."""
        time.sleep(1)
        self.values[TIME] = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def application(namespace):
    data = namespace.get("secret", "clickhouse-zookeeper")["data"]
    login = ":".join(b64decode(data[key]).decode() for key in ("username", "password"))
    return client(f"{namespace.service_address('zoo')}/apps/clickhouse", auth_data=[("digest", login)], default_acl=CREATOR_ALL_ACL)


@pytest.mark.timeout(900)
def test_an_application_reads_its_nodes_after_its_namespace_was_deleted(crd, namespace, tmp_path):
    lost, recovered = Namespace("lost"), Namespace("recovered")
    kubectl("delete", "namespace", recovered.name)
    operator = Operator(namespace, tmp_path / "operator.log", "--namespace", lost.name, "--namespace", recovered.name).start()
    try:
        with S3(tmp_path, host_address()) as s3:
            reader = Reader(tmp_path, s3, lost)
            assert re.search(r"BACKUP +FROM +TO .*\n(.*Z\n){2}(.|\n)*restorable: ", reader.follow("Backup and restore"))
            reader.run("kubectl apply -f examples/applications/clickhouse.yaml; kubectl wait --for=condition=Ready zknode/clickhouse --timeout=2m")
            with application(lost) as zk:
                zk.create("/tables/one", b"kept", makepath=True)
                reader.note_time()
                # No copy by the interval follows, so only the last copy can have it.
                zk.create("/last")
                zxid = zk.last_zxid
            kubectl("delete", "namespace", lost.name, timeout_s=240)
            reader.values["recovered"] = recovered.name
            assert re.search(r"restored: \d+ znodes at \w+, last write at ", reader.follow("After a disaster"))
            with application(recovered) as zk:
                assert (zk.get("/tables/one")[0], zk.exists("/last")) == (b"kept", None)
            uid = min(s3.objects.glob("zookeeper/zoo/*"), key=lambda folder: min(path.name for path in folder.iterdir())).name
            reader.run(f"kubectl zk drill zoo --from s3://backups/zookeeper --uid {uid} --zxid {zxid:#x}")
    finally:
        operator.stop()
        kubectl("delete", "namespace", lost.name, recovered.name, "--wait=false", "--ignore-not-found")


@pytest.mark.timeout(900)
def test_a_time_is_restored_under_the_old_name(operator, namespace, tmp_path):
    with S3(tmp_path, host_address()) as s3:
        reader, zoo = Reader(tmp_path, s3, namespace), ZkEnsemble(namespace)
        reader.follow("Backup and restore")
        with client(zoo.address()) as zk:
            zk.create("/precious", b"here")
            reader.note_time()
            zk.delete("/precious")
        wait_until(lambda: zoo.status()["backup"]["lastRecoverabilityPoint"] >= reader.values[TIME], 120, "the time is copied", pause_s=1)
        reader.run("kubectl apply -f examples/restore.yaml")
        restored = ZkEnsemble(namespace, "restored").wait()
        assert restored.served_by("restored-0", "/precious") == b"here"
        restored.delete()
        assert "restored: " in reader.follow("Under the old name")
        assert {zoo.served_by(pod, "/precious") for pod in zoo.pods()} == {b"here"}
        zoo.wait("BackupHealthy")
