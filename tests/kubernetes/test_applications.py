"""ZkNode, with no rights but those of the chart."""

import contextlib
import json
import time

import pytest
from kazoo.exceptions import NoAuthError, QuotaExceededError
from kazoo.security import CREATOR_ALL_ACL
from zkharness.charts import CHART, Release
from zkharness.chroots import READY, credentials, expect, node
from zkharness.clients import batches, client
from zkharness.kubernetes import Namespace, kubectl, secret
from zkharness.resources import ZkEnsemble
from zkharness.servers import REPO, wait_until

EXAMPLE = REPO / "examples/applications/clickhouse.yaml"
PATH = "/apps/clickhouse"


@pytest.fixture
def chart(namespace):
    release = Release(namespace, f"watchNamespaces={{{namespace.name}}}")
    release.put(CHART)
    yield
    release.remove()


def logged_in(address, login):
    return client(address, auth_data=[("digest", login)], default_acl=CREATOR_ALL_ACL)


def reads(zk, path):
    try:
        return zk.get(path) is not None
    except NoAuthError:
        return False


@pytest.mark.oldest
def test_an_application_gets_a_chroot_that_outlives_the_resource(chart, namespace):
    namespace.kubectl("apply", "-f", EXAMPLE)
    expect(namespace, "spec.ensemble: this namespace has no ZkEnsemble zoo: create it, or delete this ZkNode")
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

        # Only the tree knows the identity, and another resource created the path.
        namespace.kubectl("delete", "zknode/app", "secret/app-zookeeper")
        namespace.apply(node("restored", "/app"))
        expect(namespace, "this ZkNode took over /app", "restored")
        with logged_in(leader, credentials(namespace, "restored")) as restored:
            assert reads(restored, "/app/before") and not reads(new, "/app/before")
        namespace.kubectl("delete", "zknode", "restored")
        assert other.get_children("/") != ["zookeeper"] and {"PathAdopted", "DataRetained"} <= set(namespace.reasons("restored"))

        namespace.apply(node("asked", "/app"))
        expect(namespace, READY, "asked", deleteAdopted=True)
        namespace.kubectl("delete", "zknode", "asked")
        assert not other.exists("/app")


def test_a_resource_gets_no_secret_that_is_not_marked_for_it(chart, namespace):
    """Fault: the ACL of a chroot showed the user name and a hash of the password of any Secret."""
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    namespace.apply(secret("database", {"username": "root", "password": "hunter2"}), node("app", "/app", secretName="database", reclaimPolicy="Retain"))
    expect(namespace, "label secret database zkensemble.dev/credentials=true", "app")
    with logged_in(zoo.address(), "root:hunter2") as zk:
        assert not zk.exists("/app")
        namespace.kubectl("label", "secret", "database", "zkensemble.dev/credentials=true")
        expect(namespace, READY, "app", quota={"count": 9})
        zk.create("/app/mine")
    expect(namespace, "spec.quota: the ensemble enforces no hard limit", "app", quota={"countHardLimit": 9})


def test_a_team_uses_the_ensemble_of_another_namespace_and_its_own_can_be_deleted(crd, namespace):
    """Fault: the finalizer of a ZkNode outlived the operator's Role, and the namespace stayed in Terminating."""
    team = Namespace("team")
    Release(namespace, f"watchNamespaces={{{namespace.name},{team.name}}}").put(CHART)
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    namespace.apply(node("platform", "/team/platform", reclaimPolicy="Retain"))
    expect(namespace, READY, "platform")
    team.apply(*(node(name, path, ensembleNamespace=namespace.name) for name, path in (("app", "/team/app"), ("wide", "/team/platform/x"), ("far", "/far"))))
    expect(team, f"add {{namespace: {team.name}, path: /team/app}} to spec.tenants", "app")
    zoo.apply(tenants=[{"namespace": team.name, "path": "/team"}])
    expect(team, READY, "app")
    expect(team, f"overlaps with /team/platform of ZkNode platform in {namespace.name}", "wide")
    expect(team, "to spec.tenants", "far", quota={"count": 9})
    pytest.raises(AssertionError, expect, team, "", "app", ensembleNamespace=None).match("immutable")
    assert team.get("configmap", "app-zookeeper")["data"]["ZOOKEEPER"] == f"zoo.{namespace.name}.svc.cluster.local:2181/team/app"
    # A former tenant keeps its path.
    zoo.apply(tenants=[])
    namespace.apply(node("late", "/team/app"))
    expect(namespace, f"overlaps with /team/app of ZkNode app in {team.name}", "late")
    namespace.kubectl("delete", "zknode", "late")
    zoo.apply(tenants=[{"namespace": team.name, "path": "/team"}])
    with logged_in(zoo.address(), credentials(team, "app")) as zk:
        wait_until(lambda: reads(zk, "/team/app"), 30, "the password works again", pause_s=0.5)
        zk.create("/team/app/data")
        kubectl("delete", "namespace", team.name, "--timeout=50s")
        wait_until(lambda: zk.get_children("/team") == ["platform"], 30, "the data of the team is deleted", pause_s=0.5)


def test_a_resource_can_be_deleted_after_the_namespace_of_its_ensemble(crd, namespace):
    """Fault: the operator had lost its Role there, and waited for ever."""
    owner = Namespace("owner")
    Release(namespace, f"watchNamespaces={{{namespace.name},{owner.name}}}").put(CHART)
    ZkEnsemble(owner, replicas=1, tenants=[{"namespace": namespace.name, "path": "/"}]).apply().wait_rolled_out()
    namespace.apply(node("app", "/app", ensembleNamespace=owner.name))
    expect(namespace, READY, "app")
    kubectl("delete", "namespace", owner.name, "--timeout=50s")
    namespace.kubectl("delete", "zknode", "app", "--timeout=30s")
    assert "DataRetained" in namespace.reasons("app")


def orphans(zoo):
    return {entry["path"]: entry["passwordValid"] for entry in zoo.status().get("orphanedChroots", [])}


def wait_orphans(zoo, expected):
    wait_until(lambda: orphans(zoo) == expected, 90, f"the orphans {expected}", pause_s=1)


@pytest.mark.timeout(600)
def test_a_password_ends_with_its_resource_its_tenant_entry_or_its_namespace(crd, namespace):
    """Fault: the password still wrote, and the status had no trace of it."""
    removed, deleted = Namespace("removed"), Namespace("deleted")
    Release(namespace, f"watchNamespaces={{{namespace.name},{removed.name},{deleted.name}}}").put(CHART)
    tenants = [{"namespace": deleted.name, "path": "/deleted"}, {"namespace": removed.name, "path": "/removed"}]
    zoo = ZkEnsemble(namespace, replicas=1, tenants=tenants).apply().wait_rolled_out()
    places = {"stays": namespace, "own": namespace, "removed": removed, "deleted": deleted}
    for name, place in places.items():
        place.apply(node(name, f"/{name}", ensembleNamespace=namespace.name, reclaimPolicy="Retain"))

    with contextlib.ExitStack() as stack:
        clients = {}
        for name, place in places.items():
            expect(place, READY, name)
            clients[name] = stack.enter_context(logged_in(zoo.address(), credentials(place, name)))
            clients[name].create(f"/{name}/data", b"kept")

        namespace.kubectl("delete", "zknode", "own")
        zoo.apply(tenants=tenants[:1])
        kubectl("delete", "namespace", deleted.name, "--timeout=50s")
        wait_orphans(zoo, {"/own": False, "/removed": False, "/deleted": False})
        assert [name for name, zk in clients.items() if reads(zk, f"/{name}/data")] == ["stays"]
        assert zoo.condition("ChrootsManaged")["status"] == "absent"

        zoo.apply(tenants=tenants)
        wait_orphans(zoo, {"/own": False, "/deleted": False})
        assert clients["removed"].get("/removed/data")[0] == b"kept"
    removed.delete()


@pytest.mark.timeout(600)
def test_no_change_of_the_operator_locks_an_application_out(crd, namespace):
    team = Namespace("team")
    Release(namespace, f"watchNamespaces={{{namespace.name},{team.name}}}").put(CHART)
    narrow = Release(namespace, f"watchNamespaces={{{namespace.name}}}")
    zoo = ZkEnsemble(namespace, replicas=1, tenants=[{"namespace": team.name, "path": "/team"}]).apply().wait_rolled_out()
    places = {"team": team, "uninstalled": namespace, "defined": namespace}

    with contextlib.ExitStack() as stack:
        clients = {}
        for name, place in places.items():
            place.apply(node(name, f"/{name}", ensembleNamespace=namespace.name, reclaimPolicy="Delete" if name == "defined" else "Retain"))
            expect(place, READY, name)
            clients[name] = stack.enter_context(logged_in(zoo.address(), credentials(place, name)))

        narrow.put(CHART)
        wait_orphans(zoo, {"/team": True})
        assert "/team" in zoo.wait_reason("ChrootsManaged", "ChrootOrphaned")

        # A deletion of the CRD has this effect while no operator is installed.
        narrow.remove()
        namespace.kubectl("delete", "zknode", "uninstalled")
        narrow.put(CHART)
        wait_orphans(zoo, {"/team": True, "/uninstalled": True})

        try:
            kubectl("delete", "crd", "zknodes.zkensemble.dev", "--timeout=50s")
            wait_orphans(zoo, dict.fromkeys(("/team", "/uninstalled", "/defined"), True))
        finally:
            kubectl("apply", "--server-side", "-f", REPO / "crds/zknodes.yaml")
        # Two reviews find the CRD without its resources.
        time.sleep(25)
        assert all(reads(zk, f"/{name}") for name, zk in clients.items())
    team.delete()


def test_records_under_a_new_ensemble_resource_keep_their_passwords(chart, namespace):
    """As after a restore: the data has a record, and its ZkNode has yet to be applied."""
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    namespace.apply(node("app", "/app", reclaimPolicy="Retain"))
    expect(namespace, READY, "app")
    zoo.delete()
    namespace.kubectl("delete", "zknode", "app", "--timeout=30s")

    zoo.apply().wait_rolled_out()
    wait_orphans(zoo, {"/app": True})
    assert "no ZkNode for /app" in namespace.zk("status")
    with logged_in(zoo.address(), credentials(namespace, "app")) as zk:
        assert reads(zk, "/app")
    namespace.apply(node("app", "/app", reclaimPolicy="Retain"))
    wait_orphans(zoo, {})
