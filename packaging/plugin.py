"""The archives of kubectl-zk, and the manifest from which krew installs them."""

import hashlib
import json
import os
from collections.abc import Mapping
from pathlib import Path

from archives import Tree, compressed, write
from programs import stripped
from project import PROJECT, REPO, Architecture, commit_time

NAME = "kubectl-zk"


def archive(programs: Path, architecture: Architecture, version: str, output: Path) -> Path:
    tree = Tree()
    tree.add(NAME, stripped(programs / NAME, architecture), 0o755)
    tree.copy(REPO / "LICENSE", "LICENSE")
    return write(output / f"{NAME}-{version}-linux-{architecture}.tar.gz", compressed(tree.tar(commit_time())))


def krew(archives: Mapping[Architecture, Path], version: str, output: Path) -> Path:
    fork = os.environ.get("GITHUB_REPOSITORY")
    home = f"https://github.com/{fork}" if fork else PROJECT["repository"]
    platforms = [
        {
            "selector": {"matchLabels": {"os": "linux", "arch": architecture}},
            "uri": f"{home}/releases/download/v{version}/{path.name}",
            "sha256": hashlib.sha256(path.read_bytes()).hexdigest(),
            "bin": NAME,
        }
        for architecture, path in archives.items()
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
