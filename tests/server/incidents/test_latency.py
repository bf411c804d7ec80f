"""The four causes of slow writes, each with real processes, and what is no such cause."""

import contextlib
import re
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from kazoo.exceptions import KazooException
from scene import Scene, login, name
from zkharness.cgroups import Cgroup
from zkharness.disks import SLOW, hanging_disk
from zkharness.load import Load
from zkharness.relay import NarrowLink
from zkharness.servers import OURS, Ensemble, Member, binary, wait_until

pytestmark = [pytest.mark.full, pytest.mark.timeout(400)]
USUAL = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5}


@pytest.fixture
def ensemble(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Ensemble:
    monkeypatch.setenv("LD_PRELOAD", hanging_disk(tmp_path))
    return Ensemble(tmp_path, [OURS] * 3, USUAL)


@contextlib.contextmanager
def writing_at(*members: Member) -> Iterator[None]:
    """An ordinary client at each member, with one write at a time."""

    def write(member: Member) -> None:
        with login(member, "calm") as zk:
            while not stop.wait(0.1):
                with contextlib.suppress(KazooException):
                    zk.set_async("/", b"").wait(5)

    stop, threads = threading.Event(), [threading.Thread(target=write, args=(member,)) for member in members]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()


@contextlib.contextmanager
def loaded(member: Member, **options: object) -> Iterator[None]:
    running = Load(binary("zk-load")).start("run", [member], secs=300, warm=0, until_eof=True, **options)
    try:
        yield
    finally:
        running.finish()


def is_slow(zoo: Scene, member: Member) -> bool:
    (value,) = re.findall(r'^member_problem{.*reason="WritesSlow".*} (\d)', zoo.get(member, "/metrics"), re.M)
    return bool(value == "1")


def causes(zoo: Scene, member: Member) -> list[list[object]]:
    """Waits until the writes at `member` count as slow."""
    began = time.monotonic()
    wait_until(lambda: is_slow(zoo, member), 150, f"{member} is slow", pause_s=2)
    assert time.monotonic() - began > 45
    zoo.text("top", "--interval", "1")
    found: list[list[object]] = zoo.json("top", "--interval", "1")["slow"]["causes"]
    return found


def test_a_slow_disk_is_named_and_the_problem_ends_with_it(stage: Callable[..., Scene], ensemble: Ensemble) -> None:
    zoo = stage(ensemble)
    follower = zoo.followers()[0]
    with writing_at(*zoo.members):
        (follower.directory / SLOW).touch()
        assert causes(zoo, follower) == [["disk", follower.sid]]
        assert f"the disk of {name(follower)} is slow" in zoo.text("top", "--interval", "1")

        (follower.directory / SLOW).unlink()
        wait_until(lambda: not is_slow(zoo, follower), 30, "writes are fast", pause_s=1)


def test_a_slow_link_is_named(stage: Callable[..., Scene], ensemble: Ensemble) -> None:
    far, links = ensemble[1], []
    for line in far.config.read_text().splitlines():
        if line.startswith(("server.2", "server.3")):
            port = line.split(":")[1]
            links.append(NarrowLink(int(port)))
            far.config.write_text(far.config.read_text().replace(f":{port}:", f":{links[-1].port}:"))
    zoo = stage(ensemble, relayed=True)
    assert far in zoo.followers()

    with writing_at(*zoo.members):
        for link in links:
            link.round_trip_s = 0.4
        assert causes(zoo, far) == [["link", far.sid]]
    for link in links:
        link.close()


def test_a_throttled_cpu_is_named(stage: Callable[..., Scene], ensemble: Ensemble) -> None:
    zoo = stage(ensemble)
    follower = zoo.followers()[0]
    with Cgroup("cpu", follower.pid) as group, loaded(follower, sessions=20, depth=20):
        group.limit_cpu(0.02)
        assert causes(zoo, follower) == [["cpu", follower.sid]]
        group.limit_cpu(2)


def test_a_client_that_floods_is_named(stage: Callable[..., Scene], ensemble: Ensemble) -> None:
    zoo = stage(ensemble)
    follower = zoo.followers()[0]
    with writing_at(follower), loaded(follower, sessions=50, depth=4, size=500_000, keys=10, auth="importer:secret"):
        assert causes(zoo, follower) == [["flood", follower.sid]]
        assert zoo.json("top", "--interval", "1")["clients"][0]["identity"] == "digest:importer"


def test_a_burst_snapshots_and_a_rolling_restart_are_no_problem(stage: Callable[..., Scene], tmp_path: Path) -> None:
    zoo = stage(Ensemble(tmp_path, [OURS] * 3, USUAL | {"snapCount": 200}))

    def stay_fast(seconds: int) -> None:
        for _ in range(seconds):
            assert not any(is_slow(zoo, member) for member in zoo.members)
            time.sleep(1)

    with writing_at(*zoo.members):
        with loaded(zoo.members[0], sessions=50, depth=4, size=500_000, keys=10):
            stay_fast(25)
        for member in [*zoo.followers(), zoo.ensemble.leader()]:
            stay_fast(15)
            member.stop()
            member.start()
            zoo.ensemble.wait_ready()
    assert zoo.json("top", "--interval", "1")["slow"] is None
