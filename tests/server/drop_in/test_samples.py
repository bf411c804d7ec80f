"""What any build has stored in its data directories opens whole, without a person's command."""

import json
import re
from pathlib import Path

import pytest
from kazoo.exceptions import QuotaExceededError
from samples import APPLICATION, CLAIMANT, DIRECTORIES, SHARE_NODES, ensure_chroot, identity, unpack, znodes
from zkharness.clients import client
from zkharness.places import STORING_BUILDS
from zkharness.servers import wait_until

ARCHIVES = sorted(DIRECTORIES.glob("*/*.tar.xz"))
RETAINED = re.compile(r"(quarantine-|kept-|replaced-|cut[.-]|damaged[.-]).*")
HAS_TRANSACTIONS = re.compile(r"(log|snapshot|cut|damaged)\..*")
# These states begin with damage that the member has yet to repair.
DAMAGED = ("lost_log", "flipped_bit", "damaged_and_resyncing")


def contents(paths):
    """The logs and snapshots at these paths or below."""
    files = [file for path in paths for file in (path, *path.rglob("*")) if file.is_file()]
    return {file.read_bytes() for file in files if HAS_TRANSACTIONS.fullmatch(file.name)}


def retained_files(member):
    return contents(path for path in member.directory.rglob("*") if RETAINED.fullmatch(path.name))


def listed(member):
    return json.loads(member.shell("zk-server aside --json --config zoo.cfg 2>/dev/null"))


def paths_of(entries):
    return [Path(path) for entry in entries for path in entry["paths"]]


def possible_alarms(commit, state):
    if state not in DAMAGED:
        return set()
    # The second member is a copy that missed an epoch, so it takes a snapshot. This build has stored no `lineage`, by which the
    # leader could prove that it has the member's history. So the member keeps its files.
    return {"scrub_faults", "kept_histories"} if commit == "ad0239a" else {"scrub_faults"}


def assert_fence_holds(member):
    wait_until(lambda: member.facts()["fenced"], 30, "it has read its fence")
    assert member.facts()["fence_reason"] == "sample" and not member.mode()
    member.shell("zk-server unfence --config zoo.cfg")


def assert_chroot_is_still_the_applications(member, kind):
    # An operator tells the age of a resource that is older than the records.
    claimant = CLAIMANT | ({"set_up_since_ms": 0} if kind == "unrecorded" else {})
    state = ensure_chroot(member, {"identity": identity(APPLICATION), "claimant": claimant})["state"]
    assert not state["created"] and not state["adopted"], state
    with client(member.address, auth_data=[("digest", APPLICATION)]) as zk:
        assert zk.get("/app/private")[0] == b"\x00\xff"


def assert_share_holds(member):
    with client(member.address, auth_data=[("digest", APPLICATION)]) as zk:
        # /app and /app/private exist.
        for _ in range(SHARE_NODES - 2):
            zk.create("/app/more-", sequence=True)
        with pytest.raises(QuotaExceededError):
            zk.create("/app/too-many")


def assert_cut_is_discarded_by_its_name(hosts):
    [(member, cut)] = [(member, entry) for member in hosts.members for entry in listed(member)]
    assert cut["only_copy"] and any(b"/only-here" in content for content in contents(paths_of([cut]))), cut
    member.shell(f"zk-server discard {cut['name']} --config zoo.cfg")
    assert not retained_files(member)


def test_each_build_has_samples():
    assert {archive.parent.name for archive in ARCHIVES} >= set(STORING_BUILDS)


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda archive: f"{archive.parent.name}-{archive.name.partition('.')[0]}")
def test_a_sample_opens_whole(archive, tmp_path):
    state = archive.name.partition(".")[0]
    hosts, sample = unpack(archive, tmp_path)
    retained = {member: retained_files(member) for member in hosts.members}
    with hosts:
        for member in hosts.members:
            member.boot()
        if state == "fenced":
            assert_fence_holds(hosts[1])
        hosts.wait_ready()

        for member in hosts.members:
            assert znodes(member) == sample["znodes"], member
            assert retained[member] <= contents(paths_of(listed(member))), member
            # Otherwise a member could refuse its files, and hide that with the leader's snapshot.
            assert state in DAMAGED or retained_files(member) == retained[member], member

        alarms = {alarm for member in hosts.members for alarm in member.alarms()}
        if state == "kept":
            assert alarms == {"kept_histories"}
        else:
            assert alarms <= possible_alarms(archive.parent.name, state)

        if state == "cut":
            assert_cut_is_discarded_by_its_name(hosts)
        if state == "shared":
            assert_share_holds(hosts[1])
        # The members of these states have gone on without the first history.
        if sample["chroot"] != "none" and state not in ("kept", "replaced"):
            assert_chroot_is_still_the_applications(hosts[1], sample["chroot"])
        hosts.write("afterwards")
