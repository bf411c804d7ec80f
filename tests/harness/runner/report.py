"""What a run has shown: its results, compared with the list of all tests."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import replace

from .execution import Ending
from .results import Result, Verdict

# Failed tests of a stage that are printed.
FAILURES_SHOWN = 20


def judged(stage: str, found: list[Result], listed: Iterable[str], ending: Ending, strict: bool) -> list[Result]:
    """The results of a stage. A listed test without a result has failed. If `strict`, a skipped test has failed too."""
    ran = {result.test for result in found}
    every = found + [Result(test, "failed", ending.fault or "it is in the list of tests, and did not run") for test in listed if test not in ran]
    if strict:
        every = [replace(one, verdict="failed", reason=f"skipped in CI: {one.reason}") if one.verdict == "skipped" else one for one in every]
    if ending.fault and not count(every, "failed"):
        every.append(Result(f"stage {stage}", "failed", ending.fault))
    return every


def count(results: Iterable[Result], verdict: Verdict) -> int:
    return sum(result.verdict == verdict for result in results)


def row(stage: str, results: list[Result], ending: Ending) -> str:
    counts = f"{count(results, 'passed'):5} passed {count(results, 'failed'):3} failed {count(results, 'skipped'):3} skipped" if results else ""
    return f"{stage:14} {ending.seconds:7.1f} s  {counts}  {ending.fault}".rstrip()


def failures(results: list[Result]) -> list[str]:
    failed = [result for result in results if result.verdict == "failed"]
    lines = [f"    FAILED {one.test}: {one.reason[:200]}" + (f"\n      again: {one.again}" if one.again else "") for one in failed[:FAILURES_SHOWN]]
    return lines + ([f"    and {len(failed) - FAILURES_SHOWN} more"] if len(failed) > FAILURES_SHOWN else [])


def closing(stages: dict[str, list[Result]], left_out: list[str]) -> list[str]:
    """The sum. If anything did not run, one more line says what and why."""
    every = [result for results in stages.values() for result in results]
    skipped = defaultdict[tuple[str, str], list[str]](list)
    for stage, results in stages.items():
        for result in results:
            if result.verdict == "skipped":
                skipped[stage, " ".join(result.reason.split())].append(result.test)
    missing = [f"{tests[0] if len(tests) == 1 else f'{len(tests)} tests of {stage}'} ({reason})" for (stage, reason), tests in skipped.items()]
    missing += [f"{', '.join(left_out)} (not selected)"] if left_out else []
    total = f"{count(every, 'passed')} passed, {count(every, 'failed')} failed" + (f", {count(every, 'skipped')} skipped" if skipped else "")
    return [total, f"NOT RUN: {'; '.join(missing)}"] if missing else [total]


def times(results: list[Result], most: int) -> list[str]:
    """Wall and CPU time of the files, and of the tests that take longest."""
    files = defaultdict[str, list[Result]](list)
    for result in results:
        files[result.test.partition("::")[0]].append(result)
    sums = [(sum(one.wall_s for one in tests), sum(one.cpu_s for one in tests), f"{file} ({len(tests)})") for file, tests in files.items()]
    total = (sum(wall for wall, _, _ in sums), sum(cpu for _, cpu, _ in sums), "all")
    slowest = sorted(((one.wall_s, one.cpu_s, one.test) for one in results), reverse=True)
    return [f"{wall:8.1f} {cpu:8.1f}  {name}" for wall, cpu, name in [total, *sorted(sums, reverse=True)[:most], *slowest[:most]]]
