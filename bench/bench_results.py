"""The file with the published figures of each pass, and the rule that decides which measurements it takes."""

import json
import os
import platform
import re
import subprocess
import time
from dataclasses import asdict, dataclass
from pathlib import Path

from bench_figures import Rows
from bench_servers import BEFORE
from zkharness.places import REPO, VERSIONS
from zkharness.servers import JAVA, OURS

FILE = "bench/bench_results.json"
PUBLISHED = ("ensemble", "tls", "pipelines", "requests", "commands", "failover", "restart")
# Some rows of these parts have no counterpart in the Java distribution.
PARTLY_COMPARED = ("commands",)
# In shorter passes, the same Java server has shown little more than half of its rate.
SECS_MIN = 10
# Fewer passes have no median that ignores an outlier.
PASSES_MIN = 3
# Other work takes more from the server that needs more of the processor.
OTHER_CORES_MAX = 0.25
CHANGED = " with changes"


@dataclass(frozen=True)
class Setting:
    """When, where and what a part measured."""

    date: str
    commit: str
    cores: int
    machine: str
    zookeeper: str
    jvm: str


@dataclass(frozen=True)
class Measurement:
    """One part of a run."""

    secs: float
    passes: int
    # True if the benchmark built the programs itself, with the release profile.
    release: bool
    # The error that ended the part, or nothing.
    failure: str
    # The median of the cores that neither the server nor the load used.
    other_cores: float
    setting: Setting
    rows: Rows


def setting(jvm_options: str) -> Setting:
    def first_line(*command: str) -> str:
        try:
            done = subprocess.run(command, cwd=REPO, capture_output=True, text=True, check=True)
        except (OSError, subprocess.CalledProcessError):
            return "unknown"
        return done.stdout.partition("\n")[0]

    model = re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(), re.M)
    memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return Setting(
        date=time.strftime("%Y-%m-%d"),
        commit=first_line("git", "rev-parse", "--short", "HEAD") + (CHANGED if first_line("git", "status", "--porcelain", "common", "server", "bench/load") else ""),
        cores=len(os.sched_getaffinity(0)),
        machine=f"{model[1] if model else platform.machine()}, {memory_gib:.0f} GiB, Linux {platform.release().partition('-')[0]}",
        zookeeper=VERSIONS["ZOOKEEPER_VERSION"],
        jvm=f"{' '.join(first_line('java', '--version').split()[:2])} with `{jvm_options}`",
    )


def refusals(part: str, measurement: Measurement) -> list[str]:
    """The reasons not to publish the measurement."""
    rows = measurement.rows.values()
    compared = [cells for cells in rows if JAVA in cells or part not in PARTLY_COMPARED]
    passes = [cells.get(OURS, []) for cells in rows] + [cells.get(JAVA, []) for cells in compared]
    complete = bool(compared) and all(len(values) == measurement.passes for values in passes)
    reasons = {
        "The pages have no table for this part.": part not in PUBLISHED,
        f"A pass took {measurement.secs:g} s. It must take at least {SECS_MIN} s.": measurement.secs < SECS_MIN,
        f"The number of passes was {measurement.passes}. It must be at least {PASSES_MIN}.": measurement.passes < PASSES_MIN,
        "The programs may be a debug build. Run without --programs and ZK_SERVER_BIN, so that the benchmark builds them.": not measurement.release,
        f"A measurement failed: {measurement.failure}": bool(measurement.failure),
        "Each row needs all passes of our server and of the Java server.": part in PUBLISHED and not complete,
        f"Other work used {measurement.other_cores} cores. It may use {OTHER_CORES_MAX}.": measurement.other_cores > OTHER_CORES_MAX,
        "The server or the load has changes that are not committed.": measurement.setting.commit.endswith(CHANGED),
        "The run includes another build (--before).": any(BEFORE in cells for cells in rows),
    }
    return [reason for reason, applies in reasons.items() if applies]


def load(root: Path) -> dict[str, Measurement]:
    """The published parts. If the rule refuses one, the file was edited, and this is an error."""
    found = json.loads((root / FILE).read_text())
    results = {part: Measurement(**fields | {"setting": Setting(**fields["setting"])}) for part, fields in found.items()}
    for part, measurement in results.items():
        if reasons := refusals(part, measurement):
            raise ValueError(f"{FILE}, {part}: {' '.join(reasons)}")
    return results


def save(root: Path, results: dict[str, Measurement]) -> None:
    text = json.dumps({part: asdict(results[part]) for part in PUBLISHED if part in results}, indent=1)
    # The passes of a server go on one line, so that a diff is readable.
    text = re.sub(r"\[\n([^]]*)\]", lambda passes: f"[{' '.join(passes[1].split())}]", text)
    draft = (root / FILE).with_suffix(".new")
    draft.write_text(text + "\n")
    draft.replace(root / FILE)
