"""The archives of kubectl-zk, and the manifest from which krew installs them."""

import hashlib
import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from archives import Tree, compressed, write
from project import PROJECT, REPO, Architecture, Failure, commit_time

NAME = "kubectl-zk"


class Platform(NamedTuple):
    """Named as krew does."""

    system: str
    architecture: Architecture

    @property
    def program(self) -> str:
        return f"{NAME}.exe" if self.system == "windows" else NAME


# Only these systems have the libraries to link their programs.
ELSEWHERE = (Platform("darwin", Architecture.AMD64), Platform("darwin", Architecture.ARM64), Platform("windows", Architecture.AMD64))


def archive(program: bytes, platform: Platform, version: str, output: Path) -> Path:
    tree = Tree()
    tree.add(platform.program, program, 0o755)
    tree.copy(REPO / "LICENSE", "LICENSE")
    return write(output / f"{NAME}-{version}-{platform.system}-{platform.architecture}.tar.gz", compressed(tree.tar(commit_time())))


def built_elsewhere() -> dict[Platform, bytes]:
    """The programs in the folder PLUGINS, as the workflow `test-release` leaves them there."""
    if not (folder := os.environ.get("PLUGINS")):
        return {}
    try:
        return {platform: Path(folder, f"plugin-{platform.system}-{platform.architecture}", platform.program).read_bytes() for platform in ELSEWHERE}
    except OSError as error:
        raise Failure(f"PLUGINS={folder}: {error}") from None


def krew(archives: Mapping[Platform, Path], version: str, output: Path) -> Path:
    fork = os.environ.get("GITHUB_REPOSITORY")
    home = f"https://github.com/{fork}" if fork else PROJECT["repository"]
    platforms = [
        {
            "selector": {"matchLabels": {"os": platform.system, "arch": platform.architecture}},
            "uri": f"{home}/releases/download/v{version}/{path.name}",
            "sha256": hashlib.sha256(path.read_bytes()).hexdigest(),
            "bin": platform.program,
        }
        for platform, path in archives.items()
    ]
    spec = {
        "version": f"v{version}",
        "homepage": PROJECT["repository"],
        "shortDescription": "Manage ZooKeeper ensembles of ZkEnsemble",
        "description": "Shows the state of ensembles and their backups, and asks the operator to restart, move or repair members.",
        "platforms": platforms,
    }
    manifest = {"apiVersion": "krew.googlecontainertools.github.com/v1alpha2", "kind": "Plugin", "metadata": {"name": "zk"}, "spec": spec}
    # JSON is YAML.
    return write(output / "zk.yaml", f"{json.dumps(manifest, indent=2)}\n".encode())
