"""`kubectl zk` against a live ensemble: each command does what its help says."""

import json
import os
import subprocess
import tarfile
import time
from base64 import b64decode
from pathlib import Path

import pytest
from zkharness.clients import client
from zkharness.kubernetes import Namespace, user_environment
from zkharness.operators import Operator
from zkharness.resources import ZkEnsemble, member_id
from zkharness.servers import server_binary, wait_until
from zkharness.volumes import Volume


@pytest.mark.oldest
def test_an_ensemble_is_looked_at_held_and_a_member_sent_away(operator, namespace, tmp_path):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    shown = namespace.zk("status", "zoo").splitlines()
    assert shown[0].startswith(f"{namespace.name}/zoo: ready; 3 of 3 voters synced, leader zoo-"), shown
    assert [line.split()[0] for line in shown if line.startswith("zoo-")] == ["zoo-0", "zoo-1", "zoo-2"]
    assert json.loads(namespace.zk("status", "zoo", "-o", "json"))["status"]["synced"] == 3
    assert "no errors" in namespace.zk("check", "zoo", 1) or "ok" in namespace.zk("check", "zoo", 1)

    namespace.zk("pause", "zoo")
    wait_until(lambda: zoo.condition("ReconciliationPaused")["status"] == "True", 30, "the pause", pause_s=0.5)
    namespace.zk("restart", "zoo")
    assert "The operator takes no steps" in namespace.zk("status", "zoo")
    assert zoo.restarted() == []
    namespace.zk("resume", "zoo")
    wait_until(lambda: len(zoo.restarted()) == 3, 120, "three restarts", pause_s=0.5)

    before = zoo.wait_rolled_out().pods()["zoo-1"]["metadata"]["uid"]
    namespace.zk("drain", "zoo", 2)
    wait_until(lambda: zoo.pods().get("zoo-1", {}).get("metadata", {}).get("uid", before) != before, 60, "its successor", pause_s=0.5)
    zoo.wait_rolled_out()
    assert_report_keeps_secrets(namespace, tmp_path)


def assert_report_keeps_secrets(namespace, folder):
    namespace.zk("report", "zoo", "--file", folder / "report.tar.gz")
    with tarfile.open(folder / "report.tar.gz") as report:
        files = {entry.name.split("/", 1)[1]: report.extractfile(entry).read().decode() for entry in report if entry.isfile()}
    assert "missing.txt" not in files, files["missing.txt"]
    assert "serving epoch=" in files["members/zoo-0/log.txt"] and "MemberRestarting" in files["events.yaml"]
    tokens = [b64decode(value).decode() for value in namespace.get("secret", "zoo-acts")["data"].values()]
    assert tokens and not [name for name, text in files.items() for token in tokens if token in text]


def test_a_member_is_fenced_and_resynced_on_request(operator, namespace):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/before", b"x" * 1000)

    def member():
        return next(member for member in zoo.status()["members"] if member["id"] == 1)

    assert "Mode: " in namespace.kubectl("exec", "zoo-0", "-c", "zookeeper", "--", "zkServer.sh", "status")
    namespace.zk("fence", "zoo", "zoo-0")
    wait_until(lambda: member().get("fenced"), 60, "the fence", pause_s=0.5)
    assert "1" in namespace.zk("fence", "zoo", 9, code=1), "those there are are named"
    with client(zoo.address()) as zk:
        zk.create("/meanwhile")
    namespace.zk("unfence", "zoo")
    zoo.wait_rolled_out()
    assert not member().get("fenced")

    namespace.zk("resync", "zoo", 1)
    wait_until(lambda: member().get("resync"), 60, "the resync", pause_s=0.5)
    zoo.wait_rolled_out()
    assert "MemberResyncing" in namespace.reasons("zoo")
    address = f"{zoo.pods()['zoo-0']['status']['podIP']}:2181"
    with client(address) as zk:
        assert zk.exists("/before") and zk.exists("/meanwhile")


def test_a_check_reads_the_log_on_its_own_volume(operator: Operator, namespace: Namespace) -> None:
    zoo = ZkEnsemble(namespace, replicas=1, storage={"log": {"size": "128Mi"}}).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/logged")
    checked = json.loads(namespace.zk("check", "zoo", 1, "-o", "json"))
    assert checked["logs"] and checked["tree"]["replayed"] >= 2, checked


def test_an_ensemble_that_serves_is_not_recovered(operator, namespace):
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    refused = namespace.zk("recover", "zoo", 1, "--confirm", "zoo", code=1)
    assert "serves" in refused, refused
    assert "zkensemble.dev/recover" not in zoo.get()["metadata"].get("annotations", {})


def test_kubectl_rollout_restart_is_a_safe_restart_and_nothing_warns(operator: Operator, namespace: Namespace) -> None:
    """Fault: the command printed "restarted" and had no effect. Each start wrote warnings."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    leader = member_id(zoo.leader())
    namespace.kubectl("rollout", "restart", "statefulset/zoo")
    assert zoo.wait_restarted(3).restarted()[-1] == leader
    events = namespace.list("events", "--field-selector", "involvedObject.kind=ZkEnsemble,type=Warning")
    assert [event["message"] for event in events.values()] == []


def test_the_status_tells_of_members_that_failed_with_the_operator(operator: Operator, namespace: Namespace, tmp_path: Path) -> None:
    """Fault: it showed an ensemble without a quorum as ready for five minutes, and with `--watch` until the operator was back."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    one, two = Volume(namespace, "zoo-0"), Volume(namespace, "zoo-1")
    watched = tmp_path / "watched"
    command = [str(Path(server_binary()).with_name("kubectl-zk")), "status", "--watch", "-A", "--kubeconfig", os.environ["E2E_KUBECONFIG"]]
    with watched.open("w") as output, subprocess.Popen(command, stdout=output, env=os.environ | user_environment()) as watch:
        try:
            wait_until(lambda: f"{namespace.name}/zoo: ready" in watched.read_text(), 30, "the watch begins")
            operator.stop()
            # Times in Kubernetes have whole seconds.
            time.sleep(1)
            with one.offline(), two.offline():
                wait_until(lambda: "zoo-1 is not ready" in watched.read_text(), 60, "the watch names the pod", pause_s=0.5)
                assert zoo.status()["synced"] == 3
                state, pods, advice, *_ = namespace.zk("status", "zoo").splitlines()
                assert state.endswith("/zoo: unknown") and "zoo-0 is not ready" in pods and "Check that the operator runs" in advice
                operator.start()
                wait_until(lambda: "/zoo: not serving" in namespace.zk("status", "zoo"), 60, "the operator reports it", pause_s=0.5)
        finally:
            watch.terminate()
