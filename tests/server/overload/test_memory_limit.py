"""Members under a limit that the kernel enforces, with a full tree and default settings."""

import contextlib
import itertools
import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from zkharness import wire
from zkharness.cgroups import Cgroup
from zkharness.clients import assert_no_digest_mismatch
from zkharness.load import Load, faultless
from zkharness.ports import free_port
from zkharness.relay import NarrowLink
from zkharness.servers import OURS, Ensemble, Member, binary, server_binary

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


class Administered:
    """A standalone server with an admin port and a token."""

    def __init__(self, folder: Path) -> None:
        self.port = free_port()
        (folder / "token").write_text("token")
        admin = {"admin.enableServer": "true", "admin.serverPort": self.port, "admin.actsTokenFile": folder / "token", "admin.rateLimiterIntervalInMS": 0}
        self.member = Member(folder, OURS, settings=SETTINGS | admin)

    def request(self, path: str, body: bytes | None = None) -> Request:
        return Request(f"http://127.0.0.1:{self.port}{path}", body, {"Authorization": "Bearer token"})

    def ask(self, path: str, body: bytes | None = None) -> str:
        try:
            with urlopen(self.request(path, body), timeout=100) as answer:
                return answer.read().decode()
        except HTTPError as refusal:
            return refusal.read().decode()

    @contextlib.contextmanager
    def filled(self, batches: Iterator[list[bytes]]) -> Iterator[wire.Connection]:
        """Sends multis of these creates until one is refused. The block may then take no more than a tenth of the limit."""
        with limited(self.member), contextlib.closing(wire.Connection(self.member.port, 600_000, reply_timeout_s=60)) as connection:
            while not json.loads(self.ask("/commands/member"))["memory"]["full"]:
                connection.call("multi", wire.multi(("create", create) for create in next(batches)))
            before = self.member.peak_mib()
            yield connection
            assert self.member.peak_mib() - before < LIMIT_MIB / 10
        self.member.kill()


def with_own_acls() -> Iterator[list[bytes]]:
    """Batches of creates below /acls, each with an ACL that no other znode has."""
    for first in itertools.count(step=100):
        acls = ([(31, "digest", f"user-{number}-{entry}:{'x' * 28}") for entry in range(100)] for number in range(first, first + 100))
        yield [wire.create("/acls/n-", b"", wire.SEQUENTIAL, acl) for acl in acls]


def test_snapshots_of_many_different_acls_are_written_and_checked_in_parts(tmp_path: Path) -> None:
    server = Administered(tmp_path)
    with server.filled(itertools.chain([[wire.create("/acls", b"")]], with_own_acls())) as connection:
        for _ in range(4):
            connection.call("setData", wire.set_data("/", b""))
            assert '"error" : null' in server.ask("/commands/snapshot?streaming=false")
        subprocess.run([server_binary(), "purge", "--config", server.member.config], check=True)
        assert len(list(server.member.log_folder.glob("snapshot.*"))) == 3


def test_du_and_the_status_blame_the_subtree_whose_acls_fill_the_memory(tmp_path: Path) -> None:
    server, first = Administered(tmp_path), [wire.create("/acls", b""), wire.create("/data", bytes(900_000))]
    with server.filled(itertools.chain([first], with_own_acls())):
        assert json.loads(server.ask("/insight", b'"largest_subtree"'))["Ok"]["path"] == "/acls"
        sizes = subprocess.check_output([server_binary(), "du", "/acls", "--config", server.member.config, "-o", "json"])
        counted = json.loads(server.ask("/commands/member"))["memory"]["data_bytes"]
        assert json.loads(sizes)["subtrees"][0]["memory_bytes"] > 0.95 * counted


def test_the_largest_subtree_is_found_among_a_million_top_nodes(tmp_path: Path) -> None:
    server = Administered(tmp_path)
    large, small = wire.create("/large", bytes(10_000)), wire.create("/n-", b"", wire.SEQUENTIAL)
    with server.filled(itertools.chain([[large]], itertools.repeat([small] * 5000))):
        assert json.loads(server.ask("/insight", b'"largest_subtree"'))["Ok"]["path"] == "/large"


def test_a_dump_of_long_ephemeral_paths_that_does_not_fit_is_refused(tmp_path: Path) -> None:
    server = Administered(tmp_path)
    with server.filled(itertools.repeat([wire.create("/" + "e" * 500, b"", wire.EPHEMERAL_SEQUENTIAL)] * 500)):
        assert "raise the memory limit" in server.ask("/commands/dump")


def test_concurrent_uploads_of_a_snapshot_take_their_memory_in_turn(tmp_path: Path) -> None:
    """Each upload fits beside the tree, but all of them together exceed the limit."""
    server, uploads = Administered(tmp_path), 8
    with limited(server.member):
        with contextlib.closing(wire.Connection(server.member.port, 600_000, reply_timeout_s=60)) as connection:
            for number in range(400):
                assert connection.call("create", wire.create(f"/ballast-{number}", bytes(100_000))).error == 0
        with urlopen(server.request("/commands/snapshot?streaming=true"), timeout=100) as answer:
            snapshot = answer.read()

        with ThreadPoolExecutor(uploads) as pool:
            answers = list(pool.map(lambda _: server.ask("/commands/restore", snapshot), range(uploads)))
        assert [json.loads(answer)["error"] for answer in answers] == [None] * uploads
    server.member.kill()


def test_sessions_that_clients_leave_open_are_bounded(tmp_path: Path) -> None:
    member = Member(tmp_path, OURS, settings=SETTINGS | {"memory.limitBytes": "64Mi"}).start()
    first, sessions = wire.Connection(member.port, 600_000), 1
    with pytest.raises((wire.Closed, ConnectionError)):
        while sessions < 10_000:
            wire.Connection(member.port, 600_000).socket.close()
            sessions += 1
    assert sessions == 64 * 1024 // 8 and "fill their share of the memory limit" in member.log_tail()

    resumed = wire.Connection(member.port, 600_000, first.session, first.password)
    assert resumed.call("closeSession", b"").error == 0
    assert wire.Connection(member.port, 600_000).call("exists", wire.path_watch("/")).error == 0
    member.kill()
