#!/usr/bin/env python3
"""Writes images with the programs under test, by the recipes of a release. Their layers are not compressed, which saves time."""

import argparse
import sys
from pathlib import Path

from zkharness.places import REPO
from zkharness.servers import server_binary

sys.path.append(str(REPO / "packaging"))

import sysroot  # noqa: E402
from archives import write  # noqa: E402
from images import RECIPES  # noqa: E402
from oci import Image  # noqa: E402
from project import REGISTRY, TARGET, VERSION, Architecture, main_of  # noqa: E402

# Images that only the test cluster needs, each with its entry point and its programs. `pause` holds the namespaces of a pod.
OF_THE_CLUSTER = {
    "pause": (["pause"], ["usr/bin/pause"]),
    "velero": (["/velero"], ["velero", "velero-restore-helper"]),
    "velero-plugin": (["/cp-plugin", "/velero-plugin-for-aws", "/target/velero-plugin-for-aws"], ["cp-plugin", "velero-plugin-for-aws"]),
}


def made(name: str, binaries: Path) -> Image:
    if name in RECIPES:
        return RECIPES[name](binaries, sysroot.cached(Architecture.native()))

    entrypoint, programs = OF_THE_CLUSTER[name]
    image = Image(architecture=Architecture.native(), entrypoint=entrypoint, environment=["PATH=/usr/bin", "HOME=/tmp"])
    image.folders["tmp"] = (0o1777, 0, 0)
    for path in programs:
        image.copy(binaries / Path(path).name, path)
    return image


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=list(RECIPES), help=f"which; {' and '.join(RECIPES)} unless named")
    parser.add_argument("--output", type=Path, default=TARGET / "images", help="folder of the archives")
    parser.add_argument("--binaries", type=Path, help="folder of the programs; by default the newest build")
    parser.add_argument("--tag", default=VERSION, help="of the images; the version of the project unless named")
    arguments = parser.parse_args()
    for name in arguments.names:
        reference = f"{REGISTRY}/{name}:{arguments.tag}" if name in RECIPES else f"localhost/{name}:1"
        packed = made(name, arguments.binaries or Path(server_binary()).parent).packed(compress=False)
        print(f"{write(arguments.output / f'{name}.tar', packed.archive(reference))}: {reference}")


if __name__ == "__main__":
    main_of(main)
