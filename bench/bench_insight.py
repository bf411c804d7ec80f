#!/usr/bin/env python3
"""How much longer clients wait while a user runs a command for incidents, and while another application floods.

    bench_insight.py [--only PARTS] [--nodes N] [--programs DIR] [--before ZK-SERVER] [--set KEY=VALUE]...

  viewer   a paced load on a ClickHouse-like tree. `du`, `locks`, `top` and `history` each run again and again, and then
           nothing runs for as long. The goal is that the slowest request takes at most 10 ms more
  flood    a paced load alone, beside a flood with limits, and beside the same flood without limits. The goal is that a
           flood with limits at most doubles the p99
  unused   the cost of a request while no command runs, beside that of `--before`. The goal is at most 1 % more. The speed of a
           machine drifts by more, so both servers get their loads at the same time

One standalone server serves the clients and answers the commands. In an ensemble, a follower reads the tree and the logs.
"""

import argparse
import contextlib
import functools
import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.request import ProxyHandler, Request, build_opener

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/harness"))

from bench_figures import RATE, Figures
from bench_scale import FILL_STEP, MULTI, WINDOW_MS, Scale, p99_ms, remove, setting
from bench_servers import BEFORE, LOAD, Builds, scratch, some_of
from zkharness.load import Report, faultless
from zkharness.logins import chroot_request
from zkharness.servers import OURS, Member, wait_until

PARTS = ("viewer", "flood", "unused")
VIEWERS = (["du", "/"], ["locks", "/"], ["top", "--by", "path", "--once"], ["history", "/clickhouse", "--recursive"])
# They have the GiB that `history` reads.
LOGS = 16
SESSIONS = 64
FLOODER = "flood:secret"

# From when to when, in seconds since 1970.
Span = tuple[float, float]


def during(windows: list[Report], span: Span) -> list[Report]:
    return [window for window in windows if span[0] - WINDOW_MS / 1000 < window["at"] < span[1]]


def slowest_ms(windows: list[Report]) -> float:
    return float(max(micros for window in windows for micros, _ in window["latency_us"]) / 1000)


def idle(secs: float) -> Span:
    # Requests of the step before may still wait.
    time.sleep(0.5)
    began = time.time()
    time.sleep(secs)
    return began, time.time()


class Insight(Scale):
    """The measurements of one pass."""

    @contextlib.contextmanager
    def paced_load(self, member: Member, locks: int = 0, **options: object) -> Iterator[list[Report]]:
        """The list gets the windows of the load at its end."""
        load = LOAD.start("run", [member], sessions=SESSIONS, depth=16, rate=self.arguments.rate, locks=locks, secs=10**6, warm=1, window_ms=WINDOW_MS, until_eof=True, **options)
        windows: list[Report] = []

        def has_begun() -> bool:
            metrics = member.metrics()
            return int(metrics["zk_num_alive_connections"]) >= SESSIONS and int(metrics["zk_ephemerals_count"]) >= locks

        try:
            wait_until(lambda: load.process.poll() is not None or has_begun(), 300, "the load has begun")
            time.sleep(1 + self.arguments.settle)
            yield windows
            # The last requests still need their answers.
            time.sleep(1)
        finally:
            windows += faultless(load.finish(), "the paced load")["windows"]

    def view(self, command: list[str]) -> tuple[Span, int]:
        """Repeats a command for the time of one load. Also returns how often it ran."""
        target = [f"--members=127.0.0.1:{self.admin_port}", f"--token-file={self.root / 'token'}"]
        began, runs = time.time(), 0
        while time.time() < began + self.arguments.secs:
            done = subprocess.run([os.environ["ZK_SERVER_BIN"], *command, *target], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600, check=False)
            # A warning may say that the walk ended early. `locks` walks all nodes, and prints only the first.
            if done.returncode != 0 or any("warning:" in line and "more nodes left out" not in line for line in done.stderr.splitlines()):
                raise RuntimeError(f"{' '.join(command)} ended with {done.returncode}: {done.stderr}")
            runs += 1
            # Otherwise a quick command measures the start of processes.
            time.sleep(max(0.0, began + runs - time.time()))
        return (began, time.time()), runs

    def viewer(self) -> None:
        member, nodes = self.fresh(), self.arguments.nodes
        for first in range(0, nodes, FILL_STEP):
            LOAD.fill(member, min(nodes, first + FILL_STEP), MULTI, first)
            remove(member, "log", keep=LOGS)
        spans = []
        with self.paced_load(member, locks=nodes // 100, op="clickhouse", tree=nodes) as windows:
            for command in VIEWERS:
                (began, ended), runs = self.view(command)
                spans.append((command[0], runs, (began, ended), idle(ended - began)))
        member.kill()
        for name, runs, viewed, alone in spans:
            row, beside, without = f"{nodes:,} znodes, {name}", during(windows, viewed), during(windows, alone)
            self.add(f"{row}: from one run to the next, s", (viewed[1] - viewed[0]) / runs)
            self.add(f"{row}: p99 without it, ms", p99_ms(without))
            self.add(f"{row}: p99 with it, ms", p99_ms(beside))
            self.add(f"{row}: slowest request without it, ms", slowest_ms(without))
            self.add(f"{row}: slowest request with it, ms", slowest_ms(beside))
            self.add(f"{row}: the slowest request takes longer by, ms", slowest_ms(beside) - slowest_ms(without))

    def flood(self) -> None:
        member, secs, limit = self.fresh(), self.arguments.secs, self.arguments.limit
        chroot = chroot_request("/flood", FLOODER, limits={"requests_per_second": limit})
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        build_opener(ProxyHandler({})).open(Request(f"http://127.0.0.1:{self.admin_port}/operator/chroot", json.dumps(chroot).encode(), headers), timeout=30).close()
        floods = []
        with self.paced_load(member, op="mixed") as windows:
            alone = idle(secs)
            # The limits belong to the identity, so both loads can use the same nodes.
            for name, auth in ((f"a flood with a limit of {limit:,} a second", FLOODER), ("a flood without limits", "other:secret")):
                began = time.time()
                report = faultless(LOAD.run([member], secs, "mixed", sessions=32, depth=64, warm=0, read_percent=50, auth=auth), name)
                floods.append((name, (began, time.time()), report["ops_per_sec"]))
                time.sleep(1)
        member.kill()
        row, base = f"{self.arguments.rate:,} requests a second", p99_ms(during(windows, alone))
        self.add(f"{row}, alone: p99, ms", base)
        for name, span, answered in floods:
            self.add(f"{name}, with the burst of its first second{RATE}", answered)
            self.add(f"{row}, beside {name}: p99, ms", p99_ms(during(windows, span)))
            self.add(f"{row}, beside {name}: p99 / p99 alone", p99_ms(during(windows, span)) / base)

    def unused(self) -> None:
        programs = {BEFORE: str(self.arguments.before.absolute()), OURS: os.environ["ZK_SERVER_BIN"]}
        cores, members = os.sched_getaffinity(0), {}
        # The cores of a virtual machine differ in speed, so both servers get the same one. Processes inherit it.
        os.sched_setaffinity(0, {min(cores)})
        for server, program in programs.items():
            os.environ["ZK_SERVER_BIN"] = program
            members[server] = Member(self.root / server, OURS, settings=self.settings).start()
        os.sched_setaffinity(0, {max(cores)})
        for op, depth in (("get", 1), ("get", 32), ("set", 1), ("set", 32), ("create", 32), ("mixed", 32)):
            load = functools.partial(LOAD.run, secs=self.arguments.secs, op=op, sessions=16, depth=depth)
            with ThreadPoolExecutor() as threads:
                runs = {server: threads.submit(load, [member]) for server, member in members.items()}
            costs = {server: faultless(run.result(), op)["server_cpu_secs_per_kop"] for server, run in runs.items()}
            self.add(f"{op}, 16 x {depth}: processor time for a request, % of before", 100 * costs[OURS] / costs[BEFORE])
        os.sched_setaffinity(0, cores)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", type=some_of(PARTS), help="parts, by comma")
    parser.add_argument("--nodes", type=int, default=10_000_000, help="znodes of the part viewer. The queue of a lock adds 1 %%")
    parser.add_argument("--programs", type=Path, metavar="DIR", help="take zk-server and zk-load from there, and build nothing")
    parser.add_argument("--before", type=Path, metavar="ZK-SERVER", help="a build without the commands, for the part unused")
    parser.add_argument("--set", type=setting, action="append", default=[], metavar="KEY=VALUE", help="a further line of zoo.cfg")
    parser.add_argument("--passes", type=int, default=1)
    parser.add_argument("--secs", type=float, default=10.0, help="seconds of each measurement, at least")
    parser.add_argument("--settle", type=float, default=3.0, help="seconds of load before the first measurement")
    parser.add_argument("--rate", type=int, default=2000, help="requests a second of the paced load")
    parser.add_argument("--limit", type=int, default=2000, help="requests a second that the flooding application may use")
    arguments = parser.parse_args()
    parts = arguments.only or [part for part in PARTS if part != "unused" or arguments.before]
    if "unused" in parts and not arguments.before:
        parser.error("the part unused needs --before")
    if arguments.before and not os.access(arguments.before, os.X_OK):
        parser.error(f"--before {arguments.before}: give the path of a zk-server")
    Builds(None, arguments.programs).use(OURS)
    figures = Figures()
    try:
        for part in parts * arguments.passes:
            with scratch() as root:
                insight = Insight(arguments, root, figures, OURS)
                {"viewer": insight.viewer, "flood": insight.flood, "unused": insight.unused}[part]()
    finally:
        settings = "".join(f", {key}={value}" for key, value in arguments.set)
        head = f"{os.cpu_count()} cores, shared by server, load and commands. {arguments.rate:,} requests a second on {SESSIONS} sessions"
        figures.write("insight", f"{head}, {arguments.secs} s a measurement, {arguments.passes} passes, medians, fsync on{settings}.")


if __name__ == "__main__":
    main()
