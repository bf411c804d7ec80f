"""The formats of images: an archive for one platform, and an index of several."""

import hashlib
import json
import tarfile
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from archives import Tree, compressed
from project import PROJECT, VERSION, Architecture

MEDIA = "application/vnd.oci.image"
# The user of the programs: not root, and with the same id as in upstream's image.
USER = 1000
LABELS = {"version": VERSION, "licenses": PROJECT["license"], "source": PROJECT["repository"]}


def digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def to_json(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()


def blob_path(content: bytes) -> str:
    return f"blobs/{digest(content).replace(':', '/')}"


def described(kind: str, content: bytes) -> dict[str, object]:
    return {"mediaType": f"{MEDIA}.{kind}", "digest": digest(content), "size": len(content)}


def index(entries: Iterable[Mapping[str, object]]) -> bytes:
    return to_json({"schemaVersion": 2, "mediaType": f"{MEDIA}.index.v1+json", "manifests": list(entries)})


@dataclass(kw_only=True)
class Image(Tree):
    """The files of an image, and how it runs."""

    architecture: Architecture
    entrypoint: list[str]
    command: list[str] = field(default_factory=list)
    ports: tuple[int, ...] = ()
    environment: list[str] = field(default_factory=lambda: ["PATH=/usr/bin"])
    volumes: tuple[str, ...] = ()
    user: str = f"{USER}:{USER}"

    def packed(self, compress: bool = True) -> "Packed":
        """The image records no time, so its digest changes only with its content."""
        layer = self.tar()
        run: dict[str, object] = {"User": self.user, "Env": self.environment, "WorkingDir": "/", "Entrypoint": self.entrypoint, "Cmd": self.command}
        run["ExposedPorts"] = {f"{port}/tcp": {} for port in self.ports}
        run["Volumes"] = {path: {} for path in self.volumes}
        run["Labels"] = {f"org.opencontainers.image.{key}": value for key, value in LABELS.items()}
        root = {"type": "layers", "diff_ids": [digest(layer)]}
        config = to_json({"architecture": self.architecture, "os": "linux", "config": run, "rootfs": root, "history": [{"created_by": "packaging/images.py"}]})
        kind, layer = ("layer.v1.tar+gzip", compressed(layer)) if compress else ("layer.v1.tar", layer)
        manifest = {"schemaVersion": 2, "mediaType": f"{MEDIA}.manifest.v1+json", "config": described("config.v1+json", config), "layers": [described(kind, layer)]}
        return Packed(self.architecture, to_json(manifest), config, layer)


@dataclass(frozen=True)
class Packed:
    architecture: Architecture
    manifest: bytes
    config: bytes
    layer: bytes

    def archive(self, name: str) -> bytes:
        """An OCI layout that is an archive of `docker save` too."""
        names = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name}
        entry = described("manifest.v1+json", self.manifest) | {"annotations": names, "platform": {"architecture": self.architecture, "os": "linux"}}
        tree = Tree()
        tree.add("oci-layout", to_json({"imageLayoutVersion": "1.0.0"}))
        tree.add("index.json", index([entry]))
        tree.add("manifest.json", to_json([{"Config": blob_path(self.config), "RepoTags": [name], "Layers": [blob_path(self.layer)]}]))
        for content in (self.manifest, self.config, self.layer):
            tree.add(blob_path(content), content)
        return tree.tar()


def join(archives: Iterable[Path], folder: Path) -> str:
    """Writes a layout with one image for the platforms of all archives. Returns its digest."""
    entries = []
    for archive in archives:
        with tarfile.open(archive) as tar:
            for member in tar:
                if (file := tar.extractfile(member)) is not None:
                    (folder / member.name).parent.mkdir(parents=True, exist_ok=True)
                    (folder / member.name).write_bytes(file.read())
        (entry,) = json.loads((folder / "index.json").read_bytes())["manifests"]
        entries.append({key: value for key, value in entry.items() if key != "annotations"})
    joined = index(entries)
    (folder / blob_path(joined)).write_bytes(joined)
    (folder / "index.json").write_bytes(index([described("index.v1+json", joined)]))
    return digest(joined)
