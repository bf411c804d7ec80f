"""Builds the programs that go into images."""

import os
import tempfile
from pathlib import Path

from project import REPO, TARGET, Architecture, run, run_showing_progress, say, tool


def build(architecture: Architecture) -> Path:
    """Returns the folder of the optimised zk-server, zk-cli, zk-operator and kubectl-zk. Their bytes depend neither on the checkout's place nor on the time."""
    target = f"{architecture.machine}-unknown-linux-gnu"
    places = {Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")): "/cargo", REPO: "/zkensemble", TARGET: "/target"}
    # With the component rust-src, the compiler would name the standard library by its place on this machine.
    compiler = dict(line.split(": ", 1) for line in run("rustc", "-vV", folder=REPO).splitlines()[1:])
    places[Path(run("rustc", "--print=sysroot", folder=REPO).strip(), "lib/rustlib/src/rust")] = f"/rustc/{compiler['commit-hash']}"
    environment = {
        "CARGO_ENCODED_RUSTFLAGS": "\x1f".join(f"--remap-path-prefix={place}={name}" for place, name in places.items()),
        # Build scripts use the native linker. If it differed between the architectures, each release would compile all crates again.
        **{f"CARGO_TARGET_{each.machine.upper()}_UNKNOWN_LINUX_GNU_LINKER": tool(f"{each.triplet}-gcc") for each in (Architecture.native(), architecture)},
        "CFLAGS": " ".join(f"-ffile-prefix-map={place}={name}" for place, name in places.items() if " " not in str(place)),
        # The allocator records the date of its build.
        "SOURCE_DATE_EPOCH": "0",
        "PATH": f"{Path(tool('cargo-auditable')).parent}:{os.environ['PATH']}",
    }
    say(f"building the programs for {architecture}")
    # `auditable` writes the list of crates into each program, for the SBOM and for scanners.
    cargo = REPO / "packaging/profile/cargo.sh"
    run(cargo, "auditable", "build", "--release", "--locked", f"--target={target}", "-pzk-server", "-pzk-cli", "-pzk-operator", environment=environment, folder=REPO)
    return TARGET / target / "release"


def build_unoptimised() -> Path:
    """Returns the folder of the programs of `make quickstart`."""
    run_showing_progress("make", "--no-print-directory", "programs")
    return TARGET / "debug"


def stripped(program: Path, architecture: Architecture) -> bytes:
    """The program without debug information. The symbols stay, for backtraces and profiles."""
    with tempfile.TemporaryDirectory() as scratch:
        run(f"{architecture.triplet}-strip", "--strip-debug", "-o", Path(scratch, program.name), program)
        return Path(scratch, program.name).read_bytes()
