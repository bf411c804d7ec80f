"""The policies of an ensemble and of the chart: by default, beside those of a user, and in a namespace that denies everything else.

kube-router enforces them. Other enforcers differ from it, so one test also applies the rules of Kubernetes to the real policies and pods.
"""

import pytest
from zkharness.charts import CHART, Release
from zkharness.manual import block
from zkharness.places import REPO
from zkharness.policies import connects, enforced, idle_pod, visitor, wait_reach
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until

# An address that is no pod.
OUTSIDE = None


def selects(selector, pod):
    labels = pod["metadata"]["labels"]
    expressions = selector.get("matchExpressions", [])
    assert all(expression["operator"] == "Exists" for expression in expressions)
    return selector.get("matchLabels", {}).items() <= labels.items() and all(expression["key"] in labels for expression in expressions)


def allows(rule, peers, peer, port, protocol):
    assert not any(isinstance(one.get("port"), str) for one in rule["ports"]), "OVN-Kubernetes takes a name for all ports"
    to_port = any(one["protocol"] == protocol and one.get("port", port) == port for one in rule["ports"])
    return to_port and (peers not in rule or any(peer and selects(one["podSelector"], peer) for one in rule[peers]))


def passes(policies, source, target, port, protocol="TCP"):
    def side(pod, direction, peers, peer):
        specs = [spec for spec in policies if selects(spec["podSelector"], pod) and direction.title() in spec["policyTypes"]]
        return any(allows(rule, peers, peer, port, protocol) for spec in specs for rule in spec.get(direction, []))

    return (not source or side(source, "egress", "to", target)) and (not target or side(target, "ingress", "from", source))


@pytest.fixture
def all_denied(namespace):
    spec = {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}
    namespace.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny-all"}, "spec": spec})
    with enforced(namespace):
        yield


def test_the_policies_allow_each_needed_connection(crd, namespace, all_denied):
    Release(namespace, f"watchNamespaces={{{namespace.name}}}", "networkPolicy.enabled=true", "networkPolicy.egress=true").put(CHART)
    keys = {key: {"name": "s3", "key": key} for key in ("accessKeyId", "secretAccessKey")}
    backup = {"destinationPath": "s3://backups", "endpointURL": "http://127.0.0.1:9", "s3Credentials": keys}
    zoo = ZkEnsemble(namespace, networkPolicy={"mode": "Strict", "egress": True}, backup=backup).apply().wait_rolled_out()
    wait_until(lambda: namespace.list("pods", "-l", "zkensemble.dev/agent"), 60, "the agent", pause_s=0.5)
    (agent,), (operator, _) = (namespace.list("pods", "-l", label).values() for label in ("zkensemble.dev/agent", "app.kubernetes.io/name=zk-operator"))
    one, other = (namespace.get("pod", f"zoo-{number}") for number in range(2))
    policies = [policy["spec"] for policy in namespace.list("networkpolicies").values()]
    needed = [(one, other, 2888), (one, other, 3888), (agent, one, 8080), (agent, OUTSIDE, 9000), (OUTSIDE, operator, 8080)]
    needed += [(operator, one, 8080), (operator, agent, 8080), (operator, OUTSIDE, 6443)] + [(pod, OUTSIDE, 53, "UDP") for pod in (one, agent, operator)]
    assert [number for number, connection in enumerate(needed) if not passes(policies, *connection)] == []
    closed = [(agent, one, 2888), (OUTSIDE, one, 3888), (OUTSIDE, one, 2181), (one, OUTSIDE, 443), (operator, one, 2181)]
    assert [number for number, connection in enumerate(closed) if passes(policies, *connection)] == []
    tried = [(other, 3888), (operator, 8080), (operator, 3888), (operator, 2181)]
    assert [connects(pod, one["status"]["podIP"], port) for pod, port in tried] == [True, True, False, False]

    zoo.apply(networkPolicy={"egress": None}, backup=None)
    wait_until(lambda: "zoo.agents" not in namespace.list("networkpolicies"), 30, "the policy of agents is gone", pause_s=0.5)
    assert namespace.get("networkpolicy", "zoo")["spec"]["policyTypes"] == ["Ingress"]


@pytest.mark.timeout(600)
def test_a_pod_of_another_namespace_reaches_only_metrics_and_probes(operator, namespace):
    """Fault: any pod of the cluster could change all data, and could join as a member."""
    with enforced(namespace):
        zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
        with visitor(zoo, "stranger") as stranger:
            wait_reach(stranger, zoo, {8080})
            wait_reach(idle_pod(zoo, namespace), zoo, {2181, 8080})
            assert "[zookeeper]" in namespace.zk("cli", "zoo", "ls", "/")
            (line,) = (line for line in namespace.type(block("tasks/security.md", "zk status")).splitlines() if "open:" in line)
            assert line in (REPO / "docs/tasks/security.md").read_text()

            zoo.apply(tenants=[{"namespace": stranger["metadata"]["namespace"], "path": "/team"}])
            wait_reach(stranger, zoo, {2181, 8080})

            zoo.apply(networkPolicy={"mode": "Disabled"})
            wait_reach(stranger, zoo, {2181, 2888, 3888, 8080})
    assert zoo.restarted() == []


def test_the_default_policy_widens_no_policy_of_a_user_and_outlasts_a_later_one(operator, namespace):
    """Policies add up. So a second one would admit more, and without the first, the members would have only the rules of a later one."""

    def own_policy(name, ensemble):
        spec = {"podSelector": {"matchLabels": {"app.kubernetes.io/instance": ensemble}}, "ingress": [{"ports": [{"port": 8080}]}]}
        return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name}, "spec": spec}

    namespace.apply(own_policy("earlier", "guarded"))
    guarded, zoo = (ZkEnsemble(namespace, name, replicas=1).apply() for name in ("guarded", "zoo"))
    assert "what the NetworkPolicy earlier admits" in guarded.wait_rolled_out().status()["open"]
    zoo.wait_rolled_out()
    assert set(namespace.list("networkpolicies")) == {"earlier", "zoo"}

    namespace.apply(own_policy("later", "zoo"))
    operator.stop()
    namespace.kubectl("delete", "networkpolicy", "zoo")
    operator.start()
    wait_until(lambda: "zoo" in namespace.list("networkpolicies"), 60, "the policy is back", pause_s=0.5)
