"""What all parts of the packaging share: places, the version, the architectures, and how to call a tool."""

import os
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

try:
    import tomllib
    from enum import StrEnum
except ImportError:
    sys.exit(f"error: python3 has the version {platform.python_version()}: install Python 3.11 or later, and run this again")

HERE = Path(__file__).resolve().parent
REPO = HERE.parent
TARGET = REPO / os.environ.get("CARGO_TARGET_DIR", "target")
CACHE = Path(os.environ.get("ZKE_CACHE", Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "zkensemble"))
PROJECT: dict[str, str] = tomllib.loads((REPO / "Cargo.toml").read_text())["workspace"]["package"]
VERSION = PROJECT["version"]
# The registry that the chart and the operator name by default.
REGISTRY = "ghcr.io/zkensemble"
TOOL_VERSIONS: dict[str, str] = dict(re.findall(r"^(\w+)_VERSION=(\S+)$", (REPO / "tests/harness/versions.env").read_text(), re.M))


class Failure(Exception):
    """An error whose message is enough for the user."""


class Architecture(StrEnum):
    """Named as Debian and OCI do."""

    AMD64 = "amd64"
    ARM64 = "arm64"

    @staticmethod
    def native() -> "Architecture":
        for architecture in Architecture:
            if architecture.machine == platform.machine():
                return architecture
        raise Failure(f"cannot build on {platform.machine()}: use an x86_64 or aarch64 machine with Linux")

    @property
    def machine(self) -> str:
        return {Architecture.AMD64: "x86_64", Architecture.ARM64: "aarch64"}[self]

    @property
    def triplet(self) -> str:
        """The prefix of the GNU tools, and the folder of the libraries."""
        return f"{self.machine}-linux-gnu"


def tool(name: str) -> str:
    """The version of a program that setup.sh fetched, or else the machine's own."""
    folder = CACHE / f"{name}-{TOOL_VERSIONS.get(name.upper().replace('-', '_'))}"
    found = shutil.which(name, path=f"{folder}/bin:{folder}") or shutil.which(name)
    if not found:
        raise Failure(f"{name} is missing: run `tests/harness/setup.sh release`")
    return found


def run(*command: str | Path, environment: Mapping[str, str] | None = None, folder: Path | None = None) -> str:
    """Returns the output. Messages of the program go to the terminal."""
    with subprocess.Popen([tool(str(command[0])), *command[1:]], env={**os.environ, **(environment or {})}, cwd=folder, stdout=subprocess.PIPE, text=True) as child:
        try:
            output = child.communicate()[0]
        except KeyboardInterrupt:
            # The child got the signal too. If Helm cannot clean up, its release stays pending.
            child.communicate()
            raise
    if child.returncode != 0:
        raise Failure(f"{output}`{' '.join(map(str, command))}` ended with exit code {child.returncode}")
    return output


def run_showing_progress(*command: str | Path) -> None:
    """For a step of minutes. Its output joins the messages, because the standard output may carry an archive."""
    if code := subprocess.run(command, cwd=REPO, stdout=sys.stderr).returncode:
        raise Failure(f"`{' '.join(map(str, command))}` ended with exit code {code}")


def is_set(variable: str) -> bool:
    return os.environ.get(variable, "").lower() in ("1", "true", "yes")


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def commit_time() -> int:
    """The time of all files in archives. A copy of the sources without git has a fixed one."""
    if not (REPO / ".git").exists():
        return 315532800
    return int(run("git", "log", "-1", "--format=%ct", folder=REPO))


def main_of(program: Callable[[], None]) -> None:
    os.umask(0o022)
    try:
        program()
    except Failure as failure:
        sys.exit(f"error: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)
