"""The programs and images of this checkout, and the tag that names them."""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import chart
import programs
import sysroot
from archives import write
from images import RECIPES
from oci import Packed
from project import REPO, VERSION, Architecture, Failure, is_set, run, run_showing_progress, say
from registry import Registry


@dataclass(frozen=True)
class Build:
    tag: str
    programs: dict[Architecture, Path]
    images: dict[str, list[Packed]]

    def archives(self, registry: Registry, output: Path) -> dict[str, list[Path]]:
        """Writes each image for each architecture."""
        return {
            name: [write(output / f"{name}-{self.tag}-{image.architecture}.tar", image.archive(f"{registry.name(name)}:{self.tag}")) for image in images]
            for name, images in self.images.items()
        }


def is_release(repo: Path = REPO) -> bool:
    """Whether the checkout is exactly the commit that has the tag of the version."""
    if not (repo / ".git").exists():
        return False
    tags = run("git", "tag", "--points-at=HEAD", "--list", "v[0-9]*", folder=repo).split()
    if tags and f"v{VERSION}" not in tags:
        raise Failure(f"the commit has the tag {tags[0]}, and Cargo.toml has the version {VERSION}")
    return bool(tags) and not run("git", "status", "--porcelain", folder=repo)


def tag_of(images: Iterable[Packed], released: bool) -> str:
    """Nodes never pull a tag twice. So only the complete release gets the plain version, and each other build a hash of its content."""
    packed = list(images)
    if released and {image.architecture for image in packed} == set(Architecture):
        return VERSION
    return f"{VERSION}-b{hashlib.sha256(b''.join([*(image.manifest for image in packed), chart.sources().tar()])).hexdigest()[:12]}"


def build(architectures: Iterable[Architecture]) -> Build:
    released = is_release()
    # First, because it fails sooner than a build.
    packages = sysroot.cached if is_set("SAME_PACKAGES") else sysroot.latest
    roots = [packages(architecture) for architecture in sorted(architectures)]
    folders = {root.architecture: programs.build(root.architecture) for root in roots}
    say("writing the images")
    images = {name: [recipe(folders[root.architecture], root).packed() for root in roots] for name, recipe in RECIPES.items()}
    return Build(tag_of((image for packed in images.values() for image in packed), released and is_release()), folders, images)


def build_unoptimised() -> Build:
    """Images for a trial on this machine. They are not compressed, and have the packages that were last fetched."""
    native = Architecture.native()
    root, folder = sysroot.cached(native), programs.build_unoptimised()
    say("writing the images")
    images = {name: recipe(folder, root).packed(compress=False) for name, recipe in RECIPES.items()}
    return Build(tag_of(images.values(), released=False), {native: folder}, {name: [image] for name, image in images.items()})


def build_for_cluster(architectures: set[Architecture], optimised: bool) -> Build:
    """Only the optimised build can compile for another architecture. It installs the compilers that it needs."""
    if not optimised and architectures == {Architecture.native()}:
        return build_unoptimised()

    say("The first optimised build takes about half an hour on two cores")
    run_showing_progress(REPO / "tests/harness/setup.sh", "image", *sorted(architectures))
    return build(architectures)
