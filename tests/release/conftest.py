"""A release of this checkout, and a registry."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from engine import BASE, build_base, write_engine
from making import FOR_REGISTRY, Registry, call, make
from project import TARGET, tool


@pytest.fixture(scope="session")
def dist():
    """A copy of what `make release` writes, because `make publish` writes there too. The workflow `release` publishes this copy."""
    make("release", REGISTRY=FOR_REGISTRY)
    shutil.rmtree(TARGET / "tested", ignore_errors=True)

    # Debian may publish an update during the run. Tests compare their builds with this one.
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SAME_PACKAGES", "1")
        yield shutil.copytree(TARGET / "dist", TARGET / "tested")


@pytest.fixture(scope="session")
def key(tmp_path_factory):
    """A key of cosign, without a password."""
    folder = tmp_path_factory.mktemp("key")
    subprocess.run([tool("cosign"), "generate-key-pair"], cwd=folder, env=os.environ | {"COSIGN_PASSWORD": ""}, check=True, capture_output=True)
    return Path(folder, "cosign.key")


@pytest.fixture(scope="session")
def in_container(tmp_path_factory):
    """The variables with which make uses a container."""
    folder = tmp_path_factory.mktemp("engine")
    engine = write_engine(folder)
    try:
        build_base(engine, folder)
        yield {"CONTAINER": "1", "CONTAINER_ENGINE": str(engine), "BASE_IMAGE": BASE}
    finally:
        call(engine, "rm", "--all", "--force")
        call(engine, "rmi", "--all", "--force")


@pytest.fixture
def start_registry(tmp_path):
    started = []

    def start(host="127.0.0.1", login=False):
        started.append(Registry(tmp_path / f"registry-{len(started)}", host, login))
        return started[-1]

    yield start
    for registry in started:
        registry.stop()
