"""Members under a limit that the kernel enforces, with a full tree and default settings."""

import contextlib
import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from zkharness import wire
from zkharness.cgroups import Cgroup
from zkharness.clients import assert_no_digest_mismatch
from zkharness.load import Load, faultless
from zkharness.ports import free_port
from zkharness.relay import NarrowLink
from zkharness.servers import OURS, Ensemble, Member, binary

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]
LIMIT_MIB = 256
# A test can put a process into a cgroup only after its start, so the members get its limit as a setting.
SETTINGS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5, "memory.limitBytes": f"{LIMIT_MIB}Mi", "maxSessionTimeout": 600_000}


@contextlib.contextmanager
def limited(*members: Member) -> Iterator[None]:
    """Starts the members. None may be killed, or come near that."""
    with contextlib.ExitStack() as stack:
        for member in members:
            stack.enter_context(Cgroup("memory", member.launch().pid)).limit_memory(LIMIT_MIB << 20)
        for member in members:
            member.wait_ready(300)
        yield
        for member in (member for member in members if member.process and member.process.returncode is None):
            assert member.alive(), f"{member} was killed"
            print(f"{member}: {member.peak_mib()} MiB")
            assert member.peak_mib() < LIMIT_MIB


def fill(member: Member) -> None:
    """Creates znodes until the leader refuses them."""
    connection = wire.Connection(member.port, 600_000, reply_timeout_s=60)
    for number in range(10**6):
        if connection.call("create", wire.create(f"/ballast-{number}", bytes(100_000))).error:
            return connection.close()
    raise AssertionError("the memory has no limit")


def test_a_member_catches_up_on_many_small_writes_over_a_slow_link(tmp_path: Path) -> None:
    ensemble, load = Ensemble(tmp_path, [OURS] * 3, SETTINGS), Load(binary("zk-load"))
    late, others, links = ensemble[1], ensemble.members[1:], []
    for port in (line.split(":")[1] for line in late.config.read_text().splitlines() if line.startswith(("server.2", "server.3"))):
        links.append(NarrowLink(int(port)))
        late.config.write_text(late.config.read_text().replace(f":{port}:", f":{links[-1].port}:"))
    ensemble.start().stop()

    with limited(*others):
        with limited(late):
            load.run(others, 0, count=1, size=20)
            fill(ensemble.leader())
            assert wire.Connection(late.port).call("sync", wire.string("/")).error == 0
            late.stop()
        faultless(load.run(others, 600, depth=100, size=20, count=350_000), "small writes")
        for link in links:
            link.mbit = 40

        with limited(late):
            assert "mode=DIFF" in late.log_tail(100) and "mode=SNAP" not in late.log.read_text()
            assert_no_digest_mismatch(ensemble.members)
    for link in links:
        link.close()


def ask(url: str) -> tuple[int, str]:
    try:
        with urlopen(url, timeout=100) as answer:
            return answer.status, str(len(json.load(answer)["path_to_session_ids"]))
    except HTTPError as refusal:
        return refusal.code, json.load(refusal)["error"]


def test_reports_and_connections_that_do_not_fit_are_refused(tmp_path: Path) -> None:
    admin_port = free_port()
    member = Member(tmp_path, OURS, settings=SETTINGS | {"admin.enableServer": "true", "admin.serverPort": admin_port})
    with limited(member), contextlib.ExitStack() as stack:
        fill(member)
        watcher = stack.enter_context(contextlib.closing(wire.Connection(member.port, 600_000)))
        for number in range(15_000):
            watcher.call("exists", wire.path_watch(f"/clickhouse-tables-01-events-replicas-r1-queue-queue-{number:010}", True))

        with ThreadPoolExecutor(8) as pool:
            answers = list(pool.map(ask, [f"http://127.0.0.1:{admin_port}/commands/watches_by_path"] * 8))
        assert (200, "15000") in answers
        assert all(status == 200 or (status == 503 and "try again" in text) for status, text in answers)

        connections = 1
        with pytest.raises((wire.Closed, ConnectionError)):
            while connections < 6000:
                stack.enter_context(contextlib.closing(wire.Connection(member.port, 600_000)))
                connections += 1
        assert 2000 < connections <= LIMIT_MIB * 8 and member.word("ruok") == "imok"
    member.kill()
