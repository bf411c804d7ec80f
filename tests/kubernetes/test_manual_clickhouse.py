"""The commands of docs/tutorials/clickhouse.md that need a cluster. A kazoo client stands for ClickHouse."""

import re
from base64 import b64decode

import pytest
from kazoo.security import CREATOR_ALL_ACL
from zkharness.clients import client
from zkharness.kubernetes import host_address
from zkharness.manual import block
from zkharness.reader import Reader
from zkharness.s3 import S3


@pytest.mark.timeout(600)
def test_clickhouse_gets_a_chroot_and_loses_only_the_metadata_of_one_table(operator, namespace, tmp_path):
    with S3(tmp_path, host_address()) as s3:
        reader = Reader(tmp_path, s3, namespace)
        reader.follow("tutorials/clickhouse.md", "1. Create the ensemble")
        assert "/apps/clickhouse" in reader.follow("tutorials/clickhouse.md", "2. Give ClickHouse a chroot")
        reader.follow("tutorials/clickhouse.md", "With ClickHouse's own operator")
        identity = b64decode(namespace.get("secret", "analytics-credentials")["data"]["keeper-identity"]).decode()
        hosts = re.findall("<host>(.*?)</host>", block("tutorials/clickhouse.md", "<node>"))
        assert len(hosts) == 3
        members = ",".join(map(namespace.service_address, hosts))
        with client(f"{members}/apps/clickhouse", auth_data=[("digest", identity)], default_acl=CREATOR_ALL_ACL) as zk:
            zk.create("/tables/01/events/replicas/replica-1", makepath=True)
            # A part of the list of files of BACKUP ... ON CLUSTER.
            zk.create("/tables/01/other", bytes(1 << 20))
            assert "[replica-1]" in reader.follow("tutorials/clickhouse.md", "After a restore of ZooKeeper")
            zk.sync("/tables/01")
            assert zk.get_children("/tables/01") == ["other"]
