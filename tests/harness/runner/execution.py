"""Runs stages as processes. Each starts as soon as the stages before it have ended."""

import os
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from zkharness.places import REPO

from .stages import Stage, environment

# How long a stage may take to end after each signal.
END_SIGNALS = ((signal.SIGTERM, 30.0), (signal.SIGKILL, 5.0))
# The exit code of pytest when all tests of a stage have passed in an earlier run.
NO_TESTS = 5


@dataclass(frozen=True)
class Ending:
    seconds: float = 0.0
    # Empty if the stage's process ended well.
    fault: str = ""


def signalled(child: subprocess.Popen[bytes], number: int) -> bool:
    """Sends a signal to the process group of a stage. Returns whether any process is left in it."""
    child.poll()
    try:
        os.killpg(child.pid, number)
    except ProcessLookupError:
        return False
    return True


def end_groups(children: list[subprocess.Popen[bytes]]) -> None:
    """Ends what stages left running. All get the signal at once, so a second Ctrl-C leaves none running."""
    for number, patience_s in END_SIGNALS:
        children, end = [child for child in children if signalled(child, number)], time.monotonic() + patience_s
        while (children := [child for child in children if signalled(child, 0)]) and time.monotonic() < end:
            time.sleep(0.05)


def start(stage: Stage, logs: Path) -> subprocess.Popen[bytes]:
    print(f"-- {stage.name} (log: {logs / stage.name}.log)", flush=True)
    with open(logs / f"{stage.name}.log", "wb") as out:
        return subprocess.Popen(stage.command, cwd=REPO, env=environment(stage), stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True)


def run_all(stages: list[Stage], logs: Path, ended: Callable[[Stage, Ending], None]) -> dict[str, Ending]:
    endings: dict[str, Ending] = {}
    waiting, running = {stage.name: stage for stage in stages}, dict[str, tuple[Stage, subprocess.Popen[bytes], float]]()

    def finish(stage: Stage, ending: Ending) -> None:
        endings[stage.name] = ending
        ended(stage, ending)

    try:
        while waiting or running:
            for stage in list(waiting.values()):
                if any(name in waiting or name in running for name in stage.needs + stage.after):
                    continue
                del waiting[stage.name]
                if broken := [need for need in stage.needs if need in endings and endings[need].fault]:
                    finish(stage, Ending(fault=f"not run: {', '.join(broken)} failed"))
                else:
                    running[stage.name] = stage, start(stage, logs), time.monotonic()
            time.sleep(0.1)
            for stage, child, began in list(running.values()):
                if (code := child.poll()) is not None:
                    end_groups([child])
                    del running[stage.name]
                    well = code == 0 or (stage.has_tests and code == NO_TESTS)
                    finish(stage, Ending(time.monotonic() - began, "" if well else f"exit code {code}"))
    finally:
        end_groups([child for _, child, _ in running.values()])
        for stage in (stage for stage, _, _ in running.values() if stage.after_stop):
            subprocess.run(stage.after_stop, cwd=REPO, env=environment(stage), start_new_session=True)
    return endings
