"""A current ClickHouse uses the extensions of its Keeper, and gets the results that it gets from the Java server."""

import re
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from app_scene import Scene
from drills import Drills
from zkharness import wire
from zkharness.chdb import KEEPER_MAP, Chdb, QueryError
from zkharness.manual import block
from zkharness.places import VERSIONS
from zkharness.servers import JAVA, OURS, Ensemble, Member, wait_until

CREATE = KEEPER_MAP[0]
WIDE, COMPRESSED = "<use_xid_64>true</use_xid_64>", "<use_compression>true</use_compression>"
ANNOUNCED = "Keeper feature flag MULTI_READ: enabled"


def wait_announced(database: Chdb) -> None:
    """ClickHouse writes its log from another thread, so a line can appear after the query has returned."""
    wait_until(lambda: ANNOUNCED in database.log.read_text(), 10, "ClickHouse logs the feature flag")


class TestChdb(Drills):
    """It inserts into a KeeperMap table and reads all of it. With our members, it has 64-bit xids."""

    name = f"chdb-core {VERSIONS['CHDB_VERSION']}"
    connections = 1
    mishaps = ("failed statements",)

    def start(self, scene: Scene) -> None:
        self.database = scene.enter_context(Chdb(scene.directory / "chdb", scene.hosts, WIDE if scene.impl == OURS else ""))
        scene.clients["chdb"], self.acknowledged = self.database.process, set()
        self.database.sql(CREATE)
        scene.repeat("chdb", "statements", self.insert_and_read, 0.2)

    def insert_and_read(self, number: int) -> None:
        self.database.sql(f"INSERT INTO map VALUES ({number}, 'x')")
        self.acknowledged.add(str(number))
        self.database.sql("SELECT max(v) FROM map")

    def check_data(self, scene: Scene) -> None:
        assert self.acknowledged <= set(self.database.sql("SELECT k FROM map").split())
        assert (ANNOUNCED in self.database.log.read_text()) == (scene.impl == OURS)


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Member]:
    member = Member(tmp_path / "ours", OURS).start()
    yield member
    member.stop()


def test_the_keeper_map_workload_takes_at_most_30_requests(server: Member, tmp_path: Path) -> None:
    java = Member(tmp_path / "java", JAVA).start()
    with Chdb(tmp_path / "a", server.address) as ours, Chdb(tmp_path / "b", java.address) as theirs:
        assert ours.keeper_map()[0] == theirs.keeper_map()[0] == ["", "", "499", ""]
        received = [int(member.metrics()["zk_packets_received"]) for member in (server, java)]
    java.stop()
    print(f"requests: {received}")
    assert received[0] <= 30 and received[1] > 1000


def test_a_table_of_more_than_a_packet_is_read_and_dropped_and_a_large_row_fails_alone(server: Member, tmp_path: Path) -> None:
    with Chdb(tmp_path / "chdb", server.address) as database:
        database.sql(CREATE)
        for first in range(0, 30_000, 5_000):
            database.sql(f"INSERT INTO map SELECT number, repeat('x', 100) FROM numbers({first}, 5000)")
        assert database.sql("SELECT sum(length(v)) FROM map") == "3000000"
        with pytest.raises(QueryError, match=r"Bad arguments.*KEEPER_EXCEPTION"):
            database.sql("INSERT INTO map SELECT 1, repeat('xx', 600000)")
        database.sql("DROP TABLE map SYNC")
        assert int(server.metrics()["zk_znode_count"]) < 20
        assert database.log.read_text().count(ANNOUNCED) == 1, "one session"


@pytest.mark.parametrize("settings", [COMPRESSED, COMPRESSED + WIDE])
def test_a_client_that_asks_for_compression_falls_back_at_once(server: Member, tmp_path: Path, settings: str) -> None:
    with Chdb(tmp_path / "chdb", server.address, settings) as database:
        began = time.monotonic()
        database.sql(CREATE)
        assert time.monotonic() - began < 5, "half of operation_timeout_ms"
        wait_announced(database)


def test_the_configuration_of_the_manual_works_in_a_chroot(server: Member, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    section = re.search(r"(?s).*</node>(.*?)</zookeeper>", block("tutorials/clickhouse.md", "<node>"))[1]
    monkeypatch.setenv("ZOOKEEPER_CHROOT", "/app")
    monkeypatch.setenv("ZOOKEEPER_IDENTITY", "clickhouse:secret")
    owner = wire.Connection(server.port)
    owner.call("auth", wire.auth("digest", b"clickhouse:secret"), wire.XID_AUTH)
    owner.call("create", wire.create("/app", b"", entries=((31, "auth", ""),)))
    owner.call("setACL", wire.set_acl("/", ((1, "world", "anyone"),)))
    with Chdb(tmp_path / "chdb", server.address, section) as database:
        assert database.keeper_map()[0][2] == database.keeper_map()[0][2] == "499"
        wait_announced(database)


def test_transactions_and_replicas_work_after_a_restart_of_the_leader_beside_a_voter_that_is_down(make_ensemble: Callable[..., Ensemble], tmp_path: Path) -> None:
    """Fault: the flags vanished, and ClickHouse refused transactions from then on."""
    ensemble = make_ensemble([OURS] * 3).start()
    leader = ensemble.leader()
    down, follower = (member for member in ensemble.members if member is not leader)
    down.kill()
    leader.kill()
    leader.start()
    follower.wait_ready()
    # All processes have the same server id, and would end each other's sessions.
    with Chdb(tmp_path / "a", leader.address, "<sessions_path>/a</sessions_path>") as one, Chdb(tmp_path / "b", follower.address, "<sessions_path>/b</sessions_path>") as other:
        for name, database in (("one", one), ("other", other)):
            database.sql(f"CREATE TABLE t (k UInt64) ENGINE = ReplicatedMergeTree('/tables/t', '{name}') ORDER BY k")
        one.sql("BEGIN TRANSACTION")
        one.sql("COMMIT")
        other.sql("DETACH TABLE t SYNC")
        one.sql("SYSTEM DROP REPLICA 'other' FROM TABLE t")
        one.sql("DROP TABLE t SYNC")
    assert wire.Connection(leader.port).call("getChildren", wire.path_watch("/tables")).decode("getChildren") == []
