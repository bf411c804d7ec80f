#!/usr/bin/env python3
"""The longest step of the core under the heaviest work of each kind. It prints the table of `docs/failures.md`."""

import argparse
import statistics
import struct
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.request import urlopen

from bench_servers import Builds, scratch
from zkharness import largest, wire
from zkharness.ports import free_port
from zkharness.servers import OURS, Member, wait_until

MILLION = 1_000_000
Work = Iterator[tuple[str, Callable[[], object]]]


def connect(member: Member) -> wire.Connection:
    return wire.Connection(member.port, 40_000, reply_timeout_s=120, pings=True)


def requests(member: Member) -> Work:
    client = connect(member)
    largest.done(client, "create", wire.create("/a", b""))
    for name, operation, body in largest.writes():
        yield name, lambda: largest.done(client, operation, body)  # noqa: B023 it runs before the next round
    reads = largest.longest("getData", lambda _: wire.path_watch("/"))
    yield "the longest `multiRead`", lambda: largest.done(client, "multiRead", reads)


def ephemerals(member: Member) -> Work:
    owner, other = connect(member), connect(member)
    largest.fill(owner, "/e", MILLION, wire.EPHEMERAL)
    yield "a list of a million children", lambda: largest.done(other, "getChildren", wire.path_watch("/e"))
    yield "the close of a session with a million ephemeral nodes", lambda: largest.done(owner, "closeSession")


def containers(member: Member) -> Work:
    largest.fill(connect(member), "/c", MILLION, wire.CONTAINER, "createContainer")
    yield "the check of a million containers", lambda: time.sleep(5)


def watches(member: Member) -> Work:
    watcher, writer = connect(member), connect(member)

    def beside_writes(is_done: Callable[[], object]) -> None:
        wait_until(lambda: writer.call("setData", wire.set_data("/", b"")) and is_done(), 120, "the watches are counted", pause_s=0.002)

    def watch_all() -> None:
        for first in range(0, MILLION, 100_000):
            paths = wire.strings([f"/{number:x}" for number in range(first, first + 100_000)])
            watcher.send("setWatches", struct.pack(">q", 0) + wire.strings([]) + paths + wire.strings([]), wire.XID_SET_WATCHES)
            beside_writes(lambda: int(member.metrics()["zk_watch_count"]) >= first + 100_000)  # noqa: B023 it runs before the next round

    def leave() -> None:
        watcher.close()
        beside_writes(lambda: member.metrics()["zk_watch_count"] == "0")

    yield "a million watches come with `setWatches`", watch_all
    yield "they go with their connection", leave


def longest_step_ms(port: int) -> float:
    with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=30) as answer:
        return next(float(line.split()[1]) * 1000 for line in answer.read().decode().splitlines() if line.startswith("longest_step_seconds"))


def measure(scene: Callable[[Member], Work]) -> Iterator[tuple[str, float]]:
    port = free_port()
    settings = {"tickTime": 2000, "znode.container.checkIntervalMs": 2000, "metricsProvider.httpHost": "127.0.0.1", "metricsProvider.httpPort": port}
    settings["metricsProvider.className"] = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider"
    with scratch() as root:
        member = Member(root, OURS, settings=settings).start()
        for name, work in scene(member):
            member.word("srst")
            work()
            time.sleep(0.1)
            yield name, longest_step_ms(port)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--programs", type=Path, help="a directory with zk-server and zk-load, in place of a build")
    parser.add_argument("--passes", type=int, default=3)
    options = parser.parse_args()
    Builds(None, options.programs).use(OURS)
    print("| work | longest step |\n|---|---|")
    for scene in (requests, ephemerals, containers, watches):
        passes = [dict(measure(scene)) for _ in range(options.passes)]
        for name in passes[0]:
            print(f"| {name} | {statistics.median(one[name] for one in passes):.0f} ms |", flush=True)


if __name__ == "__main__":
    main()
