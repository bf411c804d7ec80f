#!/usr/bin/env python3
"""Runs the suites of other projects against our server and against the Java server.

    run.py [--only SUITE,..] [--server ours|java] [--trial] [SUITE::TEST..]

Both servers are tried at the same time, so that neither has the quieter machine; a test that fails is tried once more when all
others are done. What came of a whole suite is written to docs/reference/compatibility.md and SKIPPED.md; named tests run alone, and replace what
came of them there. A test is named as it is when it fails, and so is a class or a file of them. The last lines name what failed and sum up. The exit
code is 0 only when nothing failed without an explanation in suites/table.py, and no test was missing.
"""

import argparse
import json
import sys
import time
from collections import defaultdict
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Lock

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "harness"))

from suites import document  # noqa: E402
from suites.job import Job  # noqa: E402
from suites.outcomes import FAILED, PASSED, SKIPPED, Outcome, Outcomes, counted  # noqa: E402
from suites.table import SUITES, Suite, explanation  # noqa: E402
from zkharness.places import REPO  # noqa: E402
from zkharness.servers import JAVA, OURS  # noqa: E402

LOGS = REPO / "target/acceptance"
MISSING = "(missing)"


def arguments() -> tuple[argparse.Namespace, list[Suite]]:
    parser = argparse.ArgumentParser(description="Runs the suites of other projects against ZooKeeper servers.")
    parser.add_argument("--only", default="", help=f"suites to run, by comma: {', '.join(suite.name for suite in SUITES)}")
    parser.add_argument("--server", choices=(OURS, JAVA), help="one server instead of both")
    parser.add_argument("--trial", action="store_true", help="do not record the results")
    parser.add_argument("tests", nargs="*", metavar="SUITE::TEST", help="single tests, as they are named when they fail")
    chosen = parser.parse_args()
    named = {name.partition("::")[0] for name in chosen.tests} | set(filter(None, chosen.only.split(",")))
    unknown = named - {suite.name for suite in SUITES}
    if unknown:
        parser.error(f"no such suite: {', '.join(sorted(unknown))}")
    return chosen, [suite for suite in SUITES if suite.name in named or not named]


def concerns(test: str, names: tuple[str, ...]) -> bool:
    return any(test == name or test.startswith((f"{name}.", f"{name}::")) for name in names)


def run(suite: Suite, server: str, tests: tuple[str, ...]) -> Outcomes:
    """Runs a suite, and reports tests that did not run as failed."""
    directory = LOGS / server / suite.name
    directory.mkdir(parents=True, exist_ok=True)
    expected = len(tests) if tests else suite.tests
    outcomes = {test: explained(suite, server, test, outcome) for test, outcome in suite.run(Job(server, directory, tests)).items()}
    if tests:
        outcomes = {test: outcome for test, outcome in outcomes.items() if concerns(test, tests)}
    return whole(outcomes, expected)


def whole(outcomes: Outcomes, expected: int) -> Outcomes:
    """Adds a failure for the tests that should have run and did not."""
    found = {test: outcome for test, outcome in outcomes.items() if test != MISSING}
    missing = expected - len(found)
    return found | {MISSING: Outcome(FAILED, f"{missing} of {expected} tests did not run", missing)} if missing > 0 else found


def explained(suite: Suite, server: str, test: str, outcome: Outcome) -> Outcome:
    why = explanation(f"{suite.name}::{test}")
    return outcome._replace(why=why, explained=True) if why and server == OURS and outcome.result == FAILED else outcome


def remembered(suite: Suite, server: str, tests: tuple[str, ...], outcomes: Outcomes) -> Outcomes | None:
    """The outcomes of the whole suite, of earlier runs where this one was of named tests. None if it never ran as a whole."""
    file = LOGS / server / suite.name / "outcomes.json"
    earlier = json.loads(file.read_text()) if tests and file.exists() else {}
    known = {test: Outcome(*outcome) for test, outcome in earlier.items() if not concerns(test, tests)} | outcomes
    known = whole(known, suite.tests)
    file.write_text(json.dumps(known, indent=1))
    return known if len(known) >= suite.tests or not tests else None


def summary(outcomes: Iterable[Outcome]) -> str:
    counts = counted(outcomes)
    return ", ".join(f"{counts[result]} {result}" for result in (PASSED, FAILED, SKIPPED) if counts[result] or result != SKIPPED)


class Results:
    """The results of each suite with each server. Each is printed and written when it arrives."""

    def __init__(self, trial: bool = False) -> None:
        self.trial = trial
        self.found: dict[tuple[str, str], Outcomes] = {}
        self._lock = Lock()

    def add(self, suite: Suite, server: str, tests: tuple[str, ...]) -> None:
        start = time.monotonic()
        outcomes = run(suite, server, tests)
        with self._lock:
            before = self.found.get((suite.name, server), {})
            self.found[suite.name, server] = {test: outcome for test, outcome in before.items() if not concerns(test, tests)} | outcomes
            print(f"{suite.name} with {server}: {summary(outcomes.values())} ({time.monotonic() - start:.0f} s)", flush=True)
            if not self.trial and (whole := remembered(suite, server, tests, outcomes)):
                document.update(suite, server, whole, SUITES)

    def failed(self, suite: Suite, server: str) -> tuple[str, ...]:
        outcomes = self.found[suite.name, server].items()
        return tuple(test for test, outcome in outcomes if outcome.result == FAILED and not outcome.explained and test != MISSING)


def main() -> int:
    chosen, suites = arguments()
    tests: dict[str, tuple[str, ...]] = defaultdict(tuple)
    for name in chosen.tests:
        suite_name, _, test = name.partition("::")
        tests[suite_name] += (test,)
    servers = [chosen.server] if chosen.server else [JAVA, OURS]
    results, began = Results(chosen.trial), time.monotonic()

    def try_all(server: str) -> None:
        for suite in suites:
            results.add(suite, server, tests[suite.name])

    with ThreadPoolExecutor(len(servers)) as lanes:
        list(lanes.map(try_all, servers))
    # A test that is named on the command line is wanted with its failure.
    for suite, server in [] if chosen.tests else [(suite, server) for suite in suites for server in servers]:
        if failed := results.failed(suite, server):
            print(f"{suite.name} with {server}, once more: {', '.join(failed)}", flush=True)
            results.add(suite, server, failed)
    return report(results.found, time.monotonic() - began)


def report(results: dict[tuple[str, str], Outcomes], seconds: float) -> int:
    every = [outcome for outcomes in results.values() for outcome in outcomes.values()]
    for (suite, server), outcomes in results.items():
        for test, outcome in outcomes.items():
            if outcome.result == FAILED:
                word = "EXPLAINED" if outcome.explained else "FAILED"
                print(f"{word} {suite}::{test} - {server}: {document.printable(outcome.why)}")
    # The runner counts these.
    every = [outcome._replace(result=SKIPPED) if outcome.explained else outcome for outcome in every]
    print(f"{summary(every)} in {seconds:.1f}s")
    return int(any(outcome.result == FAILED for outcome in every))


if __name__ == "__main__":
    sys.exit(main())
