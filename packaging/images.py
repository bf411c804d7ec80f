"""The recipes of the images. Tests and releases use the same ones.

An image has one layer: the program, and the files that it needs from Debian's packages. The programs are not static, because glibc's resolver and
Kerberos need shared libraries.
"""

from collections.abc import Callable
from pathlib import Path

from oci import USER, Image
from programs import stripped
from project import HERE, REPO, Architecture, run
from sysroot import COMMAND_PACKAGES, Sysroot, cached

VOLUMES = ("/data", "/datalog", "/logs")
# For the scripts, and for the probes and entrypoints that users of the other images have.
TOOLS = ("bin/bash", "bin/busybox", "bin/nc.openbsd", "bin/flock", "bin/setpriv", "bin/getent", "sbin/gosu", "bin/curl", "bin/openssl")
# The defaults of the official image.
ENVIRONMENT = """
    ZOO_CONF_DIR=/conf ZOO_DATA_DIR=/data ZOO_DATA_LOG_DIR=/datalog ZOO_LOG_DIR=/logs ZOO_TICK_TIME=2000 ZOO_INIT_LIMIT=5 ZOO_SYNC_LIMIT=2
    ZOO_AUTOPURGE_PURGEINTERVAL=0 ZOO_AUTOPURGE_SNAPRETAINCOUNT=3 ZOO_MAX_CLIENT_CNXNS=60 ZOO_STANDALONE_ENABLED=true ZOO_ADMINSERVER_ENABLED=true
    ZOOCFGDIR=/conf
""".split()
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
# Probes for the official image name its folder, which has the version in its name.
OFFICIAL_PATCHES = {"3.5": range(5, 11), "3.6": range(5), "3.7": range(3), "3.8": range(8), "3.9": range(8), "3.10": range(1)}
OFFICIAL_VERSIONS = [f"{line}.{patch}" for line, patches in OFFICIAL_PATCHES.items() for patch in patches]
WRITABLE = ("/conf", "/bitnami/zookeeper", "/var/lib/zookeeper", "/var/lib/zookeeper/data", "/var/lib/zookeeper/log", *VOLUMES)


def credit(image: Image, root: Sysroot, package: str) -> None:
    """Adds the licence of a package, and its entry for scanners at the place where distroless images have it."""
    image.add(f"var/lib/dpkg/status.d/{package}", root.identity(package))
    docs = root.folder / package / "usr/share/doc" / package
    # Packages of one source may share their documents by a link.
    owner = docs.readlink().name if docs.is_symlink() else package
    image.add(f"usr/share/doc/{package}/copyright", root.find(f"share/doc/{owner}/copyright")[1].read_bytes())


def borrow(image: Image, root: Sysroot, source: str, path: str) -> None:
    """Adds a program or a library of Debian's, with the libraries that it needs."""
    if path.lstrip("/") not in image.files:
        package, file = root.find(source)
        image.add(path, file.read_bytes(), 0o755)
        credit(image, root, package)
        for library in root.libraries(file):
            borrow(image, root, library, library)


def program(image: Image, root: Sysroot, file: Path) -> None:
    image.add(f"usr/bin/{file.name}", stripped(file, root.architecture), 0o755)
    for library in root.libraries(file):
        borrow(image, root, library, library)


def base(image: Image, root: Sysroot) -> None:
    image.copy(REPO / "LICENSE", "usr/share/doc/zkensemble/LICENSE")
    image.copy(root.find("lib/os-release")[1], "etc/os-release")
    credit(image, root, "base-files")
    image.add("etc/nsswitch.conf", "hosts: files dns\n")
    image.add("etc/passwd", f"root:x:0:0::/:\nzookeeper:x:{USER}:{USER}::/var/lib/zookeeper:\n")
    image.add("etc/group", f"root:x:0:\nzookeeper:x:{USER}:\n")
    image.folders["tmp"] = (0o1777, 0, 0)


def shell(image: Image, root: Sysroot) -> None:
    """Adds bash and the usual commands."""
    for source in (*TOOLS, *(command for package in COMMAND_PACKAGES for command in root.commands(package))):
        borrow(image, root, source, f"usr/bin/{Path(source).name}")
    # Debian's busybox has the same commands on each architecture.
    commands = run(cached(Architecture.native()).find("bin/busybox")[1], "--list").split()
    image.links |= {path: "busybox" for command in commands if (path := f"usr/bin/{command}") not in image.files}
    # The shell of busybox would prefer its own `nc`, which lacks -z.
    image.links |= {"bin": "usr/bin", "usr/bin/awk": "mawk", "usr/bin/nc": "nc.openbsd", "usr/bin/netcat": "nc.openbsd", "usr/bin/sh": "bash"}


def server(programs: Path, root: Sysroot) -> Image:
    """Replaces the official image `zookeeper`, Bitnami's and Confluent's."""
    image = Image(architecture=root.architecture, entrypoint=["/docker-entrypoint.sh"], command=["zkServer.sh", "start-foreground"])
    image.ports, image.volumes = (2181, 2888, 3888, 8080), VOLUMES
    image.environment += ENVIRONMENT
    base(image, root)
    program(image, root, programs / "zk-server")
    # The test of upgrades builds only the server of an earlier release.
    if (programs / "zk-cli").exists():
        program(image, root, programs / "zk-cli")
    # The server loads it when a configuration asks for Kerberos.
    kerberos = f"lib/{root.architecture.triplet}/libgssapi_krb5.so.2"
    borrow(image, root, kerberos, kerberos)
    # The library refuses logins if it cannot write its replay cache. Engines mount this folder writable, also on a read-only root.
    image.environment.append("KRB5RCACHEDIR=/dev/shm")
    shell(image, root)
    image.copy(HERE / "bin", "usr/bin")
    image.copy(HERE / "confluent", "usr/bin")
    image.add("docker-entrypoint.sh", (HERE / "docker-entrypoint.sh").read_bytes(), 0o755)
    image.add("opt/bitnami/scripts/zookeeper/healthcheck.sh", (HERE / "healthcheck.sh").read_bytes(), 0o755)
    image.links |= LINKS | {f"apache-zookeeper-{version}-bin": "usr" for version in OFFICIAL_VERSIONS}
    for path in ("etc/zookeeper/zoo.cfg", "usr/share/doc/zkensemble/standalone.cfg"):
        image.copy(REPO / "examples/standalone.cfg", path)
    # Group 0 has the rights of the owner: a container whose user id the platform chose, as OpenShift does, is in that group.
    image.folders |= {path[1:]: (0o775, USER, 0) for path in WRITABLE}
    return image


def operator(programs: Path, root: Sysroot) -> Image:
    image = Image(architecture=root.architecture, entrypoint=["zk-operator"], command=["run"], ports=(8080,))
    base(image, root)
    program(image, root, programs / "zk-operator")
    # The public authorities, for object stores.
    authorities = sorted(root.find("share/ca-certificates/mozilla")[1].glob("*.crt"))
    image.add("etc/ssl/certs/ca-certificates.crt", b"\n".join(path.read_bytes() for path in authorities))
    credit(image, root, "ca-certificates")
    return image


RECIPES: dict[str, Callable[[Path, Sysroot], Image]] = {"zk-server": server, "zk-operator": operator}
