"""Podman with a store of its own, and a base image that needs no registry."""

import os
import shlex
import shutil
from pathlib import Path

from making import call
from project import CACHE, TARGET

BASE = "localhost/rust"
# By default Podman raises the limits, which a container that runs these tests may not do.
LIMITS = ["--ulimit=nofile=4096", "--ulimit=nproc=4096"]
# What the Dockerfile needs of the image `rust`.
RECIPE = """FROM localhost/debian
COPY ca-certificates /usr/local/share/ca-certificates
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates gcc git libc6-dev make pkg-config
ENV CARGO_HOME=/usr/local/cargo RUSTUP_HOME=/usr/local/rustup PATH=/usr/local/cargo/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
COPY rustup /usr/local/cargo/bin/
RUN for name in cargo rustc; do ln -s rustup /usr/local/cargo/bin/$name; done && rustup set profile minimal
"""


def podman(folder: Path) -> list[str]:
    return ["podman", f"--root={folder}/store", f"--runroot={folder}/run", "--runtime=runc", "--cgroup-manager=cgroupfs", "--events-backend=none"]


def write_engine(folder: Path) -> Path:
    """Returns the program. Its containers use the builds and the tools of this machine, which saves half an hour."""
    places = {"CARGO_TARGET_DIR": TARGET, "ZKE_CACHE": CACHE}
    places |= {name: Path(os.environ.get(name, Path.home() / default)) for name, default in (("CARGO_HOME", ".cargo"), ("RUSTUP_HOME", ".rustup"))}
    shared = shlex.join(option for name, place in places.items() for option in (f"--volume={place}:{place}", f"--env={name}={place}"))
    program = folder / "podman"
    program.write_text(f"""#!/bin/sh
if [ "$1" = run ]; then shift && set -- run {shlex.join(LIMITS)} {shared} --env=SAME_PACKAGES "$@"; fi
exec {shlex.join(podman(folder))} "$@"
""")
    program.chmod(0o755)
    return program


def build_base(engine: Path, folder: Path) -> None:
    call("tar", "--create", f"--file={folder}/debian.tar", f"--directory={CACHE}/debian", ".")
    call(engine, "import", folder / "debian.tar", "localhost/debian")
    shutil.copytree("/usr/local/share/ca-certificates", folder / "base/ca-certificates")
    shutil.copy(str(shutil.which("rustup")), folder / "base")
    (folder / "base/Dockerfile").write_text(RECIPE)
    call(engine, "build", f"--tag={BASE}", folder / "base")
