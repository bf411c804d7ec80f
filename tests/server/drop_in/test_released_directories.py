"""This code opens the directories of the last release in each state, and that release opens ours."""

import json
import re
import signal
import time
from pathlib import Path

import pytest
from hosts import Hosts, manual, value_of
from restores import LIVE, MOVE_AWAY, NEW, OLD, PAUSE_S, PUT_BACK, SNAPSHOT, TWO_LOGS, delete_last_log, put_snapshot, run
from zkharness.clients import client
from zkharness.places import RELEASES
from zkharness.ports import free_port
from zkharness.records import flip
from zkharness.servers import OURS, wait_until

pytestmark = pytest.mark.full
RELEASE = RELEASES[-1]
# The first server makes the state, each later one opens it, and the last one ends it.
each_way = pytest.mark.parametrize("way", [(RELEASE, OURS), (OURS, RELEASE), (RELEASE, OURS, RELEASE)], ids="-".join)


@pytest.fixture(params=(False, True), ids=("one_directory", "dataLogDir"))
def hosts(request, tmp_path, way):
    with Hosts(tmp_path, way[0], split=request.param) as hosts:
        hosts.start()
        hosts.write("day1")
        yield hosts


def switch(hosts, impl):
    hosts.kill()
    for member in hosts.members:
        member.impl = impl


def play(hosts, *steps):
    for step in steps:
        step(hosts)


def assert_none_serves(hosts, *sids):
    for member in hosts.some(*sids):
        member.boot()
    time.sleep(PAUSE_S)
    assert len(hosts.running()) == len(sids) and not any(member.mode() for member in hosts.members)


def assert_both_serve(hosts, nodes, kept=0):
    """The present server serves these nodes and takes a write. So does the other one after it."""
    for name in ("here", "there"):
        for member in hosts.members:
            if not member.alive():
                member.launch()
        hosts.wait_ready()
        hosts.write(name)
        nodes = nodes | {name}
        assert [member.nodes() for member in hosts.members] == [nodes] * 3
        assert sum(len(member.kept_histories()) for member in hosts.members) == kept
        hosts.stop()
        switch(hosts, RELEASE if hosts[1].impl == OURS else OURS)


def write_without_the_second(hosts):
    """Leaves all stopped. The last logs of the others have /day2."""
    hosts.stop()
    hosts.start(1, 3)
    hosts.write("day2")
    # If both stop at once, the follower can log a handover that the leader drops. The first must not have more than the third.
    hosts.stop(1)
    hosts.stop(3)


@each_way
@pytest.mark.parametrize("end", (Hosts.stop, Hosts.kill))
def test_a_healthy_pair_goes_on_without_an_alarm(hosts, way, end):
    for impl in way[1:]:
        end(hosts)
        switch(hosts, impl)
        hosts.start(1, 2)
        hosts.write(impl)
        for member in hosts.some(1, 2):
            assert not member.alarms()
    assert_both_serve(hosts, OLD | set(way[1:]))


@each_way
def test_a_fence_holds(hosts, way):
    hosts[1].shell("zk-server fence --config zoo.cfg")
    for impl in way[1:]:
        switch(hosts, impl)
        hosts[1].boot()
        hosts.start(2, 3)
        hosts.write(impl)
        assert hosts[1].facts()["fenced"] and not hosts[1].mode()
    hosts[1].shell("zk-server unfence --config zoo.cfg")
    assert_both_serve(hosts, OLD | set(way[1:]))


@each_way
@pytest.mark.parametrize("damage", ("lost_log", "flipped_bit"))
def test_a_member_that_asks_for_a_log_repair_still_requires_its_writes(hosts, way, damage):
    write_without_the_second(hosts)
    if damage == "lost_log":
        hosts[1].delete_last_log()
    else:
        flip(hosts[1], value_of("day2"))
    for impl in way:
        switch(hosts, impl)
        assert_none_serves(hosts, 1, 2)
        assert hosts[1].facts()["data_error"]
    assert_both_serve(hosts, NEW)


@each_way
def test_a_member_in_a_resync_still_requires_its_writes(hosts, way):
    write_without_the_second(hosts)
    first, config = hosts[1], hosts[1].config.read_text()
    # It hears of a candidate and quarantines its data, but cannot reach the port from which the data comes.
    first.config.write_text(re.sub(r"(?<=server\.3=127\.0\.0\.1:)\d+", str(free_port()), config))
    for snapshot in first.folder.glob("snapshot.*"):
        snapshot.write_bytes(b"damaged")
    for log in first.log_folder.glob("log.*"):
        log.unlink()
    for member in hosts.some(3, 1):
        member.boot()
    wait_until(lambda: (first.data / "resync").exists() and first.folder.exists() and not [*first.folder.glob("snapshot.*")], 30, "its data is aside")
    hosts.kill()
    first.config.write_text(config)
    for impl in way[1:]:
        switch(hosts, impl)
        assert_none_serves(hosts, 1, 2)
    assert_both_serve(hosts, NEW)


@each_way
def test_a_kept_history_is_still_reported(hosts, way):
    hosts.stop()
    hosts.run(MOVE_AWAY, 2, 3)
    # Two empty members begin only if they are declared new.
    for member in hosts.some(2, 3):
        member.initialize()
    hosts.start(2, 3)
    hosts.write("other")
    hosts.start(1)
    for impl in way[1:]:
        switch(hosts, impl)
        hosts.start()
    assert_both_serve(hosts, {"other"}, kept=1)


@each_way
def test_a_cut_outlives_the_other_server_and_is_discarded_by_its_name(hosts, way):
    leader = next(member for member in hosts.members if member.mode() == "leader")
    others = [member for member in hosts.members if member is not leader]
    with client(leader.address) as zk:
        for member in others:
            member.signal(signal.SIGSTOP)
        zk.create_async("/only-here")
        wait_until(lambda: any(b"/only-here" in log.read_bytes() for log in leader.log_folder.glob("log.*")), 30, "the leader logs it")
        hosts.kill()
    hosts.start(*(member.sid for member in others))
    hosts.start(leader.sid)
    for impl in (*way[1:], OURS):
        switch(hosts, impl)
        hosts.start()
    [cut] = json.loads(leader.shell("zk-server aside --json --config zoo.cfg"))
    files = [file for path in map(Path, cut["paths"]) for file in (path, *path.glob("log.*")) if file.is_file()]
    assert cut["only_copy"] and any(b"/only-here" in file.read_bytes() for file in files), cut
    leader.shell(f"zk-server discard {cut['name']} --config zoo.cfg")
    assert not any(Path(path).exists() for path in cut["paths"])
    assert_both_serve(hosts, OLD)


@pytest.mark.parametrize("way", [(RELEASE, OURS), (OURS, RELEASE, OURS)], ids="-".join)
@pytest.mark.parametrize("then", (OURS, RELEASE))
def test_trust_ends_a_refusal_of_all_members(hosts, way, then):
    play(hosts, *TWO_LOGS, delete_last_log())
    for impl in way:
        switch(hosts, impl)
        assert_none_serves(hosts, 1, 2, 3)
    hosts.stop()
    for member in hosts.members:
        member.shell(manual("^zk-server trust"))
    switch(hosts, then)
    assert_both_serve(hosts, OLD)


@each_way
def test_a_restore_that_waits_for_the_other_voters_goes_on(hosts, way):
    play(hosts, *LIVE, run(MOVE_AWAY), run(PUT_BACK))
    for impl in way:
        switch(hosts, impl)
        assert_none_serves(hosts, 1)
        if impl == OURS:
            assert hosts[1].facts()["data_problem"]["state"] == "unverified"
    assert_both_serve(hosts, OLD)


@pytest.mark.parametrize("way", [(OURS,)], ids="-".join)
@pytest.mark.parametrize("name", ("snapshot", "snapshot.0"))
def test_the_release_reads_a_snapshot_that_was_restored_without_its_zxid(hosts, way, name):
    play(hosts, *SNAPSHOT, put_snapshot(name=name))
    assert_both_serve(hosts, OLD)
