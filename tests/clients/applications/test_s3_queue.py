"""Two ClickHouse instances share an `S3Queue` table, which records in ZooKeeper who has read which file."""

from collections import Counter
from contextlib import ExitStack, suppress

import pytest
from zkharness.chdb import Chdb, QueryError
from zkharness.s3 import BUCKET, KEYS, S3
from zkharness.servers import wait_until

FILES = 60


@pytest.mark.parametrize("mode", ["ordered", "unordered"])
def test_each_file_is_read_once_through_a_restart_of_the_leader(ensemble, tmp_path, mode):
    with S3(tmp_path) as s3, ExitStack() as stack:
        readers = [stack.enter_context(Chdb(tmp_path / name, ensemble.hosts)) for name in "ab"]
        source = f"'{s3.url}/{BUCKET}/*.csv', '{KEYS['accessKeyId']}', '{KEYS['secretAccessKey']}', 'CSV'"
        settings = f"mode = '{mode}', keeper_path = '/queue', commit_on_select = 1, max_processed_files_before_commit = 5"
        for reader in readers:
            reader.sql("SET stream_like_engine_allow_direct_select = 1")
            reader.sql(f"CREATE TABLE queue (number UInt64) ENGINE = S3Queue({source}) SETTINGS {settings}")
        read = Counter()

        def has_read(count):
            for reader in readers:
                # ClickHouse gives up its session when its member restarts.
                with suppress(QueryError):
                    read.update(reader.sql("SELECT number FROM queue").split())
            return len(read) == count

        for end in (FILES // 2, FILES):
            for number in range(end - FILES // 2, end):
                (s3.objects / f"{number:04}.csv").write_text(f"{number}\n")
            wait_until(lambda end=end: has_read(end), 90, f"{end} files are read", pause_s=0.2)
            leader = ensemble.leader()
            leader.stop()
            leader.start()

        assert has_read(FILES) and set(read.values()) == {1}
