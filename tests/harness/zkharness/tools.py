"""Programs that tests/harness/setup.sh fetched, or that the machine has."""

import shutil
from pathlib import Path

from .places import CACHE


def _find(name, folder=None):
    fetched = sorted(CACHE.glob(f"{folder}/{name}")) if folder else []
    found = str(fetched[-1]) if fetched else shutil.which(name)
    assert found, f"no {name}: tests/harness/setup.sh test"
    return found


def helm():
    return _find("helm", "helm-*")


def released(commit):
    """Programs and chart of a release in versions.env."""
    return Path(_find("zk-operator", f"released-{commit}")).parent


def go():
    return _find("go", "go-*/bin")


def versitygw():
    return _find("versitygw", "versitygw-*")


def azurite():
    return _find("azurite-blob", "azurite-*/node_modules/.bin")


def promtool():
    return _find("promtool", "prometheus")


def prometheus():
    return _find("prometheus", "prometheus")


def chromium():
    return _find("chromium")
