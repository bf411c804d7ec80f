"""The result of a stage: the counts in its log, and how to run a failed test alone."""

import re
import shlex
from dataclasses import dataclass, field

from .stages import Stage

CARGO_LINE = re.compile(r"^test result: .*?(\d+) passed; (\d+) failed; (\d+) ignored", re.M)
CARGO_TARGET = re.compile(r"^ +Running (unittests|tests/\w+/main\.rs) .*?/deps/(\w+)-[0-9a-f]+\)$")
CARGO_FAILED = re.compile(r"^test (\S+)(?: - should panic)? \.\.\. FAILED$")
PYTEST_LINE = re.compile(r"^=* ?((?:\d+ [a-z]+,? ?)+) in [\d.]+s", re.M)
PYTEST_PART = re.compile(r"(\d+) (passed|failed|errors?|skipped)")
# The runner of other projects' suites ends with such lines too.
PYTEST_FAILED = re.compile(r"^(?:FAILED|ERROR) (\S+::.+?)(?: - .*)?$")


@dataclass
class Outcome:
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    seconds: float = 0.0
    note: str = ""
    # The failed tests, each with the command that runs it alone.
    failures: list[tuple[str, str]] = field(default_factory=list)


def counted(text: str) -> Outcome:
    """The counts in a log: cargo's `test result:` lines and pytest's closing line."""
    outcome = Outcome()
    for passed, failed, ignored in CARGO_LINE.findall(text):
        outcome.passed += int(passed)
        outcome.failed += int(failed)
        outcome.skipped += int(ignored)
    for line in PYTEST_LINE.findall(text):
        for number, word in PYTEST_PART.findall(line):
            kind = "failed" if word.startswith("error") else word
            setattr(outcome, kind, getattr(outcome, kind) + int(number))
    return outcome


def failures(text: str, alone: str) -> list[tuple[str, str]]:
    """The failed tests of a log, each with the command that runs it alone."""
    found, target = [], ""
    for line in text.splitlines():
        if running := CARGO_TARGET.match(line):
            target = "--lib" if running[1] == "unittests" else f"--test {running[2]}"
        elif failed := CARGO_FAILED.match(line) or PYTEST_FAILED.match(line):
            found.append((failed[1], alone.format(target=target, test=shlex.quote(failed[1]))))
    return found


def read_log(stage: Stage, code: int | None, text: str, seconds: float) -> Outcome:
    """The outcome of a stage that ended with `code`, or that was ended at its limit if there is none."""
    outcome = counted(text) if stage.counts else Outcome(passed=int(code == 0), failed=int(code != 0))
    outcome.seconds = seconds
    outcome.failures = failures(text, stage.alone)
    if code is None:
        outcome.note = f"ended after its limit of {stage.limit_s} s"
    elif code != 0:
        outcome.note = f"exit code {code}"
    elif stage.counts and outcome.passed + outcome.failed + outcome.skipped == 0:
        outcome.note = "ran no test"
    if outcome.note and outcome.failed == 0:
        outcome.failed = 1  # a suite that broke before it counted has failed
    return outcome
