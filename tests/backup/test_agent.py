"""The agent writes, verifies and restores backups of real members."""

import os
import re
import shutil
import signal
import stat
import tarfile
from datetime import datetime
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from backups import empty, folders, moment, plugin, purge, refusal, restored, write
from zkharness.agents import VOLUME
from zkharness.azure import Azure, signature
from zkharness.certificates import Authority
from zkharness.clients import client, tree_at
from zkharness.clocks import DAY, Clock
from zkharness.cluster_samples import folder_of, objects_of
from zkharness.places import STORING_BUILDS
from zkharness.s3 import S3
from zkharness.servers import JAVA, REPO, Member, wait_until
from zkharness.variants import slow
from zkharness.writers import assert_nothing_lost, writing


@pytest.mark.full
def test_two_agents_lose_nothing_while_each_member_is_killed(zoo, tmp_path):
    with zoo.backups() as agent:
        first = agent.wait("firstRecoverabilityPoint")
        with zoo.backups(), writing(zoo.hosts, 2) as writers:
            for member in zoo.members:
                agent.wait_copied(write(zoo)[0])
                member.kill()
                member.start()
                zoo.wait_ready()
    with zoo.backups(request="now") as agent:
        agent.wait("request")
        assert (agent.report()["firstRecoverabilityPoint"], len(folders(tmp_path))) == (first, 2)
    # The first backup alone has all, and a Java server starts from its files.
    java = Member(tmp_path / "java", JAVA)
    shutil.copytree(folders(tmp_path)[0], java.data / "version-2")
    assert_nothing_lost(java.start().address, [writer.history for writer in writers])
    java.stop()


@pytest.mark.parametrize("purged", [False, slow(True)])
def test_an_agent_goes_on_from_what_another_has_written(zoo, tmp_path, purged):
    """Faults: it reported a failure and paused for up to 20 s. After a purge, it reported a gap that the store did not have."""
    with zoo.backups() as agent:
        first = agent.wait("firstRecoverabilityPoint")
        agent.wait_copied(write(zoo)[0])
        agent.process.send_signal(signal.SIGSTOP)
        with zoo.backups() as other:
            if purged:
                write(zoo, 800)
            other.wait_copied(write(zoo)[0])
        if purged:
            purge(zoo)
        zxid, digest = write(zoo)
        agent.process.send_signal(signal.SIGCONT)
        agent.wait_copied(zxid)
        # A request to a member may time out during the pause.
        assert not re.search(r"backup failed.*(/log\.|no member had)", agent.log.read_text())
        assert (agent.report()["firstRecoverabilityPoint"], len(folders(tmp_path))) == (first, 1)
    assert restored(tmp_path) == digest


def test_a_restore_has_the_digest_of_its_zxid_and_no_old_session(zoo, tmp_path):
    with zoo.backups(VOLUME | {"schedule": "*/2 * * * * *"}) as agent, client(zoo.hosts) as holder:
        points, last = [], agent.wait("lastSuccessfulBackup")
        for _ in range(2):
            points += [write(zoo), write(zoo)]
            last = agent.wait("lastSuccessfulBackup", last.__ne__)
        holder.create("/lock", ephemeral=True)
        locked, _ = write(zoo)
        agent.wait_copied(locked)
    assert [restored(tmp_path, zxid=zxid) for zxid, _ in points] == [digest for _, digest in points]
    with empty(tmp_path) as new, new.agent(restore={"source": VOLUME | {"serverName": "zoo"}, "zxid": locked}), client(new.leader().address) as zk:
        assert not zk.exists("/lock")
        assert zk.last_zxid > int(write(zoo)[0], 16), "clients of the old ensemble can connect"


@pytest.mark.full
def test_a_backup_without_segments_is_restored_with_those_of_the_last_one(zoo, tmp_path):
    """Fault: between its manifest and its first log, a restore lacked transactions that the status had shown."""
    with writing(zoo.hosts, 4), zoo.backups(VOLUME | {"schedule": "* * * * * *"}):
        wait_until(lambda: len(folders(tmp_path)) > 2, 60, "three backups", pause_s=0.2)
    *_, last, newest = folders(tmp_path)
    for file in [*newest.glob("log.*"), *newest.glob("end.*")]:
        file.unlink()
    copied = max(int(mark.name.split(".")[1], 16) for mark in last.glob("end.*"))
    with empty(tmp_path) as new, new.agent(restore={"source": VOLUME | {"serverName": "zoo"}}) as agent:
        assert int(agent.wait("tree")["zxid"], 16) >= copied > int(newest.name.partition("-")[2], 16)


@pytest.mark.parametrize("damage", ["snapshot", "log", "missing", slow("purged")])
def test_a_broken_backup_is_reported_and_replaced(zoo, tmp_path, damage):
    with zoo.backups() as agent:
        first = agent.wait("firstRecoverabilityPoint")
        for _ in range(2):
            agent.wait_copied(write(zoo)[0])
    file = min(folders(tmp_path)[0].glob("snapshot.*" if damage == "snapshot" else "log.*"))
    if damage == "purged":
        write(zoo, 800)
        purge(zoo)
    elif damage == "missing":
        file.unlink()
    else:
        file.write_bytes(file.read_bytes()[:-3] + b"odd")
        assert file.name in refusal(tmp_path, VOLUME)
    with zoo.backups() as agent:
        assert {"purged": "no member had", "missing": "are missing"}.get(damage, file.name) in agent.wait("gap")
        assert agent.report()["firstRecoverabilityPoint"] > first
    assert restored(tmp_path) == zoo.digest()[1]


def test_a_wrong_source_is_refused_with_its_field(zoo, tmp_path):
    with zoo.backups() as agent:
        agent.wait("lastSuccessfulBackup")
    for changes, target, expected in [
        ({"destinationPath": "/empty"}, {}, "source.destinationPath: there is no backup"),
        ({"serverName": "other"}, {}, "source.serverName: this path has no backup of other: correct destinationPath, or name one of zoo"),
        ({"uid": "other"}, {}, "source.uid: no backups have that uid"),
        ({}, {"time": "2001-01-01 00:00:00+02"}, "time: the backups begin at"),
        ({}, {"time": "2999-01-01T00:00:00Z"}, "time: the backups end at"),
        ({}, {"time": "2026-01-01 12:00"}, 'time: "2026-01-01 12:00" is no time with a zone'),
    ]:
        assert refusal(tmp_path, VOLUME | changes, **target).startswith(f"spec.bootstrap.backup.{expected}")
    (folder,) = folders(tmp_path)
    shutil.copytree(folder.parent, folder.parent.with_name("uid-2"))
    assert "uid-1 (last snapshot" in refusal(tmp_path, VOLUME)
    assert "belongs to another ensemble" in refusal(tmp_path, VOLUME | {"uid": "uid-2"})
    (folder / "backup.json").write_text('{"format": 3}')
    assert "it has format 3, and this operator reads 2: upgrade" in refusal(tmp_path, VOLUME | {"uid": "uid-1"})


@pytest.mark.parametrize(("sample", "digest"), [("format-1", "0x25c9abb0a"), ("format-2", "0x7ee37a1aa")])
def test_a_backup_of_each_format_stays_readable(tmp_path, sample, digest):
    shutil.copytree(REPO / "tests/backup" / sample, tmp_path / "volume/zk")
    assert restored(tmp_path) == digest
    assert "ensemble zoo" in plugin("drill", "--from", tmp_path / "volume/zk")


# The first build has no backups.
@pytest.mark.parametrize("commit", STORING_BUILDS[1:])
def test_the_backup_of_each_build_restores_the_tree_that_its_agent_has_verified(tmp_path, commit):
    [verified] = [item["status"]["backup"]["lastVerification"] for item in objects_of(commit) if item["kind"] == "ZkEnsemble"]
    with tarfile.open(folder_of(commit) / "backups.tar.gz") as files:
        files.extractall(tmp_path / "volume", filter="data")
    assert restored(tmp_path, zxid=verified["zxid"]) == verified["digest"]


def test_the_first_record_of_a_spec_gives_a_manifest(tmp_path):
    with tarfile.open(folder_of("05f5d50") / "backups.tar.gz") as files:
        files.extractall(tmp_path, filter="data")
    manifest = plugin("restore", "zoo", "--from", tmp_path / "zk", "--manifest")
    assert "namespace: sample-05f5d50" in manifest and "reclaimPolicy: Delete" in manifest
    assert manifest.startswith("# the namespace sample-05f5d50 needs "), "the file keeps what the terminal showed"


def test_an_agent_goes_on_from_backups_of_format_1(single, tmp_path):
    with single.backups() as agent:
        agent.wait("lastSuccessfulBackup")
        early = write(single)
        agent.wait_copied(early[0])
    (folder,) = folders(tmp_path)
    since = datetime.fromisoformat(folder.name.partition("-")[0]).strftime("%Y-%m-%dT%H:%M:%SZ")
    (folder / "backup.json").write_text(f'{{"format":1,"gap":null,"request":null,"since":"{since}","uid":"uid-1"}}')
    for file in [*folder.glob("end.*"), *folder.glob("check.*"), *folder.glob("link.*"), *folder.parent.glob("index.*")]:
        file.unlink()
    between, at = write(single), moment()
    with single.backups(request="now") as agent:
        agent.wait("request")
        assert agent.wait("firstRecoverabilityPoint", since.__eq__) and not agent.report().get("gap")
    assert [restored(tmp_path, zxid=early[0]), restored(tmp_path, time=at)] == [early[1], between[1]]


def test_the_copy_of_an_agent_in_another_namespace_does_nothing(single, tmp_path):
    """Fault: the copy that Velero makes read the members of the original, and wrote its backups."""
    with single.backups(environment={"ZK_AGENT_NAMESPACE": "copy"}) as agent:
        assert agent.process.wait(20) != 0
    assert "is a copy of an agent in the namespace prod" in agent.log.read_text()
    assert not folders(tmp_path)


def test_members_need_the_token_and_keep_their_data(zoo):
    refused = [(path, body, "x", 401) for path, body in [("log?after=0x0", None), ("position", None), ("chroot", b""), ("seed", b"")]]
    for path, body, token, code in [*refused, ("seed", b"", "token", 409)]:
        with pytest.raises(HTTPError, match=str(code)):
            urlopen(Request(f"http://127.0.0.1:{zoo.admin_ports[0]}/operator/{path}", body, {"Authorization": f"Bearer {token}"}), timeout=10)


@pytest.mark.full
def test_the_two_volumes_of_a_killed_java_server_are_read(tmp_path):
    java = Member(tmp_path / "java", JAVA, settings={"dataLogDir": tmp_path / "logs", "snapCount": 50, "preAllocSize": 64}).start()
    with writing(java.address, 2):
        pass
    before = tree_at(java)
    java.kill()
    # A kill during a snapshot leaves a part of it. The server begins a new log with each snapshot.
    newest = max(int(log.suffix[1:], 16) for log in tmp_path.glob("logs/version-2/log.*"))
    (tmp_path / f"java/data/version-2/snapshot.{newest - 1:x}").write_bytes(b"")
    beyond = tmp_path / f"java/data/version-2/snapshot.{newest + 1000:x}"
    beyond.write_bytes(b"")
    volume = {"number": 0, "claim": "data-old-0", "data_dir": "java/data", "log_dir": "logs", "owner": 0}
    with empty(tmp_path) as new:
        with new.agent(adopt={"volume": volume | {"log_dir": "java/data"}, "install": True}) as agent:
            assert "has no transaction log: correct preset" in agent.wait("problem")
        with new.agent(adopt={"volume": volume, "install": True}) as agent:
            assert beyond.name in agent.wait("problem")
        beyond.unlink()
        with new.agent(adopt={"volume": volume, "install": True}) as agent:
            agent.wait("tree")
            assert tree_at(new.leader()) == before


@pytest.mark.full
def test_s3_with_tls_object_lock_wrong_input_and_an_outage(zoo, tmp_path):
    authority = Authority(tmp_path)
    shutil.copy(authority.trust["pem"], tmp_path / "secrets/endpointCA")
    # The snapshot needs several parts.
    write(zoo, 20, 1_000_000)
    with S3(tmp_path, identity=authority.issue("s3")) as s3:
        store, key = s3.store(endpointCA={"name": "s3", "key": "ca"}), tmp_path / "secrets/s3Credentials.secretAccessKey"
        for wrong, cause in [(s3.store(), "UnknownIssuer"), (store | {"destinationPath": "s3://missing"}, "the bucket does not exist")]:
            with zoo.backups(wrong) as agent:
                assert cause in agent.wait("problem")
        right = key.read_text()
        key.write_text("wrong")
        with zoo.backups(store) as agent:
            assert "spec.backup.s3Credentials: the object store refuses the credentials (SignatureDoesNotMatch)" in agent.wait("problem")
            key.write_text(right)
            first = agent.wait("firstRecoverabilityPoint")
            s3.process.send_signal(signal.SIGSTOP)
            zxid, digest = write(zoo, 20, 1_000_000)
            s3.process.send_signal(signal.SIGCONT)
            agent.wait_copied(zxid)
            assert agent.report()["firstRecoverabilityPoint"] == first
        assert restored(tmp_path, store) == digest
        assert not s3.overwritten()


@pytest.mark.full
def test_azure_with_wrong_input_retention_a_key_and_a_signature(zoo, tmp_path):
    with Azure(tmp_path) as azure:
        for wrong, cause in [({"container": "missing"}, "destinationPath: the bucket does not exist"), ({"value": "d3Jvbmc="}, "azureCredentials: the object store refuses")]:
            with zoo.backups(azure.store(**wrong)) as agent:
                assert f"spec.backup.{cause}" in agent.wait("problem")
        # The snapshot needs several parts.
        write(zoo, 20, 1_000_000)
        # Without a write between them, a later backup gives all that an earlier one does.
        for name in "ab":
            with zoo.backups(azure.store(), request=name, environment=Clock(tmp_path, "agent", -40 * DAY).environment) as agent:
                agent.wait("request", name.__eq__)
        expired = min(name for name in azure.names() if name.endswith("/backup.json")).split("/")[3]
        with zoo.backups(azure.store() | {"retentionPolicy": "30d", "minimumBackups": 1}) as agent:
            wait_until(lambda: not [name for name in azure.names() if expired in name], 60, "the first backup is deleted", pause_s=0.5)
            zxid, digest = write(zoo)
            agent.wait_copied(zxid)
        # The portal shows a signature with the question mark.
        assert restored(tmp_path, azure.store(field="storageSasToken", value=f"?{signature()}")) == digest


def test_other_users_cannot_read_the_backups_on_a_volume(single, tmp_path):
    folder = tmp_path / "volume/zk/zoo"
    inherited = os.umask(0o022)
    try:
        # An earlier agent has left this folder open.
        folder.mkdir(parents=True)
        with single.backups() as agent:
            agent.wait_copied(write(single)[0])
    finally:
        os.umask(inherited)
    assert list(folder.rglob("snapshot.*"))
    assert [path for path in (folder, *folder.rglob("*")) if path.stat().st_mode & stat.S_IRWXO] == []
