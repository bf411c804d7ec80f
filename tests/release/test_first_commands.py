"""The first commands on an unusual system. If it lacks something, each names that before it downloads or builds."""

import re
import shutil
import subprocess
import sys

import pytest
from making import call
from project import REPO

BASIC = ("bash", "sh", "env", "dirname", "uname", "id", "sed", "grep", "cat", "tr", "head", "cut", "cksum", "sha256sum")
MAC = {"uname": "echo Darwin"}
ENGINE = {"docker": "true", "python3": f'exec {sys.executable} "$@"'}
DEBIAN = {"apt-get": "echo apt-get has run; exit 1", "python3": ENGINE["python3"], "id": "echo 1000"}


@pytest.mark.parametrize(
    ("target", "programs", "message"),
    [
        ("quickstart", MAC, "install Docker or Podman"),
        ("demo", {}, "install Docker or Podman"),
        ("quickstart", MAC | {"podman": "echo no machine >&2; exit 1"}, "does not answer: start it, and run this again. It says: no machine"),
        ("deploy", MAC | {"docker": "true"}, "install Python 3.11"),
        ("deploy", MAC | ENGINE | {"kubectl": "true"}, "install helm and kind"),
        ("test", MAC, "this needs Linux"),
        ("quickstart", DEBIAN, "install rustup"),
        ("deploy", DEBIAN, "kubectl is missing"),
        ("deploy", DEBIAN | {"kubectl": "exit 1"}, "run `kind create cluster`"),
        ("deploy", DEBIAN | {"kubectl": "echo docker-desktop"}, "REGISTRY="),
    ],
)
def test_a_first_command_names_what_is_missing(tmp_path, target, programs, message):
    for name in set(BASIC) - set(programs):
        (tmp_path / name).symlink_to(shutil.which(name))
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    done = subprocess.run([shutil.which("make"), target], cwd=REPO, env={"PATH": str(tmp_path), "HOME": str(tmp_path)}, capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (2, "") and message in done.stderr, done.stderr


@pytest.mark.parametrize(("copy", "elsewhere"), [(("worktree", "add"), [".git"]), (("clone", "--shared", "."), [".git/objects"]), (("clone", "."), [])])
def test_the_container_gets_the_whole_repository_of_a_checkout(tmp_path, copy, elsewhere):
    """Fault: git failed in the container, and with it the build."""
    origin, checkout = tmp_path / "größeres origin", tmp_path / "checkout"
    (origin / "packaging").mkdir(parents=True)
    shutil.copy(REPO / "packaging/container.sh", origin / "packaging")
    for arguments in (("init",), ("add", "."), ("commit", "--message=first"), (*copy, checkout)):
        call("git", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments, folder=origin)

    arguments = call(checkout / "packaging/container.sh", "demo", CONTAINER_ENGINE="echo")

    assert re.findall("--volume=(/[^:]+):", arguments) == [str(checkout), *(str(origin / folder) for folder in elsewhere)]
