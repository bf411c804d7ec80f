"""The commands with which the task pages of the manual begin."""

import re

import pytest
import yaml
from zkharness.clients import client
from zkharness.kubernetes import host_address
from zkharness.manual import block, command
from zkharness.production import zones_and_fast_disks
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.servers import four_letter


@pytest.fixture
def reader(operator, namespace, tmp_path):
    with S3(tmp_path, host_address()) as s3:
        yield Reader(tmp_path, s3, namespace)


@pytest.mark.timeout(900)
def test_the_checklist_leads_to_an_application_behind_the_proxy(reader, namespace):
    # A node has two cores and runs two members, beside the pods of other tests.
    reader.values['cpu: "1"'] = "cpu: 100m"
    with zones_and_fast_disks(namespace):
        assert "[zookeeper]" in reader.follow("tasks/production.md", "Create the production ensemble")
        reader.follow("tutorials/clickhouse.md", "In production")
        login = 'printf "addauth digest $username:$password\\ncreate /a\\n" | zk-cli -server "127.0.0.1:2181$ZOOKEEPER_CHROOT" 2>&1'
        assert "Created /a" in namespace.kubectl("exec", "deployment/application", "-c", "application", "--", "sh", "-c", login)
        ZkEnsemble(namespace, "production").delete()


@pytest.mark.timeout(900)
def test_the_first_commands_of_each_page_work(reader, namespace):
    zoo = ZkEnsemble(namespace).apply().wait()
    assert "3 of 3 voters synced" in reader.follow("tasks/configure.md", "A larger example")
    assert "3 of 3 voters synced" in reader.run(command("troubleshooting/common-problems.md", "zk status").replace("-n prod", f"-n {namespace.name}"))
    assert re.search(f"{namespace.name} +zoo +True", reader.run(command("tasks/upgrade.md", "get zke")))
    assert "/apps/clickhouse" in reader.follow("tasks/chroots.md", "Create a chroot")
    assert "done" in reader.follow("tasks/restart-and-scale.md", "Restart all members")
    assert "cause: " in reader.follow("troubleshooting/incidents.md", "Investigate an incident")
    assert re.search(r"(?s)zoo-2.*No znode differs", reader.follow("troubleshooting/common-problems.md", "Data is corrupt or divergent"))
    assert "patched" in reader.run(block("tasks/security.md", "zookeeper-client"))
    assert len(zoo.restarted()) == 3


def test_each_address_for_solr_and_kafka_leads_to_a_member(operator, namespace):
    solr = yaml.safe_load(block("tasks/applications.md", "SolrCloud"))["spec"]["zookeeperRef"]["connectionInfo"]
    kafka, _, chroot = block("tasks/applications.md", "zookeeper.connect=").strip().partition("=")[2].partition("/")
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        for hosts, root in ((solr["internalConnectionString"], solr["chroot"]), (kafka, f"/{chroot}")):
            zk.create(root)
            for host in hosts.split(","):
                namespace.kubectl("exec", "zoo-0", "--", "zk-cli", "-server", host + root, "create", f"/{host.partition(':')[0]}")
            zk.sync(root)
            assert sorted(zk.get_children(root)) == ["zoo-member-1", "zoo-member-2", "zoo-member-3"]
    member = zoo.pods()["zoo-0"]["status"]["podIP"]
    for word, answer in (("ruok", "imok"), ("mntr", "zk_server_state"), ("conf", "clientPort=2181")):
        assert answer in four_letter(2181, word, 10, member)
