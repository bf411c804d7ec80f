"""A server on a real file system that fills up."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from kazoo.exceptions import SystemZookeeperError
from zkharness.clients import client
from zkharness.servers import OURS, Member, server_binary, wait_until

MIB = 1 << 20


@pytest.fixture
def volume(tmp_path: Path) -> Iterator[Path]:
    """400 MiB, of which 10 MiB are the critical space."""
    if os.geteuid() != 0:
        pytest.skip("mounting a volume needs root")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m", "volume", tmp_path], check=True)
    yield tmp_path
    subprocess.run(["umount", "--lazy", tmp_path], check=True)


def test_old_logs_that_leave_no_room_for_a_snapshot_go_with_the_oldest_one(volume: Path) -> None:
    """Fault: they could go only after that snapshot, so the server refused writes for good."""
    member = Member(volume, OURS).start()
    with client(member.address) as zk:
        for number in range(20):
            zk.create(f"/n{number}", os.urandom(MIB // 2))
        while member.log.read_text().count("snapshot written") < 2:
            zk.set("/n0", os.urandom(MIB // 2))

        # The tree has 10 MiB, so one more snapshot would reach into the critical space.
        (volume / "ballast").write_bytes(bytes(shutil.disk_usage(volume).free - 15 * MIB))
        wait_until(lambda: shutil.disk_usage(volume).free > 40 * MIB, 20, "an old log goes", pause_s=1)
        assert len(list(member.log_folder.glob("snapshot.*"))) >= 2

        wait_until(lambda: "enough space again" in member.log.read_text(), 30, "it takes writes again")
        for _ in range(200):
            value = os.urandom(MIB // 2)
            zk.set("/n0", value)

    member.kill()
    with client(member.start().address) as zk:
        assert zk.get("/n0")[0] == value
    member.kill()


def run(*arguments: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run([server_binary(), *map(str, arguments)], capture_output=True, text=True, check=True)


def test_the_status_says_that_a_leak_is_refused_and_what_takes_the_space(volume: Path) -> None:
    member = Member(volume, OURS).start()
    (volume / "ballast").write_bytes(bytes(280 * MIB))
    with client(member.address) as zk:
        zk.create("/leak")
        with pytest.raises(SystemZookeeperError):
            for _ in range(400):
                zk.create("/leak/", bytes(MIB // 4), sequence=True)

        def warning() -> str:
            return run("status", "--config", member.config).stderr

        wait_until(lambda: "writes that add data are refused" in warning(), 10, "the status says so")
        assert f"the volume of {member.data} has 70 % other files, " in warning()

        zk.delete("/leak", recursive=True)
        wait_until(lambda: not warning(), 20, "the warning ends")
        zk.create("/new", bytes(MIB // 4))
    assert "no space left" not in member.log.read_text()
    member.kill()


def test_cleanup_names_a_corrupt_snapshot(tmp_path: Path) -> None:
    member = Member(tmp_path, OURS, settings={"snapCount": 2}).start()
    with client(member.address) as zk:
        wait_until(lambda: zk.create("/n", sequence=True) and member.log.read_text().count("snapshot written") > 4, 30, "snapshots")
    member.stop()
    newest = max(member.log_folder.glob("snapshot.*"), key=lambda file: int(file.suffix[1:], 16))
    newest.write_bytes(newest.read_bytes().replace(b"/n0", b"/m0"))

    assert f"Not counting this snapshot: {newest}" in run("cleanup", member.data, "-n", 3).stdout
    assert newest.exists() and len(list(member.log_folder.glob("snapshot.*"))) == 4
    assert str(newest) in run("cleanup", member.data, "-n", 10).stdout, "also if no file can go"


def test_large_writes_at_the_limit_fill_no_volume_of_the_logs(volume: Path) -> None:
    """Fault: the last create took the data beyond a third of its volume, and no further snapshot was written."""
    logs = volume / "logs"
    logs.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m", "logs", logs], check=True)
    (volume / "ballast").write_bytes(bytes(293 * MIB))
    member = Member(volume, OURS, settings={"dataLogDir": logs}).start()

    with client(member.address) as zk:
        with pytest.raises(SystemZookeeperError):
            for number in range(100):
                zk.create(f"/n{number}", bytes(1_000_000))
        for _ in range(200):
            zk.set("/n0", bytes(1_000_000))
    assert "no space left" not in member.log.read_text()
    member.kill()
