"""The share of a tenant, and one chroot that goes back to an earlier time while the others go on."""

import contextlib
from collections.abc import Callable

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import QuotaExceededError
from kazoo.security import CREATOR_ALL_ACL, OPEN_ACL_UNSAFE
from scene import Scene, login
from zkharness.clients import assert_no_digest_mismatch, tree
from zkharness.logins import chroot_request
from zkharness.manual import command
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, writing


def share(zoo: Scene, namespace: str, nodes_max: int | None = None, **limits: int) -> None:
    """Does what the operator does for an entry of `spec.tenants` with the path `/NAMESPACE` and two ZkNodes."""
    for user in ("one", "two"):
        zoo.give_chroot(f"{namespace}-{user}", f"/{namespace}/{user}", claimant={"name": f"{namespace}/{user}"})
    shares = [{"namespace": namespace, "path": f"/{namespace}", "nodes_max": nodes_max, "bytes_max": None, "limits": limits}]
    status, answer = zoo.post(zoo.ensemble.leader(), "/operator/shares", shares, method="PUT")
    assert status == 200, answer
    zoo.settle()


def fill(zk: KazooClient, path: str) -> int:
    """Sends twenty creates at once, and returns how many the quota admits."""
    created = 0
    for answer in [zk.create_async(f"{path}/n-", sequence=True) for _ in range(20)]:
        with contextlib.suppress(QuotaExceededError):
            created += bool(answer.get())
    return created


def content(zk: KazooClient, root: str) -> dict[str, object]:
    zk.sync("/")
    return {path: (zk.get(path)[0], zk.get_acls(path)[0]) for path in tree(zk, root)}


def test_the_quota_of_a_tenant_holds_for_its_chroots_together_and_after_a_restart(stage: Callable[..., Scene]) -> None:
    zoo = stage()
    share(zoo, "team", nodes_max=10)
    with login(zoo.members[0], "team-one") as one, login(zoo.members[1], "team-two") as two:
        assert (fill(one, "/team/one"), fill(two, "/team/two")) == (8, 0)
        one.create("/elsewhere")
        one.delete("/team/one/n-0000000000")
    assert ["team", "/team", "9", "of", "10", "0", "B"] in [row.split() for row in zoo.text("limits").splitlines()]

    zoo.ensemble.stop()
    zoo.start()
    with login(zoo.members[1], "team-two") as two:
        assert fill(two, "/team/two") == 1


def test_the_limits_of_a_tenant_hold_for_its_applications_together(zoo: Scene) -> None:
    share(zoo, "watchers", watches=3)
    wait_until(lambda: "watchers" in zoo.text("limits"), 30, "the limits are in force")
    with login(zoo.members[0], "watchers-one") as one, login(zoo.members[0], "watchers-two") as two:
        for zk, path in ((one, "/watchers/one/a"), (one, "/watchers/one/b"), (two, "/watchers/two/a")):
            zk.exists(path, watch=print)
        with pytest.raises(QuotaExceededError):
            two.exists("/watchers/two/b", watch=print)


def test_top_lists_who_still_has_the_previous_password(zoo: Scene) -> None:
    zoo.give_chroot("rotating")
    with login(zoo.members[1], "rotating") as zk:
        assert zoo.post(zoo.ensemble.leader(), "/operator/chroot", chroot_request("/rotating", "rotating:new"))[0] == 200
        zk.sync("/")
        assert "ZkNode prod/rotating (previous password)" in zoo.text("top", "--lacking", "new-password", "--interval", "1", code=1)
    assert zoo.text("top", "--lacking", "new-password", "--interval", "1").startswith("0 clients")


def test_a_chroot_goes_back_and_forth_beside_a_writer(zoo: Scene) -> None:
    zoo.give_chroot("solr")
    with login(zoo.members[1], "solr", default_acl=CREATOR_ALL_ACL) as zk, writing(zoo.ensemble.hosts, 1, "neighbour") as (writer,):
        for path in ("/solr/kept", "/solr/changed", "/solr/deleted/below"):
            zk.create(path, b"then", makepath=True)
        then, at = content(zk, "/solr"), hex(zk.last_zxid)
        zk.set("/solr/changed", b"now")
        zk.set_acls("/solr/kept", OPEN_ACL_UNSAFE)
        zk.delete("/solr/deleted", recursive=True)
        zk.create("/solr/new/below", makepath=True)
        now = content(zk, "/solr")
        zoo.settle()

        plan = zoo.paste(command("tasks/restore.md", "--replace").rpartition(" ")[0] + f" {at}")
        assert "would overwrite: 2 nodes" in plan and "would delete: 2 nodes" in plan
        assert content(zk, "/solr") == now

        done = zoo.paste(plan)
        assert content(zk, "/solr") == then
        assert "deleted: 0 nodes" in zoo.paste(plan)

        zoo.paste(done)
        assert content(zk, "/solr") == now
    assert_nothing_lost(zoo.ensemble.hosts, [writer.history])
    assert_no_digest_mismatch(zoo.members)


def test_a_mistaken_path_or_time_changes_nothing(zoo: Scene) -> None:
    zoo.give_chroot("careful", "/teams/careful")
    with login(zoo.members[1], "careful") as zk:
        zk.create("/of-no-team")
        at = hex(zk.last_zxid)
        zk.create("/teams/careful/new")
        before = content(zk, "/teams")
        zoo.settle()

        for path, moment, cause in (
            ("/", at, "restore a backup"),
            ("/teams", at, "/teams/careful"),
            ("/of-no-team", at, "--outside-chroots"),
            ("/teams/careful", "2001-01-01", "2001"),
            ("/teams/careful", "2999-01-01", "future"),
            ("/teams/careful/new", at, "did not exist"),
        ):
            assert cause in zoo.error("undelete", path, "--at", moment, "--replace", "--apply")
        assert content(zk, "/teams") == before


@pytest.mark.full
def test_a_replacement_of_several_pages_goes_on_after_the_leader_died(stage: Callable[..., Scene]) -> None:
    zoo = stage()
    zoo.give_chroot("large")
    with login(zoo.members[0], "large") as zk:
        for number in range(12):
            zk.create(f"/large/{number}", bytes([number]) * 500_000)
        then, at = content(zk, "/large"), hex(zk.last_zxid)
        answers = [zk.create_async(f"/large/{number % 12}/n-", sequence=True) for number in range(20_000)]
        assert all(answer.get() for answer in answers)
        for number in range(12):
            zk.set(f"/large/{number}", b"")
    zoo.settle()

    leader, survivor = zoo.ensemble.leader(), zoo.followers()[0]
    arguments = ("/large", "--at", at, "--replace", "--apply")
    with login(survivor, "large") as zk:
        zk.get_children("/large/9", watch=lambda _: leader.kill())
        assert "it is safe to repeat the command" in zoo.error("undelete", *arguments)
    zoo.ensemble.wait_ready()
    zoo.run("undelete", *arguments)
    with login(survivor, "large") as zk:
        assert content(zk, "/large") == then
