"""The Service of each member, and clients outside of the cluster, which reach it by a port of the nodes."""

import subprocess

import pytest
from zkharness import java
from zkharness.clients import client
from zkharness.kubernetes import kubectl
from zkharness.resources import ZkEnsemble
from zkharness.servers import four_letter, wait_until

HOST = "external-dns.alpha.kubernetes.io/hostname"
PER_MEMBER = {"type": "NodePort", "annotations": {HOST: "zk{memberId}.example.com"}}


def node_ports(namespace):
    """The node port of each member's Service, by the host name that external-dns would give it."""
    services = namespace.list("services").values()
    named = [service for service in services if HOST in service["metadata"].get("annotations", {})]
    return {service["metadata"]["annotations"][HOST]: service["spec"]["ports"][0]["nodePort"] for service in named}


def test_clients_reach_each_member_by_its_own_service(operator, namespace):
    """Traps: a Service that leads to another member than its host name says, and one that stays when its member has left."""
    node = kubectl("get", "nodes", "-o", "jsonpath={.items[0].status.addresses[?(@.type=='InternalIP')].address}")
    zoo = ZkEnsemble(namespace, observers=1, service={"perMember": PER_MEMBER}).apply().wait_rolled_out()
    ports = node_ports(namespace)
    assert sorted(ports) == ["zk1.example.com", "zk101.example.com", "zk2.example.com", "zk3.example.com"]
    for host, port in ports.items():
        settings = four_letter(port, "conf", host=node).splitlines()
        assert f"serverId={host.partition('.')[0].removeprefix('zk')}" in settings, host
    with client(",".join(f"{node}:{port}" for port in ports.values())) as zk:
        zk.create("/from-outside", b"")

    zoo.apply(observers=0).wait_rolled_out()
    del ports["zk101.example.com"]
    wait_until(lambda: node_ports(namespace) == ports, 60, "the observer's Service is gone, and the others are as they were", pause_s=0.5)
    zoo.apply(service=None)
    before = {name: service["spec"]["clusterIP"] for name, service in namespace.list("services").items()}
    wait_until(lambda: {service["spec"]["type"] for service in namespace.list("services").values()} == {"ClusterIP"}, 60, "no Service is exposed", pause_s=0.5)
    assert {name: service["spec"]["clusterIP"] for name, service in namespace.list("services").items()} == before


def test_curator_outside_of_the_cluster_keeps_its_session_through_a_restart(operator, namespace, tmp_path):
    """Fault: Curator replaced its connect string with the names of the pods, which it cannot resolve."""
    node = kubectl("get", "nodes", "-o", "jsonpath={.items[0].status.addresses[?(@.type=='InternalIP')].address}")
    zoo = ZkEnsemble(namespace, service={"perMember": PER_MEMBER}, config={"maxSessionTimeout": "60000"}).apply().wait_rolled_out()
    hosts = ",".join(f"{node}:{port}" for port in node_ports(namespace).values())
    command = java.command(java.compiled(tmp_path), "CuratorHolder", hosts)
    with open(tmp_path / "curator.log", "w") as log, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as holder:

        def holds():
            print(file=holder.stdin, flush=True)
            return next(line for line in holder.stdout if line.startswith("holds ")).split()[1:]

        try:
            session, _ = holds()
            namespace.zk("restart", "zoo")
            zoo.wait_restarted(3)
            assert holds() == [session, hosts]
        finally:
            holder.kill()


def test_a_service_that_becomes_a_load_balancer_is_created_anew_with_its_addresses(operator, namespace):
    """Fault: the webhook that makes a load balancer internal on EKS sees only new Services, so the balancer faced the internet."""

    def services():
        return {name: service for name, service in namespace.list("services").items() if name != "zoo-headless"}

    def addresses():
        return {name: (service["spec"]["clusterIP"], service["spec"]["ports"][0]["nodePort"]) for name, service in services().items()}

    def wait_new(before):
        def are_new():
            now = services()
            return now.keys() == before.keys() and all(now[name]["metadata"]["uid"] != before[name]["metadata"]["uid"] for name in now)

        wait_until(are_new, 60, "each Service is new", pause_s=0.5)
        assert {service["spec"]["type"] for service in services().values()} == {"LoadBalancer"}

    def both(**settings):
        return settings | {"perMember": settings}

    zoo = ZkEnsemble(namespace, replicas=1, service=both(type="NodePort")).apply().wait_rolled_out()
    before, first_addresses = services(), addresses()
    with client(zoo.address()) as zk:
        zk.create("/lock", ephemeral=True)

        # A Service stays while its successor would be refused.
        namespace.apply({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "none"}, "spec": {"hard": {"services.loadbalancers": "0"}}})
        wait_until(lambda: "hard" in namespace.get("resourcequota", "none").get("status", {}), 30, "the quota is in force", pause_s=0.5)
        zoo.apply(service=both(type="LoadBalancer"))
        wait_until(lambda: "exceeded quota" in zoo.status().get("refusal", ""), 60, "the status names the quota", pause_s=0.5)
        assert services() == before

        namespace.kubectl("delete", "resourcequota", "none")
        wait_new(before)
        assert addresses() == first_addresses

        # The finalizer stands for a cloud's controller that still has to remove the public balancer.
        public = services()
        namespace.kubectl("patch", "service", "zoo", "--type=merge", "-p", '{"metadata": {"finalizers": ["example.com/balancer"]}}')
        zoo.apply(service=both(annotations={"service.beta.kubernetes.io/aws-load-balancer-scheme": "internal"}))
        wait_until(lambda: "example.com/balancer" in zoo.status().get("refusal", ""), 60, "the status names the finalizer", pause_s=0.5)
        assert services()["zoo"]["spec"]["type"] == "NodePort"
        namespace.kubectl("patch", "service", "zoo", "--type=merge", "-p", '{"metadata": {"finalizers": null}}')
        wait_new(public)
        assert all(one["metadata"]["annotations"]["service.beta.kubernetes.io/aws-load-balancer-internal"] == "true" for one in services().values())

        # A later change is applied in place.
        internal = namespace.uids("services")
        zoo.apply(service=both(labels={"team": "a"}))
        wait_until(lambda: all("team" in one["metadata"]["labels"] for one in services().values()), 60, "the label", pause_s=0.5)
        assert (namespace.uids("services"), addresses()) == (internal, first_addresses)
        assert zk.exists("/lock").ephemeralOwner == zk.client_id[0]


def test_a_service_that_is_refused_holds_nothing_else_up(operator, namespace):
    """Risk: members that are not started or replaced because a quota allows no further Service."""
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "ports"}, "spec": {"hard": {"services.nodeports": "1"}}}
    namespace.apply(quota)
    wait_until(lambda: "hard" in namespace.get("resourcequota", "ports").get("status", {}), 30, "the quota is in force", pause_s=0.5)
    zoo = ZkEnsemble(namespace, service={"perMember": PER_MEMBER}).apply().wait_rolled_out()
    assert len(node_ports(namespace)) == 1
    wait_until(lambda: "exceeded quota" in zoo.condition("Progressing")["message"], 60, "the status names the quota", pause_s=0.5)


def test_a_member_whose_service_a_quota_refuses_is_named_by_its_pod(operator, namespace):
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "few"}, "spec": {"hard": {"services": "3"}}}
    namespace.apply(quota)
    wait_until(lambda: "hard" in namespace.get("resourcequota", "few").get("status", {}), 30, "the quota is in force", pause_s=0.5)

    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()

    def first_labels():
        return [server.partition(".")[0] for server in zoo.member_addresses().split(",")]

    assert first_labels() == ["zoo-member-1", "zoo-1", "zoo-2"]
    assert "refusal" not in zoo.status() and namespace.reasons("zoo").count("MemberServiceRefused") == 1
    namespace.kubectl("delete", "resourcequota", "few")
    wait_until(lambda: first_labels() == ["zoo-member-1", "zoo-member-2", "zoo-member-3"], 60, "each member has its Service", pause_s=0.5)


@pytest.mark.oldest
def test_the_api_server_says_what_is_wrong_with_a_service(crd, namespace):
    """The operator would learn it only when it applies the Service."""
    balancer = {"type": "LoadBalancer", "loadBalancerSourceRanges": ["203.0.113.7"]}
    for service in (balancer, {"perMember": balancer}):
        with pytest.raises(AssertionError, match="loadBalancerSourceRanges: .*must be networks such as"):
            ZkEnsemble(namespace, service=service).apply()


def test_zk_cli_finds_the_members_by_the_srv_records_of_the_headless_service(operator, namespace):
    ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()

    def listed(name):
        return namespace.kubectl("exec", "zoo-0", "--", "sh", "-c", f"zk-cli -server dns-srv://{name}/zookeeper ls / 2>&1; echo exit $?")

    # The second name needs the search domains of the pod.
    for name in (f"_client._tcp.zoo-headless.{namespace.name}.svc.cluster.local", "_client._tcp.zoo-headless"):
        assert listed(name).strip().endswith("[config, quota]\nexit 0")
    assert listed(f"_absent._tcp.zoo-headless.{namespace.name}.svc.cluster.local.").strip().endswith("that name has no SRV records\nexit 1")
