"""The end of a chroot's passwords, as the operator asks for it when a ZkNode is gone."""

import pytest
from kazoo.exceptions import NoAuthError
from kazoo.security import CREATOR_ALL_ACL
from zkharness import wire
from zkharness.clients import client
from zkharness.logins import Logins, chroot_request, logged_in
from zkharness.servers import OURS, wait_until


def holder(uid):
    return {"name": "team/app", "uid": uid, "ensemble_uid": "zoo", "installation": "first"}


def start(make_ensemble, required):
    logins = Logins(make_ensemble([OURS] * 3), required)
    logins.ensemble.start()
    return logins


def give(logins, login, uid="1"):
    logins.ask("chroot", chroot_request("/app", login, claimant={"name": "team/app", "holder": holder(uid)}))


def revoke(logins, held_by):
    request = {"revoke": {"path": "/app", "holder": held_by}}
    wait_until(lambda: not logins.ask("chroot", request)["state"]["unfinished"], 30, "the revocation ends")
    return logins.ask("chroots")[0]["passwords"]


def application(logins, login):
    return client(logins.ensemble.hosts, auth_data=[("digest", login)], default_acl=CREATOR_ALL_ACL)


def reads(zk, path):
    zk.sync("/")
    try:
        return zk.get(path) is not None
    except NoAuthError:
        return False


def test_revoked_passwords_lose_their_permissions_and_the_next_one_gets_the_data(make_ensemble):
    """Fault: nothing but another password could end one."""
    logins = start(make_ensemble, required=False)
    give(logins, "app:previous")
    give(logins, "app:present")
    with application(logins, "app:previous") as previous, application(logins, "app:present") as present:
        present.create("/app/data", b"kept")
        assert revoke(logins, holder("of an earlier ZkNode")) == "valid" and reads(previous, "/app")

        assert revoke(logins, holder("1")) == "revoked"
        assert not any(reads(zk, path) for zk in (previous, present) for path in ("/app", "/app/data"))

        give(logins, "app:present", uid="2")
        assert reads(present, "/app/data") and not reads(previous, "/app/data")
        assert present.get("/app/data")[0] == b"kept" and len(present.get_acls("/app")[0]) == 1


@pytest.mark.parametrize("path_is_gone", [False, True])
def test_a_required_login_ends_on_open_connections(make_ensemble, path_is_gone):
    logins = start(make_ensemble, required=True)
    logins.give("/app", "app:secret")
    if path_is_gone:
        with application(logins, "app:secret") as zk:
            zk.delete("/app")
    connections = [logged_in(member, "app:secret") for member in logins.ensemble.members]

    def is_closed(connection):
        try:
            connection.call("ping", xid=wire.XID_PING)
        except (wire.Closed, OSError):
            return True
        return False

    assert not any(map(is_closed, connections))
    assert revoke(logins, None) == "revoked"
    wait_until(lambda: all(map(is_closed, connections)), 10, "the connections close", pause_s=0.2)
    for connection in connections:
        connection.close()


def test_a_successor_ends_the_password_of_a_deleted_resource_but_not_of_a_released_one(make_ensemble):
    logins = start(make_ensemble, required=False)
    give(logins, "app:first")
    with application(logins, "app:first") as first:
        logins.ask("chroot", {"release": {"path": "/app", "holder": holder("1")}})
        give(logins, "app:second", uid="2")
        assert reads(first, "/app")
        give(logins, "app:third", uid="3")
        assert not reads(first, "/app")


@pytest.mark.parametrize("holder_in_backup", [holder("1"), holder("of a deleted ZkNode"), None], ids=["same", "deleted", "none"])
def test_only_the_present_password_outlives_a_restore_in_place(make_ensemble, holder_in_backup):
    """Fault: a password that had ended since the backup counted as the previous one, and so worked again."""

    def give_after_restore(login):
        claimant = {"name": "team/app", "holder": holder("1") | {"ensemble_uid": "restored"}, "is_restored_in_place": True}
        logins.ask("chroot", chroot_request("/app", login, claimant=claimant))

    logins = start(make_ensemble, required=False)
    logins.ask("chroot", chroot_request("/app", "app:ended", claimant={"name": "team/app", "holder": holder_in_backup}))
    with application(logins, "app:ended") as ended, application(logins, "app:present") as present:
        ended.create("/app/data")
        give_after_restore("app:present")
        assert reads(present, "/app/data") and not any(reads(ended, path) for path in ("/app", "/app/data"))

        give_after_restore("app:next")
        assert reads(present, "/app/data"), "a later change of the password has its usual period"
