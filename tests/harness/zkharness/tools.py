"""Programs that tests/harness/setup.sh fetched, or that the machine has."""

import shutil
from pathlib import Path

from .places import CACHE


def _find(name: str, folder: str | None = None) -> str:
    fetched = sorted(CACHE.glob(f"{folder}/{name}")) if folder else []
    found = str(fetched[-1]) if fetched else shutil.which(name)
    assert found, f"no {name}: tests/harness/setup.sh test"
    return found


def helm() -> str:
    return _find("helm", "helm-*")


def released(commit: str) -> Path:
    """Programs and chart of a release in versions.env."""
    return Path(_find("zk-operator", f"released-{commit}")).parent


def go() -> str:
    return _find("go", "go-*/bin")


def versitygw() -> str:
    return _find("versitygw", "versitygw-*")


def argo_cd(program: str) -> str:
    """`argocd`, or the `redis-server` that it needs."""
    return _find(program, "argo-cd-*/prefix/bin")


def velero() -> Path:
    """The archives of its images are in the same folder."""
    return Path(_find("velero", "velero-*"))


def azurite() -> str:
    return _find("azurite-blob", "azurite-*/node_modules/.bin")


def promtool() -> str:
    return _find("promtool", "prometheus")


def prometheus() -> str:
    return _find("prometheus", "prometheus")


def chromium() -> str:
    return _find("chromium")
