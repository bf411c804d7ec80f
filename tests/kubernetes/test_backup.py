"""Backups on a cluster. BACKUP_HISTORY_SECONDS=3600 makes the history an hour long."""

import os
import time
from datetime import UTC, datetime

import pytest
from zkharness.agents import VOLUME
from zkharness.certificates import Authority
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.kubernetes import Namespace, host_address, kubectl, secret
from zkharness.manual import block, command
from zkharness.operators import Operator
from zkharness.resources import ZkEnsemble
from zkharness.s3 import KEYS, S3
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, writing

HISTORY_S = int(os.environ.get("BACKUP_HISTORY_SECONDS", "15"))
LINUX = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "In", "values": ["linux"]}]}
AGENT = {
    "annotations": {"example.com/team": "data"},
    "env": [{"name": "NO_PROXY", "value": "example.com"}],
    "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [LINUX]}}},
    "priorityClassName": "system-cluster-critical",
}


def write_for(zoo, seconds, name, victim):
    """Writes in bursts of ten seconds a minute, and kills a member during the first. Returns the histories."""
    end, histories = time.monotonic() + seconds, []
    while time.monotonic() < end:
        with writing(zoo.address(), 1, f"{name}-{len(histories)}") as (writer,):
            if not histories:
                zoo.kill(victim)
            time.sleep(min(10, seconds))
        histories.append(writer.history)
        time.sleep(min(50, max(0, end - time.monotonic())))
    zoo.wait_rolled_out()
    return histories


@pytest.mark.timeout(900 + HISTORY_S)
def test_a_history_in_s3_is_restored_at_three_times(operator, namespace, tmp_path):
    with S3(tmp_path, host_address()) as s3:
        namespace.apply(secret("s3", KEYS))
        zoo = ZkEnsemble(namespace, backup=s3.store(destinationPath="s3://missing", schedule="*/25 * * * *", retentionPolicy="30d")).apply()
        zoo.wait_message("BackupHealthy", "spec.backup.destinationPath: the bucket does not exist").wait_rolled_out()
        first = zoo.apply(backup=s3.store()).wait("BackupHealthy").status()["backup"]["firstRecoverabilityPoint"]
        points, histories = [], []
        for name, victim in (("a", zoo.follower), ("b", zoo.leader), ("c", zoo.follower)):
            histories = histories + write_for(zoo, HISTORY_S / 3, name, victim())
            points.append((name, zoo.digest()[1], datetime.now(UTC).isoformat(), histories))
        assert "is verified" in namespace.type(command("tasks/upgrade.md", "zk backup").replace("NAME", "zoo"))
        assert f"restorable: {first} to " in namespace.zk("status", "zoo")
        assert "zk_ensemble_backup_last_verified_timestamp_seconds{" in operator.get("/metrics")
        print(namespace.zk("status", "zoo"))
        with client(zoo.address()) as zk:
            zk.create("/last")
        # Only the last copy has this write.
        points.append(("d", zoo.digest()[1], None, histories))
        zoo.delete()
        wait_until(lambda: not namespace.list("pods"), 60, "the agent is gone", pause_s=0.5)
        for (name, digest, moment, histories), replicas in zip(points, (5, 3, 1, 1), strict=True):
            target = {"time": moment} if moment else {}
            copy = ZkEnsemble(namespace, name, replicas=replicas, bootstrap={"backup": {"source": s3.store(serverName="zoo"), **target}})
            copy.apply().wait_rolled_out()
            tree = wait_until(lambda copy=copy: copy.status()["restore"].get("tree"), 30, "the report of the agent", pause_s=0.5)
            print(moment, tree)
            assert tree["digest"] == copy.digest()[1] == digest
            assert_nothing_lost(copy.address(), histories)
            copy.kubectl("delete")
        assert not s3.overwritten()


def test_a_new_ensemble_reports_no_failure_and_a_mistyped_pvc_is_named(operator: Operator, namespace: Namespace) -> None:
    """Faults: the first backup failed while DNS lacked the members. With a wrong PVC, the command was silent, and finished requests waited again."""
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "128Mi"}}}
    namespace.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": claim})
    assert "name another namespace with -n" in namespace.zk("backup", "zoo", code=1)
    zoo = ZkEnsemble(namespace, backup=VOLUME).apply().wait_rolled_out()
    assert "fails" not in namespace.zk("backup", "zoo")
    assert "BackupFailed" not in namespace.kubectl("get", "events")
    moment = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
    namespace.zk("backup", "zoo")
    listing = block("tasks/restore.md", "deploy/zoo-backup").replace("volume/backups", "volume" + VOLUME["destinationPath"])
    assert f"ensemble {namespace.name}/zoo, uid " in namespace.kubectl(*listing.split()[1:])
    assert "claimName: backups" in namespace.zk("restore", "zoo", "--time", moment, "--clone", "copy")
    zoo.apply(backup={"destinationPath": "/other", "volume": {"claimName": "bakups"}})
    assert 'persistentvolumeclaim "bakups" not found' in namespace.zk("drill", "zoo", "--timeout=30", code=1)
    assert {row["name"]: row["state"] for row in zoo.status()["requests"]} == {"backup": "Done", "drill": "Waiting"}


@pytest.mark.oldest
def test_the_chart_backs_up_to_a_volume_and_a_file_is_restored(namespace, tmp_path):
    kubectl("label", "namespace", namespace.name, "pod-security.kubernetes.io/enforce=restricted")
    release, authority = Release(namespace, f"watchNamespaces={{{namespace.name}}}"), Authority(tmp_path)
    release.put(CHART)
    try:
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "128Mi"}}}
        namespace.apply(
            {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": claim},
            secret("tls", authority.secret(authority.issue("zoo"))),
        )
        zoo = ZkEnsemble(namespace, replicas=1, backup=VOLUME, tls={"quorum": {"secretName": "tls"}}, backupAgent=AGENT).apply()
        from_file = ZkEnsemble(namespace, "from-file", bootstrap={"file": True}).apply()
        with client(zoo.wait_rolled_out().address()) as zk:
            zk.create("/kept", b"here")
        assert "is verified" in namespace.zk("backup", "zoo")
        (pod,) = namespace.list("pods", "-l", "zkensemble.dev/agent=zoo-backup").values()
        assert AGENT["annotations"].items() <= pod["metadata"]["annotations"].items() and AGENT["env"][0] in pod["spec"]["containers"][0]["env"]
        assert all(pod["spec"][field] == AGENT[field] for field in ("affinity", "priorityClassName"))
        assert "/zoo, uid " in namespace.zk("backups")
        assert "/zoo, uid " in namespace.kubectl("exec", pod["metadata"]["name"], "--", "zk-operator", "drill", "--from", "/var/lib/zk-agent/volume/zk")
        from_volume = ZkEnsemble(namespace, "from-volume", replicas=1, bootstrap={"backup": {"source": VOLUME | {"serverName": "zoo"}}}).apply()
        file, half = tmp_path / "my export", tmp_path / "half"
        namespace.zk("export", "zoo", file)
        half.write_bytes(file.read_bytes()[:100])
        assert "exists" in namespace.zk("export", "zoo", file, code=1)
        assert "waits for no file" in namespace.zk("restore", "zoo", file, code=1)
        assert "no whole" in namespace.zk("restore", "from-file", half, code=1)
        namespace.zk("restore", "from-file", file)
        for copy in (from_file, from_volume):
            assert copy.wait_rolled_out().digest()[1] == zoo.digest()[1]
            assert {copy.served_by(pod, "/kept") for pod in copy.pods()} == {b"here"}
            assert b"zoo-headless" not in copy.served_by(copy.leader(), "/zookeeper/config")
        zoo.apply(backup=None)
        wait_until(lambda: not namespace.list("pods", "-l", "zkensemble.dev/agent") and "backup" not in zoo.status(), 60, "the agents are gone", pause_s=0.5)
    finally:
        release.remove()
