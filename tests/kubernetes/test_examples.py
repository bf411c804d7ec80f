"""The examples, as people apply them."""

from collections import Counter
from pathlib import Path
from urllib.request import urlopen

import pytest
import yaml
from kazoo.client import KazooClient
from kazoo.exceptions import AuthFailedError, ConnectionLoss, SessionClosedRequireSaslError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import make_acl
from zkharness.chroots import READY, credentials, expect, node
from zkharness.clients import client
from zkharness.kubernetes import host_address
from zkharness.production import EXAMPLES, bucket_secret, zones_and_fast_disks
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3

REFUSED = (AuthFailedError, ConnectionLoss, KazooTimeoutError, SessionClosedRequireSaslError)


# These need Secrets, a store or another ensemble. Every other file must start as it is.
STARTED_BY = {
    "applications/clickhouse.yaml": "test_applications.py::test_an_application_gets_a_chroot_that_outlives_the_resource",
    "applications/with-proxy.yaml": "test_sidecar.py::test_the_application_of_the_example_keeps_its_connection_in_a_rollout",
    "applications/with-proxy-tls.yaml": "test_production.py::test_planned_steps_close_no_connection_and_nothing_loses_a_write",
    "backup.yaml": "test_disaster.py::test_a_time_is_restored_under_the_old_name",
    "migration.yaml": "test_migration.py::test_the_example_follows_the_old_ensemble",
    "production.yaml": "test_examples.py::test_production_is_spread_and_backed_up_and_serves_only_logins_over_tls",
    "restore.yaml": "test_disaster.py::test_a_time_is_restored_under_the_old_name",
    "tls.yaml": "test_cert_manager.py::test_members_form_a_quorum_clients_verify_their_names_and_the_ensemble_grows",
}
# tests/server/drop_in starts each zoo.cfg.
MANIFESTS = sorted(str(path.relative_to(EXAMPLES)) for path in EXAMPLES.rglob("*") if path.is_file() and path not in EXAMPLES.glob("*.cfg"))


@pytest.mark.slice
def test_the_api_server_takes_every_example(crd, namespace):
    namespace.kubectl("apply", "--dry-run=server", "--validate=strict", *(f"--filename={EXAMPLES / name}" for name in MANIFESTS))
    for name, test in STARTED_BY.items():
        file, _, function = test.partition("::")
        assert name in MANIFESTS and f"def {function}(" in Path(__file__).with_name(file).read_text(), test


@pytest.mark.parametrize("name", [name for name in MANIFESTS if name not in STARTED_BY])
def test_an_example_starts_as_it_is(operator, namespace, name):
    namespace.kubectl("apply", "-f", EXAMPLES / name)
    (ensemble,) = namespace.list("zke")
    with client(ZkEnsemble(namespace, ensemble).wait().address()) as zk:
        assert zk.get(zk.create("/written", b"here"))[0] == b"here"


def is_served(address, **options):
    zk = KazooClient(address, connection_retry={"max_tries": 1}, **options)
    try:
        zk.start(timeout=10)
        return zk.exists_async("/").get(timeout=10) is not None
    except REFUSED:
        return False
    finally:
        zk.stop()
        zk.close()


@pytest.mark.timeout(600)
@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")  # kazoo's thread ends with the refusal
def test_production_is_spread_and_backed_up_and_serves_only_logins_over_tls(operator, namespace, tmp_path):
    example = yaml.safe_load((EXAMPLES / "production.yaml").read_text())
    # A node has two cores and runs two members, beside the pods of other tests.
    example["spec"]["resources"]["requests"]["cpu"] = "100m"
    with zones_and_fast_disks(namespace), S3(tmp_path, host_address()) as s3:
        example["spec"]["backup"]["endpointURL"] = s3.url
        namespace.apply(bucket_secret(), example)
        zoo = ZkEnsemble(namespace, "production").wait_rolled_out().wait("BackupHealthy")
        pods = zoo.pods().values()
        assert sorted(Counter(pod["spec"]["nodeName"] for pod in pods).values()) == [1, 2, 2]
        assert (zoo.condition("VotersSpread")["status"], zoo.condition("Degraded")["status"], zoo.restarted()) == ("True", "False", [])
        assert set(namespace.list("networkpolicies")) == {"production", "production.agents"}
        assert all(b"znode_count" in urlopen(f"http://{pod['status']['podIP']}:8080/metrics", timeout=10).read() for pod in pods)

        host, tls = zoo.address().partition(":")[0], {"use_ssl": True, "verify_certs": True, "ca": zoo.ca_file(tmp_path)}
        namespace.apply(node("app", "/app", ensemble="production", reclaimPolicy="Retain"))
        expect(namespace, READY, "app")
        assert namespace.get("configmap", "app-zookeeper")["data"]["ca.crt"] == Path(tls["ca"]).read_text() == zoo.status()["caCertificate"]
        assert "open" not in zoo.status()
        app = {"auth_data": [("digest", credentials(namespace, "app"))]}
        with client(f"{host}:2281", **tls, **app) as zk:
            zk.create("/app/own", b"private", acl=[make_acl("auth", "", all=True)])
        with client(f"{host}:2281", **tls, auth_data=zoo.administrator()) as zk:
            zk.sync("/")
            assert zk.get("/app/own")[0] == b"private"
        clients = {"login over TLS": tls | app, "plain": app, "anonymous": tls, "wrong password": tls | {"auth_data": [("digest", "super:wrong")]}}
        clients["any digest"] = tls | {"auth_data": [("digest", "a:b")]}
        served = [(port, name) for port in (2181, 2281) for name, options in clients.items() if is_served(f"{host}:{port}", **options)]
        assert served == [(2181, "login over TLS"), (2281, "login over TLS")]

        assert "is verified" in namespace.zk("backup", "production")
        assert zoo.status()["backup"]["lastVerification"]["digest"] == zoo.digest()[1]
        zoo.delete()
