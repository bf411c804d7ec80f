"""All files of a release."""

import hashlib
import json
import shutil
from dataclasses import dataclass
from pathlib import Path

import chart
import package
import plugin
from archives import write
from build import Build
from images import RECIPES
from programs import stripped
from project import Architecture, Failure, run, say
from registry import Registry

CHECKSUMS = "SHA256SUMS"


@dataclass(frozen=True)
class Dist:
    folder: Path
    tag: str
    images: dict[str, list[Path]]
    chart: Path


def sbom(source: str, name: str, version: str, path: Path) -> None:
    """Lists the crates and the Debian packages in `source`."""
    options = [f"--source-name={name}", f"--source-version={version}", "--output=cyclonedx-json", "--select-catalogers=+cargo-auditable-binary-cataloger,-file", "--quiet"]
    bill = json.loads(run("syft", "scan", source, *options, environment={"SYFT_CHECK_FOR_APP_UPDATE": "false"}))
    # These fields are optional, and differ between two builds.
    del bill["serialNumber"], bill["metadata"]["timestamp"], bill["metadata"]["component"]["bom-ref"]
    # Only some builds of syft know their version.
    for entry in bill["metadata"]["tools"]["components"]:
        entry.pop("version", None)
    write(path, f"{json.dumps(bill, indent=1)}\n".encode())


def assemble(built: Build, registry: Registry, folder: Path) -> Dist:
    say("writing chart, packages and SBOMs")
    if folder.exists():
        shutil.rmtree(folder)
    dist = Dist(folder, built.tag, built.archives(registry, folder), chart.archive(registry, built.tag, folder))
    chart.manifest(dist.chart, folder)
    for name, archives in dist.images.items():
        for archive in archives:
            sbom(f"docker-archive:{archive}", registry.name(name), built.tag, archive.with_suffix(".cdx.json"))
    plugins = {platform: plugin.archive(program, platform, built.tag, folder) for platform, program in plugin.built_elsewhere().items()}
    for architecture, programs in built.programs.items():
        package.archive(programs, architecture, built.tag, folder)
        package.debian(programs, architecture, built.tag, folder)
        platform = plugin.Platform("linux", architecture)
        plugins[platform] = archive = plugin.archive(stripped(programs / plugin.NAME, architecture), platform, built.tag, folder)
        sbom(f"file:{archive}", plugin.NAME, built.tag, archive.with_name(archive.name.replace(".tar.gz", ".cdx.json")))
    plugin.krew(plugins, built.tag, folder)
    write(folder / CHECKSUMS, checksums(folder).encode())
    return dist


def checksums(folder: Path) -> str:
    """Leaves out the list itself and its signature."""
    files = [file for file in sorted(folder.iterdir()) if file.is_file() and not file.name.startswith(CHECKSUMS)]
    return "".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files)


def assembled(folder: Path, registry: Registry) -> Dist:
    """The release that `assemble` has written for this registry."""
    charts = list(folder.glob("zk-operator-*.tgz"))
    if len(charts) != 1 or not (folder / CHECKSUMS).is_file():
        raise Failure(f"DIST={folder}: the folder has no release; `make test-release` writes one to target/tested")
    if differing := set(checksums(folder).splitlines()) ^ set((folder / CHECKSUMS).read_text().splitlines()):
        raise Failure(f"DIST={folder}: {min(differing).partition('  ')[2]} does not match {CHECKSUMS}; copy the release again")
    tag = charts[0].name.removeprefix("zk-operator-").removesuffix(".tgz")
    if f'"{registry.name("zk-operator")}:{tag}"' not in (folder / "install.yaml").read_text():
        raise Failure(f"DIST={folder}: the release names another registry; build it with `make test-release FOR_REGISTRY=HOST/PATH`")
    return Dist(folder, tag, {name: [folder / f"{name}-{tag}-{architecture}.tar" for architecture in Architecture] for name in RECIPES}, charts[0])
