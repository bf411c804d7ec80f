"""Ordinary events in the life of an ensemble on hosts, and how soon clients can write after each."""

import itertools
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from unittest.mock import patch

from hosts import Host, value_of
from kazoo.client import KazooClient
from zkharness.clients import client
from zkharness.clocks import DAY, Clock
from zkharness.places import RELEASES
from zkharness.ports import free_port
from zkharness.relay import Relay, chunks
from zkharness.servers import JAVA, READY_TIMEOUT_S, wait_until
from zkharness.writers import LOST, ROOT, assert_nothing_lost, writing

# ClickHouse's limits. A wait for either one is far longer than any bound here.
SETTINGS = {"tickTime": 2000, "initLimit": 300, "syncLimit": 10}
THREE, FIVE = (1, 2, 3), (1, 2, 3, 4, 5)
# Each outage either ends well within ten ticks, or lasts far longer.
AT_ONCE_S, GIVE_UP_S = 15, 35

AT_ONCE = "serves at once"
WAITS = "waits for an absent voter, or for a command"
PERSON = "needs a person"


class Site:
    """Five hosts. It remembers each acknowledged write, and the longest time until one succeeded."""

    def __init__(self, directory, impl, split):
        self.directory, self.relays = directory, []
        self.ports = {sid: (free_port(), free_port()) for sid in FIVE}
        self.hosts = {sid: Host(directory / f"member-{sid}", impl, sid, self.ports, SETTINGS, split) for sid in FIVE}
        self.acknowledged, self.longest_outage_s = set(), 0.0
        self.numbers = itertools.count()
        self.list_members(THREE)

    def close(self):
        for host in self.hosts.values():
            host.kill()
        for relay in self.relays:
            relay.close()

    def list_members(self, voters, observers=(), at=FIVE, address="127.0.0.1", ports=None):
        """Replaces the server lines in the zoo.cfg of the hosts `at`."""
        ports = self.ports | (ports or {})
        lines = [f"server.{sid}={address}:{ports[sid][0]}:{ports[sid][1]}{':observer' * (sid in observers)}" for sid in (*voters, *observers)]
        for sid in at:
            config = self.hosts[sid].config
            others = [line for line in config.read_text().splitlines() if not line.startswith("server.")]
            config.write_text("\n".join([*others, *lines, ""]))

    def running(self):
        return [host for host in self.hosts.values() if host.alive()]

    def launch(self, *sids):
        for sid in sids:
            self.hosts[sid].launch()

    def stop(self, *sids, how=signal.SIGTERM):
        for sid in sids:
            self.hosts[sid].signal(how)
        for sid in sids:
            self.hosts[sid].process.wait(READY_TIMEOUT_S)

    def kill(self, *sids):
        self.stop(*sids, how=signal.SIGKILL)

    def empty(self, *sids, roots=slice(None)):
        for sid in sids:
            for root in self.hosts[sid].roots[roots]:
                shutil.rmtree(root / "version-2")

    def up(self, *sids):
        """Starts these members, and waits until all that run have a new write."""
        self.launch(*sids)
        self.settle()

    def begin_without_the_third(self):
        for sid in (1, 2):
            self.hosts[sid].initialize()
        self.up(1, 2)

    def settle(self):
        for host in self.running():
            host.wait_ready()
        assert self.write_within(READY_TIMEOUT_S)
        wait_until(lambda: all(self.acknowledged <= host.nodes() for host in self.running()), READY_TIMEOUT_S, "all have each write")

    def leader(self):
        return wait_until(lambda: next((host.sid for host in self.running() if host.mode() == "leader"), None), READY_TIMEOUT_S, "a leader")

    def write_within(self, seconds):
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            if any(host.mode() and self.try_write(host) for host in self.running()):
                return True
            time.sleep(0.05)
        return False

    def try_write(self, host):
        name, zk = f"write-{next(self.numbers)}", KazooClient(host.address)
        try:
            zk.start(timeout=2)
            zk.create_async(f"/{name}", value_of(name)).get(timeout=2)
        except LOST:
            return False
        finally:
            zk.stop()
            zk.close()
        self.acknowledged.add(name)
        return True

    def time_outage(self):
        """Measures the time from now until a write succeeds."""
        began = time.monotonic()
        has_served = self.write_within(GIVE_UP_S)
        self.longest_outage_s = max(self.longest_outage_s, time.monotonic() - began if has_served else float("inf"))

    def time_rejoin(self, sid):
        """Measures the time from now until this member serves."""
        began = time.monotonic()
        self.hosts[sid].wait_ready(GIVE_UP_S)
        self.longest_outage_s = max(self.longest_outage_s, time.monotonic() - began)

    def roll(self, sids, change):
        """Restarts the members in turn, and changes each while it is stopped."""
        for sid in sids:
            self.stop(sid)
            change(sid)
            self.launch(sid)
            self.time_outage()
            self.hosts[sid].wait_ready()

    def load(self, count):
        """Adds that many nodes of 2 kB."""
        with client(self.hosts[self.leader()].address) as zk:
            zk.create("/load", value_of("load"))
            for result in [zk.create_async(f"/load/{number}", bytes(2000)) for number in range(count)]:
                result.get()

    def stall_synchronization(self, sid):
        """The member gets only the first 300 kB from a leader. Returns a function that says whether it has got them."""
        has_stalled = []

        def first_bytes(source):
            count = 0
            for data in chunks(source):
                count += len(data)
                if count > 300_000 and not has_stalled:
                    has_stalled.append(True)
                    # It swallows the rest, and passes the end of the connection on.
                    for _ in chunks(source):
                        pass
                    return
                yield data

        relays = {other: Relay(self.ports[other][0], read=first_bytes) for other in THREE if other != sid}
        self.relays += relays.values()
        self.list_members(THREE, at=[sid], ports={other: (relay.port, self.ports[other][1]) for other, relay in relays.items()})
        return lambda: has_stalled


@dataclass
class Event:
    play: Callable
    outcome: str
    # The writes that the Java server would lose if the members had the same files for another reason. Each wait needs one.
    risk: str
    split: bool
    # False if the event itself deletes all copies of the earlier writes.
    keeps_data: bool


EVENTS = []
EMPTY_VOTER = "The empty member and the absent one may have committed a write that the others lack."
OLDER_VOTER = "The member that went back and the absent one may have committed a write that the third lacks."
UNKNOWN_VOTER = "The absent member may have been a standalone server, or the only one that has kept its disk."
NO_LOGS = "All writes since the last snapshot are gone, and the members would serve without them."


def event(outcome=AT_ONCE, risk="", split=False, keeps_data=True):
    assert bool(risk) == (outcome != AT_ONCE)
    return lambda play: EVENTS.append(Event(play, outcome, risk, split, keeps_data))


def start_and_time(site, *sids):
    site.launch(*sids)
    site.time_outage()


# First starts.
@event(WAITS, UNKNOWN_VOTER)
def first_start_of_two_of_three(site):
    start_and_time(site, 1, 2)


@event()
def first_starts_far_apart(site):
    site.launch(1)
    time.sleep(GIVE_UP_S)
    start_and_time(site, 2, 3)


@event(WAITS, EMPTY_VOTER)
def third_first_starts_after_the_second_has_stopped(site):
    site.begin_without_the_third()
    site.stop(2)
    start_and_time(site, 3)


# Containers without volumes.
@event()
def containers_are_replaced_in_turn(site):
    site.up(*THREE)
    site.roll(THREE, site.empty)


@event()
def two_containers_are_replaced_together(site):
    site.up(*THREE)
    site.stop(1, 2)
    site.empty(1, 2)
    start_and_time(site, 1, 2)


@event(keeps_data=False)
def all_containers_are_replaced_together(site):
    site.up(*THREE)
    site.stop(*THREE)
    site.empty(*THREE)
    start_and_time(site, *THREE)


@event(WAITS, EMPTY_VOTER)
def one_of_only_two_containers_is_replaced(site):
    site.begin_without_the_third()
    site.stop(2)
    site.empty(2)
    start_and_time(site, 2)


@event(PERSON, NO_LOGS, split=True, keeps_data=False)
def all_containers_are_replaced_with_a_volume_only_for_snapshots(site):
    site.up(*THREE)
    site.stop(*THREE)
    site.empty(*THREE, roots=slice(1, 2))
    start_and_time(site, *THREE)


# New disks.
def new_disk_beside(site, members, down):
    site.list_members(members)
    site.up(*members)
    site.stop(*down, 2)
    site.empty(2)
    start_and_time(site, 2)


@event(WAITS, EMPTY_VOTER)
def new_disk_while_another_member_is_down(site):
    new_disk_beside(site, THREE, down=[3])


@event(WAITS, EMPTY_VOTER)
def new_disk_while_two_of_five_are_down(site):
    new_disk_beside(site, FIVE, down=[4, 5])


@event(WAITS, OLDER_VOTER)
def machine_goes_back_to_a_snapshot_while_another_is_down(site):
    site.up(*THREE)
    folder, saved = site.hosts[2].folder, site.directory / "saved"
    site.hosts[2].signal(signal.SIGSTOP)
    shutil.copytree(folder, saved)
    site.hosts[2].signal(signal.SIGCONT)

    site.settle()
    # The leader tells the voters once in a tick how far each has logged.
    time.sleep(2 * SETTINGS["tickTime"] / 1000)
    site.kill(2, 3)
    shutil.rmtree(folder)
    saved.rename(folder)
    start_and_time(site, 2)


def one_new_volume(site, root):
    site.up(*THREE)
    site.stop(1)
    site.empty(1, roots=slice(root, root + 1))
    site.launch(1)
    site.time_rejoin(1)


@event(split=True)
def new_log_disk(site):
    one_new_volume(site, 1)


@event(split=True)
def new_snapshot_disk(site):
    one_new_volume(site, 0)


# Crashes.
def kill_under_writes(site, killed, returning):
    addresses = ",".join(site.hosts[sid].address for sid in returning)
    with writing(addresses, 2, outage=True) as writers:
        site.kill(*killed)
        start_and_time(site, *returning)
    assert_nothing_lost(addresses, [writer.history for writer in writers])
    with client(addresses) as zk:
        zk.delete(ROOT, recursive=True)


@event()
def all_are_killed_under_writes(site):
    site.up(*THREE)
    kill_under_writes(site, THREE, THREE)


@event()
def all_are_killed_and_two_return_of_which_one_lags(site):
    site.up(*THREE)
    site.kill(1)
    site.settle()
    kill_under_writes(site, (2, 3), (1, 2))


@event()
def three_of_five_are_down_and_two_return(site):
    site.list_members(FIVE)
    site.up(*FIVE)
    site.kill(3, 4, 5)
    for _ in range(5):
        time.sleep(1)
        start_and_time(site, 4, 5)
        site.settle()
        site.kill(4, 5)
    start_and_time(site, 4, 5)


def leader_ends_during_a_snapshot(site, is_emptied, how):
    site.up(*THREE)
    leader = site.leader()
    learner = min(set(THREE) - {leader})
    site.kill(learner)
    if is_emptied:
        site.empty(learner)
    site.load(700)
    site.settle()

    has_stalled = site.stall_synchronization(learner)
    site.launch(learner)
    wait_until(has_stalled, READY_TIMEOUT_S, "the snapshot is under way")
    site.hosts[leader].signal(how)
    site.time_outage()


@event()
def leader_is_killed_in_the_snapshot_of_an_emptied_member(site):
    leader_ends_during_a_snapshot(site, True, signal.SIGKILL)


@event()
def leader_is_stopped_in_the_snapshot_of_an_emptied_member(site):
    leader_ends_during_a_snapshot(site, True, signal.SIGTERM)


@event()
def leader_is_killed_in_the_snapshot_of_a_lagging_member(site):
    leader_ends_during_a_snapshot(site, False, signal.SIGKILL)


# Other members, without reconfig.
def standalone_then_three(site):
    site.list_members(())
    site.up(1)
    site.stop(1)
    site.list_members(THREE)


@event()
def growth_from_one_to_three(site):
    standalone_then_three(site)
    start_and_time(site, *THREE)


@event(WAITS, EMPTY_VOTER)
def growth_from_one_to_three_of_which_one_new_member_starts(site):
    standalone_then_three(site)
    start_and_time(site, 1, 2)


@event()
def growth_from_three_to_five_in_turn(site):
    site.up(*THREE)
    site.list_members(FIVE, at=(4, 5))
    site.launch(4, 5)
    leader = site.leader()
    for sid in sorted(THREE, key=lambda sid: sid == leader):
        site.stop(sid)
        site.list_members(FIVE, at=[sid])
        start_and_time(site, sid)


@event(WAITS, EMPTY_VOTER)
def growth_from_three_to_five_at_once_while_an_old_member_is_down(site):
    site.up(*THREE)
    site.stop(*THREE)
    site.list_members(FIVE)
    start_and_time(site, 1, 2, 4, 5)


@event()
def shrink_from_five_to_three(site):
    site.list_members(FIVE)
    site.up(*FIVE)
    site.stop(4, 5)
    site.roll(THREE, lambda sid: site.list_members(THREE, at=[sid]))


@event()
def new_id_replaces_a_dead_member(site):
    site.up(*THREE)
    site.kill(3)
    site.settle()
    site.list_members((1, 2, 4), at=[4])
    site.launch(4)
    site.roll((1, 2), lambda sid: site.list_members((1, 2, 4), at=[sid]))


@event(WAITS, OLDER_VOTER)
def lagging_member_gets_the_id_of_one_that_is_down(site):
    site.up(*THREE)
    site.stop(1)
    site.settle()
    time.sleep(2 * SETTINGS["tickTime"] / 1000)
    site.stop(2)
    (site.hosts[1].data / "myid").write_text("2\n")
    start_and_time(site, 1)


@event()
def new_host_names(site):
    site.up(*THREE)
    site.roll(THREE, lambda sid: site.list_members(THREE, at=[sid], address="localhost"))


@event()
def standalone_directory_joins(site):
    site.list_members((), at=[3])
    site.hosts[3].start()
    with client(site.hosts[3].address) as zk:
        zk.create("/alone", value_of("alone"))
    site.stop(3)

    site.begin_without_the_third()
    site.list_members(THREE)
    site.launch(3)
    site.time_rejoin(3)


def with_an_observer(site):
    site.list_members(THREE, observers=[4])
    site.hosts[4].configure("peerType", "observer")
    site.up(*THREE, 4)


@event()
def observer_is_emptied_while_a_voter_is_down(site):
    with_an_observer(site)
    site.stop(3, 4)
    site.empty(4)
    site.launch(4)
    site.time_rejoin(4)


@event()
def observer_becomes_a_needed_voter(site):
    with_an_observer(site)
    site.stop(*THREE, 4)
    site.list_members((1, 2, 4))
    site.hosts[4].configure("peerType", "participant")
    start_and_time(site, 1, 4)


# Moved files.
def move_beside_a_member_that_is_down(site, how, script):
    site.up(*THREE)
    site.stop(2, 3, how=how)
    subprocess.run(["bash", "-euc", script], cwd=site.hosts[2].directory, check=True)


@event(WAITS, OLDER_VOTER)
def directory_moves_with_tar(site):
    move_beside_a_member_that_is_down(site, signal.SIGTERM, "tar cf data.tar data; rm -r data; tar xf data.tar")
    start_and_time(site, 2)


@event(WAITS, OLDER_VOTER)
def directory_moves_with_its_times_after_a_kill(site):
    move_beside_a_member_that_is_down(site, signal.SIGKILL, "mv data old; cp -a old data; rm -r old")
    start_and_time(site, 2)


@event()
def logs_move_to_their_own_disk_after_a_kill(site):
    move_beside_a_member_that_is_down(site, signal.SIGKILL, "mkdir -p logs/version-2; mv data/version-2/log.* logs/version-2")
    site.hosts[2].configure("dataLogDir", site.hosts[2].directory / "logs")
    start_and_time(site, 2)


@event(PERSON, NO_LOGS, keeps_data=False)
def all_are_reset_by_deleting_only_the_files_of_java(site):
    site.up(*THREE)
    site.stop(*THREE)
    for sid, pattern in itertools.product(THREE, ("log.*", "snapshot.*", "*Epoch")):
        for file in site.hosts[sid].folder.glob(pattern):
            file.unlink()
    start_and_time(site, *THREE)


# Other changes.
@event()
def clocks_go_back_a_day(site):
    site.up(*THREE)
    site.stop(*THREE)
    with patch.dict(os.environ, Clock(site.directory, "all", -DAY).environment):
        start_and_time(site, *THREE)


def roll_from_and_back(site, other):
    own = site.hosts[1].impl

    def install(impl):
        return lambda sid: setattr(site.hosts[sid], "impl", impl)

    for sid in THREE:
        install(other)(sid)
    site.up(*THREE)
    for impl in (own, other, own):
        site.roll(THREE, install(impl))


@event()
def rolling_from_java_and_back(site):
    roll_from_and_back(site, JAVA)


@event()
def rolling_from_the_last_release_and_back(site):
    roll_from_and_back(site, RELEASES[-1])
