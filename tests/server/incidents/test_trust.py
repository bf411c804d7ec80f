"""What a member trusts: records of chroots, required logins, the markers of the proxy, and the address of a caller."""

import http.client
import json
import socket
import struct
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest
from kazoo.exceptions import NoAuthError
from kazoo.security import CREATOR_ALL_ACL, OPEN_ACL_UNSAFE, make_digest_acl_credential
from scene import PASSWORD, Scene, login
from zkharness import wire
from zkharness.clients import client
from zkharness.logins import chroot_request
from zkharness.servers import OURS, Ensemble, Member, wait_until

RECORDS = "/zookeeper/chroots"
NO_AUTH, LOGIN_REQUIRED = -102, -124
RESUME_WATCHES = 0x7A6B


def ensure(scene: Scene, path: str, user: str, **more: Any) -> dict[str, Any]:
    status, answer = scene.post(scene.ensemble.leader(), "/operator/chroot", chroot_request(path, f"{user}:{PASSWORD}", **more))
    assert status == 200, answer
    return dict(answer["state"])


def logged_in(member: Member, user: str) -> wire.Connection:
    connection = wire.Connection(member.port)
    connection.call("auth", wire.auth("digest", f"{user}:{PASSWORD}".encode()), wire.XID_AUTH)
    return connection


def exists(connection: wire.Connection) -> int:
    return connection.call("exists", wire.path_watch("/")).error


def test_no_client_plants_a_record_and_one_from_an_earlier_leader_does_not_count(stage: Callable[..., Scene], tmp_path: Path) -> None:
    """Fault: a client wrote the record of a future chroot, and became its co-owner."""
    scene = stage(Ensemble(tmp_path, [OURS] * 3, {"DigestAuthenticationProvider.superDigest": make_digest_acl_credential("super", PASSWORD)}))
    leader = scene.ensemble.leader()
    with login(leader, "other") as other, login(leader, "super") as planter:
        pytest.raises(NoAuthError, other.create, RECORDS)
        # As any client can under a Java leader.
        planter.create(f"{RECORDS}/%2Fapp", json.dumps({"owner": make_digest_acl_credential("other", PASSWORD)}).encode(), makepath=True)
        pytest.raises(NoAuthError, other.set, f"{RECORDS}/%2Fapp", b"")
        for _ in range(2):
            ensure(scene, "/app", "app")
        pytest.raises(NoAuthError, other.get, f"{RECORDS}/%2Fapp")
        pytest.raises(NoAuthError, other.get_children, "/app")
        pytest.raises(NoAuthError, planter.set_acls, RECORDS, OPEN_ACL_UNSAFE)


def test_a_required_login_takes_only_the_present_passwords_of_chroots(stage: Callable[..., Scene], tmp_path: Path) -> None:
    """Fault: a required login locked out each ZkNode."""
    scene = stage(Ensemble(tmp_path, [OURS] * 3, {"enforce.auth.enabled": "true", "enforce.auth.schemes": "chroot"}))
    ensure(scene, "/app", "old")
    ensure(scene, "/app", "new")
    member, down = scene.followers()
    with login(member, "new") as zk:
        zk.delete("/app")
    ensure(scene, "/app", "new")
    down.stop()
    member.stop()
    member.start()
    old = logged_in(member, "old")
    assert [exists(one) for one in (old, logged_in(member, "new"), logged_in(member, "any"), wire.Connection(member.port))] == [0, 0, LOGIN_REQUIRED, LOGIN_REQUIRED]
    ensure(scene, "/app", "new", previous_password_seconds=0)
    wait_until(lambda: f"sid={old.session:#x}" not in member.word("cons"), 10, "the connection of the expired password ends")
    assert exists(logged_in(member, "old")) == LOGIN_REQUIRED
    assert exists(logged_in(member, "new")) == 0


def test_undelete_revives_no_expired_password_and_needs_no_headroom_in_the_quota(stage: Callable[..., Scene], tmp_path: Path) -> None:
    scene = stage(Ensemble(tmp_path, [OURS] * 3, {"enforceQuota": "true"}))
    leader, quota = scene.ensemble.leader(), {"countHardLimit": 3}
    ensure(scene, "/app", "leaked", quota=quota)
    with login(leader, "leaked", default_acl=CREATOR_ALL_ACL) as old, login(leader, "new") as new:
        old.delete(old.create("/app/queue/done", makepath=True))
        item, at = old.create("/app/queue/item-", sequence=True), hex(old.last_zxid)
        ensure(scene, "/app", "new", quota=quota, previous_password_seconds=0)
        new.delete("/app", recursive=True)
        scene.settle()
        scene.run("undelete", "/app", "--at", at, "--apply")
        for _ in range(2):
            pytest.raises(NoAuthError, old.get, item)
            assert new.get(item)
            ensure(scene, "/app", "new", quota=quota)


class Movable(wire.Connection):
    """Its handshake has the marker of the proxy."""

    def send_frame(self, body: bytes) -> None:
        super().send_frame(body if hasattr(self, "session") else body + b"zkp1")


def test_a_session_gets_no_events_from_before_it_began(zoo: Scene) -> None:
    """Fault: the request with which a proxy moves watches told any client the names of the recent past."""
    member = zoo.members[0]
    with client(member.address) as zk:
        before = zk.create("/past", include_data=True)[1].czxid
        zk.create("/past/name")
        first = Movable(member.port)
        began = first.call("exists", wire.path_watch("/")).zxid
        zk.create("/past/later")
    resumed = Movable(member.port, session=first.session, password=first.password)
    errors = [resumed.call(RESUME_WATCHES, struct.pack(">qi", since, 8) + wire.string("/past")).error for since in (before, began)]
    exists(resumed)
    assert (errors, [event.path for event in resumed.events]) == ([NO_AUTH, 0], ["/past/later"])


def test_behind_a_sidecar_no_caller_is_local_and_clients_do_not_share_one_limit(stage: Callable[..., Scene], tmp_path: Path) -> None:
    scene = stage(Ensemble(tmp_path, [OURS] * 3, {"maxClientCnxns": 5}))
    member, sidecar = scene.members[0], ("127.0.0.6", 0)
    other = wire.Connection(member.port)
    exists(other)
    link = http.client.HTTPConnection("127.0.0.1", scene.port, 5, sidecar)
    link.request("GET", "/commands/connections")
    report = link.getresponse().read().decode()
    assert "session_id" in report and str(other.session) not in report
    sockets = [socket.create_connection(("127.0.0.1", member.port), 5, sidecar) for _ in range(20)]
    for one in sockets:
        one.sendall(wire.buffer(struct.pack(">iqiq", 0, 0, 8000, 0) + wire.buffer(bytes(16))))
    assert all(one.recv(4) for one in sockets)
    for one in sockets:
        one.close()


def test_a_counter_near_its_end_is_reported_also_after_a_restart(stage: Callable[..., Scene]) -> None:
    """Fault: sequential names stopped growing without a warning, and a lock had several holders."""
    scene, counter = stage(), 2_000_000_000
    node = {"path": "/locks", "data": None, "acl": [{"scheme": "world", "id": "anyone", "perms": 31}], "lifetime": "persistent", "counter": counter}
    asked = {"root": "/locks", "parent_counter": 0, "nodes": [node], "apply": True}
    assert scene.post(scene.ensemble.leader(), "/insight", {"put_back": asked})[0] == 200
    member = scene.followers()[0]

    def has(series: str) -> bool:
        with urlopen(f"http://{scene.admin(member)}/metrics", timeout=10) as answer:
            return any(line.removesuffix(".0") == series for line in answer.read().decode().splitlines())

    wait_until(lambda: has(f"sequence_counter_max {counter}") and scene.log("path=/locks used_percent=93"), 10, "the gauge and the warning")
    member.stop()
    for path in (member.data / "version-2").iterdir():
        path.unlink()
    member.start()
    assert has(f"sequence_counter_max {counter}") and has("member_serving 1")
    for other in scene.members:
        if other is not member:
            other.kill()
    wait_until(lambda: has("member_serving 0"), 20, "the member serves no more")


def test_a_follower_of_3_4_gets_an_epoch(zoo: Scene) -> None:
    """Fault: its FOLLOWERINFO has no version of the configuration, and the leader closed the link."""
    leader = zoo.ensemble.leader()
    host, port, _ = next(line for line in leader.config.read_text().splitlines() if line.startswith(f"server.{leader.sid}=")).partition("=")[2].split(":")
    observer_info, leader_info = 16, 17
    with socket.create_connection((host, int(port)), 10) as link:
        link.sendall(struct.pack(">iq", observer_info, 0) + wire.buffer(struct.pack(">qi", 9, 0x10000)) + struct.pack(">i", -1))
        assert link.recv(4) == struct.pack(">i", leader_info)
