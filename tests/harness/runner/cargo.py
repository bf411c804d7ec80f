"""Cargo's test programs, and the tests in them."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

from zkharness.places import REPO

# One selection for all builds, so that cargo resolves the same features and compiles each crate once. No server can switch a mutant on.
WORKSPACE = "--workspace --features zk-sim/mutants"
WRAPPER = {"RUSTC_WRAPPER": str(REPO / "tests/harness/rustc.sh")}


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


def build(*targets: str, messages: str = "json-render-diagnostics") -> list[str]:
    return ["cargo", "build", f"--message-format={messages}", "--locked", *WORKSPACE.split(), *targets]


def warnings(messages: str) -> list[str] | None:
    """What rustc and clippy said in a build of all targets. None if a build without `WRAPPER` has compiled a test program or an example."""
    said = []
    for message in map(json.loads, messages.splitlines()):
        if message["reason"] == "compiler-message":
            said.append(message["message"]["rendered"])
        elif message["reason"] == "compiler-artifact" and (message["profile"]["test"] or message["target"]["kind"] == ["example"]):
            # Cargo links an example to a name without its hash. Clippy lists its variables among the inputs.
            program = Path(message["executable"])
            lists = [file for file in program.parent.glob(f"{program.name}*.d") if file.with_suffix("").exists()]
            if not any(file.with_suffix("").samefile(program) and "env-dep:CLIPPY_ARGS" in file.read_text() for file in lists):
                return None
    return said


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
