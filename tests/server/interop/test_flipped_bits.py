"""A bit flips in the memory of a running member. Fault: the member served the wrong znode, and wrote it into its snapshots."""

import re
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from kazoo.security import OPEN_ACL_UNSAFE, make_acl
from zkharness.clients import client
from zkharness.flipped_bits import flip
from zkharness.servers import OURS, Ensemble, Member, server_binary, wait_until
from zkharness.variants import slow

PATH, DATA, USER = "/a-name-to-flip", b"some data to flip", "a-user-to-flip:hash"


def znode(member: Member) -> tuple[object, object]:
    with client(member.address) as zk:
        return zk.get(PATH), zk.get_acls(PATH)


def assert_ends(member: Member, part: str) -> None:
    process = member.process
    wait_until(lambda: process.poll() is not None, 30, "the member notices the damage")
    assert process.returncode == 70 and re.search(f"the memory of this process is corrupt: .*{part}", member.log_tail(200))


@pytest.mark.parametrize("part", ["data", slow("name"), slow("metadata"), "ACL"])
def test_an_idle_leader_ends_and_has_the_right_znode_after_a_start_while_a_member_is_down(make_ensemble, part: str) -> None:
    ensemble: Ensemble = make_ensemble([OURS] * 3, settings={"selfCheck.intervalMs": 50}).start()
    leader = ensemble.leader()
    next(member for member in ensemble.members if member is not leader).kill()
    with client(leader.address) as zk:
        _, stat = zk.create(PATH, DATA, [*OPEN_ACL_UNSAFE, make_acl("digest", USER, read=True)], include_data=True)
    right = znode(leader)
    flip(leader, {"data": DATA, "name": PATH[1:].encode(), "metadata": struct.pack("<qq", stat.czxid, stat.ctime), "ACL": USER.encode()}[part])
    assert_ends(leader, part)
    assert znode(leader.start()) == right


@pytest.fixture
def between_checks(tmp_path: Path) -> Iterator[Member]:
    """A standalone server without the periodic check."""
    member = Member(tmp_path, OURS, settings={"selfCheck.intervalMs": 0}).start()
    yield member
    member.kill()


def test_no_snapshot_gets_the_damage(between_checks: Member) -> None:
    member = between_checks
    with client(member.address) as zk:
        zk.create(PATH, DATA)
    right = znode(member)
    flip(member, DATA)
    member.word("csnp")
    assert_ends(member, "data")
    subprocess.run([server_binary(), "check", "--config", member.config], check=True)
    assert znode(member.start()) == right


def test_a_new_child_does_not_hide_the_damage_of_its_parent(between_checks: Member) -> None:
    member = between_checks
    with client(member.address) as zk:
        _, stat = zk.create(PATH, include_data=True)
        zk.create(f"{PATH}/first")
        flip(member, struct.pack("<qq", stat.ctime, stat.mtime))
        zk.create_async(f"{PATH}/second")
        assert_ends(member, "metadata")

    # The log has the digest of the damaged parent. A server without other voters cannot tell that only this digest is wrong.
    member.launch()
    wait_until(lambda: "takes no clients" in member.log_tail(), 30, "a doubt")
    subprocess.run([server_binary(), "trust", "--config", member.config], check=True)
    with client(member.wait_ready().address) as zk:
        assert zk.exists(PATH).ctime == stat.ctime


def test_the_end_of_a_session_deletes_no_other_znode(between_checks: Member) -> None:
    """Fault: the flipped path of an ephemeral node named a persistent one, and the server deleted that with its children."""
    member = between_checks
    with client(member.address) as zk:
        zk.create("/a/the-owner", ephemeral=True, makepath=True)
        zk.create("/c/the-owner/child", makepath=True)
        flip(member, b"a/the-owner")
    assert_ends(member, "ephemeral")
    with client(member.start().address) as zk:
        assert zk.exists("/c/the-owner/child")
