#!/usr/bin/env python3
"""Writes a tar archive with the layout of Apache ZooKeeper's, and a Debian package with the paths of Debian's.

The Debian package is named `zookeeper`, so it upgrades Debian's package. Under another name it would leave that package behind, whose purge deletes
/var/lib/zookeeper.
"""

import argparse
import re
import tempfile
from pathlib import Path

from archives import GZIP_LEVEL, Tree, compressed, write
from programs import stripped
from project import HERE, PROJECT, REPO, VERSION, Architecture, commit_time, main_of, run

PROGRAMS = ("zk-server", "zk-cli")


def alerts() -> str:
    """The chart's rules, without those that need the operator."""
    rules = (REPO / "charts/zk-operator/files/alerts.yaml").read_text()
    return rules[: rules.index("\n      # --- These need the operator")]


def shared(home: str, docs: str, places: str, programs: Path, architecture: Architecture) -> Tree:
    """What both forms contain. `places` is the folder of the programs."""
    tree = Tree()
    tree.copy(HERE / "bin", f"{home}/bin")
    tree.copy(REPO / "docs", docs)
    tree.add(f"{home}/alerts.yaml", alerts())
    for program in PROGRAMS:
        tree.add(f"{places}/{program}", stripped(programs / program, architecture), 0o755)
    return tree


def archive(programs: Path, architecture: Architecture, version: str, output: Path, level: int = GZIP_LEVEL) -> Path:
    home = f"zkensemble-{version}-bin"
    tree = shared(home, f"{home}/docs", f"{home}/bin", programs, architecture)
    tree.copy(REPO / "examples/standalone.cfg", f"{home}/conf/zoo_sample.cfg")
    tree.copy(REPO / "LICENSE", f"{home}/LICENSE.txt")
    return write(output / f"{home}-{architecture.machine}.tar.gz", compressed(tree.tar(commit_time()), level))


def oldest_libc(programs: Path) -> str:
    """The newest version that a symbol of the programs needs."""
    symbols = run("readelf", "--version-info", *(programs / program for program in PROGRAMS))
    return ".".join(map(str, max(tuple(map(int, version.split("."))) for version in re.findall(r"Name: GLIBC_([\d.]+)", symbols))))


def debian(programs: Path, architecture: Architecture, version: str, output: Path, level: int = GZIP_LEVEL) -> Path:
    home, docs = "usr/share/zookeeper", "usr/share/doc/zookeeper"
    tree = shared(home, docs, "usr/bin", programs, architecture)
    tree.copy(REPO / "examples/standalone.cfg", f"{home}/zoo_sample.cfg")
    tree.copy(REPO / "LICENSE", f"{docs}/copyright")
    tree.copy(HERE / "debian/zookeeper.service", "usr/lib/systemd/system/zookeeper.service")
    tree.folders |= {"var/lib/zookeeper": (0o755, 0, 0), "var/log/zookeeper": (0o755, 0, 0)}
    tree.links |= {f"{home}/bin/{program}": f"/usr/bin/{program}" for program in PROGRAMS}
    tree.links |= {f"{home}/conf": "/etc/zookeeper/conf", f"{home}/logs": "/var/log/zookeeper"}
    for script in ("preinst", "postinst", "prerm"):
        tree.copy(HERE / "debian" / script, f"DEBIAN/{script}")
    # For dpkg, a version with `~` comes before the release, and one with `-` after it.
    fields = PROJECT | {"version": version.replace("-", "~"), "architecture": architecture, "libc": oldest_libc(programs)}
    tree.add("DEBIAN/control", (HERE / "debian/control").read_text().format(**fields))
    path, time = output / f"zkensemble_{version}_{architecture}.deb", commit_time()
    with tempfile.TemporaryDirectory() as scratch:
        root = Path(scratch, "root")
        root.mkdir()
        run("tar", "--no-same-owner", "-xf", write(Path(scratch, "root.tar"), tree.tar(time)), "-C", root)
        run("dpkg-deb", "--root-owner-group", "-Zgzip", f"-z{level}", "--build", root, path, environment={"SOURCE_DATE_EPOCH": str(time)})
    return path


def main() -> None:
    parser = argparse.ArgumentParser(description="Writes the tar archive and the Debian package for this machine.")
    parser.add_argument("--binaries", type=Path, required=True, help="folder of zk-server and zk-cli")
    parser.add_argument("--output", type=Path, required=True, help="folder for the packages")
    parser.add_argument("--level", type=int, choices=range(10), default=GZIP_LEVEL, help="of gzip; 0 does not compress")
    options = parser.parse_args()
    for form in (archive, debian):
        print(form(options.binaries, Architecture.native(), VERSION, options.output, options.level))


if __name__ == "__main__":
    main_of(main)
