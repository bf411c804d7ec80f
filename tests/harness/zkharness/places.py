"""Where things are: the repository, what the set-up fetched or built, and their versions."""

import os
import re
import subprocess
import tomllib
from pathlib import Path

REPO = Path(__file__).resolve().parents[3]
CACHE = Path(os.environ.get("ZKE_CACHE", Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "zkensemble"))
VERSION: str = tomllib.loads((REPO / "Cargo.toml").read_text())["workspace"]["package"]["version"]
VERSIONS: dict[str, str] = dict(re.findall(r"^(\w+)=(\S+)$", (REPO / "tests/harness/versions.env").read_text(), re.M))


def kubernetes() -> Path:
    """The folder of the cluster's programs. Its name depends on all that they are built from."""
    script = REPO / "tests/harness/common.sh"
    return Path(subprocess.check_output(["bash", "-c", '. "$0" && echo "$KUBERNETES_DIR"', str(script)], text=True).strip())
