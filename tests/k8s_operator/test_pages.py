"""The commands with which the task pages of the manual begin."""

import pytest
from zkharness.kubernetes import host_address
from zkharness.production import zones_and_fast_disks
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3


@pytest.fixture
def reader(operator, namespace, tmp_path):
    with S3(tmp_path, host_address()) as s3:
        yield Reader(tmp_path, s3, namespace)


@pytest.mark.timeout(900)
def test_the_checklist_leads_to_an_application_behind_the_proxy(reader, namespace):
    # A node has two cores and runs two members, beside the pods of other tests.
    reader.values['cpu: "1"'] = "cpu: 100m"
    with zones_and_fast_disks(namespace):
        assert "[zookeeper]" in reader.follow("Production checklist", "production.md")
        reader.follow("In production", "clickhouse.md")
        login = 'printf "addauth digest $username:$password\\ncreate /a\\n" | zk-cli -server "127.0.0.1:2181$ZOOKEEPER_CHROOT" 2>&1'
        assert "Created /a" in namespace.kubectl("exec", "deployment/application", "-c", "application", "--", "sh", "-c", login)
        ZkEnsemble(namespace, "production").delete()


@pytest.mark.timeout(900)
def test_the_first_commands_of_each_page_work(reader, namespace):
    zoo = ZkEnsemble(namespace).apply().wait()
    for heading, page, printed in [
        ("Ensembles on Kubernetes", "kubernetes.md", "3 of 3 voters synced"),
        ("One chroot for each application", "chroots.md", "/apps/clickhouse"),
        ("Rollouts", "rollouts.md", "done"),
        ("Troubleshooting", "troubleshooting.md", "cause: "),
        ("Divergence and damaged disks", "divergence.md", "No znode differs"),
        ("Security", "security.md", "patched"),
    ]:
        assert printed in reader.follow(heading, page), page
    assert len(zoo.restarted()) == 3
