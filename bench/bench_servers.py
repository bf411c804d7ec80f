"""The programs that the benchmarks compare: two builds of our server, the floor, and etcd."""

import argparse
import contextlib
import hashlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path

from zkharness.load import Load
from zkharness.places import CACHE, REPO, VERSIONS, kubernetes
from zkharness.ports import free_port
from zkharness.servers import OURS, end_all, listens, wait_until

# The shape is a floor that syncs on a second thread, as our server does.
FLOOR, SHAPE, BEFORE, ETCD = "floor", "shape", "before", "etcd"
FLOORS = (FLOOR, SHAPE)
# The Java server with Netty in place of its default for connections.
NETTY = "netty"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target")).absolute()
CARGO = REPO / "packaging/profile/cargo.sh"
LOAD = Load(TARGET / "release" / "zk-load")


def some_of(names: Collection[str]) -> Callable[[str], list[str]]:
    """The type of an option that takes some of these names, by comma."""

    def parse(text: str) -> list[str]:
        if unknown := set(text.split(",")) - set(names):
            raise argparse.ArgumentTypeError(f"{', '.join(sorted(unknown))}: choose from {', '.join(names)}")
        return list(dict.fromkeys(text.split(",")))

    return parse


class Builds:
    """Builds what is out of date, unless the folder `programs` has zk-server and zk-load. `before` is a further zk-server."""

    def __init__(self, before: Path | None, programs: Path | None = None) -> None:
        if before and not os.access(before, os.X_OK):
            raise SystemExit(f"--before {before}: give the path of a zk-server")
        given = str(programs / "zk-server") if programs else os.environ.get("ZK_SERVER_BIN")
        if programs:
            if not all(os.access(programs / name, os.X_OK) for name in ("zk-server", "zk-load")):
                raise SystemExit(f"--programs {programs}: give a directory with zk-server and zk-load")
            LOAD.binary = str(programs.absolute() / "zk-load")
        else:
            subprocess.run([CARGO, "build", "--release", "--locked", "-pzk-load", *([] if given else ["-pzk-server", "-pzk-cli", "-pzk-operator"])], cwd=REPO, check=True)
        # A program does not say which profile built it, so only the build above counts as a release build.
        self.release = not given
        self.paths = ({BEFORE: before} if before else {}) | {OURS: Path(given or TARGET / "release" / "zk-server")}

    def use(self, server: str) -> None:
        """Members that start from now on run this build."""
        os.environ["ZK_SERVER_BIN"] = str(self.paths.get(server, self.paths[OURS]).absolute())


@contextlib.contextmanager
def scratch() -> Iterator[Path]:
    """A directory on the disk of the build, since /tmp may be in memory. Its members end with it."""
    TARGET.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="bench-", dir=TARGET) as root:
        try:
            yield Path(root)
        finally:
            end_all()


class Other:
    """A process and one of its ports."""

    def __init__(self, pid: int, port: int) -> None:
        self.pid, self.address = pid, f"127.0.0.1:{port}"


@contextlib.contextmanager
def other(command: Sequence[str], port: int, log: Path, is_ready: Callable[[], bool]) -> Iterator[Other]:
    with open(log, "wb") as output, subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output) as process:
        try:
            wait_until(lambda: process.poll() is not None or is_ready(), 60, f"{command[0]} listens")
            if process.poll() is not None:
                raise RuntimeError(f"{command[0]} ended with {process.returncode}: {log.read_text()}")
            yield Other(process.pid, port)
        finally:
            process.kill()


@contextlib.contextmanager
def floors(server: str, directory: Path, count: int) -> Iterator[list[Other]]:
    """Runs one floor or three. The last one leads, as in an ensemble."""

    def floor(port: int, options: list[str], is_ready: Callable[[Path], bool]) -> contextlib.AbstractContextManager[Other]:
        command = [LOAD.binary, "floor", f"--port={port}", f"--log={directory / f'log-{port}'}", *options, *(["--sync-beside"] if server == SHAPE else [])]
        output = directory / f"output-{port}"
        return other(command, port, output, lambda: is_ready(output))

    *followers, leader = (free_port() for _ in range(count))
    with contextlib.ExitStack() as stack:
        # A follower would take a probe of its port for the leader.
        running = [stack.enter_context(floor(port, ["--follow"], lambda output: "waiting" in output.read_text())) for port in followers]
        yield [*running, stack.enter_context(floor(leader, ["--lead", *map(str, followers)] if followers else [], lambda _: listens(leader)))]


def etcd(directory: Path) -> contextlib.AbstractContextManager[Other]:
    """It syncs each write before it answers."""
    port = free_port()
    client, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{free_port()}"
    command = [str(kubernetes() / "bin/etcd"), f"--data-dir={directory / 'data'}", f"--quota-backend-bytes={8 << 30}", "--log-level=error"]
    command += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}"]
    command += [f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}"]
    return other(command, port, directory / "output", lambda: listens(port))


def etcd_load() -> Load | None:
    """The load generator for etcd, built once. None if etcd or Go is missing."""
    module, source = REPO / "tests/harness/cluster/modules/etcd", REPO / "bench/load/etcd.go"
    version = (module / "go.mod").read_text().split("/server/v3 v")[1].split()[0]
    program = CACHE / f"etcd-load-{version}-{hashlib.sha256(source.read_bytes()).hexdigest()[:8]}" / "etcd-load"
    go = shutil.which("go", path=f"{CACHE}/go-{VERSIONS['GO_VERSION']}/bin:{os.environ['PATH']}")
    if not (kubernetes() / "bin/etcd").exists() or not go:
        return None
    if not program.exists():
        print(f"building the load generator for etcd {version} (once)", flush=True)
        with tempfile.TemporaryDirectory(dir=CACHE) as partial:
            built = Path(partial) / program.name
            # Go adds the client to a copy of the module, which requires it only through the server.
            for file in (module / "go.mod", module / "go.sum", source):
                shutil.copy(file, partial)
            subprocess.run([go, "build", "-mod=mod", "-trimpath", "-o", built, source.name], cwd=partial, env=os.environ | {"CGO_ENABLED": "0"}, check=True)
            program.parent.mkdir(exist_ok=True)
            built.rename(program)
    return Load(program)
