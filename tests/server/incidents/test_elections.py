"""`why election`, and `why session` for the clients of a member that failed."""

import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from rig import RelayedEnsemble
from scene import Scene, login, name, session_of
from zkharness.disks import HANGS, hanging_disk
from zkharness.manual import command
from zkharness.servers import Member, server_binary, wait_until

# After a heartbeat that both followers have answered, they replace a silent leader early. Before it, they wait for syncLimit.
HEARTBEAT_S = 0.8


def successor(others: list[Member]) -> Member:
    wait_until(lambda: {member.mode() for member in others} == {"leader", "follower"}, 60, "another leader")
    return next(member for member in others if member.mode() == "leader")


def last_election(zoo: Scene) -> Any:
    last = zoo.json("why", "election")["elections"][-1]
    election = zoo.paste(command("troubleshooting/incidents.md", "election")) if "--config" in zoo.target else zoo.text("why", "election", "--limit", "1")
    assert election.splitlines()[-1] == f"  cause: {last['cause']}"
    return last


def test_a_killed_leader_is_told_from_one_that_hands_over(stage: Callable[..., Scene]) -> None:
    zoo = stage()
    leader, others = zoo.ensemble.leader(), zoo.followers()
    leader.kill()
    second = successor(others)
    assert f"warning: {name(leader)} is left out" in zoo.run("why", "election").stderr
    leader.start()
    killed = last_election(zoo)
    assert (killed["previous_leader"], killed["leader"]) == (name(leader), name(second))
    assert killed["cause"].startswith(f"{name(leader)} closed its connections without a hand-over: it was probably killed")
    story = zoo.log(f"after_epoch={killed['after_epoch']}")
    assert [sum(f" {part} " in line for line in story) >= 2 for part in ("left role", "election finished", "serving")] == [True] * 3

    others = zoo.followers()
    subprocess.run([server_binary(), "resign", "--config", second.config], check=True, capture_output=True)
    third = successor(others)
    second.wait_ready()
    assert last_election(zoo)["cause"] == f"{name(second)} was asked to hand over"

    others = zoo.followers()
    third.stop()
    successor(others)
    assert last_election(zoo)["cause"] == f"{name(third)} handed over, and has restarted since or does not answer"

    others[0].kill()
    wait_until(lambda: not others[1].mode(), 30, "the last member has no leader")
    assert "the ensemble has had no leader for" in zoo.text("why", "election", "--limit", "1")


@pytest.mark.full
def test_a_frozen_leader_says_so_when_it_runs_again(stage: Callable[..., Scene]) -> None:
    zoo = stage()
    leader, others = zoo.ensemble.leader(), zoo.followers()
    time.sleep(HEARTBEAT_S)
    leader.signal(signal.SIGSTOP)
    successor(others)
    leader.signal(signal.SIGCONT)
    wait_until(lambda: leader.mode() == "follower", 60, "it follows")
    assert last_election(zoo)["cause"].endswith("its process was frozen or got no CPU")


@pytest.mark.parametrize("role", ["leader", pytest.param("follower", marks=pytest.mark.full)])
def test_a_cut_link_explains_the_election_and_the_expiry(stage: Callable[..., Scene], tmp_path: Path, request: pytest.FixtureRequest, role: str) -> None:
    ensemble = RelayedEnsemble(tmp_path)
    request.addfinalizer(lambda: [relay.close() for relay in ensemble.relays()])
    for member in ensemble.members:
        member.config.write_text(member.config.read_text().replace("tickTime=2000", "tickTime=500"))
    zoo = stage(ensemble, relayed=True)
    apart = next(member for member in zoo.members if member.mode() == role)
    time.sleep(HEARTBEAT_S)
    with login(apart, "scheduler", timeout=2) as zk:
        session = session_of(zk)
        zk.create("/scheduler", ephemeral=True)
        with ensemble.cut_off(apart):
            wait_until(lambda: not apart.mode() and zoo.has_expired(session), 60, "the session expires")
        apart.wait_ready()
        election, cause = last_election(zoo)["cause"], zoo.text("why", "session", session).splitlines()[-1]
    assert cause.startswith(f"cause: {name(apart)} had no leader for ")
    if role == "leader":
        assert election.startswith(f"the network failed: {name(apart)} and its followers ran") and election in cause
    else:
        assert election == "the members have started" and "its link to the leader was cut" in cause


def test_a_slow_disk_explains_the_election_and_the_closed_connection(stage: Callable[..., Scene], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LD_PRELOAD", hanging_disk(tmp_path))
    zoo = stage()
    leader, others = zoo.ensemble.leader(), zoo.followers()
    with login(leader, "indexer") as zk, login(others[0], "writer") as writer:
        session, states = session_of(zk), []
        zk.add_listener(states.append)
        (leader.directory / HANGS).touch()
        wait_until(lambda: writer.create_async("/write-", sequence=True) and states and leader.mode() != "leader", 60, "it gives up", pause_s=0.1)
        successor(others)
        assert f"cause: {name(leader)} had a disk that was " in zoo.text("why", "session", session)
        (leader.directory / HANGS).unlink()
        leader.wait_ready()
        assert last_election(zoo)["cause"] == f"the disk of {name(leader)} was too slow"
