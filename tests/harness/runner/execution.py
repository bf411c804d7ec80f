"""Runs stages as processes, side by side where the machine has room for them."""

import os
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path

from zkharness.places import REPO

from .outcome import Outcome, read_log
from .stages import LOGS, Stage

# How long a stage may take to end after each signal.
END_SIGNALS = ((signal.SIGTERM, 20.0), (signal.SIGKILL, 5.0))

_children: set[subprocess.Popen[bytes]] = set()
_lock = threading.Lock()


def end_group(child: subprocess.Popen[bytes]) -> None:
    """Ends what the stage left running. The process group belongs to the stage alone."""
    for number, patience_s in END_SIGNALS:
        try:
            os.killpg(child.pid, number)
        except ProcessLookupError:
            return
        try:
            child.wait(patience_s)
        except subprocess.TimeoutExpired:
            continue
        time.sleep(0.2)


@contextmanager
def started(stage: Stage, log: Path) -> Iterator[subprocess.Popen[bytes]]:
    """The stage's process, in a process group of its own that ends with the block."""
    environment = dict(os.environ, CARGO_TERM_COLOR="never", PYTHONDONTWRITEBYTECODE="1", **stage.environment)
    with open(log, "wb") as out:
        child = subprocess.Popen(
            stage.command, cwd=REPO, env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=subprocess.STDOUT, start_new_session=True
        )
    with _lock:
        _children.add(child)
    try:
        yield child
    finally:
        end_group(child)
        with _lock:
            _children.discard(child)


def run(stage: Stage) -> Outcome:
    """Runs one stage, and reads its result from its exit code and its log."""
    log = LOGS / f"{stage.name}.log"
    began = time.monotonic()
    with started(stage, log) as child:
        try:
            code = child.wait(stage.limit_s)
        except subprocess.TimeoutExpired:
            code = None
    return read_log(stage, code, log.read_text(errors="replace"), time.monotonic() - began)


def run_all(stages: list[Stage], capacity: float, began: Callable[[Stage], None], ended: Callable[[Stage, Outcome], None]) -> dict[str, Outcome]:
    """Runs the stages in their order, and those side by side whose loads fit into `capacity`. A stage waits for those that it needs."""
    LOGS.mkdir(parents=True, exist_ok=True)
    outcomes: dict[str, Outcome] = {}
    waiting, running = list(stages), dict[Future[Outcome], Stage]()
    names = {stage.name for stage in stages}

    def finish(stage: Stage, outcome: Outcome) -> None:
        outcomes[stage.name] = outcome
        ended(stage, outcome)

    with ThreadPoolExecutor(max(len(stages), 1)) as threads:
        try:
            while waiting or running:
                for stage in list(waiting):
                    needs = [need for need in stage.needs if need in names]
                    if broken := [need for need in needs if need in outcomes and outcomes[need].failed]:
                        waiting.remove(stage)
                        finish(stage, Outcome(failed=1, note=f"not run: {', '.join(broken)} failed"))
                    elif stage.absent:
                        waiting.remove(stage)
                        finish(stage, Outcome(skipped=1, note=stage.absent))
                    elif all(need in outcomes for need in needs) and fits(stage, running.values(), capacity):
                        waiting.remove(stage)
                        began(stage)
                        running[threads.submit(run, stage)] = stage
                done, _ = wait(running, return_when=FIRST_COMPLETED) if running else (set(), None)
                for future in done:
                    finish(running.pop(future), future.result())
        except BaseException:
            end_all()
            raise
    return {stage.name: outcomes[stage.name] for stage in stages}


def fits(stage: Stage, running: Iterable[Stage], capacity: float) -> bool:
    others = [other.load for other in running]
    return not others or sum(others) + stage.load <= capacity


def end_all() -> None:
    """Ends every stage: the runner was interrupted."""
    with _lock:
        children = list(_children)
    for child in children:
        end_group(child)
