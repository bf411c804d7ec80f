#!/usr/bin/env python3
"""Our server against the Java server, in the same run, on the same disk, with fsync on.

    bench.py [--secs S] [--passes N] [--only standalone,ensemble,start,failover,proxy] [--full]

Why pairs: a figure of its own says more of the machine than of the server. Passes alternate (Java, ours, Java, ours), each on
fresh data, and a row is the medians of both and their ratio. A ratio above 1 is in our favour on every row: throughput is
ours/Java, costs and times are Java/ours. The table is printed and written to target/bench/, with how busy the machine was otherwise.
"""

import argparse
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
REPO = HERE.parents[1]
sys.path.insert(0, str(HERE))

from zkharness import java  # noqa: E402
from zkharness.load import Load  # noqa: E402
from zkharness.places import VERSIONS  # noqa: E402
from zkharness.proxy import Proxy  # noqa: E402
from zkharness.servers import JAVA, OURS, Ensemble, Member, end_all  # noqa: E402

TARGET = Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target"))
OUT = REPO / "target" / "bench"
# The default collector and all compilers.
HEAP_GIB = 4
JVM = f"-Xmx{HEAP_GIB}g -Dzookeeper.admin.enableServer=false"
# The warm-up ends when three windows in a row are less than 5 % faster than the best one before them.
WINDOW_S, STEADY_WINDOWS, STEADY_GAIN, WINDOWS_MAX = 5, 3, 1.05, 48
# The Java client picks its member at random. With this many sessions, nearly each run has one at the leader.
PROBE_SESSIONS = 9
SETTINGS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5}
# (operation, bytes, sessions, depth)
QUICK = [("get", 100, 1, 1), ("get", 100, 16, 32), ("set", 100, 1, 1), ("set", 100, 16, 1), ("set", 100, 16, 32), ("create", 100, 16, 32), ("mixed", 100, 16, 32)]
FULL = [(op, 100, s, d) for op in ("get", "set", "mixed") for s, d in ((1, 1), (16, 1), (128, 1), (1, 32), (16, 32), (128, 32))] + [
    (op, size, s, d) for op, size in (("set", 1024), ("create", 100)) for s, d in ((1, 1), (16, 1), (16, 32))
]
THROUGH_PROXY = [("get", 100, 1, 1), ("set", 100, 1, 1), ("get", 100, 16, 32), ("set", 100, 16, 32), ("set", 1_000_000, 90, 1)]
IMPLS = (JAVA, OURS)
PARTS = ("standalone", "ensemble", "start", "failover", "proxy")


class Figures:
    """Every measurement by row and implementation. A row's `better` says whether higher or lower is better."""

    def __init__(self):
        self.rows = {}

    def add(self, row, impl, value, better):
        self.rows.setdefault(row, {"better": better, JAVA: [], OURS: []})[impl].append(value)

    def table(self):
        lines = [f"| what | Java {VERSIONS['ZOOKEEPER_VERSION']} | ours | ratio | passes |", "|---|---|---|---|---|"]
        for row, cells in self.rows.items():
            if not cells[JAVA] or not cells[OURS]:
                continue
            theirs, ours = statistics.median(cells[JAVA]), statistics.median(cells[OURS])
            top, bottom = (ours, theirs) if cells["better"] == "higher" else (theirs, ours)
            ratio = f"{top / bottom:.2f}" if bottom else "-"
            lines.append(f"| {row} | {shown(theirs)} | {shown(ours)} | {ratio} | {len(cells[OURS])} |")
        return "\n".join(lines)

    def behind(self):
        """Rows on which ours is the slower one."""
        behind = []
        for row, cells in self.rows.items():
            if cells[JAVA] and cells[OURS]:
                theirs, ours = statistics.median(cells[JAVA]), statistics.median(cells[OURS])
                if (ours < theirs) if cells["better"] == "higher" else (ours > theirs):
                    behind.append(row)
        return behind


def shown(value):
    return f"{value:,.0f}" if value >= 1000 else f"{value:.1f}" if value >= 10 else f"{value:.4f}"


class Bench:
    def __init__(self, arguments, root):
        self.arguments = arguments
        self.root = Path(root)
        self.load = Load(TARGET / "release" / "zk-load")
        self.classes = java.compiled(self.root / "classes")
        self.figures = Figures()
        self.points = FULL if arguments.full else QUICK
        self.other_cores = []
        self.proxy_rows = {}

    def fresh(self, impl, members):
        directory = self.root / f"{impl}-{members}"
        shutil.rmtree(directory, ignore_errors=True)
        if members == 1:
            return [Member(directory, impl, settings=SETTINGS)]
        return Ensemble(directory, [impl] * members, SETTINGS).members

    def start(self, members):
        """Starts all and returns the milliseconds until the last of them served."""
        began = time.monotonic()
        for member in members:
            member.launch()
        for member in members:
            member.wait_ready()
        return (time.monotonic() - began) * 1000

    def throughput(self, impl, count, name):
        members = self.fresh(impl, count)
        started = self.start(members)
        self.figures.add(f"{name}: start to serving, ms", impl, started, "lower")
        self.figures.add(f"{name}: RSS of a member after start, MiB", impl, self.rss_mib(members), "lower")
        self.figures.add(f"{name}: warm-up, s", impl, self.warm_up(members), "lower")
        for op, size, sessions, depth in self.points:
            report = self.load.run(members, self.arguments.secs, op, sessions, depth, size, warm=self.arguments.secs / 5)
            self.note(f"{name} {op} {size} B, {sessions} x {depth}", impl, report)
        self.figures.add(f"{name}: RSS of a member after the load, MiB", impl, self.rss_mib(members), "lower")
        self.stop(members)

    def warm_up(self, members):
        """Gives the compilers of the JVM time until the rate is steady. Returns the seconds."""
        rates = []
        while len(rates) <= STEADY_WINDOWS or max(rates[-STEADY_WINDOWS:]) > STEADY_GAIN * max(rates[:-STEADY_WINDOWS]):
            if len(rates) == WINDOWS_MAX:
                raise RuntimeError(f"the rate still rises: {rates}")
            rates.append(self.load.run(members, WINDOW_S, op="mixed", sessions=16, depth=32, warm=0)["ops_per_sec"])
        print(f"  warm-up: {' '.join(f'{rate:,.0f}' for rate in rates)}", flush=True)
        return len(rates) * WINDOW_S

    def note(self, row, impl, report):
        if report["errors"] or report["lost_sessions"]:
            raise RuntimeError(f"{impl} {row}: {report['errors']} errors, {report['lost_sessions']} lost sessions")
        self.other_cores.append(report["other_cores"])
        self.figures.add(f"{row}: ops/s", impl, report["ops_per_sec"], "higher")
        for key in ("p50", "p99", "p999"):
            self.figures.add(f"{row}: {key} ms", impl, report[f"{key}_ms"], "lower")
        self.figures.add(f"{row}: server CPU s per 1,000 ops", impl, report["server_cpu_secs_per_kop"], "lower")
        print(f"  {impl:4} {row}: {report['ops_per_sec']:,.0f}/s p50 {report['p50_ms']:.2f} p99 {report['p99_ms']:.2f} ms, CPU {report['server_cpu_secs_per_kop']:.4f}", flush=True)

    def rss_mib(self, members, field="VmRSS:"):
        def one(member):
            with open(f"/proc/{member.pid}/status") as status:
                return next(int(line.split()[1]) for line in status if line.startswith(field)) / 1024

        return statistics.mean(one(member) for member in members)

    def restarts(self, impl):
        """From a stop to serving again, with 100,000 nodes on disk."""
        (member,) = self.fresh(impl, 1)
        member.start()
        self.load.run([member], 0, op="create", sessions=8, depth=64, warm=0, count=100_000)
        member.kill()
        self.figures.add("restart after kill -9 with a log of 100,000 creates, ms", impl, self.start([member]), "lower")
        member.stop()
        self.figures.add("restart with 100,000 nodes after a clean stop, ms", impl, self.start([member]), "lower")
        self.stop([member])

    def failover(self, impl):
        """The longest time without an acknowledged write when the leader ends. The Java client waits before it connects again, and zk-load does not."""
        members = self.fresh(impl, 3)
        self.start(members)
        for how, end in (("killed", Member.kill), ("stopped (SIGTERM)", Member.stop)):
            command = java.command(self.classes, "GapProbe", ",".join(member.address for member in members), PROBE_SESSIONS)
            with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
                next(line for line in client.stdout if line == "ready\n")
                probe = self.load.start_probe(members, secs=8)
                time.sleep(2)
                leader = next(member for member in members if member.mode() == "leader")
                end(leader)
                self.figures.add(f"leader {how}: longest pause of a client that reconnects at once, ms", impl, probe.finish()["max_gap_ms"], "lower")
                gaps = [int(line) for line in client.communicate(timeout=60)[0].splitlines() if line.isdecimal()]
            if len(gaps) != PROBE_SESSIONS:
                raise RuntimeError(f"{impl}: a session of the Java client failed")
            self.figures.add(f"leader {how}: pause of the Java client, median session, ms", impl, statistics.median(gaps), "lower")
            self.figures.add(f"leader {how}: pause of the Java client, slowest session, ms", impl, max(gaps), "lower")
            leader.start()
        self.stop(members)

    def proxy(self):
        """The same server without and with the proxy. The rows have no counterpart with Java."""
        (member,) = self.fresh(OURS, 1)
        with Proxy(self.root, member.start().address) as proxy:
            for op, size, sessions, depth in THROUGH_PROXY:
                direct, through = (self.load.run([one], self.arguments.secs, op, sessions, depth, size) for one in (member, proxy))
                row = f"{op} {size:,} B, {sessions} x {depth}"
                if through["errors"] or through["lost_sessions"]:
                    raise RuntimeError(f"proxy {row}: {through['errors']} errors, {through['lost_sessions']} lost sessions")
                figures = [report[key] for key in ("ops_per_sec", "p50_ms", "p99_ms") for report in (direct, through)]
                self.proxy_rows.setdefault(row, []).append([*figures, self.rss_mib([proxy], "VmHWM:")])
        member.stop()

    def proxy_table(self):
        lines = ["| | ops/s: direct | proxy | p50 ms: direct | proxy | p99 ms: direct | proxy | most memory of the proxy, MiB |", "|---" * 8 + "|"]
        for row, passes in self.proxy_rows.items():
            lines.append(f"| {row} | {' | '.join(shown(statistics.median(column)) for column in zip(*passes, strict=True))} |")
        return "\n" + "\n".join(lines) + "\n" if self.proxy_rows else ""

    def stop(self, members):
        for member in members:
            member.stop()

    def run(self):
        parts = {
            "standalone": lambda impl: self.throughput(impl, 1, "standalone"),
            "ensemble": lambda impl: self.throughput(impl, 3, "3 members"),
            "start": self.restarts,
            "failover": self.failover,
            "proxy": lambda _: self.proxy(),
        }
        for number in range(self.arguments.passes):
            for part in self.arguments.only.split(","):
                for impl in (OURS,) if part == "proxy" else IMPLS:
                    print(f"pass {number + 1}: {part}, {impl}", flush=True)
                    parts[part](impl)


def write_report(bench, arguments):
    OUT.mkdir(parents=True, exist_ok=True)
    busy = statistics.median(bench.other_cores) if bench.other_cores else 0.0
    head = (
        f"# Benchmark of {time.strftime('%Y-%m-%d %H:%M')}\n\n{os.cpu_count()} cores, shared by servers and load; other work used {busy:.2f} cores (median). "
        f"{arguments.secs} s a row, {arguments.passes} passes, medians, fsync on, heap of the Java server {HEAP_GIB} GiB. "
        "Rows are operation, bytes, sessions x requests in flight. A ratio above 1 is in favour of ours.\n"
    )
    text = f"{head}\n{bench.figures.table()}\n{bench.proxy_table()}"
    path = OUT / f"bench-{time.strftime('%Y%m%d-%H%M%S')}.md"
    path.write_text(text)
    (OUT / "latest.md").write_text(text)
    print(f"\n{text}\nwritten to {path}")
    behind = bench.figures.behind()
    print(f"behind Java on {len(behind)} of {len(bench.figures.rows)} rows" + "".join(f"\n  {row}" for row in behind))


def main():
    parser = argparse.ArgumentParser(description="Benchmarks our server against the Java server.")
    parser.add_argument("--secs", type=float, default=10.0, help="seconds measured for each row")
    parser.add_argument("--passes", type=int, default=2)
    parser.add_argument("--only", default=",".join(PARTS), help=f"parts, by comma: {', '.join(PARTS)}")
    parser.add_argument("--full", action="store_true", help="all rows, about four times as long")
    arguments = parser.parse_args()
    unknown = set(arguments.only.split(",")) - set(PARTS)
    if unknown:
        parser.error(f"no such part: {', '.join(sorted(unknown))}")
    packages = ["zk-load"] if os.environ.get("ZK_SERVER_BIN") else ["zk-load", "zk-server"]
    subprocess.run(["cargo", "build", "--release", "--locked", *(f"-p{name}" for name in packages)], cwd=REPO, check=True)
    os.environ.setdefault("ZK_SERVER_BIN", str(TARGET / "release" / "zk-server"))
    os.environ["ZKE_JVM_OPTS"] = JVM
    root = tempfile.mkdtemp(prefix="bench-", dir=TARGET)
    try:
        bench = Bench(arguments, root)
        bench.run()
        write_report(bench, arguments)
    finally:
        end_all()
        shutil.rmtree(root, ignore_errors=True)


if __name__ == "__main__":
    main()
