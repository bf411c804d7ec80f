"""Logs are wrong and have valid checksums, as after `zk-server recover` or a fault of a server. No operator runs."""

import re
import shutil
import struct
import subprocess
import time
from urllib.request import urlopen

import pytest
from zkharness import servers
from zkharness.clients import assert_equal_trees, client
from zkharness.ports import free_port
from zkharness.records import rewrite
from zkharness.servers import JAVA, OURS, Member, wait_until
from zkharness.variants import slow

pytestmark = pytest.mark.skipif(servers.implementation() == JAVA, reason="the Java server serves wrong data")
VALUES = {"/a": b"value-a", "/b": b"value-b", "/c": b"value-c"}


def spoil(member, path):
    rewrite(member, lambda record: record.replace(VALUES[path], VALUES[path].upper()))


def written(make_ensemble, impls=(OURS, OURS, OURS), lagging=()):
    """An ensemble that was killed after it had written VALUES."""
    ensemble = make_ensemble(list(impls))
    ensemble.start()
    for sid in lagging:
        ensemble[sid].kill()
    ensemble.leader()
    with client(ensemble[2].address) as zk:
        for path, value in VALUES.items():
            zk.create(path, value)
    running = [member for member in ensemble.members if member.alive()]
    assert_equal_trees(running)
    for member in running:
        member.kill()
    return ensemble


def served(member):
    member.wait_ready()
    with client(member.address) as zk:
        return {path: zk.get(path)[0] for path in VALUES}


def set_aside(ensemble):
    return [len([*member.data.glob("quarantine-*"), *member.data.glob("kept-*")]) for member in ensemble.members]


def assert_none_serves(members):
    """Their logs report the suspected divergence, and an election takes far less than this pause."""
    wait_until(lambda: any("takes no clients" in member.log_tail() for member in members), 30, "a doubt")
    time.sleep(2)
    assert [member.mode() for member in members] == [None] * len(members)


def test_a_wrong_member_and_one_that_lags_wait_for_the_intact_one(make_ensemble):
    """Fault: the wrong member led, and its log made the second member wrong too."""
    ensemble = written(make_ensemble, lagging=[1])
    spoil(ensemble[3], "/b")
    for sid in (3, 1):
        ensemble[sid].launch()
    assert_none_serves([ensemble[1], ensemble[3]])
    ensemble[2].launch()
    assert [served(member) for member in ensemble.members] == [VALUES] * 3
    assert set_aside(ensemble) == [0, 0, 1]


@pytest.mark.full
def test_two_wrong_logs_repair_a_member_that_lags(make_ensemble):
    """Each write has one intact copy. Fault: no member served, and a person could choose only wrong data."""
    ensemble = written(make_ensemble, lagging=[1])
    spoil(ensemble[2], "/a")
    spoil(ensemble[3], "/c")
    ensemble.start()
    assert [served(member) for member in ensemble.members] == [VALUES] * 3
    assert set_aside(ensemble) == [0, 1, 1]


@pytest.mark.parametrize("impls", ([OURS] * 3, slow([JAVA, OURS, OURS]), slow([JAVA, JAVA, OURS])), ids=("ours", "one-java", "two-java"))
def test_wrong_digests_in_all_logs_stop_no_quorum(make_ensemble, impls):
    """A Java leader can log digests that fit no member. The second member stays down."""
    ensemble = written(make_ensemble, impls)
    for member in ensemble.members:
        rewrite(member, lambda record: record[:-1] + bytes([record[-1] ^ 1]))
    for sid in (1, 3):
        ensemble[sid].launch()
    assert [served(ensemble[sid]) for sid in (1, 3)] == [VALUES] * 2
    assert int(ensemble[3].metrics()["zk_digest_mismatches_count"]) > 0 and set_aside(ensemble) == [0, 0, 0]


def test_three_wrong_members_wait_until_a_person_trusts_one(make_ensemble):
    ensemble = written(make_ensemble)
    for member, path in zip(ensemble.members, VALUES, strict=True):
        spoil(member, path)
        member.launch()
    assert_none_serves(ensemble.members)
    trust = [servers.server_binary(), "trust", "--config", ensemble[1].config]
    subprocess.run(trust, check=True)
    assert [served(member) for member in ensemble.members] == [VALUES | {"/a": b"VALUE-A"}] * 3
    assert set_aside(ensemble) == [0, 1, 1]
    assert "in no doubt" in subprocess.run(trust, capture_output=True, text=True).stderr


def alone_with_a_wrong_log(tmp_path, is_voter):
    lines = [f"server.1=127.0.0.1:{free_port()}:{free_port()}", "standaloneEnabled=false"] if is_voter else []
    member = Member(tmp_path, OURS, 1, quorum_lines=lines).start()
    with client(member.address) as zk:
        for path, value in VALUES.items():
            zk.create(path, value)
    member.kill()
    spoil(member, "/b")
    return member


@pytest.mark.parametrize("is_voter", (False, True), ids=("standalone", "only-voter"))
def test_a_single_server_whose_digests_contradict_its_data_waits_for_trust(tmp_path, is_voter):
    """Fault: it counted the mismatches, and served the wrong value."""
    member = alone_with_a_wrong_log(tmp_path, is_voter).launch()
    assert_none_serves([member])
    assert member.stop() == 0
    member.log.unlink()
    assert_none_serves([member.launch()])
    status = subprocess.run([servers.server_binary(), "status", member.config], capture_output=True, text=True)
    assert f"`zk-server trust --config {member.config}`" in status.stderr and "`zk-server trust`" in member.log_tail()

    subprocess.run([servers.server_binary(), "trust", "--config", member.config], check=True)
    assert served(member) == VALUES | {"/b": b"VALUE-B"}
    member.kill()
    assert served(member.launch()) == VALUES | {"/b": b"VALUE-B"}
    member.stop()


def test_a_single_server_without_digests_compares_nothing(tmp_path):
    member = alone_with_a_wrong_log(tmp_path, False)
    member.write_config({"digest.enabled": "false"}, ())
    assert served(member.launch()) == VALUES | {"/b": b"VALUE-B"}
    member.stop()


def test_an_ephemeral_node_without_a_session_is_deleted_at_each_member(make_ensemble):
    """Fault: it stayed for ever, so its application could not register again."""
    ensemble = make_ensemble([OURS] * 3)
    ensemble.start()
    with client(ensemble.hosts) as zk:
        zk.create("/registered", ephemeral=True)
        owner = struct.pack(">q", zk.client_id[0])
        assert_equal_trees(ensemble.members)
        for member in ensemble.members:
            member.kill()
    for member in ensemble.members:
        # Only the creation of the session names another one.
        rewrite(member, lambda record: b"\x7f" + record[1:] if record.startswith(owner) and b"/registered" not in record else record)
    ensemble.start()
    with client(ensemble.hosts) as zk:
        wait_until(lambda: not zk.exists("/registered"), 10, "the node's end")
    assert_equal_trees(ensemble.members)
    assert '"/registered"' in ensemble.leader().log_tail()


def recorded_commit(member: Member) -> int:
    return int.from_bytes((member.data / "version-2/promises").read_bytes()[36:44])


@pytest.mark.parametrize(("writes", "is_kept"), [(3, True), (1, True), slow(1, False)])
def test_writes_that_only_a_killed_member_has_raise_an_alarm(make_ensemble, writes, is_kept):
    """Fault: only the start of a session, or a later write, proved a commit. So acknowledged writes went to `cut.ZXID`, without an alarm."""
    ensemble = make_ensemble([OURS] * 3).start()
    ensemble[1].kill()
    ensemble.leader()
    lagging, emptied, intact = ensemble.members
    with client(intact.address) as zk:
        lagging.start()
        zk.create("/shared")
        wait_until(lambda: len({re.search("Zxid: .*", member.word("srvr"))[0] for member in ensemble.members}) == 1, 30, "equal logs")
        lagging.kill()
        records = {path: path.read_bytes() for path in intact.data.glob("version-2/promises*")}
        last = [zk.create(f"/{number}", include_data=True)[1].czxid for number in range(writes)][-1]
        if writes == 1 and is_kept:
            wait_until(lambda: recorded_commit(intact) == last, 10, "the idle member has recorded the commit")
        for member in (intact, emptied):
            member.kill()
    if not is_kept:
        # As after a power cut right after the write.
        for path, record in records.items():
            path.write_bytes(record)
    shutil.rmtree(emptied.data / "version-2")
    for member in (lagging, emptied):
        member.launch()
    wait_until(lambda: "waits for server 3" in emptied.log.read_text(), 30, "the emptied member waits")
    subprocess.run([servers.server_binary(), "trust", "--config", emptied.config], check=True)
    lagging.wait_ready()
    intact.start().stop()
    admin_port = free_port()
    with intact.config.open("a") as config:
        config.write(f"admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={admin_port}\n")
    intact.start()
    with urlopen(f"http://127.0.0.1:{admin_port}/metrics", timeout=10) as answer:
        cut_at = float(re.search(r"^last_cut_timestamp_seconds (\S+)", answer.read().decode(), re.M)[1])
    assert (any(intact.data.glob("kept-*")), time.time() - cut_at < 600) == (is_kept, not is_kept)
