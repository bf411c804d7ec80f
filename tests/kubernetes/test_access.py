"""Who may see the operator's metrics and its status page, and what the operator does without a permission."""

import json
from urllib.error import HTTPError

import pytest
from zkharness.charts import CHART, Release
from zkharness.kubernetes import kubectl
from zkharness.operators import Operator, forwarded_page
from zkharness.policies import http_status
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until


@pytest.fixture
def role(namespace):
    """A ClusterRole like the chart's, for the service account `viewer` once it is bound."""
    name = f"{namespace.name}-metrics-reader"
    namespace.kubectl("create", "serviceaccount", "viewer")
    kubectl("create", "clusterrole", name, "--verb=get", "--non-resource-url=/metrics,/")
    yield name
    kubectl("delete", "clusterrole", name)
    kubectl("delete", "clusterrolebinding", name, "--ignore-not-found")


def test_another_pod_gets_metrics_and_probes_and_only_a_port_forward_gets_the_page(crd, namespace):
    """Fault: any pod could read the page, with the ensembles of all namespaces."""
    Release(namespace, f"watchNamespaces={{{namespace.name}}}").put(CHART)
    one, other = namespace.wait_ready(2, "-l", "app.kubernetes.io/name=zk-operator").values()

    answers = {path: http_status(other, f"http://{one['status']['podIP']}:8080{path}") for path in ("/", "/metrics", "/live", "/ready")}
    assert answers == {"/": 403, "/metrics": 200, "/live": 200, "/ready": 200}

    assert "<html" in forwarded_page(namespace, "deployment/zk-operator")


def test_only_users_who_may_get_them_see_metrics_and_page(crd, namespace, role, tmp_path):
    operator = Operator(namespace, tmp_path / "operator.log", "--admin-authentication").start()

    def seen(path, **headers):
        try:
            return operator.get(path, **headers) and 200
        except HTTPError as error:
            return error.code

    try:
        assert (seen("/metrics"), seen("/"), seen("/live")) == (401, 401, 200)
        token = {"Authorization": f"Bearer {namespace.kubectl('create', 'token', 'viewer').strip()}"}
        assert (seen("/metrics", **token), seen("/", **token)) == (403, 403)
        kubectl("create", "clusterrolebinding", role, f"--clusterrole={role}", f"--serviceaccount={namespace.name}:viewer")
        # The operator remembers a refusal for a moment.
        wait_until(lambda: seen("/metrics", **token) == 200, 30, "the metrics are shown", pause_s=0.5)
        wait_until(lambda: seen("/", **token) == 200, 30, "the page is shown", pause_s=0.5)
    finally:
        operator.stop()


@pytest.mark.parametrize("resource, verb", [("secrets", "get"), ("statefulsets", "patch"), ("pods/eviction", "create")], ids=["to-observe", "to-act", "to-restart"])
def test_the_status_names_a_missing_permission_until_the_role_has_it(operator, namespace, resource, verb):
    operator.expects_refusals = True
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    (role,) = (role for name, role in namespace.list("roles").items() if "lease" not in name)

    def set_rules(rules):
        namespace.kubectl("patch", "role", role["metadata"]["name"], "--type=merge", "-p", json.dumps({"rules": rules}))

    reduced = [rule | {"verbs": sorted(set(rule["verbs"]) - {verb})} if resource in rule["resources"] else rule for rule in role["rules"]]
    set_rules([rule for rule in reduced if rule["verbs"]])
    zoo.apply(config={"tickTime": "1999"})
    advice = f"the operator may not {verb} {resource} in namespace {namespace.name}: add that to its role"
    wait_until(lambda: advice in zoo.status().get("refusal", ""), 60, "the status names the verb", pause_s=0.5)
    assert f"Refused: {advice}" in namespace.zk("status", "zoo") and operator.refusals()
    assert "PermissionMissing" in namespace.reasons("zoo")

    set_rules(role["rules"])
    zoo.wait_rolled_out()
    wait_until(lambda: "refusal" not in zoo.status(), 90, "the status no longer names it", pause_s=1)
