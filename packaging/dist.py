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
from programs import stripped
from project import run, say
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
    sums = "".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in sorted(folder.iterdir()))
    write(folder / CHECKSUMS, sums.encode())
    return dist
