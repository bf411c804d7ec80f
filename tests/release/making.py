"""The targets of make, a real registry, and what tests ask of both."""

import json
import os
import subprocess

import pytest
from project import REGISTRY, tool
from zkharness.places import CACHE, REPO
from zkharness.ports import free_port
from zkharness.servers import listens, wait_until

# The first of these tests waits for the build of the release.
WITH_A_BUILD = [pytest.mark.release, pytest.mark.timeout(7200)]
# The registry that the tested files name. The tests push only to registries of their own.
FOR_REGISTRY = os.environ.get("FOR_REGISTRY") or REGISTRY
USER, PASSWORD = "publisher", "secret"
# The password with bcrypt.
HASH = "$2b$04$eGwMzleMMhLfULJACbm8x.m4Sd7q21DF1IFL9wGmn7mm0KgkMqIqK"


def call(*command, succeeds=True, folder=None, **environment):
    """Returns the output, or the messages if the command must fail."""
    done = subprocess.run([tool(str(command[0])), *map(str, command[1:])], cwd=folder, env=os.environ | environment, capture_output=True, text=True)
    assert (done.returncode == 0) == succeeds, f"{command}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout if succeeds else done.stderr


def make(*arguments, folder=REPO, **options):
    return call("make", "--no-print-directory", *arguments, folder=folder, **options)


def one(folder, pattern):
    (found,) = folder.glob(pattern)
    return found


def tag_of(dist):
    return one(dist, "zk-operator-*.tgz").name.removeprefix("zk-operator-").removesuffix(".tgz")


class Registry:
    """Debian's docker-registry, without TLS."""

    def __init__(self, folder, host, login):
        folder.mkdir()
        port = free_port()
        self.address = f"{host}:{port}"
        config = {"version": "0.1", "storage": {"filesystem": {"rootdirectory": str(folder / "data")}}, "http": {"addr": self.address}}
        if login:
            (folder / "users").write_text(f"{USER}:{HASH}\n")
            config["auth"] = {"htpasswd": {"realm": "test", "path": str(folder / "users")}}
        (folder / "config").write_text(json.dumps(config))
        with open(folder / "log", "wb") as log:
            self.process = subprocess.Popen([CACHE / "docker-registry/docker-registry", "serve", folder / "config"], stdout=log, stderr=log)
        wait_until(lambda: listens(port, host), 60, "the registry listens", pause_s=0.1)

    def stop(self):
        self.process.terminate()
        self.process.wait(30)
