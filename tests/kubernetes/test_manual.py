"""The life of one ensemble under the chart, by the blocks of the manual that no other scenario takes."""

import base64
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.request import Request, urlopen

import pytest
import yaml
from kazoo.exceptions import NoAuthError
from zkharness import tools
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.kubernetes import Namespace, host_address, kubectl, secret
from zkharness.manual import block
from zkharness.places import REPO
from zkharness.ports import free_port
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble, merged
from zkharness.s3 import S3
from zkharness.servers import listens, wait_until


@pytest.fixture
def reader(crd: None, namespace: Namespace, tmp_path: Path) -> Iterator[Reader]:
    Release(namespace, f"watchNamespaces={{{namespace.name}}}", "metrics.authentication=true").put(CHART)
    with S3(tmp_path, host_address()) as s3:
        found = Reader(tmp_path, s3, namespace)
        found.values |= {f"{option}zk-operator": option + namespace.name for option in ("-n ", "--namespace ", "--serviceaccount=")}
        # The cluster may have ensembles that are not of this test.
        found.values |= {" --all-namespaces": "", "delete crd": "delete --dry-run=server crd", "helm ": f"{tools.helm()} "}
        yield found
    kubectl("delete", "clusterrolebinding", "zk-operator-viewer", "prometheus-zk-operator", "--ignore-not-found")


def spec(text: str) -> dict[str, object]:
    return yaml.safe_load(text)["spec"]


@pytest.mark.timeout(900)
def test_a_reader_operates_an_ensemble_and_uninstalls(reader: Reader, namespace: Namespace) -> None:
    namespace.apply(secret("zookeeper-keytab", {"keytab": "key"}))
    zoo = ZkEnsemble(namespace, **spec(block("tasks/configure.md", "inheritedMetadata")), **spec(block("tasks/configure.md", "zookeeper-keytab"))).apply().wait_rolled_out()
    assert len(namespace.list("pvc", "-l", "team=payments")) == 3
    assert namespace.kubectl("exec", "zoo-0", "--", "cat", "/etc/krb5/keytab") == "key"
    assert reader.follow("tasks/connect.md", "Connection string").count(":2181") == 3
    assert "data-zoo-0" in reader.run(block("tasks/storage.md", "custom-columns"))
    assert "zoo-headless" in reader.run(block("tasks/connect.md", "get services"))
    see_the_status_page(reader)
    troubleshoot(reader, zoo)
    copy = ZkEnsemble(namespace, "copy", replicas=1, bootstrap={"file": True}).apply()
    reader.follow("tasks/restore.md", "Copy the data with a snapshot file")
    with client(copy.wait().address()) as zk:
        assert zk.exists("/shop")
    copy.delete()
    confine_an_application(reader, zoo)

    reader.run(block("tasks/hibernate.md", '"hibernate":true'))
    wait_until(lambda: not zoo.pods(), 120, "the members stop", pause_s=0.5)
    reader.run(block("troubleshooting/common-problems.md", "finalizers"))
    assert "keep: true" in reader.run(block("tasks/uninstall.md", "helm get values"))
    assert "kind: Deployment" in reader.run(block("tasks/uninstall.md", "helm get manifest"))
    assert "zoo" in reader.run(block("tasks/uninstall.md", "get zkensembles,zknodes"))
    assert re.search("zoo +Retain", reader.follow("tasks/uninstall.md", "Remove the operator and all ensembles"))
    assert not namespace.list("zke") and "data-zoo-0" in namespace.list("pvc")
    assert "data-zoo-0" in reader.follow("tasks/uninstall.md", "Delete the PVCs and their data")
    assert not namespace.list("pvc")


def see_the_status_page(reader: Reader) -> None:
    reader.run(block("tasks/monitoring.md", "clusterrolebinding prometheus"))
    assert kubectl("auth", "can-i", "get", "/metrics", "--as=system:serviceaccount:monitoring:prometheus-k8s").strip() == "yes"
    password, port = reader.run(block("tasks/monitoring.md", "create token")).split()[-1], free_port()
    command = reader.fill(block("tasks/monitoring.md", "deployment/zk-operator")).replace(" 8080", f" {port}:8080")
    with subprocess.Popen(command.split(), env=reader.environment) as forward:
        try:
            wait_until(lambda: listens(port), 30, "kubectl listens")
            login = {"Authorization": f"Basic {base64.b64encode(f'viewer:{password}'.encode()).decode()}"}
            assert b"zoo-0" in urlopen(Request(f"http://127.0.0.1:{port}/", headers=login), timeout=10).read()
        finally:
            forward.terminate()


def troubleshoot(reader: Reader, zoo: ZkEnsemble) -> None:
    with client(zoo.address()) as zk, zk.Lock("/jobs/locks/export"):
        zk.create("/shop/tasks", makepath=True)
        written = zk.exists(zk.create("/app/config", b"host=db-6", makepath=True)).mzxid
        zk.delete("/app", recursive=True)
        reader.values |= {"ZXID": hex(written), "session ID": f"session {zk.client_id[0]:#x}"}
        assert "connected from" in reader.follow("troubleshooting/incidents.md", "A frozen client")
        assert "cause: " in reader.follow("troubleshooting/incidents.md", "A killed leader")
        assert "/shop/tasks" in reader.follow("troubleshooting/incidents.md", "A leak of znodes")
        assert "CONNECTIONS" in reader.follow("troubleshooting/incidents.md", "A flooding client")
        lacking = block("troubleshooting/incidents.md", "--lacking").strip()
        assert re.search("no +none +tls,auth", reader.run(f"{lacking} || test $? = 1"))
        assert re.search("/jobs/locks/export +holds", reader.follow("troubleshooting/incidents.md", "A forgotten lock"))
        assert re.search("(?s)would create.*host=db-6", reader.follow("troubleshooting/incidents.md", "A mistaken deleteall"))
        assert "TARGET" in reader.follow("troubleshooting/incidents.md", "Uneven connections")


def confine_an_application(reader: Reader, zoo: ZkEnsemble) -> None:
    namespace = zoo.namespace
    (reader.folder / "jaas.conf").write_text(block("tasks/authentication.md", "user_admin"))
    reader.run(block("tasks/authentication.md", "--from-file=jaas.conf\n"))
    zoo.spec["auth"] = {"secretName": "zoo-users"}
    zoo.apply(**spec(block("tasks/chroots.md", "enforceChroots")), **spec(block("tasks/chroots.md", "namespace: team-a, path"))).wait_rolled_out()
    reader.follow("tutorials/clickhouse.md", "2. Give ClickHouse a chroot")
    for fields in (block("tasks/chroots.md", "scheme: sasl"), block("tasks/chroots.md", "bytesPerSecond")):
        namespace.kubectl("patch", "zknode/clickhouse", "--type=merge", "-p", fields)
    namespace.kubectl("wait", "--for=condition=Ready", "zknode/clickhouse", "--timeout=50s")
    container = {"name": "application", "image": zoo.pods()["zoo-0"]["spec"]["containers"][0]["image"], "command": ["env"]}
    container |= yaml.safe_load(block("tutorials/clickhouse.md", "# of the container"))
    namespace.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "application"}, "spec": {"restartPolicy": "Never", "containers": [container]}})
    namespace.kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/application", "--timeout=50s")
    given = dict(line.split("=", 1) for line in namespace.kubectl("logs", "application").splitlines())
    with client(zoo.address(), auth_data=[("digest", given["ZOOKEEPER_IDENTITY"])]) as zk:
        assert "kafka" in {acl.id.id for acl in zk.get_acls(given["ZOOKEEPER_CHROOT"])[0]}
        pytest.raises(NoAuthError, zk.get, "/shop")


@pytest.mark.slice
def test_the_api_server_takes_the_fields_that_need_a_key_service_or_a_revocation_list(crd: None, namespace: Namespace) -> None:
    for example, fields in (("backup.yaml", block("tasks/backup.md", "aws:kms")), ("production.yaml", block("tasks/configure.md", "ssl.crl"))):
        resource = merged(yaml.safe_load((REPO / "examples" / example).read_text()), yaml.safe_load(fields))
        namespace.kubectl("apply", "--dry-run=server", "--validate=strict", "-f", "-", stdin=yaml.safe_dump(resource))
