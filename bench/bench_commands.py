"""Times each command as a whole process, on a small and a large tree, beside the Java distribution's if that has one."""

import base64
import hashlib
import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from bench_parts import Bench
from bench_servers import LOAD
from zkharness import java
from zkharness.agents import VOLUME, Operated
from zkharness.clients import client
from zkharness.ports import free_port
from zkharness.servers import JAVA, OURS, Member, end_all, server_binary

SIZES = (5_000, 300_000)
SUPER_USER = "super:secret"
ADMIN = {
    "admin.enableServer": "true",
    "admin.serverAddress": "127.0.0.1",
    "admin.rateLimiterIntervalInMS": 0,
    "admin.snapshot.enabled": "true",
    "admin.restore.enabled": "true",
    "DigestAuthenticationProvider.superDigest": f"super:{base64.b64encode(hashlib.sha1(SUPER_USER.encode()).digest()).decode()}",
}
TABLES = "/clickhouse/tables"
# So many copies of a snapshot give `cleanup` something to delete.
SNAPSHOT_COPIES = 5
Words = Sequence[object]


def timed(command: Words) -> float:
    """Milliseconds. The output goes nowhere, so that no terminal or pipe sets the pace."""
    began = time.monotonic()
    done = subprocess.run(list(map(str, command)), stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, timeout=600, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))} ended with {done.returncode}: {done.stderr[-2000:]}")
    return (time.monotonic() - began) * 1000


def program(name: str) -> Path:
    return Path(server_binary()).with_name(name)


def of_java(main: str, *arguments: object) -> Words:
    """As the scripts of the Java distribution start it."""
    return ["java", "-cp", java.class_path(), f"org.apache.zookeeper.{main}", *arguments]


def incident_commands(path: str, zxid: str) -> dict[str, Words]:
    """The commands that zk-server and kubectl zk share, by the names of their rows. `path` has changed since `zxid`."""
    return {
        "why election": ["why", "election"],
        "du": ["du"],
        "locks": ["locks"],
        "limits": ["limits"],
        "diff": ["diff"],
        "history": ["history", path],
        "get --at": ["get", path, "--at", zxid],
        "undelete, the plan": ["undelete", path, "--at", zxid],
        "rebalance --dry-run": ["rebalance", "--dry-run"],
        "top --once": ["top", "--once"],
    }


def deleted_znode(address: str) -> tuple[str, str]:
    """Creates a znode and deletes it. Returns its path, and a zxid at which it existed."""
    with client(address) as zk:
        path = zk.create("/deleted", b"gone")
        zxid = hex(zk.last_zxid)
        zk.delete(path)
    return path, zxid


class Commands:
    """The rows of one size."""

    def __init__(self, bench: Bench, servers: list[str], znodes: int) -> None:
        self.bench, self.servers, self.znodes = bench, servers, znodes
        self.folder = bench.empty_directory("files")

    def note(self, name: str, server: str, ms: float) -> None:
        self.bench.figures.add(f"{name}, {self.znodes:,} znodes, ms", server, ms)
        print(f"  {server} {name}, {self.znodes:,} znodes: {ms:,.0f} ms", flush=True)

    def compare(self, name: str, commands: dict[str, Words], prepare: Callable[[str], object] = lambda _: None) -> None:
        """`commands` has the command of each server that has one. `prepare` gets the server before each run, and is not timed."""
        for server in self.bench.turns([server for server in self.servers if server in commands]):
            prepare(server)
            self.note(name, server, timed(commands[server]))

    def standalone(self) -> None:
        """The commands for which the Java distribution needs a server."""
        admin_ports = {server: free_port() for server in self.servers}
        members = {}
        for server, port in admin_ports.items():
            self.bench.settings |= ADMIN | {"admin.serverPort": port}
            (members[server],) = self.bench.started(server, 1)
            LOAD.fill(members[server], self.znodes, multi=100)
            # A server that has answered clients for a while has compiled its code.
            self.bench.warm_up(server, partial(LOAD.run, [members[server]], op="get", sessions=1, warm=0, tree=self.znodes))

        log = Path(shutil.copy(max(members[OURS].log_folder.glob("log.*")), self.folder))
        self.shell(members)
        self.files(log, *self.download_and_upload(members, admin_ports))
        end_all()

    def shell(self, members: dict[str, Member]) -> None:
        def typed(*words: str) -> dict[str, Words]:
            shells: dict[str, Words] = {OURS: [program("zk-cli")], JAVA: of_java("ZooKeeperMain")}
            return {server: [*shells[server], "-server", member.address, *words] for server, member in members.items()}

        # The queue of the first table has a tenth of the tree.
        with client(members[OURS].address) as zk:
            queues = (f"{TABLES}/{table}/01/replicas/clickhouse-01-01/queue" for table in zk.get_children(TABLES))
            queue = max(queues, key=lambda path: getattr(zk.exists(path), "numChildren", 0))

        self.compare("zk-cli get", typed("get", TABLES))
        self.compare("zk-cli set", typed("set", TABLES, "data"))
        self.compare("zk-cli getAllChildrenNumber", typed("getAllChildrenNumber", "/"))
        self.compare("zk-cli ls of a tenth", typed("ls", queue))
        self.compare("zk-cli ls -R of a tenth", typed("ls", "-R", queue))
        self.compare("zk-cli deleteall of a tenth", typed("deleteall", "/zkload"), lambda server: LOAD.run([members[server]], 0, "create", 1, 500, warm=0, count=self.znodes // 10))
        for words in (("tree", "/"), ("find", "/", "-e"), ("grep", "absent", "/")):
            self.compare(f"zk-cli {words[0]}", {OURS: typed(*words)[OURS]})

        status = {server: of_java("client.FourLetterWordMain", "127.0.0.1", member.port, "srvr") for server, member in members.items()}
        self.compare("zk-server status", status | {OURS: [server_binary(), "status", members[OURS].config]})

    def download_and_upload(self, members: dict[str, Member], admin_ports: dict[str, int]) -> tuple[Path, Path]:
        """Returns two snapshots of our server that differ in one znode."""

        def curl(server: str, command: str, *options: object) -> Words:
            return ["curl", "--fail", "--silent", "--show-error", "-H", f"Authorization: digest {SUPER_USER}", f"127.0.0.1:{admin_ports[server]}/commands/{command}", *options]

        def saved_snapshot() -> Path:
            (zxid,) = re.findall(r"Zxid: 0x(\w+)", members[OURS].word("srvr") or "")
            timed(curl(OURS, "snapshot", "--output", self.folder / f"snapshot.{zxid}"))
            return self.folder / f"snapshot.{zxid}"

        older = saved_snapshot()
        with client(members[OURS].address) as zk:
            zk.create("/newer")
        newer = saved_snapshot()

        self.compare("admin command snapshot", {server: curl(server, "snapshot?streaming=true") for server in members})
        # Without the header, the Java server would read the body as a form.
        upload = ("-H", "Content-Type: application/octet-stream", "--data-binary", f"@{newer}")
        self.compare("admin command restore", {server: curl(server, "restore", *upload) for server in members})
        return older, newer

    def files(self, log: Path, older: Path, newer: Path) -> None:
        """Both distributions read the same files."""

        def tool(name: str, arguments: Words, java_main: str, java_arguments: Words, prepare: Callable[[str], object] = lambda _: None) -> None:
            commands = {OURS: [server_binary(), name.split()[0], *arguments], JAVA: of_java(f"server.{java_main}", *java_arguments)}
            self.compare(f"zk-server {name}", commands, prepare)

        data = self.folder / "data"

        def copy_snapshots(_: str) -> None:
            shutil.rmtree(data, ignore_errors=True)
            (data / "version-2").mkdir(parents=True)
            for earlier in range(SNAPSHOT_COPIES):
                os.link(newer, data / f"version-2/snapshot.{int(newer.suffix[1:], 16) - earlier:x}")

        tool("dump of a snapshot", [newer], "SnapshotFormatter", [newer])
        tool("dump of a log", [log], "persistence.TxnLogToolkit", [log])
        tool("summary", [newer, "/", 2], "SnapshotRecursiveSummary", [newer, "/", 2])
        tool("compare", [older, newer, "-b", 0, "-n", 0], "SnapshotComparer", ["-l", older, "-r", newer, "-b", 0, "-n", 0])
        tool("repair-log", [log], "persistence.TxnLogToolkit", ["-r", "-y", log], lambda _: Path(f"{log}.fixed").unlink(missing_ok=True))
        tool("cleanup", [data, "-n", 3], "PurgeTxnLog", [data, "-n", 3], copy_snapshots)

    def ensemble(self) -> None:
        """The commands that only we have."""
        self.bench.builds.use(OURS)
        root = self.bench.empty_directory("operated")
        with Operated(root, "zoo", 3, {"tickTime": 2000, "preAllocSize": 65536}) as zoo:
            zoo.wait_ready()
            LOAD.fill(zoo.leader(), self.znodes, multi=100)
            members = [f"--members={','.join(f'127.0.0.1:{port}' for port in zoo.admin_ports)}", f"--token-file={root / 'secrets/token'}"]
            for name, words in incident_commands(*deleted_znode(zoo.leader().address)).items():
                self.compare(f"zk-server {name}", {OURS: [server_binary(), *words, *members]})

            for number in range(self.bench.arguments.passes):
                self.back_up_and_restore(zoo, f"copy-{number}")
            zoo[1].stop()
            self.compare("zk-server check", {OURS: [server_binary(), "check", "--config", zoo[1].config]})

    def back_up_and_restore(self, zoo: Operated, copy: str) -> None:
        """The store is a directory."""
        shutil.rmtree(zoo.root / "volume/zk", ignore_errors=True)
        began = time.monotonic()
        with zoo.backups(VOLUME) as agent:
            verified = agent.wait("lastVerification", timeout_s=600)
            self.note("backup agent, a verified backup", OURS, (time.monotonic() - began) * 1000)

        began = time.monotonic()
        with Operated(zoo.root, copy, 1, {"db.autocreate": "false"}) as restored, restored.agent(restore={"source": VOLUME | {"serverName": zoo.name}}):
            restored.leader(600)
            self.note("backup agent, a restore until a member serves", OURS, (time.monotonic() - began) * 1000)
            if restored.digest()[1] != verified["digest"]:
                raise RuntimeError("the restored tree differs from the backup")


def measure(bench: Bench, servers: list[str]) -> None:
    for znodes in SIZES:
        commands = Commands(bench, servers, znodes)
        commands.standalone()
        commands.ensemble()
