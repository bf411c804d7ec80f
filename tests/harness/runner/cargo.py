"""Cargo's test programs, and the tests in them."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

from zkharness.places import REPO

# One selection for all builds, so that cargo resolves the same features and compiles each crate once. No server can switch a mutant on.
WORKSPACE = "--workspace --features zk-sim/mutants"


@dataclass(frozen=True)
class Program:
    executable: Path
    # The folder of its package, in which cargo runs it.
    folder: Path
    # Cargo's arguments that select it.
    selection: str

    def tests(self, *options: str) -> list[str]:
        listed = subprocess.check_output([str(self.executable), "--list", "--format=terse", *options], text=True)
        return [line.removesuffix(": test") for line in listed.splitlines() if line.endswith(": test")]


def programs(messages: str) -> dict[Path, Program]:
    """The test programs that cargo's messages name, by their first source file."""
    found = {}
    for message in (json.loads(line) for line in messages.splitlines() if line.startswith('{"reason":"compiler-artifact"')):
        if message["profile"]["test"] and message["executable"]:
            target, manifest = message["target"], Path(message["manifest_path"])
            kind = target["kind"][0]
            which = f"--{kind}={target['name']}" if kind in ("bin", "test", "bench", "example") else "--lib"
            found[Path(target["src_path"])] = Program(Path(message["executable"]), manifest.parent, f"{WORKSPACE} {which}")
    return found


def targets() -> set[Path]:
    """The first source file of each target that `cargo test --workspace` would run."""
    described = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--offline", "--format-version=1"], cwd=REPO))
    return {Path(target["src_path"]) for package in described["packages"] for target in package["targets"] if target["test"]}
