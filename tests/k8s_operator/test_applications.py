"""ZkNode, with no rights but those of the chart."""

import json
from base64 import b64decode

import pytest
from kazoo.exceptions import NoAuthError, QuotaExceededError
from kazoo.security import CREATOR_ALL_ACL
from zkharness.charts import CHART, Release
from zkharness.clients import batches, client
from zkharness.resources import ZkEnsemble
from zkharness.servers import REPO, wait_until

EXAMPLE = REPO / "examples/applications/clickhouse.yaml"
PATH = "/apps/clickhouse"
READY = "has the connection string"


@pytest.fixture
def chart(namespace):
    release = Release(namespace, f"watchNamespaces={{{namespace.name}}}")
    release.put(CHART)
    yield
    release.remove()


def expect(namespace, part, name="clickhouse", **changes):
    """Changes the spec, and waits for a message about that generation."""
    namespace.kubectl("patch", "zknode", name, "--type=merge", "-p", json.dumps({"spec": changes}))

    def says():
        node = namespace.get("zknode", name)
        return any(part in c["message"] and c["observedGeneration"] == node["metadata"]["generation"] for c in node.get("status", {}).get("conditions", []))

    wait_until(says, 90, part, pause_s=0.3)


def node(name, path):
    spec = {"ensemble": "zoo", "path": path, "reclaimPolicy": "Delete"}
    return {"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkNode", "metadata": {"name": name}, "spec": spec}


def credentials(namespace, name="clickhouse"):
    data = namespace.get("secret", f"{name}-zookeeper")["data"]
    return ":".join(b64decode(data[key]).decode() for key in ("username", "password"))


def logged_in(address, login):
    return client(address, auth_data=[("digest", login)], default_acl=CREATOR_ALL_ACL)


def reads(zk, path):
    try:
        return zk.get(path) is not None
    except NoAuthError:
        return False


@pytest.mark.slice
def test_an_application_gets_a_chroot_that_outlives_the_resource(chart, namespace):
    namespace.kubectl("apply", "-f", EXAMPLE)
    expect(namespace, "spec.ensemble: this namespace has no ZkEnsemble zoo")
    zoo = ZkEnsemble(namespace, config={"enforceQuota": "true"}).apply().wait_rolled_out()
    expect(namespace, READY, quota={"countHardLimit": 2})
    assert namespace.get("configmap", "clickhouse-zookeeper")["data"]["ZOOKEEPER"] == f"zoo.{namespace.name}.svc.cluster.local:2181{PATH}"
    leader = f"{zoo.pods()[zoo.leader()]['status']['podIP']}:2181"
    with logged_in(leader + PATH, credentials(namespace)) as own, client(leader) as other:
        own.create("/kept", b"here")
        pytest.raises(QuotaExceededError, own.create, "/more")
        pytest.raises(NoAuthError, other.get_children, PATH)
        pytest.raises(NoAuthError, other.set, f"/zookeeper/quota{PATH}/zookeeper_limits", b"")
        expect(namespace, "spec.acl[0]: the id is not valid", acl=[{"scheme": "ip", "id": "nowhere", "permissions": "r"}])
        expect(namespace, READY, acl=[{"scheme": "world", "id": "anyone", "permissions": "r"}], quota=None)
        own.create("/more")
        assert sorted(other.get_children(PATH)) == ["kept", "more"]

        for path in ("/", "kafka", "/kafka/", "/zookeeper/quota"):
            pytest.raises(AssertionError, namespace.apply, node("wrong", path)).match("spec.path.*must be a path such as /kafka")
        namespace.apply(node("rival", "/apps"))
        expect(namespace, f"spec.path: it overlaps with {PATH} of ZkNode clickhouse", "rival")
        for name in ("rival", "clickhouse"):
            namespace.kubectl("delete", "zknode", name)
        namespace.kubectl("apply", "-f", EXAMPLE)
        expect(namespace, READY, reclaimPolicy="Delete")
        assert own.get("/kept")[0] == b"here"

        # More than one request deletes.
        for numbers in batches(list(range(10_500))):
            with own.transaction() as transaction:
                for number in numbers:
                    transaction.create(f"/kept/{number}")
        assert own.exists("/kept").numChildren == 10_500
        namespace.kubectl("delete", "zknode", "clickhouse")
        assert other.get_children("/apps") == other.get_children("/zookeeper/quota/apps") == []


def test_passwords_change_and_no_resource_or_team_deletes_the_data_of_another(chart, namespace):
    def status(name="app"):
        return namespace.get("zknode", name)["status"]

    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    leader = f"{zoo.pods()[zoo.leader()]['status']['podIP']}:2181"
    namespace.apply(node("app", "/app"))
    expect(namespace, READY, "app", reclaimPolicy="Retain")
    with logged_in(leader, credentials(namespace, "app")) as old, logged_in(leader, "app:second") as new, client(leader) as other:
        pytest.raises(NoAuthError, other.delete, "/app")
        old.delete("/app")
        wait_until(lambda: "PathVanished" in namespace.reasons("app"), 30, "the event", pause_s=0.5)
        old.create("/app/before")

        namespace.kubectl("patch", "secret", "app-zookeeper", "-p", json.dumps({"stringData": {"password": "second"}}))
        version = namespace.get("secret", "app-zookeeper")["metadata"]["resourceVersion"]
        wait_until(lambda: status()["secretVersion"] == version, 30, "the new password", pause_s=0.5)
        assert reads(old, "/app/before") and reads(new, "/app/before") and status()["previousPasswordValidUntil"]
        old.create("/app/meanwhile")
        expect(namespace, READY, "app", previousPasswordSeconds=0)
        assert "previousPasswordValidUntil" not in status()
        assert [(reads(old, path), reads(new, path)) for path in ("/app", "/app/before", "/app/meanwhile")] == [(False, True)] * 3

        # As after a restore: only the tree knows the identity, and another resource created the path.
        namespace.kubectl("delete", "zknode/app", "secret/app-zookeeper")
        namespace.apply(node("restored", "/app"))
        expect(namespace, "this ZkNode took over /app", "restored")
        with logged_in(leader, credentials(namespace, "restored")) as restored:
            assert reads(restored, "/app/before")
        namespace.kubectl("delete", "zknode", "restored")
        assert reads(new, "/app/before") and {"PathAdopted", "DataRetained"} <= set(namespace.reasons("restored"))

        namespace.apply(node("asked", "/app"))
        expect(namespace, READY, "asked", deleteAdopted=True)
        namespace.kubectl("delete", "zknode", "asked")
        assert not other.exists("/app")
