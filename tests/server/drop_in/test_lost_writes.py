"""With default settings, only evidence or a person gives up an acknowledged write, and a person's decision holds."""

import re
import shutil
import signal
import socket
import subprocess
import time

import pytest
from hosts import INIT_LIMIT_S, Hosts, value_of
from restores import BACK_UP, MOVE_AWAY, PUT_BACK, RESTORE
from zkharness.clients import client
from zkharness.servers import OURS, READY_TIMEOUT_S, server_binary, wait_until

MOVE_DISK = 'mv "$DIR/version-2" "$DIR/old-disk" && cp -a "$DIR/old-disk" "$DIR/version-2"'


@pytest.fixture
def hosts(tmp_path):
    with Hosts(tmp_path, OURS) as three:
        yield three


@pytest.fixture
def split_hosts(tmp_path):
    with Hosts(tmp_path, OURS, split=True) as three:
        yield three


def boot(hosts, *sids):
    for member in hosts.some(*sids):
        member.boot()


def assert_no_service(hosts):
    """Waits for longer than any limit of the members."""
    time.sleep(1.5 * INIT_LIMIT_S)
    assert not any(member.mode() for member in hosts.running())


def status_of(member):
    done = subprocess.run([server_binary(), "status", "--config", member.config], capture_output=True, text=True)
    assert done.returncode == 1, done
    return done.stderr


def trust(member):
    wait_until(lambda: member.asks_for() == "trust", READY_TIMEOUT_S, f"{member} names the command")
    member.shell("zk-server trust zoo.cfg")


def only_copies_of(member, name):
    """The files with this znode in the directories that only a person deletes."""
    kept = (file for root in member.roots for file in root.glob("kept-*/*"))
    return [file for file in kept if value_of(name) in file.read_bytes()]


def write_without_the_first(hosts, name):
    """Leaves all members stopped. Each has /old, and only 2 and 3 have this znode."""
    hosts.start()
    hosts.write("old")
    hosts.stop(1)
    hosts.wait_ready(2, 3)
    hosts.write(name)
    hosts.stop()


def mount(member, directory):
    shutil.rmtree(member.roots[1])
    (member.directory / directory).rename(member.roots[1])


def unmount(member):
    member.roots[1].rename(member.directory / "volume")
    member.roots[1].mkdir()


def test_an_emptied_member_waits_for_the_absent_voter_and_each_member_says_so(hosts):
    write_without_the_first(hosts, "new")
    hosts.run(MOVE_AWAY, 2)
    boot(hosts, 1, 2)

    assert_no_service(hosts)
    for member in hosts.running():
        for text in (status_of(member), member.said()):
            assert "waits for server 3, which may have writes after 0x" in text and "`zk-server trust" in text, text
    assert f"`zk-server trust --config {hosts[2].config}`" in status_of(hosts[2])
    assert "`zk-server trust` on server 2" in status_of(hosts[1])

    hosts.start(3)
    hosts.wait_ready()
    assert all(member.nodes() == {"old", "new"} for member in hosts.members)


@pytest.mark.parametrize("restore", [RESTORE, 'rm "$DIR"/version-2/{log,snapshot}.*; cp "$BACKUP"/{log,snapshot}.* "$DIR/version-2"'], ids=["directory", "files"])
def test_a_restored_majority_waits_for_the_absent_voter(hosts, restore):
    hosts.start()
    hosts.write("old")
    hosts.stop()
    hosts.run(BACK_UP, 1)
    hosts.start()
    hosts.write("new")
    time.sleep(1)  # a directory that is as young as its hard state counts as one copy
    hosts.stop()
    hosts.run(restore, 1, 2)
    boot(hosts, 1, 2)

    assert_no_service(hosts)
    hosts.start(3)
    hosts.wait_ready()
    assert all(member.nodes() == {"old", "new"} for member in hosts.members)


def test_a_standalone_server_keeps_its_data_if_the_new_members_start_first(hosts):
    first = hosts[1]
    as_member = first.config.read_text()
    first.config.write_text("".join(line for line in as_member.splitlines(keepends=True) if not line.startswith("server.")))
    hosts.start(1)
    hosts.write("old")
    hosts.stop()
    first.config.write_text(as_member)

    boot(hosts, 2, 3)
    assert_no_service(hosts)
    assert "waits for server 1, which may have data" in status_of(hosts[2])
    hosts.start(1)
    hosts.wait_ready()
    assert all(member.nodes() == {"old"} and not member.alarms() for member in hosts.members)


@pytest.mark.parametrize("autocreate", ["true", "false"])
def test_a_person_begins_a_new_ensemble_without_one_voter(hosts, autocreate):
    for member in hosts.some(1, 2):
        member.configure("db.autocreate", autocreate)
        member.boot()
    for member in hosts.some(1, 2):
        member.shell("zk-server initialize zoo.cfg")

    hosts.wait_ready(1, 2)
    hosts.write("first")
    hosts.start(3)
    assert hosts[3].nodes() == {"first"}


def test_a_reconfig_counts_on_a_new_member_that_has_just_waited(tmp_path):
    """Fault: the leader took the member's question for that of a resync, and refused the change for syncLimit."""
    settings = {"reconfigEnabled": "true", "standaloneEnabled": "false", "skipACL": "yes", "syncLimit": 100}
    with Hosts(tmp_path, OURS, size=2, settings=settings) as hosts:
        [line] = re.findall(r"server\.2=.*", hosts[1].config.read_text())
        hosts[1].shell("sed -i '/^server.2/d' zoo.cfg")
        hosts.start(1)
        hosts[1].signal(signal.SIGSTOP)
        boot(hosts, 2)
        wait_until(lambda: "waits for server 1" in hosts[2].said(), READY_TIMEOUT_S, "the new member asks")
        hosts[1].signal(signal.SIGCONT)
        hosts.wait_ready()

        with client(hosts[1].address) as zk:
            members, _ = zk.reconfig(joining=f"{line};{hosts[2].port}", leaving=None, new_members=None)
        assert b"server.2=" in members


def test_a_reconfig_counts_on_a_restored_voter_that_has_just_started(tmp_path):
    """Fault: the leader took the question at the voter's start for that of a resync too."""
    with Hosts(tmp_path, OURS, settings={"reconfigEnabled": "true", "skipACL": "yes", "syncLimit": 100}) as hosts:
        hosts.start()
        hosts.write("old")
        restarted, leaving = (member for member in hosts.members if member.mode() == "follower")
        hosts.stop(restarted.sid)
        hosts.run(f"{BACK_UP}; {MOVE_AWAY}; {PUT_BACK}", restarted.sid)
        hosts.start(restarted.sid)

        with client(restarted.address) as zk:
            members, _ = zk.reconfig(joining=None, leaving=str(leaving.sid), new_members=None)
        assert f"server.{leaving.sid}=".encode() not in members


def test_an_intact_member_names_those_that_keep_it_from_a_quorum(tmp_path):
    with Hosts(tmp_path, OURS, split=True) as hosts:
        write_without_the_first(hosts, "new")
        unmount(hosts[2])
        boot(hosts, 1, 2)
        wait_until(lambda: "waits for server 3" in status_of(hosts[1]), READY_TIMEOUT_S, "the absent voter")

        hosts.run(MOVE_AWAY, 3)
        hosts[3].configure("db.autocreate", "false")
        boot(hosts, 3)
        wait_until(lambda: "too few voters can vote" in status_of(hosts[1]), READY_TIMEOUT_S, "the members without a vote")


def test_a_link_to_an_absent_volume_is_named(tmp_path):
    with Hosts(tmp_path, OURS, size=1) as hosts:
        hosts[1].folder.symlink_to(tmp_path / "absent")
        hosts[1].boot()
        assert hosts[1].process.wait(READY_TIMEOUT_S) != 0
        assert "mount its volume" in hosts[1].said()


def test_five_voters_need_no_person_for_one_new_disk_beside_an_absent_voter(tmp_path):
    with Hosts(tmp_path, OURS, size=5) as hosts:
        hosts.start()
        hosts.write("old")
        hosts.kill()
        hosts.run(MOVE_AWAY, 2)
        hosts.start(1, 2, 3, 4)
        assert hosts[2].nodes() == {"old"}


def test_a_member_that_returns_after_trust_undoes_no_write(hosts):
    write_without_the_first(hosts, "lost")
    for _ in range(2):
        hosts.start(2, 3)
        hosts.stop()
    hosts.run(MOVE_AWAY, 2)
    boot(hosts, 1, 2)
    trust(hosts[2])
    hosts.wait_ready(1, 2)
    hosts.write("since")

    hosts.stop()
    hosts.start(3, 1, 2)
    assert all(member.nodes() == {"old", "since"} for member in hosts.members)
    wait_until(lambda: "kept_histories" in hosts[3].alarms(), READY_TIMEOUT_S, "the alert for lost writes")
    assert only_copies_of(hosts[3], "lost")


@pytest.mark.parametrize("settings", [{}, {"forceSync": "no"}], ids=["default", "without_fsync"])
def test_a_member_that_returns_to_a_shortened_list_undoes_no_write(tmp_path, settings):
    with Hosts(tmp_path, OURS, size=5, settings=settings) as hosts:
        hosts.start()
        hosts.write("old")
        hosts.stop()
        for _ in range(2):
            hosts.start(3, 4, 5)
            hosts.stop()
        for member in hosts.some(1, 2, 3):
            member.shell("sed -i '/^server.[45]/d' zoo.cfg")
        boot(hosts, 1, 2)
        for member in hosts.some(1, 2):
            wait_until(lambda member=member: "waits for server 3" in member.said(), READY_TIMEOUT_S, "it misses the former voter")
        trust(hosts[2])
        hosts.wait_ready(1, 2)
        hosts.write("since")

        hosts.stop()
        hosts.start(3, 1)
        assert all(member.nodes() == {"old", "since"} for member in hosts.running())


@pytest.mark.parametrize("disk", ["same", "new", "moved"])
def test_a_voter_from_before_the_file_initialize_undoes_no_write(hosts, disk):
    for name in ("old", "older"):
        hosts.start()
        hosts.write(name)
        hosts.stop()
    hosts.run(f'{MOVE_AWAY}; touch "$DIR/initialize"', 1, 2)
    hosts.start(1, 2)
    hosts.write("since")
    hosts.stop()

    hosts.run({"same": "true", "new": 'rm -r "$DIR/version-2"', "moved": MOVE_DISK}[disk], 1)
    boot(hosts, 3, 1)
    assert_no_service(hosts)
    assert disk == "new" or "have different histories" in status_of(hosts[1])
    boot(hosts, 2)
    if disk != "same":
        assert_no_service(hosts)
        assert "have different histories" in status_of(hosts[2])
        trust(hosts[2])
    hosts.wait_ready()
    assert all(member.nodes() == {"since"} for member in hosts.members)
    assert only_copies_of(hosts[3], "older")


def test_a_voter_from_before_the_file_initialize_does_not_win_a_tie(hosts):
    """Fault: both logs ended at the same zxid, so the voter with the highest id won."""
    hosts.start()
    hosts.write("old")
    hosts.stop()
    hosts.run(f'{MOVE_AWAY}; touch "$DIR/initialize"', 1, 2)
    hosts.start(1, 2)
    hosts.write("new")
    # The follower stops first. A handover would make its log longer, and it would win without a wait.
    hosts.stop(1)
    hosts.stop(2)

    hosts.run('rm -r "$DIR/version-2"', 2)
    boot(hosts, 1, 2, 3)
    assert_no_service(hosts)
    trust(hosts[1])
    hosts.wait_ready()
    assert all(member.nodes() == {"new"} for member in hosts.members)


@pytest.mark.parametrize(("remedy", "autocreate"), [("restore", "true"), ("trust", "true"), ("trust", "false")])
def test_emptied_voters_wait_for_an_observer_that_has_the_data(tmp_path, remedy, autocreate):
    with Hosts(tmp_path, OURS, size=4) as hosts:
        for member in hosts.members:
            member.shell("sed -i '/^server.4/s/$/:observer/' zoo.cfg")
        hosts.start()
        hosts.write("old")
        hosts.stop()
        hosts.run(MOVE_AWAY, 1, 2, 3)
        for voter in hosts.some(1, 2, 3):
            voter.configure("db.autocreate", autocreate)
        boot(hosts, 1, 2, 3)

        assert_no_service(hosts)
        assert all("waits for server 4, which may have data" in status_of(voter) for voter in hosts.some(1, 2, 3))
        boot(hosts, 4)
        assert_no_service(hosts)
        assert all("observer 4 has writes that no voter has" in status_of(voter) for voter in hosts.some(1, 2, 3))
        initialized = subprocess.run([server_binary(), "initialize", hosts[1].config], capture_output=True, text=True)
        assert initialized.returncode == 1 and "observer 4 has data" in initialized.stderr, initialized
        if remedy == "trust":
            for voter in hosts.some(1, 2):
                trust(voter)
            hosts.wait_ready()
            assert only_copies_of(hosts[4], "old")
        else:
            hosts.stop()
            hosts.run(BACK_UP, 4)
            hosts.run(f'rm -r "$DIR/version-2"; {PUT_BACK}', 1, 2, 3)
            hosts.start()
            assert all(member.nodes() == {"old"} for member in hosts.members)


def test_a_member_does_not_run_standalone_beside_the_other_voters(hosts):
    hosts.start()
    hosts.write("old")
    hosts.stop()
    hosts[1].shell("sed -i '/^server.[23]/d' zoo.cfg")

    for _ in range(2):
        assert hosts[1].launch().process.wait(READY_TIMEOUT_S) == 2
        assert "standaloneEnabled=false" in hosts[1].said()
    hosts[1].configure("standaloneEnabled", "false")
    hosts.start(1)
    hosts.write("since")

    # The ensemble has only this voter now, so it may run standalone. A copy of another member may only have moved to a new disk.
    time.sleep(1)
    hosts.stop()
    hosts.run(f"{BACK_UP}; {RESTORE}", 2)
    for member in hosts.some(1, 2):
        member.shell("sed -i '/^server\\./d;/^standaloneEnabled/d' zoo.cfg")
    assert hosts[2].launch().process.wait(READY_TIMEOUT_S) == 2
    assert "run `zk-server trust`" in hosts[2].said()
    hosts[2].shell("zk-server trust zoo.cfg")
    for _ in range(2):
        hosts.start(1, 2)
        assert [member.nodes() for member in hosts.some(1, 2)] == [{"old", "since"}, {"old"}]
        hosts.stop()


@pytest.mark.parametrize("others", ["old", "new"])
def test_a_copy_that_has_served_standalone_fills_only_empty_voters(hosts, others):
    """Fault: its log was the longest of the epoch, so it won the election, and undid the writes of two intact members."""
    hosts.start()
    hosts.write("old")
    hosts.stop(1)
    hosts[1].shell("cp zoo.cfg member.cfg; sed -i '/^server\\./d' zoo.cfg; zk-server trust zoo.cfg")
    hosts.start(1)
    for member, names in ((hosts[1], ("solo", "more", "most")), (hosts[2], ("theirs",))):
        with client(member.address) as zk:
            for name in names:
                zk.create(f"/old/{name}")
    hosts.stop()

    hosts[1].shell("cp member.cfg zoo.cfg")
    if others == "old":
        boot(hosts, 2, 1)
        assert_no_service(hosts)
        assert "have different histories" in status_of(hosts[1])
        hosts.stop()
    else:
        hosts.run(MOVE_AWAY, 2, 3)

    for _ in range(2):
        hosts.start()
        with client(hosts[1].address) as zk:
            assert ("theirs" if others == "old" else "most") in zk.get_children("/old")
        assert bool(hosts[1].kept_histories()) == (others == "old")
        hosts.stop()


def test_a_member_keeps_its_files_if_a_restored_leader_cannot_prove_that_it_has_them(hosts):
    hosts.start()
    hosts.write("old")
    hosts.stop(1)
    hosts.wait_ready(2, 3)
    with client(hosts[2].address) as zk:
        zk.create("/old/lost", value_of("lost"))
    hosts.stop()
    hosts.run(MOVE_AWAY, 2)
    boot(hosts, 1, 2)
    trust(hosts[2])
    hosts.wait_ready(1, 2)

    # Short-lived children change the parent as a deletion of the lost znode would.
    with client(hosts[1].address) as zk:
        for _ in range(10):
            zk.create("/old/lock-", ephemeral=True, sequence=True)
    # A start writes a snapshot of all that the log has.
    hosts.stop()
    snapshots = set(hosts[1].folder.glob("snapshot.*"))
    hosts.start(1, 2)
    [download] = wait_until(lambda: set(hosts[1].folder.glob("snapshot.*")) - snapshots, READY_TIMEOUT_S, "a snapshot")
    hosts.stop()
    saved = shutil.copy(download, hosts.directory)
    for member in hosts.some(1, 2):
        shutil.rmtree(member.folder)
        member.folder.mkdir()
        shutil.copy(saved, member.folder)
    boot(hosts, 1, 2)
    for member in hosts.some(1, 2):
        trust(member)
    hosts.wait_ready(1, 2)

    hosts.start(3)
    assert only_copies_of(hosts[3], "lost")


def test_members_without_their_log_volumes_wait_for_the_mount(split_hosts):
    hosts = split_hosts
    hosts.start()
    hosts.write("old")
    hosts.stop(1)
    hosts.wait_ready(2, 3)
    # The second copy of the hard state lags by up to a second. Here it always lacks the last write.
    lagging = {member: (member.folder / "promises-copy").read_bytes() for member in hosts.some(2, 3)}
    hosts.write("new")
    hosts.kill()
    for member, content in lagging.items():
        (member.folder / "promises-copy").write_bytes(content)
        unmount(member)
    boot(hosts)

    assert_no_service(hosts)
    assert "mount the volume" in status_of(hosts[2])
    hosts.kill(2, 3)
    for member in hosts.some(2, 3):
        mount(member, "volume")
    hosts.start(2, 3)
    hosts.wait_ready()
    assert all(member.nodes() == {"old", "new"} for member in hosts.members)


def test_a_log_volume_that_returns_after_trust_is_kept_through_a_resync(split_hosts):
    hosts = split_hosts
    write_without_the_first(hosts, "lost")
    for member in hosts.some(2, 3):
        unmount(member)
    boot(hosts)
    for member in hosts.some(2, 3):
        trust(member)
    hosts.wait_ready()
    hosts.write("since")

    hosts.stop(2)
    mount(hosts[2], "volume")
    hosts.start(2)
    hosts.wait_ready()
    hosts[2].shell("zk-server resync zoo.cfg")
    hosts.wait_ready()
    assert hosts[2].nodes() == {"old", "since"}
    assert only_copies_of(hosts[2], "lost")


def test_a_removed_marker_does_not_overrule_the_refusal_of_a_standalone_server(tmp_path):
    with Hosts(tmp_path, OURS, size=1) as hosts:
        for name in ("old", "new"):
            hosts.start()
            hosts.write(name)
            hosts.stop()
        hosts[1].delete_last_log()
        (hosts[1].folder / "clean").unlink()

        for _ in range(2):
            assert hosts[1].launch().process.wait(READY_TIMEOUT_S) == 3
        trust(hosts[1])
        hosts.start()
        assert hosts[1].nodes() == {"old"}


def test_the_others_serve_if_the_winner_of_an_election_freezes(tmp_path):
    with Hosts(tmp_path, OURS, settings={"initLimit": 3000}) as hosts, socket.create_server(("127.0.0.1", 0)) as silent:
        hosts.start()
        hosts.write("old")
        hosts.kill()
        # For member 1, the quorum port of 3 is as silent as that of a frozen process. So 3 is sure to freeze before it leads.
        config = hosts[1].config
        config.write_text(re.sub(r"(server.3=127.0.0.1):\d+", rf"\1:{silent.getsockname()[1]}", config.read_text()))
        boot(hosts, 3, 1)
        wait_until(lambda: "election finished leader=3" in hosts[1].said(), READY_TIMEOUT_S, "1 follows 3")
        hosts[3].signal(signal.SIGSTOP)

        hosts.start(2)
        assert hosts[2].nodes() == {"old"}


def test_a_volume_of_another_ensemble_replaces_no_data(hosts, tmp_path):
    with Hosts(tmp_path / "staging", OURS) as staging:
        hosts.start()
        hosts.write("production")
        hosts.stop()
        for name in ("one", "two", "three"):
            staging.start()
            staging.write(name)
            staging.stop()
    hosts.run(f'{MOVE_AWAY}; mv "{staging[3].folder}" "$DIR"', 3)

    boot(hosts, 3, 1)
    assert_no_service(hosts)
    assert re.search(r"server 1 has history \w{8} up to .*; server 3 has history \w{8} up to ", status_of(hosts[1]))

    boot(hosts, 2)
    hosts.wait_ready()
    assert all(member.nodes() == {"production"} for member in hosts.members)
    assert only_copies_of(hosts[3], "three")


def test_new_hosts_that_have_passed_a_health_check_wait_for_the_server_with_the_data(hosts):
    for member in hosts.members:
        member.shell("cp zoo.cfg member.cfg; sed -i '/^server\\./d' zoo.cfg")
        hosts.start(member.sid)
        if member.sid == 1:
            hosts.write("old")
        for _ in range(3 * member.sid):
            member.nodes()
        hosts.stop()
        member.shell("cp member.cfg zoo.cfg")

    boot(hosts, 2, 3)
    assert_no_service(hosts)
    hosts.start(1)
    hosts.wait_ready()
    assert all(member.nodes() == {"old"} and not member.alarms() for member in hosts.members)


def test_a_rolling_restart_with_a_shorter_list_gives_no_second_leader(tmp_path):
    with Hosts(tmp_path, OURS, size=5) as hosts:
        hosts.start()
        hosts.write("old")
        for sid in (1, 2):
            hosts.stop(sid)
            hosts[sid].shell("sed -i '/^server.[45]/d' zoo.cfg")
            boot(hosts, sid)

        wait_until(lambda: hosts[1].mode() or hosts[1].asks_for() == "trust", READY_TIMEOUT_S, "member 1 has joined, or waits")
        assert [member.mode() for member in hosts.members].count("leader") == 1
        hosts.write("meanwhile")

        hosts.stop(3, 4, 5)
        hosts[3].shell("sed -i '/^server.[45]/d' zoo.cfg")
        boot(hosts, 3)
        hosts.wait_ready(1, 2, 3)
        assert all(member.nodes() == {"old", "meanwhile"} for member in hosts.running())


def test_voters_that_a_list_has_left_out_return_without_undoing_a_write(hosts):
    hosts.start()
    hosts.write("old")
    # After SIGTERM, 2 and 3 may have committed the leader's handover without 1. Only a person would give that up.
    hosts.kill()
    hosts[1].shell("cp zoo.cfg member.cfg; sed -i '/^server.[23]/d' zoo.cfg; echo standaloneEnabled=false >>zoo.cfg")
    hosts.start(1)
    hosts.write("alone")

    boot(hosts, 2, 3)
    wait_until(lambda: all("To keep the writes of server 1" in member.said() for member in hosts.some(2, 3)), READY_TIMEOUT_S, "both wait")
    hosts.stop(1)
    hosts[1].shell("cp member.cfg zoo.cfg")
    boot(hosts, 1)
    hosts.wait_ready()
    assert all(member.nodes() == {"old", "alone"} and not member.alarms() for member in hosts.members)


def test_a_quorum_that_has_begun_empty_takes_the_data_of_a_voter_that_returns(hosts):
    hosts.start()
    hosts.write("old")
    hosts.stop()
    hosts.run(f'{MOVE_AWAY}; touch "$DIR/initialize"', 1, 2)
    hosts.start(1, 2)
    assert hosts[1].nodes() == set()

    hosts.start(3)
    hosts.wait_ready()
    assert all(member.nodes() == {"old"} and not member.alarms() for member in hosts.members)
