#!/usr/bin/env python3
"""Runs the tests of the project, and compares those that ran with the lists of cargo and pytest.

The log of each stage, and the result and times of each test, go to target/test-logs/LEVEL. The output ends with `N passed, N failed`.
If something did not run, one more line says what and why. With CI=true, a skipped test fails.

The levels `full` and `release` go on where they were stopped: a test that has passed runs again only if a file that it uses has changed.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from dataclasses import replace

from runner import cargo, dependencies, report, results
from runner.areas import SUITES
from runner.execution import Ending, run_all
from runner.progress import Sources
from runner.stages import Stage, stages
from runner.suites import Level
from zkharness.places import REPO, VENV_PYTHON

# Lines of a failed stage's log that are printed.
TAIL_LINES = 80


def arguments() -> tuple[argparse.Namespace, list[Stage]]:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("level", nargs="?", type=Level, default=Level.TEST, choices=list(Level))
    parser.add_argument("--area", default="", help=f"runs only the suites of these areas, by comma: {', '.join(SUITES)}")
    parser.add_argument("--only", default="", help="stages to run, by comma; their builds run too, and all their tests run again")
    parser.add_argument("--skip", default="", help="stages to leave out, by comma")
    parser.add_argument("--list", action="store_true", help="print the stages and their commands")
    parser.add_argument("--times", action="store_true", help="print the wall and CPU time of the slowest files and tests of the last run")
    given = parser.parse_args()
    if given.area and not set(given.area.split(",")) <= set(SUITES):
        parser.error(f"no such area: {given.area}; known: {', '.join(SUITES)}")
    known = [replace(stage, command=[*stage.command, f"--area={given.area}"]) if given.area and stage.has_tests else stage for stage in stages(given.level)]
    only, skip = (set(filter(None, names.split(","))) for names in (given.only, given.skip))
    if unknown := (only | skip) - {stage.name for stage in known}:
        parser.error(f"no such stage: {', '.join(sorted(unknown))}; known: {', '.join(stage.name for stage in known)}")
    chosen = {stage.name for stage in known if not only or stage.name in only} - skip
    for stage in reversed(known):
        chosen |= set(stage.needs) if stage.name in chosen else set()
    return given, [stage for stage in known if stage.name in chosen]


def keep_what_holds(level: Level, selected: list[Stage], resume: bool) -> None:
    """Leaves in the files of the stages only the results that need no new run."""
    sources = Sources(REPO)
    (level.logs / "sources.json").write_text(json.dumps(sources.of_all() if level in (Level.FULL, Level.RELEASE) else {}))
    for stage in selected:
        file = results.file_of(level, stage.name)
        kept = [result for result in results.read(file) if resume and sources.still_holds(result)]
        results.replace(file, kept)
        results.evidence_of(level, stage.name).unlink(missing_ok=True)
        if kept:
            print(f"{stage.name}: {len(kept)} tests have passed in an earlier run of the same sources")


def listed(level: Level, area: str, endings: dict[str, Ending]) -> tuple[dict[str, list[str]], list[results.Result]]:
    """Each test that pytest and cargo know, with the stages that must have run it; and the faults of that list."""
    file = level.logs / "listed.json"
    file.unlink(missing_ok=True)
    done = subprocess.run([VENV_PYTHON, "-m", "pytest", "--collect-only", "-qq", f"--level={level}", f"--area={area}"], cwd=REPO, capture_output=True, text=True)
    if done.returncode != 0:
        print(done.stdout + done.stderr)
        return {}, [results.Result("the list of all tests", "failed", f"pytest's exit code is {done.returncode}")]
    known: dict[str, list[str]] = json.loads(file.read_text())
    names = {stage.name for stage in stages(level)}
    faults = [results.Result(test, "failed", f"the level has no stage {stage}") for test, places in known.items() for stage in places if stage not in names]
    if "test_programs" in endings and not endings["test_programs"].fault:
        unbuilt = cargo.targets() - set(cargo.programs((level.logs / "test_programs.log").read_text()))
        faults += [results.Result(str(source.relative_to(REPO)), "failed", "cargo lists this target, and no stage built it") for source in sorted(unbuilt)]
    return known, faults


def run(level: Level, area: str, selected: list[Stage], resume: bool) -> int:
    def ended(stage: Stage, ending: Ending) -> None:
        if ending.fault and ending.seconds:
            lines = (level.logs / f"{stage.name}.log").read_text(errors="replace").splitlines()
            print("\n".join([line for line in lines if not line.startswith('{"reason":')][-TAIL_LINES:]))
        print(report.row(stage.name, results.read(results.file_of(level, stage.name)), ending), flush=True)

    began, left_out = time.monotonic(), [stage.name for stage in stages(level) if all(stage.name != chosen.name for chosen in selected)]
    level.logs.mkdir(parents=True, exist_ok=True)
    (level.logs / "test_programs.log").unlink(missing_ok=True)
    keep_what_holds(level, selected, resume)
    dependencies.restore()
    endings = run_all(selected, level.logs, ended)
    if not left_out and not endings.get("test_programs", Ending(fault="not built")).fault:
        dependencies.save()

    known, faults = listed(level, area, endings)
    strict = os.environ.get("CI", "false").lower() not in ("", "0", "false")
    judged = {"list": faults}
    print(f"\nThe run took {(time.monotonic() - began) / 60:.1f} min. The logs are in {level.logs}.")
    for name in (stage.name for stage in selected):
        due = [test for test, places in known.items() if name in places]
        judged[name] = report.judged(name, results.read(results.file_of(level, name)), due, endings[name], strict)
        print(report.row(name, judged[name], endings[name]), *report.failures(judged[name]), sep="\n")
    print(*report.failures(faults), "", *report.closing(judged, left_out + ["the other areas"] * bool(area)), sep="\n", flush=True)
    return int(any(report.count(found, "failed") for found in judged.values()))


def main() -> int:
    given, selected = arguments()
    if given.list:
        print(*(f"{stage.name:14} {' '.join(stage.command)}" for stage in selected), sep="\n")
        return 0
    if given.times:
        for stage in (stage for stage in selected if stage.has_tests):
            print(f"\n  wall s    CPU s  {stage.name}", *report.times(results.read(results.file_of(given.level, stage.name)), 20), sep="\n")
        return 0
    # Stages have process groups of their own, so they end only if this process ends them.
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda received, _: sys.exit(128 + received))
    return run(given.level, given.area, selected, resume=not given.only)


if __name__ == "__main__":
    sys.exit(main())
