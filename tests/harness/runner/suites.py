"""The stage of each test, and the level from which it runs. A new folder of tests needs no entry: `make test` runs it with the processes."""

from collections.abc import Collection
from enum import StrEnum
from pathlib import Path, PurePosixPath

from zkharness.places import REPO

from .areas import is_below


class Level(StrEnum):
    """Each of the first three contains the ones before it."""

    CHECK = "check"
    TEST = "test"
    FULL = "full"
    RELEASE = "release"

    def contains(self, other: "Level") -> bool:
        order = list(Level)
        return self == other or (self != Level.RELEASE and order.index(other) < order.index(self))

    @property
    def logs(self) -> Path:
        return REPO / "target" / "test-logs" / self


STAGE_OF = {
    "tests/repo/lints": "lints",
    "server/tests/server": "processes",
    "tests/operator/local": "processes",
    # It runs its procedures side by side. Beside a second cluster, their members get too little time to run.
    "tests/kubernetes/test_runbook.py": "k8s_alone",
    "tests/kubernetes": "k8s",
    "tests/clients/acceptance/test_suites.py": "acceptance",
    # These measure the server, or their members elect another leader when they get no time to run.
    "server/tests/hostile": "alone",
    "tests/server/incidents/test_load.py": "alone",
    "tests/clients/failover/test_proxy_memory.py": "alone",
    "tests/clients/applications": "alone",
    "tests/server/overload": "alone",
    "tests/operator/page": "alone",
    # Its tests read one build of the site, which a second worker would replace.
    "tests/repo/docs/test_site.py": "alone",
}
ONLY_FULL = (
    "tests/clients/acceptance/test_suites.py",
    "tests/clients/applications",
    "tests/kubernetes/test_runbook.py",
    "tests/server/consistency",
    "tests/server/differential/test_corner_cases.py",
    "tests/server/differential/test_throttling.py",
    "tests/server/overload",
    "tests/operator/page",
)


def stage_of(file: str) -> str:
    found = [stage for place, stage in STAGE_OF.items() if PurePosixPath(file).is_relative_to(place)]
    return found[0] if found else "models" if file.endswith(".rs") else "processes"


def level_of(file: str, markers: Collection[str]) -> Level:
    if "release" in markers:
        return Level.RELEASE
    stage = stage_of(file)
    if "full" in markers or (stage == "k8s" and "slice" not in markers) or is_below(file, ONLY_FULL):
        return Level.FULL
    return Level.CHECK if stage in ("lints", "models") else Level.TEST


def stages_of(file: str, markers: Collection[str], level: Level) -> list[str]:
    """The stages that run a test at this level."""
    if not level.contains(level_of(file, markers)):
        return []
    if level == Level.RELEASE:
        return ["release"]
    stage = stage_of(file)
    return [stage, "k8s_oldest"] if stage == "k8s" and level == Level.FULL and ("slice" in markers or "oldest" in markers) else [stage]


def may_hold(stage: str, file: str) -> bool:
    """Whether a stage has to read this file. That saves each worker the time for all other files."""
    return file.startswith("tests/release/") if stage == "release" else stage_of(file) == stage.removesuffix("_oldest")
