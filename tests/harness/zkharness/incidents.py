"""What a user does in an incident, and how long it takes to end."""

import contextlib
import os
import re
import subprocess
import time
from collections.abc import Iterator

from .kubernetes import POLL_S, user_environment
from .resources import ZkEnsemble
from .servers import wait_until

# The cluster has three nodes, so the member of a lost one has to share another.
SHARED_NODE = {"TooFewNodes", "VotersShareNode"}


@contextlib.contextmanager
def timed(what: str, bound_s: float) -> Iterator[None]:
    """Prints how long the block takes. The bound is for a busy machine."""
    start = time.monotonic()
    yield
    took_s = time.monotonic() - start
    print(f"measured: {what}: {took_s:.1f} s")
    assert took_s < bound_s, f"{what}: {took_s:.1f} s"


def wait_shown(zoo: ZkEnsemble, *parts: str, timeout_s: float = 60) -> str:
    """Waits until `kubectl zk status` prints all parts; returns what it printed."""

    def with_all() -> str | None:
        shown = zoo.namespace.zk("status", zoo.name)
        return shown if all(part in shown for part in parts) else None

    try:
        shown = wait_until(with_all, timeout_s, f"the status has {parts}", pause_s=POLL_S)
    except AssertionError as error:
        raise AssertionError(f"{error}; the status is\n{zoo.namespace.zk('status', zoo.name)}") from None
    print(shown)
    return shown


def obey(zoo: ZkEnsemble, expected: str) -> str:
    """Waits until the status names a command with `expected`, runs it, and types the name if it asks. Returns what it printed."""

    def named() -> tuple[str, str] | None:
        shown = zoo.namespace.zk("status", zoo.name)
        found = re.search(r"^    (kubectl .*)$", shown, re.M)
        return (shown, found[1]) if found and expected in found[1] else None

    shown, command = wait_until(named, 240, f"the status names {expected}", pause_s=POLL_S)
    done = subprocess.run(["bash", "-c", command], input=f"{zoo.name}\n", env=os.environ | user_environment(), capture_output=True, text=True, timeout=120)
    print(shown, f"$ {command}", done.stdout, done.stderr, sep="\n")
    assert done.returncode == 0
    return done.stdout + done.stderr


def discard_kept(zoo: ZkEnsemble) -> None:
    """Waits until all members are synced, and obeys the status until no member keeps a history."""
    wait_until(lambda: zoo.status()["synced"] == 3, 240, "all members are synced", pause_s=POLL_S)
    while " discard " in (command := zoo.status().get("nextCommand", {}).get("command", "")):
        obey(zoo, command)
        wait_until(lambda: command not in str(zoo.status()), 60, "the status has another command", pause_s=POLL_S)


def assert_serves_before_dns_knows(zoo: ZkEnsemble) -> None:
    """For members that start together. Each asks for the others too early, and DNS says for 30 s that they do not exist."""

    def voters_run() -> bool:
        pods = zoo.pods()
        return all(pods.get(f"{zoo.name}-{ordinal}", {}).get("status", {}).get("phase") == "Running" for ordinal in range(zoo.spec["replicas"]))

    wait_until(voters_run, 120, "the voters run", pause_s=0.5)
    with timed("from running pods to service", 25):
        zoo.wait("Available")


def wait_healed(zoo: ZkEnsemble, timeout_s: float = 360) -> None:
    def healed() -> bool:
        status = zoo.status()
        problems = {problem["reason"] for problem in status.get("problems", [])} - SHARED_NODE
        return status["synced"] == 3 and not problems and zoo.condition("Ready")["status"] == "True"

    wait_until(healed, timeout_s, "the ensemble is healthy", pause_s=POLL_S)
    assert "nextCommand" not in zoo.status()
