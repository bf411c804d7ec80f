"""Members have wrong data on their disks. The operator finds, reports and repairs that while clients write."""

import json
import subprocess
import time
from urllib.request import urlopen

import pytest
import yaml
from kazoo.exceptions import NoNodeError
from zkharness import tools
from zkharness.clients import client
from zkharness.ports import free_port
from zkharness.resources import LONG_MEMORY, ZkEnsemble, member_id
from zkharness.servers import REPO, STOP_TIMEOUT_S, wait_until
from zkharness.volumes import Volume
from zkharness.writers import assert_nothing_lost, longest_gap_s, writing

ALERTS = REPO / "charts/zk-operator/files/alerts.yaml"


@pytest.fixture
def firing(operator, tmp_path):
    """A Prometheus that scrapes the operator; answers which alerts fire, and for which ensembles."""
    port = free_port()
    scrape = {"job_name": "zk-operator", "static_configs": [{"targets": [f"127.0.0.1:{operator.port}"]}]}
    settings = {"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "rule_files": [str(ALERTS)], "scrape_configs": [scrape]}
    config = tmp_path / "prometheus.yaml"
    config.write_text(yaml.safe_dump(settings))
    command = [tools.prometheus(), f"--config.file={config}", f"--storage.tsdb.path={tmp_path / 'tsdb'}", f"--web.listen-address=127.0.0.1:{port}"]
    with open(tmp_path / "prometheus.log", "wb") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log)

    def alerts():
        with urlopen(f"http://127.0.0.1:{port}/api/v1/alerts", timeout=5) as answer:
            found = json.load(answer)["data"]["alerts"]
        return {(alert["labels"]["alertname"], alert["labels"].get("ensemble")) for alert in found if alert["state"] == "firing"}

    yield alerts
    process.terminate()
    process.wait(STOP_TIMEOUT_S)


def a_write(address):
    """Returns the zxid from which on something will be lost."""
    with client(address) as zk:
        return zk.create("/lost", b"by one", include_data=True)[1].czxid


def an_end_of_a_session(address):
    """The same, but the lost transaction would have removed a node."""
    with client(address) as zk:
        zk.create("/held", b"", ephemeral=True)
        return zk.create("/last", b"", include_data=True)[1].czxid + 1


def make_divergent(zoo, lose=a_write):
    """A follower that lacks something, without a gap in its log; returns its volume."""
    first = lose(zoo.address())
    zoo.hand_over()
    with client(zoo.address()) as zk:
        zk.create("/later", b"")
    volume = Volume(zoo.namespace, zoo.follower())
    with volume.offline():
        assert volume.drop(first) > 0
    return volume


@pytest.mark.slice
def test_a_member_that_lacks_a_write_is_found_and_takes_over_the_leaders_data(operator, namespace):
    """Risk: a member that differs and goes on serving, because every file of it is in order."""
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY).apply().wait_rolled_out()
    with writing(zoo.address(), 2) as writers:
        volume = make_divergent(zoo)
        zoo.wait_resynced(volume.pod)
    print(f"longest gap of a writer: {longest_gap_s(writers) * 1000:.0f} ms")
    assert {"MembersDivergent", "MemberFenced", "MemberResyncing"} <= set(namespace.reasons("zoo"))
    assert "quarantine" in volume.shell("ls ..") and zoo.served_by(volume.pod, "/lost") == b"by one"
    counted = f'zk_ensemble_resyncs_total{{namespace="{namespace.name}",ensemble="zoo",result="done"}} 1'
    wait_until(lambda: counted in operator.get("/metrics"), 30, counted, pause_s=0.5)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def test_a_node_that_outlived_its_session_at_one_member_is_found(operator, namespace):
    """Risk: a lock that one member says is held, and for ever."""
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY).apply().wait_rolled_out()
    volume = make_divergent(zoo, an_end_of_a_session)
    zoo.wait_resynced(volume.pod)
    assert "MembersDivergent" in namespace.reasons("zoo")
    with pytest.raises(NoNodeError):
        zoo.served_by(volume.pod, "/held")


def test_a_person_decides_about_data_where_the_policy_is_manual_and_is_alerted(operator, namespace, firing):
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY, resync={"policy": "Manual"}).apply().wait_rolled_out()
    volume = make_divergent(zoo)
    member = member_id(volume.pod)
    order = f"kubectl annotate zke zoo --overwrite zkensemble.dev/resync={member}@"
    wait_until(lambda: order in zoo.condition("MembersConsistent")["message"], 90, "the order for a person", pause_s=0.5)
    assert "MemberFenced" not in namespace.reasons("zoo")
    alert = ("MembersDivergent", "zoo")
    wait_until(lambda: alert in firing(), 30, f"{alert} fires", pause_s=0.5)
    zoo.annotate("resync", f"{member}@{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())}")
    zoo.wait_resynced(volume.pod)
    assert zoo.served_by(volume.pod, "/lost") == b"by one"
    wait_until(lambda: alert not in firing(), 30, f"{alert} is over", pause_s=0.5)


@pytest.mark.parametrize(
    "damage",
    [
        pytest.param("echo 0 > acceptedEpoch", id="accepted-below-current", marks=pytest.mark.slice),
        pytest.param("echo 99 > acceptedEpoch; echo 99 > currentEpoch", id="ahead-of-the-log"),
        pytest.param("chmod 0 currentEpoch", id="unreadable"),
        "rm currentEpoch",
        ": > currentEpoch",
    ],
)
def test_an_epoch_file_that_is_not_what_it_should_be_is_told_of_and_written_anew(operator, namespace, damage):
    """Risk: a file that is not read until the next start, which then fails or votes as if it had forgotten."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    pod = zoo.follower()
    with writing(zoo.address(), 1) as writers:
        Volume(namespace, pod).shell(damage)
        message = zoo.wait_reason("EpochFilesHealthy", "EpochFileUnhealthy", timeout_s=30)
        assert f"member {member_id(pod)}: " in message, message
        wait_until(lambda: zoo.condition("EpochFilesHealthy")["status"] == "True", 120, "epoch files in order", pause_s=0.5)
        zoo.wait_rolled_out()
    assert "EpochFileUnhealthy" in namespace.reasons("zoo")
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@pytest.mark.parametrize("damage", ["echo 0 > acceptedEpoch", "rm acceptedEpoch currentEpoch"])
def test_a_member_starts_with_epoch_files_that_its_log_proves_wrong(operator, namespace, damage):
    """Risk: a member that trusts the files could promise an epoch twice, and one that refuses them stays down without need."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    with writing(zoo.address(), 1) as writers:
        zoo.hand_over()
        volume = Volume(namespace, zoo.follower())
        with volume.offline():
            volume.shell(damage)
        zoo.wait_rolled_out()
    epoch = str(zoo.status()["epoch"])
    assert volume.shell("cat acceptedEpoch; echo; cat currentEpoch").split() == [epoch, epoch]
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def test_epoch_files_that_cannot_be_written_keep_their_member_out_until_they_can(operator, namespace):
    """Risk: a member that takes part in an epoch which it will have forgotten after a restart."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    volume = Volume(namespace, zoo.follower())
    with writing(zoo.address(), 1) as writers:
        volume.shell("chattr +i acceptedEpoch currentEpoch")
        before = zoo.status()["epoch"]
        namespace.kubectl("delete", "pod", zoo.leader())
        wait_until(lambda: (zoo.status().get("epoch") or 0) > before and zoo.status()["synced"] == 2, 60, "an epoch without it", pause_s=0.5)
        volume.shell("chattr -i acceptedEpoch currentEpoch")
        zoo.wait_rolled_out()
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
