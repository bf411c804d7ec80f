"""The commands of the page on common problems, and the runbook's repairs. test_faults.py runs those that need a member with wrong data."""

import json
import re

import pytest
from zkharness.clients import client
from zkharness.manual import block
from zkharness.resources import ZkEnsemble
from zkharness.runbook import Runbook
from zkharness.servers import wait_until

pytestmark = pytest.mark.timeout(600)


def test_the_commands_that_inspect_and_repair_an_ensemble_work(operator, namespace, tmp_path):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        zk.create("/shop", bytes(10_000))

    status, diff = block("troubleshooting/common-problems.md", "zk diff").splitlines()
    assert "3 of 3 voters synced" in namespace.type(status)
    assert "No znode differs" in namespace.type(diff)
    namespace.type(block("troubleshooting/common-problems.md", "zk why"))
    assert "/shop" in namespace.type(block("troubleshooting/common-problems.md", "zk du"))
    namespace.type(block("troubleshooting/common-problems.md", "get pods"))

    page = Runbook(zoo, tmp_path)
    namespace.zk("pause", "zoo")
    page.expect("DigestMismatch", "zk resume", "continues")
    follower = zoo.follower()
    page.run("DigestMismatch", "zk lead", POD=follower)
    wait_until(lambda: zoo.status().get("leader") == follower, 60, "the chosen member leads", pause_s=0.5)

    page.run("DigestMismatch", "zk resync", POD="zoo-1")
    wait_until(lambda: any((row["name"], row["state"]) == ("resync", "Done") for row in zoo.status().get("requests", [])), 150, "the resync is done", pause_s=0.5)
    zoo.wait_rolled_out()
    page.expect("MemberDiverged", "zk aside", "zoo-1:\n  quarantine-")
    page.expect("Verify the files of a member", "zk check", "no problem in these files", POD="zoo-1")


def test_a_zknode_that_waits_for_a_paused_ensemble_can_go_and_keeps_its_znodes(operator, namespace):
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    fixes = {"retained": block("troubleshooting/common-problems.md", "reclaimPolicy"), "released": block("troubleshooting/common-problems.md", "finalizers")}
    for name in fixes:
        spec = {"ensemble": "zoo", "path": f"/{name}", "reclaimPolicy": "Delete"}
        namespace.apply({"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkNode", "metadata": {"name": name}, "spec": spec})
        namespace.kubectl("wait", "--for=condition=Ready", f"zknode/{name}", "--timeout=60s")
    namespace.zk("pause", "zoo")
    zoo.wait("ReconciliationPaused")

    for name, fix in fixes.items():
        namespace.kubectl("delete", "zknode", name, "--wait=false")
        wait_until(lambda name=name: "not deleted" in json.dumps(namespace.get("zknode", name)), 60, "the deletion waits", pause_s=0.5)
        listed = namespace.type(block("troubleshooting/common-problems.md", "get zknodes"))
        assert re.search(f"{name} .*the data is not deleted yet.*is paused", listed)
        namespace.type(fix.replace("clickhouse", name))
        wait_until(lambda name=name: name not in namespace.list("zknodes"), 60, "the resource is gone", pause_s=0.5)
    with client(zoo.address()) as zk:
        assert set(fixes) <= set(zk.get_children("/"))
