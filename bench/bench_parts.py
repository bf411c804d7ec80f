"""The measurements of bench.py."""

import argparse
import contextlib
import os
import re
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

from bench_figures import RATE, Figures
from bench_servers import BEFORE, ETCD, FLOORS, LOAD, NETTY, Builds, Other, etcd, floors
from zkharness import java
from zkharness.certificates import Authority
from zkharness.chdb import Chdb
from zkharness.load import Load, Report, Target, faultless
from zkharness.ports import free_port
from zkharness.proxy import Proxy
from zkharness.servers import JAVA, OURS, Ensemble, Member, memory_mib

# The default collector and all compilers.
JVM = "-Xmx4g -Dzookeeper.admin.enableServer=false"
# The warm-up of a JVM ends when three windows in a row are less than 5 % faster than the best one before them.
WINDOW_S, STEADY_WINDOWS, STEADY_GAIN, WINDOWS_MAX = 5, 3, 1.05, 48
# The other servers compile nothing while they run, so they need less.
SHORT_WARM_UP_S = 1
# Each pass starts with this much unmeasured load, because its server was idle.
LEAD_IN_S = 0.5
# The probe starts this long before the leader ends, and stops this long after. The two ends of a pass take 10 s together.
BEFORE_END_S, AFTER_END_S = 1, 4
# The Java client picks its member at random. With this many sessions, nearly each run has one at the leader.
PROBE_SESSIONS = 9
SETTINGS = {"tickTime": 2000, "initLimit": 10, "syncLimit": 5}
# Operation, bytes, sessions and requests in flight.
Point = tuple[str, int, int, int]
# Each list has this load, and the memory is read after each of its passes.
PIPELINED_WRITES = ("set", 100, 16, 32)
# Each list has this load too. After its passes, so many more writes count how often threads sleep.
SINGLE_WRITES, COUNTED_WRITES = ("set", 100, 1, 1), 3000
# Creates come last: a faster server leaves a larger tree, whose snapshots would slow its later rows.
ROWS: dict[str, list[Point]] = {
    "short": [("get", 100, 16, 32), SINGLE_WRITES, ("set", 100, 16, 1), PIPELINED_WRITES],
    "medium": [("get", 100, 1, 1), ("get", 100, 16, 32), ("set", 100, 1, 1), ("set", 100, 16, 1), PIPELINED_WRITES, ("mixed", 100, 16, 32), ("create", 100, 16, 32)],
    "full": [(op, 100, s, d) for op in ("get", "set", "mixed") for s, d in ((1, 1), (16, 1), (128, 1), (1, 32), (16, 32), (128, 32))]
    + [(op, size, s, d) for op, size in (("set", 1024), ("create", 100)) for s, d in ((1, 1), (16, 1), (16, 32))],
}
# The name of a row, the options of zk-load, and its sessions and requests in flight. All go to one follower.
Requests = tuple[str, dict[str, str], int, int]
PIPELINES: list[Requests] = [
    ("set and get in turn", {"op": "turns", "kinds": "set,get"}, 1, 100),
    ("set and get with a watch in turn", {"op": "turns", "kinds": "set,get-watch"}, 1, 100),
    ("multi and list in turn", {"op": "turns", "kinds": "multi,short-list"}, 1, 100),
    ("set and multiRead in turn", {"op": "turns", "kinds": "set,multi-read"}, 1, 100),
    ("ClickHouse's inserts", {"op": "clickhouse"}, 3, 100),
]
THROUGH_PROXY = [("get", 100, 1, 1), ("set", 100, 1, 1), ("get", 100, 16, 32), ("set", 100, 16, 32), ("set", 1_000_000, 90, 1)]
SERVERS = (*FLOORS, OURS, JAVA, NETTY, ETCD)
JVMS = (JAVA, NETTY)
WITH_NETTY = {"serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory"}
# The tree of the part `restart`, and the time for which a member misses writes.
LARGE_TREE, AWAY_S = 2_000_000, 10
ZOOKEEPERS = (OURS, BEFORE, JAVA)
CPU = ": server CPU s per 1,000 ops"


def rss_mib(members: Sequence[Target]) -> float:
    return statistics.mean(memory_mib(member.pid) for member in members)


def sleeps(members: Sequence[Target]) -> dict[Path, int]:
    """How often each thread has given up its core."""
    found = {}
    for status in (status for member in members for status in Path(f"/proc/{member.pid}/task").glob("*/status")):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            found[status] = sum(map(int, re.findall(r"(?m)^voluntary_ctxt_switches:\s*(\d+)", status.read_text())))
    return found


def check_jvm(member: Member) -> None:
    """With the options of the tests, the Java server would be several times slower."""
    arguments = Path(f"/proc/{member.pid}/cmdline").read_text().split("\0")
    tuning = [argument for argument in arguments if argument.startswith("-X") and not argument.startswith("-XX:SharedArchiveFile=")]
    if tuning != [option for option in JVM.split() if option.startswith("-X")]:
        raise RuntimeError(f"{member} runs with {' '.join(tuning)}, and not with {JVM}")


def in_turn(members: list[Member]) -> list[Member]:
    """The leader comes last."""
    return sorted(members, key=lambda member: member.mode() == "leader")


@contextlib.contextmanager
def java_pauses(members: list[Member], classes: str) -> Iterator[list[int]]:
    """After the block, the list has the longest pause of each session of the Java client, in milliseconds."""
    gaps: list[int] = []
    command = java.command(classes, "GapProbe", ",".join(member.address for member in members), PROBE_SESSIONS)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        try:
            if "ready\n" not in (client.stdout or ()):
                raise RuntimeError("the Java client ended before it wrote")
            yield gaps
            gaps += [int(line) for line in client.communicate(timeout=60)[0].splitlines() if line.isdecimal()]
        finally:
            client.kill()
    if len(gaps) != PROBE_SESSIONS:
        raise RuntimeError("a session of the Java client failed")


class Bench:
    """Measures one part. The caller ends the members that still run afterwards."""

    def __init__(self, arguments: argparse.Namespace, root: Path, builds: Builds, etcd: Load | None) -> None:
        self.arguments = arguments
        self.secs: float = arguments.secs
        self.root = root
        self.builds = builds
        self.etcd = etcd
        self.figures = Figures()
        self.settings: dict[str, object] = dict(SETTINGS)
        # Settings that the Java server takes only as properties of its JVM.
        self.properties: dict[str, object] = {}
        self.other_cores: list[float] = []
        # Signs the certificates if the part uses TLS.
        self.authority: Authority | None = None

    def turns(self, servers: list[str]) -> list[str]:
        """The servers alternate, so that a slow minute of the machine affects all of them."""
        return [server for _ in range(self.arguments.passes) for server in servers]

    def empty_directory(self, server: str) -> Path:
        directory = self.root / server
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        return directory

    def fresh(self, server: str, members: int) -> list[Member]:
        impl, settings = JAVA if server in JVMS else OURS, self.settings | (WITH_NETTY if server == NETTY else {})
        if members == 1:
            return [Member(self.empty_directory(server), impl, settings=settings)]
        return list(Ensemble(self.empty_directory(server), [impl] * members, settings).members)

    def start(self, server: str, members: list[Member]) -> float:
        """Starts all and returns the milliseconds until the last of them served."""
        self.builds.use(server)
        flags = " ".join(f"-D{key}={value}" for key, value in self.properties.items())
        # The first variable replaces the options of the tests, which limit the heap and the compilers.
        os.environ |= {"ZKE_JVM_OPTS": f"{JVM} {flags}", "SERVER_JVMFLAGS": flags}
        began = time.monotonic()
        for member in members:
            member.launch()
        for member in members:
            member.wait_ready(600)
        took = time.monotonic() - began
        if server in JVMS:
            check_jvm(members[0])
        return took * 1000

    def started(self, server: str, count: int) -> list[Member]:
        members = self.fresh(server, count)
        self.start(server, members)
        return members

    def targets(self, server: str, count: int) -> Sequence[Target]:
        """Starts the members, and returns the ports for the load."""
        return self.start_with_tls(server, self.fresh(server, count), self.authority) if self.authority else self.started(server, count)

    def start_with_tls(self, server: str, members: list[Member], authority: Authority) -> Sequence[Other]:
        own = authority.issue(server)
        settings = {"sslQuorum": "true", "ssl.clientAuth": "none"} | WITH_NETTY
        for prefix in ("ssl", "ssl.quorum"):
            settings |= own.settings(f"{prefix}.keyStore", "pem") | authority.trust.settings(f"{prefix}.trustStore", "pem")
        ports = [free_port() for _ in members]
        for member, port in zip(members, ports, strict=True):
            member.config.write_text(member.config.read_text() + "".join(f"{key}={value}\n" for key, value in (settings | {"secureClientPort": port}).items()))
        self.start(server, members)
        return [Other(member.pid, port) for member, port in zip(members, ports, strict=True)]

    def drive(self, server: str, targets: Sequence[Target], point: Point, secs: float, lead_in: float = 0, **more: object) -> Report:
        op, size, sessions, depth = point
        load = self.etcd if server == ETCD and self.etcd else LOAD
        more |= {"tls_ca": self.authority.trust["pem"]} if self.authority else {}
        return load.run(targets, secs, op, sessions, depth, size, warm=lead_in, **more)

    def warm_up(self, server: str, load: Callable[[float], Report]) -> None:
        """Gives the compilers of a JVM time until the rate is steady."""
        if server not in JVMS:
            load(min(SHORT_WARM_UP_S, self.secs))
            return
        rates: list[float] = []
        while len(rates) <= STEADY_WINDOWS or max(rates[-STEADY_WINDOWS:]) > STEADY_GAIN * max(rates[:-STEADY_WINDOWS]):
            if len(rates) == WINDOWS_MAX:
                raise RuntimeError(f"the rate still rises: {rates}")
            rates.append(load(min(WINDOW_S, self.secs))["ops_per_sec"])
        print(f"  warm-up: {' '.join(f'{rate:,.0f}' for rate in rates)}", flush=True)

    def note(self, row: str, server: str, report: Report) -> None:
        faultless(report, f"{server} {row}")
        if server != ETCD:
            self.other_cores.append(report["other_cores"])
        self.figures.add(row + RATE, server, report["ops_per_sec"])
        for key in ("p50", "p99", "p999"):
            self.figures.add(f"{row}: {key} ms", server, report[f"{key}_ms"])
        self.figures.add(row + CPU, server, report["server_cpu_secs_per_kop"])
        print(f"  {server} {row}: {report['ops_per_sec']:,.0f}/s p50 {report['p50_ms']:.2f} p99 {report['p99_ms']:.2f} ms", flush=True)

    def throughput(self, servers: list[str], count: int, name: str) -> None:
        """Each server starts once and is idle during the passes of the others, so a JVM warms up only once."""
        with contextlib.ExitStack() as stack:
            running: dict[str, Sequence[Target]] = {}
            for server in (server for server in servers if server not in FLOORS):
                running[server] = [stack.enter_context(etcd(self.empty_directory(ETCD)))] if server == ETCD else self.targets(server, count)
                self.warm_up(server, partial(self.drive, server, running[server], ("mixed", 100, 16, 32)))
            for point in ROWS[self.arguments.rows]:
                # A JVM compiles again when the load changes.
                for server, targets in running.items():
                    self.warm_up(server, partial(self.drive, server, targets, point))
                for server in self.turns(servers):
                    # A floor starts anew for each pass, because the used part of its log costs less to sync than the fresh part.
                    with floors(server, self.empty_directory(server), count) if server in FLOORS else contextlib.nullcontext(running[server]) as targets:
                        self.note("{} {} {} B, {} x {}".format(name, *point), server, self.drive(server, targets, point, self.secs, LEAD_IN_S))
                        if point == SINGLE_WRITES and server != ETCD:
                            self.count_sleeps(name, server, targets)
                    if point == PIPELINED_WRITES and server in (*ZOOKEEPERS, NETTY):
                        self.figures.add(f"{name}: RSS of a member after the writes, MiB", server, rss_mib(running[server]))

    def count_sleeps(self, name: str, server: str, targets: Sequence[Target]) -> None:
        before = sleeps(targets)
        self.drive(server, targets, SINGLE_WRITES, 0, count=COUNTED_WRITES)
        slept = sum(count - before.get(thread, 0) for thread, count in sleeps(targets).items())
        self.figures.add(f"{name}: sleeps of threads for a single write", server, slept / COUNTED_WRITES)

    def throughput_with_tls(self, servers: list[str]) -> None:
        self.authority = Authority(self.empty_directory("keys"))
        self.throughput(servers, 3, "3 members with TLS")

    def failover(self, servers: list[str]) -> None:
        """In each pass, the leader is killed once and stopped once."""
        classes = java.compiled(self.empty_directory("classes"))
        running = {server: self.started(server, 3) for server in servers}
        for server in self.turns(servers):
            for how, end in (("killed", Member.kill), ("stopped (SIGTERM)", Member.stop)):
                # The member that started last is a new JVM, so a single warm-up at the start would not last.
                report = self.drive(server, running[server], ("set", 100, 16, 1), min(WINDOW_S if server == JAVA else SHORT_WARM_UP_S, self.secs))
                self.other_cores.append(report["other_cores"])
                self.end_leader(server, running[server], classes, f"leader {how}", end)

    def end_leader(self, server: str, members: list[Member], classes: str, row: str, end: Callable[[Member], object]) -> None:
        """Notes the longest time without an acknowledged write. The Java client waits before it connects again, and zk-load does not."""
        with java_pauses(members, classes) as gaps:
            leader = in_turn(members)[-1]
            probe = LOAD.start_probe(members, secs=BEFORE_END_S + AFTER_END_S)
            time.sleep(BEFORE_END_S)
            end(leader)
            report = probe.finish()
        self.figures.add(f"{row}: pause of the Java client, median session, ms", server, statistics.median(gaps))
        self.figures.add(f"{row}: pause of the Java client, slowest session, ms", server, max(gaps))
        self.figures.add(f"{row}: longest pause of a client that reconnects at once, ms", server, report["max_gap_ms"])
        print(f"  {server} {row}: Java client {sorted(gaps)} ms, zk-load {report['max_gap_ms']} ms", flush=True)
        self.start(server, [leader])

    def catch_up(self, servers: list[str]) -> None:
        """The ways in which a member with a large tree comes back."""
        self.settings |= {"initLimit": 150, "syncLimit": 15}
        classes = java.compiled(self.empty_directory("classes"))
        running = {server: self.started(server, 3) for server in servers}
        for members in running.values():
            LOAD.fill(members[0], LARGE_TREE, multi=1000)
        for server in self.turns(servers):
            follower, other, leader = members = in_turn(running[server])
            follower.stop()
            shutil.rmtree(follower.data / "version-2")
            secs = {"an emptied follower": self.start(server, [follower])}
            follower.stop()
            secs["a restarted follower"] = self.start(server, [follower])
            follower.stop()
            # A virtual machine may give free memory back to its host. The wait alone then slows the next start.
            time.sleep(AWAY_S)
            secs[f"a follower that was away for {AWAY_S} s without writes"] = self.start(server, [follower])
            follower.stop()
            load = LOAD.start("run", [other, leader], op="set", sessions=16, depth=16, rate=2000, secs=10**6, until_eof=True)
            try:
                time.sleep(AWAY_S)
                secs[f"a follower that was away for {AWAY_S} s of 2,000 writes a second"] = self.start(server, [follower])
            finally:
                load.finish()
            with java_pauses(members, classes) as gaps:
                began = time.monotonic()
                for member in members:
                    member.stop()
                    self.start(server, [member])
                self.figures.add("rollout of all three, s", server, time.monotonic() - began)
            self.figures.add("rollout: longest pause of the Java client, median session, ms", server, statistics.median(gaps))
            for row, ms in secs.items():
                self.figures.add(f"{row} serves, s", server, ms / 1000)
            print(f"  {server}: {[round(ms) for ms in secs.values()]} ms, pauses {sorted(gaps)} ms", flush=True)

    def clickhouse(self, servers: list[str], count: int, name: str) -> None:
        """The paced mix comes last, because it adds znodes."""
        nodes, rate = self.arguments.znodes, self.arguments.rate
        running = {server: self.started(server, count) for server in servers}

        def load(server: str, sessions: int, depth: int, more: dict[str, int], secs: float, lead_in: float = 0) -> Report:
            return LOAD.run(running[server], secs, "clickhouse", sessions, depth, warm=lead_in, tree=nodes, **more)

        for server, members in running.items():
            LOAD.fill(members[0], nodes, multi=100)
            self.figures.add(f"{name}: RSS with {nodes:,} znodes, MiB", server, rss_mib(members))
            self.warm_up(server, partial(load, server, 3, 100, {}))
        for server in self.turns(servers):
            self.note(f"{name}, full speed", server, load(server, 3, 100, {}, self.secs, self.secs / 5))
        for server in self.turns(servers) if rate else ():
            self.note(f"{name}, {rate:,} a second", server, load(server, 226, 16, {"rate": rate}, self.secs, self.secs / 5))

    def pipelines(self, servers: list[str]) -> None:
        """Three members have a ClickHouse-like tree."""
        nodes = self.arguments.znodes
        running = {server: in_turn(self.started(server, 3)) for server in servers}
        for members in running.values():
            LOAD.fill(members[0], nodes, multi=100)

        def load(server: str, row: Requests, secs: float, lead_in: float = 0) -> Report:
            _, options, sessions, depth = row
            pids = ",".join(str(member.pid) for member in running[server])
            return LOAD.start("run", running[server][:1], **options, sessions=sessions, depth=depth, tree=nodes, secs=secs, warm=lead_in, pids=pids).finish()

        for row in PIPELINES:
            for server in servers:
                self.warm_up(server, partial(load, server, row))
            for server in self.turns(servers):
                self.note(f"3 members: {row[0]}, {row[2]} x {row[3]}", server, load(server, row, self.secs, LEAD_IN_S))

    def keeper_map(self, server: str) -> None:
        """The real ClickHouse creates, fills, reads and drops a table."""
        (member,) = self.started(server, 1)
        with Chdb(self.empty_directory("chdb"), member.address) as database:

            def runs(secs: float) -> list[float]:
                end = time.monotonic() + secs
                times: list[float] = []
                while not times or time.monotonic() < end:
                    times.append(database.keeper_map()[1])
                return times

            runs(0)
            self.figures.add("KeeperMap of 500 rows: requests, with those of a new session", server, int(member.metrics()["zk_packets_received"]))
            self.warm_up(server, lambda secs: {"ops_per_sec": 1 / statistics.mean(runs(secs))})
            self.figures.add("KeeperMap of 500 rows: create, insert, select and drop, ms", server, 1000 * statistics.median(runs(self.secs)))
        member.stop()

    def restarts(self, server: str) -> None:
        """The time until a server serves: without data, and with 100,000 znodes on disk."""
        (member,) = members = self.fresh(server, 1)
        self.figures.add("start without data, ms", server, self.start(server, members))
        self.figures.add("RSS without data, MiB", server, rss_mib(members))
        LOAD.run(members, 0, op="create", sessions=8, depth=64, warm=0, count=100_000)
        member.kill()
        self.figures.add("restart after kill -9 with a log of 100,000 creates, ms", server, self.start(server, members))
        member.stop()
        self.figures.add("restart with 100,000 nodes after a clean stop, ms", server, self.start(server, members))
        member.stop()

    def proxy(self, server: str) -> None:
        """The same server without and with the proxy. The rows have no counterpart with Java."""
        (member,) = self.started(server, 1)
        with Proxy(self.root, member.address) as proxy:
            for point in THROUGH_PROXY:
                row = "{} {:,} B, {} x {}".format(*point)
                for way, target in (("direct", member), ("proxy", proxy)):
                    self.note(f"{row}, {way}", server, self.drive(server, [target], point, self.secs, LEAD_IN_S))
                self.figures.add(f"{row}: most memory of the proxy, MiB", server, memory_mib(proxy.pid, "VmHWM:"))
        member.stop()
