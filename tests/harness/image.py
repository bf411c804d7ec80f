#!/usr/bin/env python3
"""Writes the images of zk-server and zk-operator as OCI archives, without a container engine.

    image.py [--output DIR] [--binaries DIR] [--tag TAG] [NAME...]

What: one layer with the program that was tested, without its debug information, and the C library it was linked to. Why not a static
program: glibc's resolver wants the shared library of its own version anyhow, and another build would be another program than the tested one.
The same input gives the same bytes. `docker load`, `podman load` and `ctr images import` read the archives.
"""

import argparse
import hashlib
import io
import json
import os
import platform
import re
import shutil
import subprocess
import tarfile
import tempfile
from dataclasses import dataclass, field
from pathlib import Path

from zkharness.servers import server_binary

REPO = Path(__file__).resolve().parents[2]
VERSION = re.search(r'^version = "(.*)"', (REPO / "Cargo.toml").read_text(), re.M)[1]
REGISTRY = "ghcr.io/zkensemble"
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
# The user of the programs: not root, and with the same id as in upstream's image.
USER = 1000
VOLUMES = ("/data", "/datalog", "/logs")
# For the scripts, and for the probes and entrypoints that users of the other images have.
TOOLS = ("bash", "busybox", "nc.openbsd", "flock", "setpriv", "nohup", "gosu", "curl", "openssl")
# What deployment files for Bitnami's and Confluent's images call and mount. An engine follows a link when it mounts a volume.
LINKS = {
    "entrypoint.sh": "docker-entrypoint.sh",
    "run.sh": "docker-entrypoint.sh",
    "opt/bitnami/scripts/zookeeper/entrypoint.sh": "/docker-entrypoint.sh",
    "opt/bitnami/scripts/zookeeper/run.sh": "/docker-entrypoint.sh",
    "opt/bitnami/zookeeper/bin": "/usr/bin",
    "opt/bitnami/zookeeper/conf": "../../../conf",
    "etc/confluent/docker/run": "/docker-entrypoint.sh",
}
WRITABLE = ("/conf", "/bitnami/zookeeper", "/var/lib/zookeeper", "/var/lib/zookeeper/data", "/var/lib/zookeeper/log", *VOLUMES)
LAYOUT = "application/vnd.oci.image"


@dataclass
class Image:
    """What is in an image, and how it runs. Paths have no leading slash."""

    name: str
    entrypoint: list
    command: list = field(default_factory=list)
    ports: tuple = ()
    files: dict = field(default_factory=dict)  # path: (mode, bytes)
    folders: dict = field(default_factory=dict)  # path: (mode, owner, group)
    links: dict = field(default_factory=dict)  # path: target
    environment: tuple = ()
    volumes: tuple = ()
    user: str = f"{USER}:{USER}"

    def add(self, path, content, mode=0o644):
        self.files[str(path).lstrip("/")] = (mode, content if isinstance(content, bytes) else content.encode())

    def layer(self):
        """The file system as a tar archive. Directories come before their content, and it records neither time nor author."""
        folders = {str(parent): (0o755, 0, 0) for path in [*self.files, *self.folders, *self.links] for parent in Path(path).parents if parent.name}
        entries = {path: (*rights, None) for path, rights in (folders | self.folders).items()}
        entries |= {path: (mode, 0, 0, content) for path, (mode, content) in self.files.items()}
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as tar:
            for path, (mode, owner, group, content) in sorted(entries.items()):
                entry = tarfile.TarInfo(path)
                entry.mode, entry.uid, entry.gid = mode, owner, group
                entry.type = tarfile.DIRTYPE if content is None else tarfile.REGTYPE
                entry.size = len(content or b"")
                tar.addfile(entry, io.BytesIO(content or b""))
            for path, target in sorted(self.links.items()):
                entry = tarfile.TarInfo(path)
                entry.type, entry.linkname, entry.mode = tarfile.SYMTYPE, target, 0o777
                tar.addfile(entry)
        return buffer.getvalue()

    def config(self, layer):
        run = {"User": self.user, "Env": ["PATH=/usr/bin", *self.environment], "WorkingDir": "/", "Entrypoint": self.entrypoint, "Cmd": self.command}
        run["ExposedPorts"] = {f"{port}/tcp": {} for port in self.ports}
        run["Volumes"] = {path: {} for path in self.volumes}
        run["Labels"] = {"org.opencontainers.image.version": VERSION, "org.opencontainers.image.licenses": "Apache-2.0"}
        root = {"type": "layers", "diff_ids": [digest(layer)]}
        return {"architecture": ARCHITECTURE, "os": "linux", "config": run, "rootfs": root, "history": [{"created_by": "image.py"}]}

    def write(self, path):
        """Writes the archive; a reader never sees half of one."""
        layer = self.layer()
        blobs = []

        def blob(kind, content, **more):
            blobs.append(content)
            return {"mediaType": f"{LAYOUT}.{kind}", "digest": digest(content), "size": len(content), **more}

        config = blob("config.v1+json", to_json(self.config(layer)))
        manifest = {"schemaVersion": 2, "mediaType": f"{LAYOUT}.manifest.v1+json", "config": config, "layers": [blob("layer.v1.tar", layer)]}
        names = {"io.containerd.image.name": self.name, "org.opencontainers.image.ref.name": self.name}
        entry = blob("manifest.v1+json", to_json(manifest), annotations=names, platform={"architecture": ARCHITECTURE, "os": "linux"})
        index = {"schemaVersion": 2, "mediaType": f"{LAYOUT}.index.v1+json", "manifests": [entry]}
        files = {"oci-layout": to_json({"imageLayoutVersion": "1.0.0"}), "index.json": to_json(index)}
        files |= {f"blobs/{digest(content).replace(':', '/')}": content for content in blobs}
        draft = path.with_name(f"{path.name}.{os.getpid()}")
        with tarfile.open(draft, "w", format=tarfile.USTAR_FORMAT) as tar:
            for name, content in files.items():
                entry = tarfile.TarInfo(name)
                entry.size = len(content)
                tar.addfile(entry, io.BytesIO(content))
        draft.rename(path)
        return digest(blobs[-1])


def digest(content):
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def to_json(value):
    return json.dumps(value, sort_keys=True).encode()


def add_licence(image, package):
    terms = Path("/usr/share/doc", package, "copyright")
    if terms.exists():
        image.add(terms, terms.read_bytes())


def program(image, binary):
    """Puts a program into the image, with the libraries it names and what they read."""
    with tempfile.NamedTemporaryFile() as stripped:
        subprocess.run(["strip", "--strip-debug", "-o", stripped.name, binary], check=True)
        image.add(f"usr/bin/{Path(binary).name}", Path(stripped.name).read_bytes(), 0o755)
    linked = subprocess.run(["ldd", binary], capture_output=True, text=True).stdout
    for library in re.findall(r"(/\S+) \(0x", linked):
        image.add(library, Path(library).read_bytes(), 0o755)
    for package in ("libc6", "libgcc-s1"):
        add_licence(image, package)
    image.add("usr/share/doc/zkensemble/LICENSE", (REPO / "LICENSE").read_bytes())
    image.add("etc/nsswitch.conf", "hosts: files dns\n")
    image.add("etc/passwd", f"root:x:0:0::/:\nzookeeper:x:{USER}:{USER}::/var/lib/zookeeper:\n")
    image.add("etc/group", f"root:x:0:\nzookeeper:x:{USER}:\n")
    image.folders["tmp"] = (0o1777, 0, 0)


def shell(image):
    """Adds bash and the usual commands."""
    before = set(image.files)
    for tool in TOOLS:
        path = shutil.which(tool) or shutil.which(tool, path="/usr/sbin")
        assert path, f"no {tool}: tests/harness/setup.sh image"
        program(image, path)
    # dpkg knows a file below /usr or below /, whichever the package has.
    patterns = [f"*{Path(path).parent.name}/{Path(path).name}" for path in set(image.files) - before]
    owners = subprocess.run(["dpkg-query", "--search", *patterns], capture_output=True, text=True).stdout
    for package in re.findall(r"^([^:\s]+):", owners, re.M):
        add_licence(image, package)
    commands = subprocess.check_output(["busybox", "--list"], text=True).split()
    image.links |= {f"usr/bin/{command}": "busybox" for command in commands if command not in TOOLS}
    # The shell of busybox would prefer its own `nc`, which lacks -z.
    image.links |= {"bin": "usr/bin", "usr/bin/nc": "nc.openbsd", "usr/bin/sh": "bash"}


def server(binaries):
    """Replaces the official image `zookeeper`, Bitnami's and Confluent's."""
    image = Image(f"{REGISTRY}/zk-server:{VERSION}", ["/docker-entrypoint.sh"], ["zkServer.sh", "start-foreground"], ports=(2181, 2888, 3888, 8080))
    image.environment, image.volumes = re.findall(r"^ENV (.*)", (REPO / "server/Containerfile").read_text(), re.M), VOLUMES
    program(image, binaries / "zk-server")
    # The test of upgrades builds only the server of the last release.
    if (binaries / "zk-cli").exists():
        program(image, binaries / "zk-cli")
    shell(image)
    for script in (REPO / "packaging/bin").iterdir():
        image.add(f"usr/bin/{script.name}", script.read_bytes(), 0o755)
    image.add("docker-entrypoint.sh", (REPO / "packaging/docker-entrypoint.sh").read_bytes(), 0o755)
    image.add("opt/bitnami/scripts/zookeeper/healthcheck.sh", (REPO / "packaging/healthcheck.sh").read_bytes(), 0o755)
    image.links |= LINKS | {f"apache-zookeeper-3.9.{patch}-bin": "usr" for patch in range(7)}
    for path in ("etc/zookeeper/zoo.cfg", "usr/share/doc/zkensemble/standalone.cfg"):
        image.add(path, (REPO / "examples/standalone.cfg").read_bytes())
    # Group 0 has the rights of the owner: a container whose user id the platform chose, as OpenShift does, is in that group.
    image.folders |= {path[1:]: (0o775, USER, 0) for path in WRITABLE}
    return image


def operator(binaries):
    image = Image(f"{REGISTRY}/zk-operator:{VERSION}", ["zk-operator"], ["run"], ports=(8080,))
    program(image, binaries / "zk-operator")
    # The public authorities, for object stores. The machine's own bundle may have private ones too.
    authorities = sorted(Path("/usr/share/ca-certificates/mozilla").glob("*.crt"))
    assert authorities, "no public authorities: apt-get install ca-certificates"
    image.add("etc/ssl/certs/ca-certificates.crt", b"\n".join(path.read_bytes() for path in authorities))
    add_licence(image, "ca-certificates")
    return image


def pause(binaries):
    """The image that holds the namespaces of a pod in the test cluster."""
    image = Image("localhost/pause:1", ["pause"])
    image.add("usr/bin/pause", (binaries / "pause").read_bytes(), 0o755)
    return image


IMAGES = {"zk-server": server, "zk-operator": operator, "pause": pause}
PRODUCTS = ["zk-server", "zk-operator"]


def main():
    target = Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target"))
    parser = argparse.ArgumentParser(description="Writes images as OCI archives.")
    parser.add_argument("names", nargs="*", default=PRODUCTS, help=f"which; {' and '.join(PRODUCTS)} unless named")
    parser.add_argument("--output", type=Path, default=target / "images", help="folder of the archives")
    parser.add_argument("--binaries", type=Path, help="folder of the programs; by default the newest build")
    parser.add_argument("--tag", help="of the images; the version of the project unless named")
    arguments = parser.parse_args()
    binaries = arguments.binaries or Path(server_binary()).parent
    arguments.output.mkdir(parents=True, exist_ok=True)
    for name in arguments.names:
        path = arguments.output / f"{name}.tar"
        image = IMAGES[name](binaries)
        if arguments.tag:
            image.name = f"{image.name.rpartition(':')[0]}:{arguments.tag}"
        print(f"{path}: {image.name}, {image.write(path)}, {path.stat().st_size / 1e6:.1f} MB")


if __name__ == "__main__":
    main()
