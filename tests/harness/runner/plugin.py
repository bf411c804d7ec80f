"""The runner's side in pytest: it selects the tests of a stage, and records the result and the times of each."""

import json
import os
import shlex
import signal
import sys
import time
from collections.abc import Generator
from pathlib import Path

import pytest
from zkharness.places import REPO

from . import cargo, results
from .areas import has_suite
from .progress import unit_of
from .rust_tests import RustProgram, RustTest
from .suites import Level, may_hold, stages_of

# With these a stage changes what a test does.
VARIABLES = ("ZK_TEST_LEVEL", "E2E_KUBERNETES", "SIM_SEEDS", "PLANNER_WALK_SEEDS", "BACKUP_SEEDS")
PROGRAMS = pytest.StashKey[dict[Path, cargo.Program]]()
REPORTS = pytest.StashKey[list[pytest.TestReport]]()
SOURCES = pytest.StashKey[str]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--level", type=Level, help="for run_tests.py: the level of the run")
    parser.addoption("--area", default="", help="for run_tests.py: leaves out the suites of other areas")
    parser.addoption("--stage", help="for run_tests.py: runs the tests of this stage; without it, the tests of all stages are listed")


def reset_signals() -> None:
    """A background job ignores SIGINT and SIGQUIT, nohup ignores SIGHUP, and the programs under test would inherit that."""
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    for number in (signal.SIGHUP, signal.SIGQUIT):
        signal.signal(number, signal.SIG_DFL)
    # With this handler, fixtures still end their servers and clusters.
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)


def pytest_configure(config: pytest.Config) -> None:
    reset_signals()
    level, stage = config.getoption("level"), config.getoption("stage")
    if level is None:
        return
    logs = [level.logs / f"{build}.log" for build in ("programs", "test_programs")]
    # A build that is still running may not have ended its last line.
    built = cargo.programs("".join(log.read_text().rpartition("\n")[0] + "\n" for log in logs if log.exists()))
    config.stash[PROGRAMS] = built
    # If files are named, pytest reads no others. The list of all tests comes from pytest's own search.
    files = [*sorted(REPO.glob("tests/**/test_*.py")), *sorted(built)]
    config.args[:] = [str(file) for file in files if may_hold(stage, str(file.relative_to(REPO)))] if stage else [str(REPO / "tests"), *map(str, built)]


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    program = parent.config.stash.get(PROGRAMS, {}).get(file_path)
    return RustProgram.from_parent(parent, path=file_path, program=program) if program else None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    level, stage = config.getoption("level"), config.getoption("stage")
    if level is None:
        return
    items[:] = [item for item in items if has_suite(config.getoption("area"), item.nodeid.partition("::")[0])]
    places = {item.nodeid: stages_of(item.nodeid.partition("::")[0], {mark.name for mark in item.iter_markers()}, level) for item in items}
    if stage is None:
        (level.logs / "listed.json").write_text(json.dumps(places, indent=1))
        return
    earlier = {result.test for result in results.read(results.file_of(level, stage))}
    items[:] = [item for item in items if stage in places[item.nodeid] and item.nodeid not in earlier]
    hashes = json.loads((level.logs / "sources.json").read_text())
    for item in items:
        item.stash[SOURCES] = hashes.get(unit_of(item.nodeid), "")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    item.stash.setdefault(REPORTS, []).append(report)
    return report


def verdict_of(reports: list[pytest.TestReport]) -> tuple[results.Verdict, str]:
    for report in reports:
        if report.failed:
            crash = getattr(report.longrepr, "reprcrash", None)
            return "failed", (crash.message if crash else report.longreprtext).strip().partition("\n")[0]
    for report in reports:
        if report.skipped:
            return "skipped", report.longrepr[2].removeprefix("Skipped: ") if isinstance(report.longrepr, tuple) else "it is expected to fail"
    return ("passed", "") if any(report.when == "call" for report in reports) else ("failed", "pytest did not call it")


def command_of(item: pytest.Item) -> str:
    chosen = [f"{name}={os.environ[name]}" for name in VARIABLES if name in os.environ]
    return " ".join([*chosen, item.command() if isinstance(item, RustTest) else shlex.join([sys.executable, "-m", "pytest", item.nodeid])])


def keep_evidence(item: pytest.Item, file: Path) -> None:
    """pytest prints it only when the stage ends, which can be an hour later."""
    reports = item.stash[REPORTS]
    sections = dict(section for report in reports for section in report.sections)
    parts = [f"==== {item.nodeid}", *(report.longreprtext for report in reports if report.failed), *(f"---- {name}\n{text}" for name, text in sections.items())]
    with open(file, "ab", buffering=0) as out:
        out.write("\n".join([*parts, ""]).encode(errors="replace"))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    began, cpu_before = time.monotonic(), sum(os.times()[:4])
    done = yield
    level, stage = item.config.getoption("level"), item.config.getoption("stage")
    if stage:
        times = round(time.monotonic() - began, 2), round(sum(os.times()[:4]) - cpu_before, 2)
        result = results.Result(item.nodeid, *verdict_of(item.stash[REPORTS]), *times, command_of(item), item.stash[SOURCES])
        results.append(results.file_of(level, stage), [result])
        if result.verdict == "failed":
            keep_evidence(item, results.evidence_of(level, stage))
    return done
