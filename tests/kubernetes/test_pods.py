"""What people set and add in the pods of members."""

import base64
from contextlib import closing
from http.client import HTTPConnection

import pytest
from kazoo.security import make_digest_acl
from zkharness.clients import client
from zkharness.kubernetes import Namespace
from zkharness.resources import ZkEnsemble


def test_members_keep_their_data_when_they_run_as_another_user(operator, namespace):
    """Risk: files that only the earlier user may write."""
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/kept", b"here")
    # The ids that OpenShift would assign.
    for context in ({"runAsUser": 1000680000, "runAsGroup": 0}, None):
        zoo.apply(podTemplate={"securityContext": context}).wait_rolled_out()
        assert zoo.served_by("zoo-0", "/kept") == b"here"
        with client(zoo.address()) as zk:
            zk.set("/kept", b"here")


def test_a_container_runs_before_the_server_and_the_server_mounts_a_volume(operator, namespace):
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    image = zoo.pods()["zoo-0"]["spec"]["containers"][0]["image"]
    assert zoo.pods()["zoo-0"]["status"]["qosClass"] == "Burstable"
    mount = {"name": "extra", "mountPath": "/extra"}
    first = {"name": "first", "image": image, "command": ["zk-server", "--version"], "volumeMounts": [mount]}
    added = {"initContainers": [first], "volumes": [{"name": "extra", "emptyDir": {}}], "volumeMounts": [mount]}
    zoo.apply(podTemplate=added).wait_rolled_out()
    pod = zoo.pods()["zoo-0"]
    assert pod["status"]["initContainerStatuses"][0]["state"]["terminated"]["exitCode"] == 0
    assert "/extra" in [mount["mountPath"] for mount in pod["spec"]["containers"][0]["volumeMounts"]]
    # The same in other words restarts no member.
    added["volumes"][0]["emptyDir"] = {"medium": ""}
    zoo.apply(podTemplate=added).wait_rolled_out()
    assert zoo.pods()["zoo-0"]["metadata"]["uid"] == pod["metadata"]["uid"]


def test_the_api_server_refuses_a_sidecar_that_would_read_the_operators_token(namespace, operator):
    secret = {"name": "token", "secret": {"secretName": "zoo-acts"}}
    with pytest.raises(AssertionError, match="the operator's tokens"):
        ZkEnsemble(namespace, podTemplate={"volumes": [secret]}).apply()


@pytest.mark.oldest
def test_the_api_server_takes_long_lists_and_checks_their_last_items(crd: object, namespace: Namespace) -> None:
    """Fault: the definition refused more than 256 items, which commit 8d58c3f took."""

    def template(last: str) -> dict[str, object]:
        references = [{"name": name} for name in (*(f"secret-{number}" for number in range(300)), last)]
        variables = [{"name": f"V{number}", "valueFrom": {"secretKeyRef": one | {"key": "k"}}} for number, one in enumerate(references)]
        sidecar = {"name": "helper", "image": "helper", "env": variables, "envFrom": [{"secretRef": one} for one in references]}
        return {"imagePullSecrets": references, "sidecars": [sidecar]}

    ZkEnsemble(namespace, podTemplate=template("other")).apply()
    with pytest.raises(AssertionError, match="the operator's tokens") as refusal:
        ZkEnsemble(namespace, podTemplate=template("zoo-acts")).apply()
    assert all(f"{field}[300]" in str(refusal.value) for field in ("imagePullSecrets", "env", "envFrom"))


def test_the_security_context_of_the_server_is_merged_field_by_field(operator, namespace):
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    zoo.apply(podTemplate={"containerSecurityContext": {"readOnlyRootFilesystem": False}}).wait_rolled_out()
    context = zoo.pods()["zoo-0"]["spec"]["containers"][0]["securityContext"]
    assert context == {"readOnlyRootFilesystem": False, "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}


@pytest.mark.parametrize(("key", "reason"), [("snapCont", "does not know it"), ("server.4", "use spec.replicas"), ("leaderServes", "not ready")])
def test_the_api_server_names_a_refused_key_and_the_reason(crd, namespace, key, reason):
    with pytest.raises(AssertionError, match=f"{key} may not be set: .*{reason}"):
        ZkEnsemble(namespace, config={"ssl.crl": "true", key: "1"}).apply()


def test_only_the_operators_token_gets_a_snapshot(operator, namespace):
    """Risk: while `/` has its first ACL, any client can give itself the permissions that the command asks for."""
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.set_acls("/", [make_digest_acl("eve", "secret", all=True)])
    token = base64.b64decode(namespace.list("secrets")["zoo-acts"]["data"]["token"]).decode().strip()

    def snapshot(credentials):
        with closing(HTTPConnection(zoo.pods()["zoo-0"]["status"]["podIP"], 8080, timeout=30)) as connection:
            connection.request("GET", "/commands/snapshot", headers={"Authorization": credentials})
            return connection.getresponse().read()

    assert b"needs the token" in snapshot("digest eve:secret")
    assert snapshot(f"Bearer {token}").startswith(b"ZKSN")
