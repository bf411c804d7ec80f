"""Records the data directories of the server in ZK_SERVER_BIN in each state. tests/samples/README.md has the command."""

import json
import os
import re
import signal
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from hosts import Host, Hosts, value_of
from kazoo.security import make_digest_acl
from restores import MOVE_AWAY, PUT_BACK
from samples import APPLICATION, CLAIMANT, DIRECTORIES, SHARE_NODES, SUPER, TOKEN, as_operator, ensure_chroot, identity, places, znodes
from zkharness.aliases import Json
from zkharness.clients import client
from zkharness.ports import free_port
from zkharness.records import flip
from zkharness.servers import OURS, wait_until

LIMIT_S = 30


@dataclass
class State:
    # It begins with running members, and returns the znodes that they must serve after the next start.
    reach: Callable[[Hosts], Json]
    size: int = 3
    split: bool = False
    settings: Json = field(default_factory=dict)


def roles(hosts: Hosts) -> tuple[Host, list[Host]]:
    """The leader and the followers."""
    leader = next(member for member in hosts.members if member.mode() == "leader")
    return leader, [member for member in hosts.members if member is not leader]


def wait_for_file(member: Host, pattern: str) -> None:
    wait_until(lambda: [*member.directory.rglob(pattern)], LIMIT_S, f"{member} has {pattern}")


def write_without_the_second(hosts: Hosts) -> Json:
    """Leaves all stopped. Only the last logs of the first and the third have /day2."""
    hosts.stop()
    hosts.start(1, 3)
    hosts.write("day2")
    nodes = znodes(hosts[1])
    hosts.stop(1)
    hosts.stop(3)
    return nodes


def stopped(hosts: Hosts) -> Json:
    nodes = znodes(hosts[1])
    hosts.stop()
    return nodes


def killed(hosts: Hosts) -> Json:
    return znodes(hosts[1])


def fenced(hosts: Hosts) -> Json:
    hosts[1].shell("zk-server fence --reason sample --config zoo.cfg")
    hosts.write("day2")
    return znodes(hosts[2])


def resynced(hosts: Hosts) -> Json:
    _, (follower, _) = roles(hosts)
    follower.shell("zk-server resync --config zoo.cfg")
    wait_for_file(follower, "quarantine-*")
    wait_until(lambda: follower.mode() and not (follower.data / "resync").exists(), LIMIT_S, "the resync is complete")
    return stopped(hosts)


@contextmanager
def without_snapshots(member: Host) -> Iterator[None]:
    """The member takes part in elections, but cannot reach the ports from which data comes. It is killed at the end."""
    config = member.config.read_text()
    quorum_ports_of_others = rf"(?<=server\.[^{member.sid}]=127\.0\.0\.1:)\d+"
    member.config.write_text(re.sub(quorum_ports_of_others, lambda _: str(free_port()), config))
    yield
    member.kill()
    member.config.write_text(config)


def wait_for_quarantine(member: Host) -> None:
    wait_for_file(member, "quarantine-*/**/snapshot.*")
    wait_until(lambda: member.folder.exists() and (member.data / "resync").exists(), LIMIT_S, "its data is aside")


def resyncing(hosts: Hosts) -> Json:
    nodes = znodes(hosts[1])
    _, (follower, _) = roles(hosts)
    hosts.stop(follower.sid)
    with without_snapshots(follower):
        follower.boot()
        wait_for_file(follower, "*.sock")
        follower.shell("zk-server resync --config zoo.cfg")
        wait_for_quarantine(follower)
    return nodes


def installing(hosts: Hosts) -> Json:
    nodes = znodes(hosts[1])
    _, (follower, _) = roles(hosts)
    hosts.stop(follower.sid)
    hosts.run(MOVE_AWAY, follower.sid)

    # The marker exists only for some syncs of the disk, so this looks without a pause.
    marker = follower.folder / "installing"
    follower.launch()
    wait_until(marker.exists, LIMIT_S, "it installs a snapshot", pause_s=0)
    follower.kill()
    assert marker.exists(), "the kill came too late: record this state again"
    return nodes


def kept(hosts: Hosts) -> Json:
    hosts.stop()
    hosts.run(MOVE_AWAY, 2, 3)
    # Two empty members begin only if they are declared new.
    for member in hosts.some(2, 3):
        member.initialize()

    # The first member joins only a leader whose epoch is above its own.
    for _ in range(3):
        hosts.stop()
        hosts.start(2, 3)
    hosts.write("other")
    hosts.start(1)
    wait_for_file(hosts[1], "kept-*")
    return stopped(hosts)


def cut(hosts: Hosts) -> Json:
    leader, followers = roles(hosts)
    with client(leader.address) as zk:
        for member in followers:
            member.signal(signal.SIGSTOP)
        zk.create_async("/only-here")
        wait_until(lambda: any(b"/only-here" in log.read_bytes() for log in leader.log_folder.glob("log.*")), LIMIT_S, "the leader logs it")
        hosts.kill()

    hosts.start(*(member.sid for member in followers))
    hosts.start(leader.sid)
    wait_for_file(leader, "cut[.-]*")
    return stopped(hosts)


def lost_log(hosts: Hosts) -> Json:
    nodes = write_without_the_second(hosts)
    hosts[1].delete_last_log()
    hosts[1].boot()
    wait_until(lambda: hosts[1].facts()["data_error"], LIMIT_S, "it finds the damage")
    return nodes


def flipped_bit(hosts: Hosts) -> Json:
    nodes = write_without_the_second(hosts)
    flip(hosts[1], value_of("day2"))
    hosts[1].boot()
    wait_until(lambda: hosts[1].facts()["data_error"], LIMIT_S, "it finds the damage")
    return nodes


def damaged_and_resyncing(hosts: Hosts) -> Json:
    nodes = write_without_the_second(hosts)
    first = hosts[1]
    for snapshot in first.folder.glob("snapshot.*"):
        snapshot.write_bytes(b"damaged")
    for log in first.log_folder.glob("log.*"):
        log.unlink()

    with without_snapshots(first):
        for member in hosts.some(3, 1):
            member.boot()
        wait_for_quarantine(first)
    return nodes


def repaired(hosts: Hosts) -> Json:
    """Each member loses another transaction. So none can lead, and they repair their logs from each other."""
    for member in hosts.members:
        hosts.write(f"lost-by-{member.sid}")
    nodes = stopped(hosts)
    for member in hosts.members:
        flip(member, value_of(f"lost-by-{member.sid}"))

    hosts.start()
    assert [*hosts.directory.rglob("damaged[.-]*")], "a member keeps its damaged log"
    hosts.stop()
    return nodes


def trusted(hosts: Hosts) -> Json:
    nodes = stopped(hosts)
    hosts.start()
    hosts.write("given-up")
    hosts.stop()
    for member in hosts.members:
        member.delete_last_log()
        member.shell("zk-server trust zoo.cfg")
    return nodes


def initialized(hosts: Hosts) -> Json:
    """An emptied member was declared new, and has started alone."""
    nodes = stopped(hosts)
    hosts.run(MOVE_AWAY, 1)
    hosts[1].initialize().boot()
    wait_for_file(hosts[1], "consent")
    return nodes


def restored(hosts: Hosts) -> Json:
    """All members get a copy of a running one. The first has started, and waits for the others."""
    nodes = znodes(hosts[1])
    hosts.copy_during_write(1, "meanwhile")
    hosts.stop()
    hosts.run(f"{MOVE_AWAY}; {PUT_BACK}")
    hosts[1].boot()
    time.sleep(1)
    return nodes


def replaced(hosts: Hosts) -> Json:
    """The members make room for a restore in place, and begin anew."""
    hosts.stop()
    for member in hosts.members:
        member.configure("data.restoreId", "sample")
    hosts.start()
    hosts.write("other")
    return stopped(hosts)


def shared(hosts: Hosts) -> Json:
    leader, _ = roles(hosts)
    as_operator(leader, "PUT", "shares", [{"namespace": "shop", "path": "/app", "nodes_max": SHARE_NODES, "bytes_max": None, "limits": {}}])
    return stopped(hosts)


STATES = {
    "stopped": State(stopped),
    "killed": State(killed, split=True),
    "standalone": State(killed, size=1),
    "unsynced": State(stopped, settings={"forceSync": "no"}),
    "dynamic": State(stopped, settings={"reconfigEnabled": "true"}),
    "fenced": State(fenced),
    "resynced": State(resynced),
    "resyncing": State(resyncing, split=True),
    "installing": State(installing),
    "kept": State(kept, split=True),
    "cut": State(cut),
    "lost_log": State(lost_log, split=True),
    "flipped_bit": State(flipped_bit),
    "damaged_and_resyncing": State(damaged_and_resyncing),
    "repaired": State(repaired),
    "trusted": State(trusted),
    "initialized": State(initialized),
    "restored": State(restored),
    "replaced": State(replaced, split=True),
    "shared": State(shared),
}
# What each generation of operators sends, to create the chroot.
CHROOT_FIELDS = {"none": None, "unrecorded": {"owner": APPLICATION}, "recorded": {"identity": identity(APPLICATION), "claimant": CLAIMANT}}


def fill(hosts: Hosts, chroot: str) -> None:
    """Writes znodes of several kinds, so that some are in snapshots and some only in logs. Leaves the members stopped."""
    if fields := CHROOT_FIELDS[chroot]:
        wait_until(lambda: ensure_chroot(hosts[1], fields)["changes"] == 0, LIMIT_S, "the chroot is complete")

    with client(hosts[1].address, auth_data=[("digest", APPLICATION)]) as zk:
        zk.create("/app/private", b"\x00\xff", acl=[make_digest_acl("app", "password", all=True)], makepath=True)
        zk.create("/without-data", None)
        for _ in range(12):
            zk.create("/queue/für-", b"item", sequence=True, makepath=True)
        zk.delete("/queue/für-0000000003")
        zk.set("/queue", b"changed")
    hosts.write("filled")
    hosts.stop()


def as_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    return entry.replace(uid=0, gid=0, uname="", gname="", deep=False)


def record(state: State, chroot: str, directory: Path, archive: Path) -> None:
    settings = {"DigestAuthenticationProvider.superDigest": identity(SUPER), "admin.actsTokenFile": directory / "token", "enforceQuota": "true", "snapCount": 10}
    (directory / "token").write_text(TOKEN)
    with Hosts(directory, OURS, state.size, settings | state.settings, state.split) as hosts:
        sample = {"size": state.size, "split": state.split, "places": places(hosts), "chroot": chroot}
        hosts.start()
        fill(hosts, chroot)

        # From here on, no snapshot covers the transaction that a state damages.
        for member in hosts.members:
            member.configure("snapCount", 100_000)
        hosts.start()
        with client(",".join(member.address for member in hosts.members), timeout=LIMIT_S) as session:
            session.create("/ephemeral", ephemeral=True)
            hosts.write("day1")
            sample["znodes"] = state.reach(hosts)
            hosts.kill()

    (directory / "sample.json").write_text(json.dumps(sample))
    parts = [directory / "sample.json", directory / "token"]
    for member in hosts.members:
        parts += [*member.directory.glob("zoo.cfg*"), *member.roots]
    archive.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(archive, "w:xz") as files:
        for part in parts:
            files.add(part, part.relative_to(directory), filter=as_root)


@pytest.mark.parametrize("name", STATES)
def test_record(name: str) -> None:
    archive = DIRECTORIES / os.environ["SAMPLE_COMMIT"] / f"{name}.tar.xz"
    # The files have this path in them, so it must not name a user.
    with tempfile.TemporaryDirectory(prefix="sample-", dir="/tmp") as directory:
        record(STATES[name], os.environ.get("SAMPLE_CHROOT", "recorded"), Path(directory), archive)
