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
RELEASES: list[str] = re.findall(r'^RELEASED_COMMITS="(.*)"$', (REPO / "tests/harness/versions.env").read_text(), re.M)[0].split()
# The commits that have brought a stored format. What they stored must open in each later build.
STORING_BUILDS = ("8d58c3f", "fc38864", "4cacb51", "ad0239a", "ab3fe5c", "e21affd", "05f5d50")
SAMPLES = REPO / "tests/samples"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", REPO / "target"))
VENV_PYTHON = CACHE / f"venv-kazoo-{VERSIONS['KAZOO_VERSION']}" / "bin" / "python"


def kubernetes() -> Path:
    """The folder of the cluster's programs: the packaged ones, unless there are none or E2E_KUBERNETES=newest."""
    script = '. "$0" && echo "$PACKAGED_KUBERNETES_DIR" && echo "$NEWEST_KUBERNETES_DIR"'
    packaged, newest = map(Path, subprocess.check_output(["bash", "-c", script, str(REPO / "tests/harness/common.sh")], text=True).splitlines())
    return packaged if packaged.exists() and os.environ.get("E2E_KUBERNETES") != "newest" else newest
