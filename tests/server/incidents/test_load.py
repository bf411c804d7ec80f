"""`top`, the limits of a chroot, `rebalance` and `shed_connections`."""

import contextlib
import threading
import time
from collections.abc import Callable

import pytest
from kazoo.exceptions import QuotaExceededError
from scene import PASSWORD, Scene, flooding, login
from zkharness.clients import client
from zkharness.manual import command
from zkharness.servers import wait_until

SHED = "/commands/shed_connections"


def limit(zoo: Scene, user: str, **limits: int) -> None:
    """Does what the operator does for a ZkNode with `spec.limits`."""
    zoo.give_chroot(user, limits=limits)

    def in_force() -> bool:
        loads = (zoo.post(member, "/insight", {"load": {"millis": 1}})[1]["Ok"] for member in zoo.members)
        return all(any(tenant["path"] == f"/{user}" for tenant in load["tenants"]) for load in loads)

    wait_until(in_force, 30, "all members have the limits", pause_s=0.1)


def test_top_names_the_client_that_floods_and_its_paths(zoo: Scene) -> None:
    with login(zoo.members[1], "crawler") as crawler, login(zoo.members[2], "web") as web:
        for number in range(20):
            crawler.ensure_path(f"/tables/{number}/log")
        web.get("/tables", watch=lambda _: None)
        with flooding(lambda number: crawler.get_children_async(f"/tables/{number}/log")):
            first = zoo.paste(command("troubleshooting/incidents.md", "zk-server top --config zoo.cfg --interval")).partition("BUSIEST\n")[2].splitlines()[0]
            paths = zoo.text("top", "--by", "path", "--interval", "1").rpartition("\n\n")[2].splitlines()[1]
            identities = zoo.json("top", "--by", "identity", "--interval", "1")["clients"]
    assert first.startswith("127.0.0.1 (digest:crawler) ") and first.endswith("getChildren /tables/*/log")
    assert paths.split()[1:] == ["getChildren", "/tables/*/log", "127.0.0.1", "(digest:crawler)"]
    busy, calm = identities[:2]
    assert (busy["identity"], busy["per_second"]["reads"] > 100, busy["per_second"]["writes"]) == ("digest:crawler", True, 0)
    assert (calm["identity"], calm["per_second"]["reads"], calm["watches"]) == ("digest:web", 0, 1)


@pytest.mark.full
def test_over_its_rate_an_application_waits_and_keeps_its_session(zoo: Scene) -> None:
    limit(zoo, "batch", requests_per_second=50)
    with login(zoo.members[1], "batch", timeout=2) as batch, login(zoo.members[1], "web") as web:
        states: list[str] = []
        batch.add_listener(states.append)
        began = time.monotonic()
        # This is twice the session timeout of work, after the burst of one second.
        reads = [batch.get_async("/batch") for _ in range(250)]
        for _ in range(100):
            web.exists("/")
        assert not reads[-1].ready(), "the other application does not wait"
        rows = zoo.text("limits").splitlines()
        assert [read.get()[0] for read in reads] == [b""] * 250
        assert time.monotonic() - began > 3.5 and states == []
    (row,) = (row.split()[1:] for row in rows if row.split()[:3] == ["prod/batch", "/batch", "server.2"])
    assert 30 <= int(row[2]) <= 80 and row[3:5] == ["of", "50"] and int(row[-2]) > 50


@pytest.mark.full
def test_pings_pass_the_requests_of_several_connections_that_wait(zoo: Scene) -> None:
    limit(zoo, "deep", requests_per_second=50)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(login(zoo.members[1], "deep", timeout=4)) for _ in range(10)]
        states: list[str] = []
        for zk in clients:
            zk.add_listener(states.append)
        reads = [zk.get_async("/deep") for zk in clients for _ in range(100)]
        assert [read.get()[0] for read in reads] == [b""] * 1000 and states == []


def test_an_application_gets_no_more_watches_and_sessions_than_its_limits(zoo: Scene) -> None:
    limit(zoo, "small", watches=3, sessions=1)
    with login(zoo.members[0], "small") as zk:
        fired = threading.Event()
        for number in range(3):
            zk.exists(f"/small/{number}", watch=lambda _: fired.set())
        with pytest.raises(QuotaExceededError):
            zk.exists("/small/3", watch=lambda _: None)
        zk.create("/small/0")
        assert fired.wait(30)
        zk.exists("/small/3", watch=lambda _: None)

        with client(zoo.members[0].address) as second:
            session = hex(second.client_id[0])
            second.add_auth_async("digest", f"small:{PASSWORD}")
            second.exists_async("/small")
            wait_until(lambda: any("spec.limits.sessions" in line for line in zoo.log(session)), 30, "the second session is refused")
            assert "spec.limits.sessions" in zoo.text("why", "session", session)
        with login(zoo.members[1], "small") as elsewhere:
            assert elsewhere.exists("/small") and zk.exists("/small")


@pytest.mark.full
def test_rebalance_spreads_the_connections_and_ends_no_session(stage: Callable[..., Scene]) -> None:
    zoo = stage()
    with contextlib.ExitStack() as stack:
        # Each client begins at member 1, and goes on to one of the others.
        orders = [[zoo.members[0], zoo.members[1 + number % 2]] for number in range(12)]
        clients = [stack.enter_context(client(",".join(member.address for member in order), randomize_hosts=False)) for order in orders]
        sessions = [zk.client_id for zk in clients]
        zoo.text("rebalance", "--dry-run")
        plan = zoo.json("rebalance", "--dry-run")
        assert (plan["target"], [(member["connections"], member["close"]) for member in plan["members"]]) == (4, [(12, 8), (0, 0), (0, 0)])
        rows = [row.split() for row in zoo.paste(command("troubleshooting/incidents.md", "zk-server rebalance")).splitlines()[1:4]]
        assert int(rows[0][3]) >= 8 and all(int(row[4]) > 0 for row in rows) and sum(int(row[4]) for row in rows) == 12
        assert [zk.retry(zk.exists, "/") and zk.client_id for zk in clients] == sessions
        zoo.followers()[0].kill()
        assert "rebalance needs all members" in zoo.error("rebalance")


def test_shed_connections_closes_a_share_as_upstream(zoo: Scene) -> None:
    member = zoo.members[2]
    with contextlib.ExitStack() as stack:
        states: list[str] = []
        for _ in range(4):
            stack.enter_context(client(member.address)).add_listener(states.append)
        assert [zoo.post(member, SHED, {"percentage": 100}, login)[0] for login in (None, "Bearer wrong", "digest ann:secret")] == [401, 401, 403]
        assert [zoo.post(member, SHED, body)[0] for body in ({}, {"percentage": 101}, {"percentage": "half"})] == [400] * 3
        answer = {"command": "shed_connections", "error": None, "connections_shed": 2, "percentage_requested": 50}
        assert zoo.post(member, SHED, {"percentage": 50}) == (200, answer)
        wait_until(lambda: sorted(states) == ["CONNECTED"] * 2 + ["SUSPENDED"] * 2, 30, "two clients connect again")
