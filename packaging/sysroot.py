#!/usr/bin/env python3
"""The Debian packages whose files go into images, for any architecture. They come from the package sources of this machine, and are only unpacked."""

import fcntl
import hashlib
import os
import re
import subprocess
import tempfile
from pathlib import Path

from project import CACHE, Architecture, Failure, main_of, run, say, tool

# The image has all commands of these packages. Scripts for the official image use options that busybox lacks.
COMMAND_PACKAGES = "coreutils diffutils findutils grep gzip hostname mawk procps sed tar wget".split()
PACKAGES = "base-files bash busybox ca-certificates curl gosu libc-bin libgcc-s1 libgssapi-krb5-2 netcat-openbsd openssl util-linux".split() + COMMAND_PACKAGES
# The fields by which scanners know a package.
IDENTITY = ("Package", "Source", "Version", "Architecture", "Maintainer")


class Sysroot:
    """A folder for each package, and its fields in a file beside it."""

    def __init__(self, folder: Path, architecture: Architecture) -> None:
        self.folder, self.architecture = folder, architecture

    def find(self, path: str) -> tuple[str, Path]:
        """The package that has the file, and the file. Packages differ in whether they put it below /usr."""
        short = path.lstrip("/").removeprefix("usr/")
        places = [package / prefix / short for package in self.folder.iterdir() for prefix in ("", "usr")]
        # A link into another package dangles here, and `glob` of Python 3.11 would skip it.
        for found in sorted(filter(os.path.lexists, places)):
            package = found.relative_to(self.folder).parts[0]
            if found.is_symlink():
                inside = found.parent.relative_to(self.folder / package)
                return self.find(os.path.normpath(Path("/", inside, found.readlink())))
            return package, found
        raise Failure(f"no package in {self.folder} has {path}: add its package to packaging/sysroot.py")

    def commands(self, package: str) -> list[str]:
        return sorted(f"bin/{file.name}" for prefix in ("", "usr") for file in (self.folder / package / prefix / "bin").glob("*"))

    def identity(self, package: str) -> str:
        return (self.folder / f"{package}.fields").read_text()

    def libraries(self, program: Path) -> set[str]:
        """The paths of the loader and of the libraries that the program names. A script has none."""
        if program.read_bytes().startswith(b"#!"):
            return set()
        headers = run("readelf", "--wide", "--program-headers", "--dynamic", program, environment={"LC_ALL": "C"})
        needed = [f"/lib/{self.architecture.triplet}/{name}" for name in re.findall(r"Shared library: \[(.+)\]", headers)]
        return {*re.findall(r"program interpreter: (.+)\]", headers), *needed}


def home(architecture: Architecture) -> Path:
    """A changed list of packages, or an upgraded machine, gets another folder."""
    key = hashlib.sha256(f"{PACKAGES}{Path('/etc/os-release').read_text()}".encode()).hexdigest()[:8]
    return CACHE / f"sysroot-{architecture}-{key}"


def latest(architecture: Architecture) -> Sysroot:
    """Asks the package sources, so that a release has all security updates."""
    say(f"fetching Debian's packages for {architecture}")
    state = home(architecture) / "apt"
    (state / "lists/partial").mkdir(parents=True, exist_ok=True)
    # An empty status tells apt that no package is installed. It is also the lock between runs.
    with open(state / "status", "a") as status, tempfile.TemporaryDirectory(dir=home(architecture)) as name:
        fcntl.flock(status, fcntl.LOCK_EX)
        scratch = Path(name)
        for folder in ("archives/partial", "root"):
            (scratch / folder).mkdir(parents=True)
        options = {"APT::Architecture": architecture, "APT::Architectures": architecture, "APT::Sandbox::User": "root", "Debug::NoLocking": "1"}
        options |= {"Dir::State": str(state), "Dir::State::status": status.name, "Dir::Cache": str(state), "Dir::Cache::archives": f"{name}/archives"}
        apt = [tool("apt-get"), "-qq", *(f"-o{key}={value}" for key, value in options.items())]
        # A source of other software may lack the architecture. The next command fails if a needed source does.
        update = subprocess.run([*apt, "update"], capture_output=True, text=True)
        try:
            run(*apt, "install", "--yes", "--download-only", "--no-install-recommends", *PACKAGES)
        except Failure as failure:
            advice = f"The package sources of this machine must offer {architecture}, as Debian's do. `make deploy CONTAINER=1` builds in a container of Debian."
            raise Failure(f"{update.stderr}{failure}\n{advice}") from None
        archives = sorted(scratch.glob("archives/*.deb"))
        unpacked = home(architecture) / hashlib.sha256(str([path.name for path in archives]).encode()).hexdigest()[:8]
        if not unpacked.exists():
            unpack(archives, scratch / "root", unpacked)
    os.utime(unpacked)
    return Sysroot(unpacked, architecture)


def unpack(archives: list[Path], draft: Path, folder: Path) -> None:
    for archive in archives:
        package = archive.name.partition("_")[0]
        run("dpkg-deb", "--extract", archive, draft / package)
        (draft / f"{package}.fields").write_text(run("dpkg-deb", "--field", archive, *IDENTITY))
    draft.rename(folder)


def cached(architecture: Architecture) -> Sysroot:
    """The packages of the last call of `latest`."""
    found = [path for path in home(architecture).glob("*") if (path / "base-files.fields").exists()]
    return Sysroot(max(found, key=os.path.getmtime), architecture) if found else latest(architecture)


def main() -> None:
    cached(Architecture.native())


if __name__ == "__main__":
    main_of(main)
