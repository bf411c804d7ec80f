#!/usr/bin/env python3
"""Compares our server with the Java server in one run, on the same disk, with fsync on, and writes the published tables.

    bench.py [--secs S] [--passes N] [--only PARTS] [--rows short|medium|full] [--servers ours,java,netty,floor,shape,etcd] [--before ZK-SERVER]

A figure of one server says more about the machine than about the server, so the servers take turns. After each part, the script saves the
figures and rewrites the pages, unless bench_results.py refuses the part. The figures of every run also go to target/bench/.
bench_scale.py measures memory and large sizes, and bench_insight.py the commands for incidents and the limits of an application.
"""

import argparse
import os
import shutil
import signal
import statistics
import sys
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/harness"))

import bench_commands
import bench_pages
import bench_plugin
import bench_requests
import bench_results
from bench_chart import draw
from bench_figures import OUT, Figures
from bench_parts import CPU, JVM, ROWS, SERVERS, ZOOKEEPERS, Bench
from bench_results import PASSES_MIN, PUBLISHED, SECS_MIN, Measurement, Setting
from bench_servers import BEFORE, ETCD, FLOORS, NETTY, Builds, etcd_load, scratch, some_of
from zkharness.load import Load
from zkharness.places import REPO
from zkharness.servers import JAVA, OURS


@dataclass(frozen=True)
class Part:
    # The servers that it can measure.
    servers: tuple[str, ...]
    measure: Callable[[Bench, list[str]], None]


def pass_by_pass(one_pass: Callable[[Bench, str], None]) -> Callable[[Bench, list[str]], None]:
    def all_passes(bench: Bench, servers: list[str]) -> None:
        for server in bench.turns(servers):
            one_pass(bench, server)

    return all_passes


PARTS = {
    "ensemble": Part((*FLOORS, *ZOOKEEPERS, NETTY), partial(Bench.throughput, count=3, name="3 members")),
    "tls": Part(ZOOKEEPERS, Bench.throughput_with_tls),
    "pipelines": Part(ZOOKEEPERS, Bench.pipelines),
    "requests": Part(ZOOKEEPERS, bench_requests.plain),
    "interfaces": Part(ZOOKEEPERS, bench_requests.protected),
    "commands": Part((OURS, JAVA), bench_commands.measure),
    "plugin": Part((OURS,), bench_plugin.measure),
    "failover": Part(ZOOKEEPERS, Bench.failover),
    "restart": Part(ZOOKEEPERS, Bench.catch_up),
    "standalone": Part((*SERVERS, BEFORE), partial(Bench.throughput, count=1, name="standalone")),
    "clickhouse": Part(ZOOKEEPERS, partial(Bench.clickhouse, count=1, name="ClickHouse-like")),
    "clickhouse3": Part(ZOOKEEPERS, partial(Bench.clickhouse, count=3, name="3 members, ClickHouse-like")),
    "keepermap": Part(ZOOKEEPERS, pass_by_pass(Bench.keeper_map)),
    "start": Part(ZOOKEEPERS, pass_by_pass(Bench.restarts)),
    "proxy": Part((OURS,), pass_by_pass(Bench.proxy)),
}


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="Compares our server with the Java server, and writes the tables of README.md and docs/reference/benchmarks.md.")
    parser.add_argument("--secs", type=float, default=SECS_MIN, help=f"seconds of each pass; the pages need at least {SECS_MIN}")
    parser.add_argument("--passes", type=int, default=PASSES_MIN, help=f"passes of each server; the pages need at least {PASSES_MIN}")
    parser.add_argument("--only", type=some_of(PARTS), default=list(PUBLISHED), help=f"parts, by comma: {', '.join(PARTS)}; by default {', '.join(PUBLISHED)}")
    parser.add_argument("--servers", type=some_of(SERVERS), default=[OURS, JAVA, NETTY], help=f"by comma: {', '.join(SERVERS)}; by default {OURS}, {JAVA}, {NETTY}")
    parser.add_argument("--rows", choices=ROWS, default="short", help=", ".join(f"{name}: {len(rows)} loads" for name, rows in ROWS.items()))
    parser.add_argument("--before", type=Path, metavar="ZK-SERVER", help="another zk-server, as one more column")
    parser.add_argument("--programs", type=Path, metavar="DIR", help="take zk-server and zk-load from there, and build nothing")
    parser.add_argument("--znodes", type=int, default=500_000, help="size of the ClickHouse-like tree")
    parser.add_argument("--rate", type=int, default=10_000, help="requests a second of the paced ClickHouse-like load; 0 omits it")
    arguments = parser.parse_args()
    if not arguments.secs > 0 or arguments.passes < 1:
        parser.error("--secs must be above 0, and --passes at least 1")
    arguments.servers += [BEFORE] if arguments.before else []
    return arguments


def measure(part: str, arguments: argparse.Namespace, builds: Builds, etcd: Load | None, setting: Setting) -> Measurement:
    """If the part fails, the result has the error, so that the other parts still run."""
    failure, began = "", time.monotonic()
    servers = [server for server in arguments.servers if server in PARTS[part].servers]
    print(f"{part}: {', '.join(servers)}", flush=True)
    with scratch() as root:
        bench = Bench(arguments, root, builds, etcd)
        try:
            PARTS[part].measure(bench, servers)
        except Exception as error:
            traceback.print_exc()
            failure = repr(error)
    bench.figures.keep_best(JAVA, NETTY)
    print(f"{part} took {time.monotonic() - began:.0f} s", flush=True)
    return Measurement(
        secs=arguments.secs,
        passes=arguments.passes,
        release=builds.release,
        failure=failure,
        other_cores=round(statistics.median(bench.other_cores or [0.0]), 2),
        setting=setting,
        rows=bench.figures.rows,
    )


def publish(part: str, measurement: Measurement, root: Path) -> None:
    """Saves the part and rewrites the pages below `root`, or says why not."""
    if reasons := bench_results.refusals(part, measurement):
        print(f"The pages do not get the figures of {part}:" + "".join(f"\n  {reason}" for reason in reasons), flush=True)
        return
    bench_results.save(root, bench_results.load(root) | {part: measurement})
    bench_pages.rewrite(root)
    print(f"Wrote the figures of {part} to {bench_results.FILE} and to the pages.", flush=True)


def compare_writes(figures: Figures) -> None:
    """Adds what a write costs three members together, as a multiple of what it costs a standalone server."""
    for row in [row for row in figures.rows if row.startswith(("3 members set", "3 members create")) and row.endswith(CPU)]:
        point = row.removeprefix("3 members ").removesuffix(CPU)
        three, one = figures.rows[row], figures.rows.get(f"standalone {point}{CPU}", {})
        for server in three.keys() & one.keys():
            for together, alone in zip(three[server], one[server], strict=False):
                if alone:
                    figures.add(f"CPU of 3 members / standalone, {point}", server, together / alone)


def report(measurements: dict[str, Measurement], arguments: argparse.Namespace) -> None:
    figures = Figures({row: cells for measurement in measurements.values() for row, cells in measurement.rows.items()})
    compare_writes(figures)
    busy = max(measurement.other_cores for measurement in measurements.values())
    head = (
        f"{os.cpu_count()} cores, shared by servers and load; other work used {busy:.2f} cores (median of the busiest part). "
        f"Medians of {arguments.passes} passes of {arguments.secs:g} s, fsync on, Java server with {JVM}. "
        "Rows are operation, bytes, sessions x requests in flight."
    )
    stem = figures.write("bench", head)
    shutil.copy(stem.with_suffix(".md"), OUT / "latest.md")
    if chart := draw(figures):
        stem.with_suffix(".svg").write_text(chart)
    for server in (server for server in (JAVA, BEFORE) if server in arguments.servers):
        behind = [row for row in figures.rows if (figures.lead(row, OURS, server) or 1) < 1 and not figures.ties(row, OURS, server)]
        print(f"ours is behind {server} on {len(behind)} rows" + "".join(f"\n  {row}" for row in behind))


def main() -> None:
    arguments = parse()
    # A commit during the run does not change the programs, so the commit is read before the build.
    setting = bench_results.setting(JVM)
    builds, etcd = Builds(arguments.before, arguments.programs), None
    if ETCD in arguments.servers and "standalone" in arguments.only and not (etcd := etcd_load()):
        sys.exit("etcd or Go is missing. To get both, run: tests/harness/setup.sh cluster")
    # Without a handler, the servers would outlive the script.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    measurements = {}
    for part in arguments.only:
        measurements[part] = measure(part, arguments, builds, etcd, setting)
        publish(part, measurements[part], REPO)
    report(measurements, arguments)
    if failed := [part for part, measurement in measurements.items() if measurement.failure]:
        sys.exit(f"A measurement failed. To repeat its part, add: --only {','.join(failed)}")


if __name__ == "__main__":
    main()
