#!/usr/bin/env python3
"""Records the profile with which release builds are optimised: bench_profile.py LLVM-PROFDATA

The compiler makes code that runs rarely here small instead of fast. So the loads also include TLS, large values, the proxy, starts and synchronizations.
"""

import argparse
import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/harness"))

from bench_parts import Bench, Point
from bench_servers import CARGO, LOAD, TARGET, Builds, scratch
from zkharness.certificates import Authority
from zkharness.load import Target, faultless
from zkharness.proxy import Proxy
from zkharness.servers import OURS, Member

PROFILE = CARGO.with_name("zk-server.profdata")
# Each load with its seconds. Clients that wait get most time, because they cause few calls a second.
LOADS: list[tuple[Point, float]] = [
    (("set", 100, 1, 1), 4),
    (("set", 100, 16, 1), 4),
    (("get", 100, 16, 1), 1),
    (("get", 100, 16, 32), 0.5),
    (("set", 100, 16, 32), 1),
    (("mixed", 100, 16, 32), 1),
    (("create", 100, 16, 32), 0.5),
    (("mixed", 50_000, 4, 1), 0.5),
]
# The server looks up the reads of a batch together in a tree of more than 100,000 znodes.
ZNODES = 120_000


def run_loads(bench: Bench, targets: Sequence[Target], share: float) -> None:
    for point, secs in LOADS:
        faultless(bench.drive(OURS, targets, point, secs * share), str(point))


def run_clickhouse(members: list[Member]) -> None:
    LOAD.fill(members[0], ZNODES, multi=100)
    faultless(LOAD.run(members, 3, "clickhouse", 64, 1, warm=0, tree=ZNODES, watches=20_000, locks=5_000, auth="user:password"), "ClickHouse")
    faultless(LOAD.run(members, 1, "clickhouse", 3, 100, warm=0, tree=ZNODES), "ClickHouse, pipelined")
    faultless(LOAD.run(members, 1, "turns", 1, 100, warm=0, tree=ZNODES, kinds="set,get,set,get-watch,set,multi-read"), "reads between writes")
    faultless(LOAD.run(members, 1, "turns", 1, 100, warm=0, tree=ZNODES, kinds="multi,short-list"), "lists between multis")
    faultless(LOAD.run(members, 1, "turns", 1, 1, warm=0, tree=ZNODES, kinds="exists,get-acl,sync,lock,create,delete,list"), "single requests")
    faultless(LOAD.run(members, 0.5, "sessions", 1, warm=0), "sessions")
    faultless(LOAD.run(members, 1, "clickhouse", 200, 16, warm=0, tree=ZNODES, rate=3_000), "ClickHouse, paced")
    faultless(LOAD.run(members, 0.5, "get", 16, 32, warm=0, tree=ZNODES), "gets in a large tree")


def train(bench: Bench) -> None:
    """Only a server that stops in order writes its counts."""
    members = bench.started(OURS, 3)
    run_loads(bench, members, 1)
    follower = next(member for member in members if member.mode() == "follower")
    follower.stop()
    run_clickhouse([member for member in members if member is not follower])
    follower.start()
    # An emptied member gets a SNAP, and the next start loads it.
    follower.stop()
    shutil.rmtree(follower.data / "version-2")
    follower.start()
    follower.stop()
    follower.start()
    run_loads(bench, members, 0.25)
    for member in members:
        member.stop()

    (member,) = bench.started(OURS, 1)
    run_loads(bench, [member], 0.5)
    run_clickhouse([member])
    with Proxy(bench.root, member.address) as proxy:
        run_loads(bench, [proxy], 0.25)
    member.stop()
    member.start()
    member.stop()

    bench.authority = Authority(bench.empty_directory("keys"))
    members = bench.fresh(OURS, 3)
    run_loads(bench, bench.start_with_tls(OURS, members, bench.authority), 0.5)
    for member in members:
        member.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("profdata", type=Path, help="the llvm-profdata of the compiler's version of LLVM")
    profdata = parser.parse_args().profdata
    # Another folder keeps the instrumented programs away from a package.
    output, counts = TARGET / "instrumented", TARGET / "instrumented" / "counts"
    environment = os.environ | {"PROFILE_GENERATE": str(counts)}
    subprocess.run([CARGO, "build", "--release", "--locked", f"--target-dir={output}", "-pzk-server", "-pzk-load"], cwd=CARGO.parent, env=environment, check=True)
    with scratch() as root:
        # The pattern gives each program a file of its own, and its processes add to that.
        os.environ["LLVM_PROFILE_FILE"] = str(root / "counts" / "%m.profraw")
        train(Bench(argparse.Namespace(secs=1), root, Builds(None, output / "release"), None))
        subprocess.run([profdata, "merge", "--sparse", f"--output={PROFILE}", root / "counts"], check=True)
    print(f"Wrote {PROFILE}")


if __name__ == "__main__":
    main()
