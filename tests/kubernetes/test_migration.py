"""Java servers move to an ensemble of the operator, and back, as docs/tasks/migration.md describes it."""

import shlex
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml
from zkharness.bitnami import NAME, SELECTOR, Bitnami
from zkharness.certificates import Authority
from zkharness.clients import client
from zkharness.kubernetes import secret, user_environment
from zkharness.manual import block
from zkharness.policies import enforced, this_machine
from zkharness.resources import ZkEnsemble
from zkharness.servers import PREVIOUS_JAVA, REPO, wait_until
from zkharness.writers import assert_nothing_lost, wait_writes, writing

PATIENT = {"timeout": 60, "connection_retry": {"max_tries": -1, "delay": 0.1, "max_delay": 0.5}}
# The session timeout of writers while Java servers stop. It is shorter than the hook of a voter that lingers.
PROMOTION_S = 20
CONFIG = {"maxSessionTimeout": "60000", "syncLimit": "20", "initLimit": "40"}
MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule required"
JAAS = f'QuorumServer {{ {MODULE} user_peer="pw"; }};\nQuorumLearner {{ {MODULE} username="peer" password="pw"; }};\n'


def test_the_example_follows_the_old_ensemble(operator, namespace):
    old = Bitnami(namespace)
    old.apply([*old.servers(), "tickTime=2000"]).wait_modes()
    with client(old.address()) as zk:
        zk.create("/old", b"data")
    _kubectl, *apply, example = block("tasks/migration.md", "kubectl apply").split()
    namespace.kubectl(*apply, "-", stdin=(REPO / example).read_text().replace(".default.svc", f".{namespace.name}.svc"))
    zoo = ZkEnsemble(namespace).wait_message("Progressing", "promote zoo", 180)
    namespace.wait_ready(3, "-l", "app.kubernetes.io/instance=zoo")
    with client(zoo.address()) as zk:
        assert zk.get("/old")[0] == b"data"
    status = block("tasks/migration.md", "zk status")
    wait_until(lambda: namespace.type(status).count("follows the old ensemble") >= 3, 60, "all follow", pause_s=0.5)
    # Clients get this string before the promotion, so each of its addresses must serve by then.
    addresses = namespace.type(block("tasks/migration.md", "connectionString")).split(",")
    assert [address.partition(".")[0] for address in addresses] == ["zoo-member-81", "zoo-member-82", "zoo-member-83"]
    for address in addresses:
        with client(namespace.service_address(address.partition(".")[0])) as zk:
            assert zk.get("/old")[0] == b"data"
    # Not every test cluster enforces policies.
    policy = namespace.get("networkpolicy", f"{NAME}-migration")["spec"]

    def selected(selector):
        return set(namespace.list("pods", "-l", ",".join(f"{key}={value}" for key, value in selector["matchLabels"].items())))

    peers = policy["ingress"][0]
    assert selected(policy["podSelector"]) == set(namespace.list("pods", *SELECTOR))
    assert {pod for peer in peers["from"] for pod in selected(peer["podSelector"])} == set(namespace.list("pods"))
    assert {port["port"] for port in peers["ports"]} == {2181, 2888, 3888}
    namespace.type(block("tasks/migration.md", "delete networkpolicy"))
    assert f"{NAME}-migration" not in namespace.list("networkpolicy")

    for line in block("tasks/migration.md", "delete zke zoo").splitlines():
        namespace.type(line)
    with client(old.address()) as zk:
        assert zk.get("/old")[0] == b"data"


@pytest.fixture
def enforced_policies(namespace):
    with enforced(namespace):
        yield


@pytest.mark.timeout(900)
def test_bitnami_moves_to_the_operator_and_back_without_a_lost_write(operator, namespace, enforced_policies):
    old = Bitnami(namespace, impl=PREVIOUS_JAVA)
    old.apply(old.servers()).wait_modes()
    with writing(old.address(), 1, "before") as before:
        zoo = ZkEnsemble(namespace, config=CONFIG, networkPolicy={"clients": [this_machine()]}, bootstrap={"ensemble": {"servers": old.servers()[:2]}}).apply()
        zoo.wait_message("Progressing", "servers: the old ensemble also has the voter server.3: add its line")
        zoo.apply(bootstrap={"ensemble": {"servers": old.servers()}}).wait_message("Progressing", "move all clients to ", 180)
        wait_until(lambda: zoo.status()["rollout"]["updated"] == "3/3" and zoo.status()["readyReplicas"] == 3, 120, "all follow", pause_s=0.5)
        wait_until(lambda: "clients on old servers: 1" in namespace.zk("status", "zoo"), 30, "the old client is shown", pause_s=0.5)
        assert "serving, migrating" in operator.get("/") and "Lag behind the old ensemble" in operator.get("/")
    with writing(zoo.address(), 2, "there", timeout=PROMOTION_S) as there, client(zoo.address(), **PATIENT) as holder:
        holder.create("/lock", ephemeral=True)
        namespace.type(block("tasks/migration.md", "zk promote"))
        zoo.wait_message("Progressing", f"scale statefulset {NAME} --replicas=0")
        print(namespace.type(block("tasks/migration.md", "zk status")))
        assert [member["role"] for member in zoo.status()["members"]] == ["observer"] * 3
        namespace.type(block("tasks/migration.md", "scale statefulset old-zookeeper"))
        zoo.wait_rolled_out()
        namespace.type(block("tasks/migration.md", "kubectl wait"))
        wait_writes(there, timeout_s=90)
        assert holder.retry(holder.exists, "/lock").ephemeralOwner == holder.client_id[0]
    assert zoo.status()["configuration"]["voters"] == [81, 82, 83]
    assert_old_voters_stay_apart(old, zoo)
    back = go_back(namespace, old, zoo)
    assert_nothing_lost(old.address(), [writer.history for writer in before + there + back])


@pytest.mark.timeout(600)
def test_the_members_take_over_while_the_last_old_voter_lingers(operator, namespace):
    """Fault: with pravega's layout, writes stopped until the hook of the last pod had ended."""
    old = Bitnami(namespace, "OrderedReady", last_lingers_s=28)
    old.apply(old.servers()).wait_modes()
    zoo = ZkEnsemble(namespace, config=CONFIG, bootstrap={"ensemble": {"servers": old.servers()}, "promote": True})
    zoo.apply().wait_message("Progressing", "stop the old voters", 180)
    with writing(zoo.address(), 2, timeout=PROMOTION_S) as writers:
        wait_writes(writers, timeout_s=90)
        old.scale(0)
        wait_until(lambda: zoo.status().get("leader"), 90, "a leader", pause_s=0.5)
        assert f"{NAME}-0" in namespace.list("pods")
        wait_writes(writers, timeout_s=90)
    assert_nothing_lost(zoo.wait_rolled_out().address(), [writer.history for writer in writers])

    zoo.delete()
    ZkEnsemble(namespace).apply().wait_message("Degraded", "create it again with its spec.bootstrap.ensemble")


def assert_old_voters_stay_apart(old, zoo):
    """Also a member that has lost its volume ignores them."""
    old.scale(3).wait_modes()
    with client(old.address()) as zk:
        zk.create("/returned")
    pod = zoo.follower()
    zoo.namespace.kubectl("delete", f"pvc/data-{pod}", f"pod/{pod}", "--wait=false")
    zoo.wait_reason("Ready", "MemberDown")
    zoo.wait_rolled_out()
    for member in zoo.pods().values():
        with client(f"{member['status']['podIP']}:2181") as zk:
            assert not zk.exists("/returned") and NAME.encode() not in zk.get("/zookeeper/config")[0]
    old.scale(0).wait_gone()


def go_back(namespace, old, zoo):
    namespace.type(block("tasks/migration.md", "autoSessionSecret"))
    namespace.type(block("tasks/migration.md", "mode: Disabled"))
    assert "guessable session passwords" in zoo.wait_rolled_out(400).status()["open"]
    namespace.type(block("tasks/migration.md", "instance=old"))
    assert not namespace.list("pvc", *SELECTOR)
    ours = namespace.kubectl(*shlex.split(block("tasks/migration.md", "get configmap"))[1:]).splitlines()
    old.apply([line.split(";")[0] for line in ours] + old.servers(":observer")).wait_modes(["observer"] * 3)
    with writing(old.address(), 2, "back", timeout=PATIENT["timeout"]) as writers:
        wait_writes(writers, timeout_s=90)
        namespace.type(block("tasks/migration.md", "zk pause"))
        for pod in sorted(set(zoo.pods()) - {zoo.leader()}):
            namespace.kubectl(*block("tasks/migration.md", "zk-server fence").replace("POD", pod).split()[1:])
        old.wait_modes(["None"] * 3)
        assert len(set(old.last_zxids())) == 1
        namespace.type(block("tasks/migration.md", "scale statefulset zoo"))
        old.scale(0).wait_gone()
        old.apply(old.servers()).wait_modes()
        wait_writes(writers, timeout_s=90)
    return writers


@pytest.mark.timeout(600)
def test_an_old_ensemble_with_tls_and_sasl_is_not_replaced_while_it_only_restarts(operator, namespace, tmp_path):
    authority, old = Authority(tmp_path), Bitnami(namespace)
    old_name, new_name = (f"DNS:*.{name}-headless.{namespace.name}.svc.cluster.local" for name in (NAME, "zoo"))
    files = {"key.pem": Path(authority.issue("old", hosts=[old_name])["pem"]).read_text(), "ca.pem": Path(authority.trust["pem"]).read_text(), "jaas.conf": JAAS}
    protection = ["sslQuorum=true", "ssl.quorum.keyStore.location=/conf/key.pem", "ssl.quorum.trustStore.location=/conf/ca.pem", "ssl.quorum.hostnameVerification=false"]
    # The form that the guide of 3.10 recommends.
    servers = [f"{line};2281" for line in old.servers()]
    protection += ["serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory", "ssl.keyStore.location=/conf/key.pem", "ssl.trustStore.location=/conf/ca.pem"]
    old.apply(servers + protection + [f"quorum.auth.{key}=true" for key in ("enableSasl", "learnerRequireSasl", "serverRequireSasl")], files)
    (tmp_path / "new").mkdir()
    new = Authority(tmp_path / "new")
    namespace.apply(secret("old-auth", {"jaas.conf": JAAS}), secret("new-tls", new.secret(new.issue("new-tls", hosts=[new_name]))))
    shutil.copy(authority.trust["pem"], tmp_path / "ca.crt")
    shutil.copy(authority.key, tmp_path / "ca.key")
    script = block("tasks/migration.md", "openssl req") + block("tasks/migration.md", "secret generic old-tls")
    script = script.replace("kubectl", "kubectl -n NAMESPACE").replace("NAMESPACE", namespace.name)
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, env=user_environment(), check=True)
    source = {"servers": servers, "tls": {"secretName": "old-tls"}, "auth": {"secretName": "old-auth"}}
    zoo = ZkEnsemble(namespace, config=CONFIG, observers=1, tls={"quorum": {"secretName": "new-tls"}}, bootstrap={"ensemble": source, "promote": True})
    zoo.apply().wait_message("Progressing", "stop the old voters", 180)
    # All old voters are down at once.
    with writing(zoo.address(), 1, outage=True) as writers:
        namespace.delete_pods(*SELECTOR)
        old.wait_modes()
        wait_writes(writers, timeout_s=90)
        zoo.wait_message("Progressing", "stop the old voters")
        old.scale(0)
        zoo.wait_rolled_out()
    assert zoo.status()["configuration"]["observers"] == [181]
    assert zoo.condition("Restored")["status"] == "absent"
    namespace.kubectl("delete", "secret", "old-tls", "old-auth")
    zoo.hand_over()
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@pytest.mark.timeout(600)
def test_the_newest_volume_of_a_stopped_ensemble_is_taken_over(operator, namespace):
    old = Bitnami(namespace)
    old.apply(old.servers())
    zoo = ZkEnsemble(namespace, bootstrap={"volumes": {"preset": "Confluent", "name": NAME}}).apply()
    zoo.wait_message("Progressing", f"has 0 PVCs called datadir-{NAME}-N: correct name, preset")
    with writing(old.wait_modes().address(), 1, timeout=PROMOTION_S) as writers:
        zoo.apply(**yaml.safe_load(block("tasks/migration.md", "preset: Bitnami"))["spec"]).wait_message("Progressing", "scale the old ensemble to 0")
        wait_writes(writers, timeout_s=90)
        old.scale(2).wait_modes(["follower", "leader"])
        wait_writes(writers, timeout_s=90)
    old.scale(0)
    assert zoo.wait_rolled_out().status()["restore"]["claim"] != f"data-{NAME}-2"
    assert zoo.condition("Restored")["status"] == "absent"
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    wait_until(lambda: not namespace.list("deployments"), 30, "the agents are gone", pause_s=0.5)
