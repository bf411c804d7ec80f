"""The result of each test. Workers append it to the file of their stage at once, so a stopped run loses none."""

import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

from .suites import Level

Verdict = Literal["passed", "failed", "skipped"]


@dataclass(frozen=True)
class Result:
    test: str
    verdict: Verdict
    # Why it failed or was skipped.
    reason: str = ""
    wall_s: float = 0.0
    # Of the test and of the processes that it has ended. The pods of a cluster are not among them.
    cpu_s: float = 0.0
    # The command that runs it alone.
    again: str = ""
    # A hash of the files that it depends on.
    sources: str = ""


def file_of(level: Level, stage: str) -> Path:
    return level.logs / f"{stage}.jsonl"


def evidence_of(level: Level, stage: str) -> Path:
    return level.logs / f"{stage}.failures.log"


def append(file: Path, results: Iterable[Result]) -> None:
    with open(file, "ab", buffering=0) as out:
        out.write("".join(f"{json.dumps(asdict(result))}\n" for result in results).encode())


def read(file: Path) -> list[Result]:
    lines = file.read_text().splitlines(keepends=True) if file.exists() else []
    return [Result(**json.loads(line)) for line in lines if line.endswith("\n")]


def replace(file: Path, results: Iterable[Result]) -> None:
    file.write_text("")
    append(file, results)
