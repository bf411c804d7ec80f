"""What a member reports of its own faults: its gauges, its server status, its log and `zk-server status`. No operator runs."""

import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest
from rig import RelayedEnsemble
from scene import Scene, name
from zkharness import records
from zkharness.clients import assert_equal_trees, client
from zkharness.flipped_bits import flip
from zkharness.servers import OURS, Ensemble, Member, member_facts, server_binary, wait_until

DIVERGED, MEMORY = "last_diverged_timestamp_seconds", "last_memory_damage_timestamp_seconds"
Stage = Callable[..., Scene]


def unusual(zoo: Scene, member: Member) -> dict[str, object]:
    """The gauges that differ from those of a healthy member."""
    with urlopen(f"http://{zoo.admin(member)}/metrics", timeout=10) as answer:
        found = re.findall(r'^(scrub_faults|\w+(?=\{member))(?:\{member="[\d-]+"(?:,reason="(\w+)")?\})? (\d+)$', answer.read().decode(), re.M)
    assert len(found) == 14, found
    return {reason or series: "now" if 0 <= time.time() - int(value) < 300 else int(value) for series, reason, value in found if value != "0"}


def facts(zoo: Scene, member: Member) -> Any:
    return member_facts(f"127.0.0.{member.sid}", zoo.port)


def wait_log(member: Member, text: str) -> None:
    wait_until(lambda: text in member.log.read_text(), 60, text)


def command(member: Member, word: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([server_binary(), word, "--config", member.config], capture_output=True, text=True)


def reason(member: Member) -> str:
    done = command(member, "status")
    assert (done.returncode, done.stdout.splitlines()[1:]) == (1, ["Error contacting service. It does not serve clients."])
    return done.stderr


def written(stage: Stage, folder: Path, settings: dict[str, object]) -> Scene:
    zoo = stage(Ensemble(folder, [OURS] * 3, {"preAllocSize": 64} | settings))
    with client(zoo.ensemble.hosts) as zk:
        zk.create("/a-name-to-flip", b"the right value")
    zoo.settle()
    return zoo


def spoil(member: Member) -> None:
    records.rewrite(member, lambda record: record.replace(b"right", b"wrong"))


def test_an_outvoted_leader_makes_a_quarantine_and_only_it_reports_a_divergence(stage: Stage, tmp_path: Path) -> None:
    """Fault: it kept its history, which says that writes may be lost, and nothing named the divergence."""
    zoo = written(stage, tmp_path, {"selfCheck.intervalMs": 0})
    leader, others = zoo.ensemble.leader(), zoo.followers()
    flip(leader, b"a-name-to-flip", freezes=False)
    with client(leader.address) as zk:
        zk.create_async("/a-name-to-flip", b"only the leader lacks this znode")
        wait_until(lambda: any(leader.data.glob("[kq]*-*")), 60, "the leader sets its data aside")
        zoo.ensemble.wait_ready()
    assert [(aside["name"].split("-")[0], aside["only_copy"]) for aside in facts(zoo, leader)["set_aside"]] == [("quarantine", True)]
    assert_equal_trees(zoo.members)
    assert [(unusual(zoo, member), facts(zoo, member)["last_fault"]) for member in others] == [({}, None)] * 2
    assert unusual(zoo, leader) == {DIVERGED: "now"}
    leader.kill()
    assert (unusual(zoo, leader.start()), facts(zoo, leader)["last_fault"]["kind"]) == ({DIVERGED: "now"}, "diverged")


def test_writes_of_a_standalone_server_are_kept_although_the_ensemble_has_their_zxids(stage: Stage, tmp_path: Path) -> None:
    zoo = written(stage, tmp_path, {})
    forked, other = zoo.followers()
    forked.stop()
    config = forked.config.read_text()
    forked.config.write_text(re.sub(r"(?m)^server\..*", "", config))
    subprocess.run([server_binary(), "trust", forked.config], check=True)
    assert unusual(zoo, forked.start()) == {}
    for member, count in ((forked, 1), (other, 9)):
        with client(member.address) as zk:
            for _ in range(count):
                zk.create(f"/at-{member.sid}-", sequence=True)
    forked.stop()
    forked.config.write_text(config)
    # Without this file, nothing says that these files have served standalone.
    (forked.data / "version-2/lineage").unlink()
    assert unusual(zoo, forked.start())["HistoryKept"] == 1


def test_a_running_member_keeps_a_write_that_a_quorum_has_lost(stage: Stage, tmp_path: Path) -> None:
    zoo = written(stage, tmp_path, {"forceSync": "no"})
    right, others = zoo.ensemble.leader(), zoo.followers()
    older = {file: file.read_bytes() for member in others for file in member.data.glob("version-2/*")}
    with client(right.address) as zk:
        zk.create("/lost")
    right.signal(signal.SIGSTOP)
    for member in others:
        member.kill()
    for file, content in older.items():
        file.write_bytes(content)
    for member in others:
        member.launch()
    with client(others[0].wait_ready().address) as zk:
        assert not zk.exists("/lost")
    right.signal(signal.SIGCONT)
    wait_until(lambda: right.mode() == "follower", 60, "it joins")
    assert unusual(zoo, right) == {"HistoryKept": 1}


def test_a_wrong_follower_reports_a_suspected_and_then_a_proven_divergence(stage: Stage, tmp_path: Path) -> None:
    zoo = written(stage, tmp_path, {"data.unusable": "wait"})
    wrong, *others = zoo.members
    zoo.end()
    spoil(wrong)
    wrong.launch()
    wait_log(wrong, "takes no clients")
    assert unusual(zoo, wrong) == {"NoLeader": 1, "DataInDoubt": 1}
    assert "the server must compare its data with others: its tree contradicts" in reason(wrong)
    assert "Start or unfence server 2, 3" in command(wrong, "resync").stderr
    for member in others:
        member.launch()
    wait_until(lambda: facts(zoo, wrong)["last_fault"], 60, "the divergence")
    assert unusual(zoo, wrong) == {"NoLeader": 1, "MembersDivergent": 1, DIVERGED: "now"}
    assert "the server cannot use its data" in reason(wrong)
    assert f"{name(wrong)} cannot use its data" in zoo.text("why", "election")
    wait_until(lambda: command(wrong, "resync").returncode == 0, 30, "the resync")
    assert unusual(zoo, wrong.wait_ready()) == {DIVERGED: "now"}
    assert zoo.log("receives a snapshot, because it has set its data aside") and not zoo.log("disk operation failed") + zoo.log("disk fault")


def test_a_snapshot_does_not_hide_a_divergence(stage: Stage, tmp_path: Path) -> None:
    zoo = written(stage, tmp_path, {"commitLogCount": 500, "snapshotSizeFactor": -1})
    wrong, other = zoo.followers()
    wrong.kill()
    spoil(wrong)
    with client(other.address) as zk:
        for answer in [zk.set_async("/a-name-to-flip", b"later") for _ in range(600)]:
            answer.get()
    assert unusual(zoo, wrong.start()) == {DIVERGED: "now"}
    assert "receives a snapshot, because its log is too far" in wrong.log.read_text()


def test_damage_of_memory_and_of_files_shows_after_the_repair(stage: Stage, tmp_path: Path) -> None:
    zoo = written(stage, tmp_path, {"selfCheck.intervalMs": 50})
    first, second = zoo.followers()
    flip(first, b"the right value")
    assert first.process.wait(30) == 70
    assert (unusual(zoo, first.start()), facts(zoo, first)["last_fault"]["kind"]) == ({MEMORY: "now"}, "damaged_memory")
    second.kill()
    records.flip(second, b"the right value")
    assert (list(unusual(zoo, second.start())), facts(zoo, second)["last_fault"]["kind"]) == (["scrub_faults"], "damaged_files")


def test_a_wrong_epoch_file_and_a_lost_quorum_show_also_in_read_only_mode(stage: Stage, tmp_path: Path) -> None:
    zoo = written(stage, tmp_path, {"readonlymode.enabled": "true"})
    last, *others = zoo.members
    (others[0].data / "version-2/currentEpoch").write_text("0")
    assert unusual(zoo, others[0]) == unusual(zoo, others[0]) == {"EpochFileUnhealthy": 1, "scrub_faults": 1}
    for member in others:
        member.kill()
    wait_until(lambda: last.word("isro") == "ro", 30, "read-only mode")
    assert unusual(zoo, last) == {"NoLeader": 1}


def test_only_the_leader_reports_that_full_disks_refuse_writes(stage: Stage, tmp_path: Path) -> None:
    zoo = stage(Ensemble(tmp_path, [OURS] * 3, {"disk.lowBytes": 1 << 60, "disk.criticalBytes": 1 << 59}))
    wait_until(lambda: sorted(name for member in zoo.members for name in unusual(zoo, member)) == ["DiskFull", *["DiskPressure"] * 3], 30, "one report")


def test_status_names_a_fence_a_lost_quorum_and_the_command_for_a_new_member(stage: Stage) -> None:
    zoo = stage()
    first, second, third = zoo.members
    third.kill()
    assert command(second, "fence").returncode == 0 and "the server is fenced" in reason(second)
    wait_until(lambda: "the server has no quorum" in command(first, "status").stderr, 30, "no quorum")
    zoo.end()
    shutil.rmtree(first.data / "version-2")
    first.config.write_text(first.config.read_text() + "db.autocreate=false\n")
    first.launch()
    wait_log(first, "zk-server initialize")
    assert "zk-server initialize" in reason(first)


@pytest.mark.full
def test_a_long_synchronization_shows_its_progress(stage: Stage, tmp_path: Path) -> None:
    ensemble = RelayedEnsemble(tmp_path)
    zoo = stage(ensemble, relayed=True)
    leader, emptied = ensemble.leader(), zoo.followers()[0]
    emptied.kill()
    shutil.rmtree(emptied.data / "version-2")
    emptied.config.write_text(emptied.config.read_text() + "db.autocreate=false\n")
    with client(leader.address) as zk:
        for number in range(20):
            zk.create(f"/{number}", bytes(1_000_000))
    relay = ensemble.links[emptied, leader][0]
    relay.delay_s = 0.05
    emptied.launch()
    progress = r"receives a snapshot, because it has no data: \d+ MiB so far"
    wait_until(lambda: re.search(f"still synchronizing with the leader mode=SNAP .*{progress}", emptied.log_tail()), 30, "a line with the progress")
    assert re.fullmatch(progress, facts(zoo, emptied)["synchronization"]) and re.search(progress, reason(emptied))
    relay.delay_s = 0
    assert facts(zoo, emptied.wait_ready())["synchronization"] is None
