"""What administrators of Java servers do to data directories and processes."""

import os
import re
import shutil
import signal
import socket
import subprocess
import time
from contextlib import ExitStack

import pytest
from zkharness import servers, wire
from zkharness.clients import client
from zkharness.servers import JAVA, OURS, Member, four_letter, server_binary, wait_until


def create(member, path):
    with client(member.address) as zk:
        zk.create(path)


def nodes(member):
    with client(member.address) as zk:
        return sorted(set(zk.get_children("/")) - {"zookeeper"})


def is_usable(member):
    return subprocess.run([server_binary(), "check", member.data]).returncode == 0


def start_after_trust(member):
    assert not is_usable(member) and member.launch().process.wait(30) == 3
    subprocess.run([server_binary(), "trust", "--config", member.config], check=True)
    return member.start()


def start_through(monkeypatch, *prefix):
    plain = servers.command
    monkeypatch.setattr(servers, "command", lambda *arguments: [*prefix, *plain(*arguments)])


@pytest.fixture
def two_days(tmp_path):
    """A stopped member with /day1 and /day2, and the files of a backup that has only /day1."""
    member = Member(tmp_path, OURS, settings={"preAllocSize": 8}).start()
    create(member, "/day1")
    member.stop()
    shutil.copytree(member.data / "version-2", tmp_path / "backup")
    create(member.start(), "/day2")
    member.stop()
    yield member, list((tmp_path / "backup").glob("*.*"))
    member.kill()


def test_a_backup_that_is_restored_in_place_serves_after_trust(two_days):
    member, backup = two_days
    for file in member.data.glob("version-2/*.*"):
        file.unlink()
    for file in backup:
        shutil.copy2(file, member.data / "version-2")
    assert nodes(start_after_trust(member)) == ["day1"]


def test_a_copy_of_a_running_server_that_is_restored_in_place_serves_after_trust(tmp_path):
    """Fault: its record was later than its log, and `cp` kept the identity of the file that it overwrote."""
    member, backup = Member(tmp_path, OURS, settings={"preAllocSize": 8}).start(), tmp_path / "backup"
    folder = member.data / "version-2"
    create(member, "/day1")
    wait_until(lambda: [*folder.glob("snapshot.*")], 30, "a snapshot")
    shutil.copytree(folder, backup)
    create(member, "/day2")
    shutil.copy(folder / "promises", backup)
    member.stop()
    for file in [*folder.glob("log.*"), *folder.glob("snapshot.*")]:
        file.unlink()
    for file in sorted(backup.iterdir()):
        shutil.copy(file, folder)
    assert nodes(start_after_trust(member)) == ["day1"]
    member.stop()


@pytest.mark.parametrize("copied", (False, True))
def test_a_lost_log_is_no_restored_backup(two_days, copied):
    member, _ = two_days
    folder = member.data / "version-2"
    max(folder.glob("log.*")).unlink()
    if copied:
        old = folder.rename(member.data / "old")
        folder.mkdir()
        for file in sorted(old.iterdir()):
            shutil.copy(file, folder)
            time.sleep(0.02)
    assert not is_usable(member) and member.launch().process.wait(30) == 3
    assert "this member has logged" in member.log.read_text() and "`zk-server trust`" in member.log.read_text()


@pytest.mark.full
def test_the_log_of_a_request_that_java_could_not_decode_is_read(tmp_path):
    java = Member(tmp_path, JAVA).start()
    raw = wire.Connection(java.port)
    assert [raw.call("create", body).error for body in (wire.create("/a", b""), b"\0\0", wire.create("/b", b""), b"\0\0")] == [0, -5, 0, -5]
    java.kill()
    ours = Member(tmp_path, OURS)
    assert is_usable(ours)
    create(ours.start(), "/c")
    ours.kill()
    assert "skipped 2 repeated records" in ours.log.read_text() and nodes(ours.start()) == ["a", "b", "c"]
    ours.stop()


def test_myid_and_zoo_cfg_of_windows_powershell_are_read(tmp_path):
    member = Member(tmp_path, OURS, sid=3)
    for file in (member.config, member.data / "myid"):
        file.write_text(file.read_text(), encoding="utf-16", newline="\r\n")
    with client(member.start().address) as zk:
        assert zk.client_id[0] >> 56 == 3
    member.stop()


def test_conf_shows_a_relative_directory_by_its_absolute_path(tmp_path, monkeypatch):
    member = Member(tmp_path, OURS)
    member.config.write_text(f"{member.config.read_text()}dataDir=./data\n")
    start_through(monkeypatch, "env", f"--chdir={tmp_path}")
    assert f"dataDir={tmp_path}/data/version-2\n" in four_letter(member.start().port, "conf")
    member.stop()


@pytest.mark.parametrize("folder", ("data", "data/version-2"))
def test_a_directory_that_is_not_writable_ends_the_start(tmp_path, monkeypatch, folder):
    if os.geteuid() == 0:
        start_through(monkeypatch, "setpriv", "--bounding-set=-dac_override")
    member = Member(tmp_path, OURS)
    (member.data / "version-2").mkdir()
    (tmp_path / folder).chmod(0o555)
    assert member.launch().process.wait(30) == 3
    assert f"{tmp_path / folder} belongs to user {os.geteuid()} with mode 0555" in member.log.read_text()


def test_clients_cannot_take_the_descriptors_that_the_disk_needs(tmp_path, monkeypatch):
    start_through(monkeypatch, "prlimit", "--nofile=50:200")
    member = Member(tmp_path, OURS, settings={"snapCount": 4, "preAllocSize": 8}).start()
    with client(member.address) as zk, ExitStack() as idle:
        for _ in range(300):
            idle.enter_context(socket.create_connection(("127.0.0.1", member.port)))
        for number in range(30):
            zk.create(f"/n{number}")
    assert member.stop() == 0
    assert "open_files=200" in member.log.read_text() and "Too many open files" not in member.log.read_text()


def test_a_pause_and_a_request_that_is_too_large_are_warnings(tmp_path):
    member = Member(tmp_path, OURS, settings={"jvm.pause.sleep.time.ms": 50, "jvm.pause.warn-threshold.ms": 500}).start()
    member.signal(signal.SIGSTOP)
    time.sleep(1)
    member.signal(signal.SIGCONT)
    four_letter(member.port, "\x01\0\0\0")
    for text in ("the process was paused", "exceeds jute.maxbuffer"):
        wait_until(lambda text=text: re.search(f"WARN .*{text}", member.log.read_text()), 30, text)
    assert int(re.search(r"zk_max_jvm_pause_time_ms\t(\d+)", four_letter(member.port, "mntr"))[1]) > 500
    member.stop()
