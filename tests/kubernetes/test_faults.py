"""Members have wrong data on their disks. The operator finds, reports and repairs that while clients write."""

import contextlib
import re
import time

import pytest
from kazoo.exceptions import NoNodeError
from zkharness.clients import client
from zkharness.divergence import a_write, make_divergent
from zkharness.resources import LONG_MEMORY, ZkEnsemble
from zkharness.runbook import Runbook
from zkharness.servers import wait_until
from zkharness.volumes import NO_CHECK_OF_MEMORY, Volume
from zkharness.writers import assert_nothing_lost, wait_writes, writing


def an_end_of_a_session(address):
    """Returns the zxid of a transaction that removes an ephemeral node."""
    with client(address) as zk:
        zk.create("/held", b"", ephemeral=True)
        return zk.create("/last", b"", include_data=True)[1].czxid + 1


@pytest.mark.slice
def test_a_member_that_lacks_a_write_is_found_and_takes_over_the_leaders_data(operator, namespace, story):
    """Risk: a member that differs and goes on serving, because every file of it is in order."""
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY).apply().wait_rolled_out()
    with writing(zoo.address(), 2) as writers:
        volume = make_divergent(zoo)
        zoo.wait_resynced(volume.pod)
    assert {"MembersDivergent", "MemberFenced", "MemberResyncing"} <= set(namespace.reasons("zoo"))
    assert "quarantine" in volume.shell("ls ..") and zoo.served_by(volume.pod, "/lost") == b"by one"
    assert "zk_ensemble_member_diverged_timestamp_seconds{" in operator.get("/metrics")
    counted = f'zk_ensemble_resyncs_total{{namespace="{namespace.name}",ensemble="zoo",result="done"}} 1'
    wait_until(lambda: counted in operator.get("/metrics"), 30, counted, pause_s=0.5)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    story.reach("divergent-follower", volume.pod)


def test_a_node_that_outlived_its_session_at_one_member_is_found(operator, namespace):
    """Risk: a lock that one member says is held, and for ever."""
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY).apply().wait_rolled_out()
    volume = make_divergent(zoo, an_end_of_a_session)
    zoo.wait_resynced(volume.pod)
    assert "MembersDivergent" in namespace.reasons("zoo")
    with pytest.raises(NoNodeError):
        zoo.served_by(volume.pod, "/held")


def behind_the_service(zoo):
    slices = zoo.namespace.list("endpointslices", "-l", f"kubernetes.io/service-name={zoo.name}").values()
    return sorted({one["targetRef"]["name"] for part in slices for one in part["endpoints"] or [] if one["conditions"]["ready"]})


def test_a_member_that_diverges_leaves_the_service_within_two_seconds_while_another_is_down(operator, namespace):
    """Fault: it served wrong reads until all other members were up, and later its probe took up to 4 s."""
    zoo = ZkEnsemble(namespace, replicas=5, resync={"policy": "Manual"}, config=NO_CHECK_OF_MEMORY).apply().wait_rolled_out()
    leader = zoo.leader()
    wrong, down = (Volume(namespace, pod) for pod in sorted(set(zoo.pods()) - {leader})[:2])
    with down.offline(), client(f"{zoo.pods()[leader]['status']['podIP']}:2181") as zk:
        zk.create("/in-memory-a", b"")
        zoo.served_by(wrong.pod, "/in-memory-a")
        assert wrong.corrupt_memory(b"in-memory-a", b"in-memory-b") > 0
        assert wrong.pod in behind_the_service(zoo)
        written = time.monotonic()
        zk.set("/in-memory-a", b"shows the difference")
        wait_until(lambda: wrong.pod not in behind_the_service(zoo), 30, "the member leaves the Service", pause_s=0.05)
        seconds = time.monotonic() - written
        print(f"{wrong.pod} left the Service after {seconds:.2f} s")
        assert seconds < 2
        assert len(behind_the_service(zoo)) == 3
        zoo.wait_message("MembersConsistent", f"resync zoo {wrong.pod}")


def test_a_fenced_member_resyncs_before_it_serves_again_while_another_is_down(operator, namespace, tmp_path):
    """Fault: the resync waited for the end of the fence, and the member then served its wrong znode for half a minute."""
    zoo = ZkEnsemble(namespace, replicas=5, config=NO_CHECK_OF_MEMORY).apply().wait_rolled_out()
    leader = zoo.leader()
    wrong, down = (Volume(namespace, pod) for pod in sorted(set(zoo.pods()) - {leader})[:2])
    page, section = Runbook(zoo, tmp_path), "One member differs and still serves"
    with down.offline(), client(f"{zoo.pods()[leader]['status']['podIP']}:2181") as zk:
        zk.create("/a", b"a right value")
        zoo.served_by(wrong.pod, "/a")
        wrong.corrupt_memory(b"a right value", b"a wrong value")
        assert zoo.served_by(wrong.pod, "/a") == b"a wrong value"
        page.run(section, "zk resync", POD=wrong.pod)
        page.run(section, "zk fence", POD=wrong.pod)
        wait_until(lambda: [row["state"] for row in zoo.status().get("requests", [])] == ["Done"] * 2, 90, "both requests are done", pause_s=0.5)
        wait_until(lambda: wrong.pod not in behind_the_service(zoo), 30, "it is fenced again", pause_s=0.5)
        page.run(section, "zk unfence")
        wait_until(lambda: wrong.pod in behind_the_service(zoo), 60, "it serves", pause_s=0.5)
        assert zoo.served_by(wrong.pod, "/a") == b"a right value"


def test_a_wrong_member_gets_no_clients_and_no_majority_while_the_right_one_is_down(operator, namespace, tmp_path):
    """Fault: it led and sent its tree to a member that lagged. The operator then resynced the last right member."""
    zoo = ZkEnsemble(namespace, config=LONG_MEMORY, resync={"policy": "Manual"}).apply().wait_rolled_out()
    first = a_write(zoo.address())
    zoo.hand_over()
    lagging, right, wrong = (Volume(namespace, pod) for pod in sorted(zoo.pods()))
    with contextlib.ExitStack() as right_is_down:
        with lagging.offline():
            wait_until(lambda: behind_the_service(zoo) == [right.pod, wrong.pod], 60, "two members serve", pause_s=0.5)
            with client(zoo.address()) as zk:
                zk.create("/later", b"by two")
            right_is_down.enter_context(right.offline())
            with wrong.offline():
                assert wrong.drop(first) > 0
        zoo.wait_message("MembersConsistent", "no clients until")
        wait_until(lambda: zoo.pods()[lagging.pod]["status"]["phase"] == "Running", 60, "the lagging member runs", pause_s=0.5)
        # Several elections and reconciles of the operator.
        for _ in range(15):
            assert behind_the_service(zoo) == []
            time.sleep(1)
    zoo.wait_message("MembersConsistent", f"resync zoo {wrong.pod}")
    wait_until(lambda: behind_the_service(zoo) == [lagging.pod, right.pod], 60, "the right members serve", pause_s=0.5)
    assert "error: the status calls" in namespace.zk("check", "zoo", wrong.pod, code=1)
    assert re.search(rf"/lost .*\n +{wrong.pod} +missing", namespace.zk("diff", "zoo", code=1))

    zoo.apply(resync={"policy": "Automatic"}).wait_resynced(wrong.pod)
    assert {(zoo.served_by(pod, "/lost"), zoo.served_by(pod, "/later")) for pod in zoo.pods()} == {(b"by one", b"by two")}
    assert "quarantine" not in right.shell("ls ..") and "kept" not in right.shell("ls ..")
    assert re.search(rf"/lost .*\n +{wrong.pod}/quarantine-\S+ +missing", Runbook(zoo, tmp_path).run("MemberDiverged", "--kept", code=1))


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
def test_an_epoch_file_that_is_not_what_it_should_be_is_told_of_and_written_anew(operator, namespace, damage, story):
    """Risk: a file that is not read until the next start, which then fails or votes as if it had forgotten."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    pod = zoo.follower()
    with writing(zoo.address(), 1) as writers:
        Volume(namespace, pod).shell(damage)
        message = zoo.wait_reason("EpochFilesHealthy", "EpochFileUnhealthy", timeout_s=30)
        assert f"{pod}: " in message, message
        wait_until(lambda: zoo.condition("EpochFilesHealthy")["status"] == "True", 120, "epoch files in order", pause_s=0.5)
        zoo.wait_rolled_out()
    assert "EpochFileUnhealthy" in namespace.reasons("zoo")
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
    story.reach("wrong-epoch-file", pod)


@pytest.mark.parametrize("damage", ["echo 0 > acceptedEpoch", "rm acceptedEpoch currentEpoch"])
def test_a_member_starts_with_epoch_files_that_its_log_proves_wrong(operator, namespace, damage):
    """Risk: a member that trusts the files could accept an epoch twice, and one that refuses them stays down without need."""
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
    # One member is no quorum, so writes wait until Kubernetes has replaced the leader's pod.
    with writing(zoo.address(), 1, outage=True) as writers:
        volume.shell("chattr +i acceptedEpoch currentEpoch")
        before = zoo.status()["epoch"]
        namespace.kubectl("delete", "pod", zoo.leader())
        wait_until(lambda: (zoo.status().get("epoch") or 0) > before and zoo.status()["synced"] == 2, 60, "an epoch without it", pause_s=0.5)
        wait_writes(writers)
        assert zoo.status()["synced"] == 2 and not writers[0].expired
        volume.shell("chattr -i acceptedEpoch currentEpoch")
        zoo.wait_rolled_out()
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
