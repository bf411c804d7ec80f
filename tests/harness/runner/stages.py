"""The stages of a run. Two build the programs. Each of the others is one run of pytest, whose workers share out its tests.

A stage holds tests that need the same of the machine. `suites.py` says which tests these are.
"""

import os
from dataclasses import dataclass, field

from zkharness.places import REPO, TARGET, VENV_PYTHON

from .cargo import WRAPPER, build
from .suites import Level

PROGRAMS = [f"--bin={name}" for name in ("zk-server", "zk-operator", "kubectl-zk", "zk-cli", "zk-load")]
SANDBOX = str(REPO / "tests/harness/sandbox.sh")
CLUSTER = str(REPO / "tests/harness/cluster/cluster.py")
# Where the kernel shares the cores between sessions, `nice` alone has no effect on another session.
IN_BACKGROUND = ["sh", "-c", '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 19 "$@"', "sh"]


@dataclass(frozen=True)
class Stage:
    name: str
    command: list[str]
    # Stages that must have passed.
    needs: tuple[str, ...] = ()
    # Stages that must have ended.
    after: tuple[str, ...] = ()
    # False for a build.
    has_tests: bool = True
    environment: dict[str, str] = field(default_factory=dict)
    # If the run is stopped, this command ends what the stage has started outside of its process group.
    after_stop: list[str] = field(default_factory=list)


def pytest(level: Level, stage: str, workers: int, limit_s: int) -> list[str]:
    """`limit_s` holds for each test that has no limit of its own."""
    shared = [f"--numprocesses={workers}", "--dist=worksteal", "--max-worker-restart=0"] if workers > 1 else []
    return [str(VENV_PYTHON), "-m", "pytest", "-q", f"--level={level}", f"--stage={stage}", f"--timeout={limit_s}", *shared]


def sweeps(level: Level) -> dict[str, str]:
    """Below the full level, each model plays its own default number of seeds."""
    return {"SIM_SEEDS": "20000", "PLANNER_WALK_SEEDS": "1000", "BACKUP_SEEDS": "20000", "ZK_TEST_LEVEL": level} if level == Level.FULL else {"SIM_SEEDS": "300"}


def on_kubernetes(level: Level, name: str, clusters: int, variables: dict[str, str], after: tuple[str, ...] = ()) -> Stage:
    """Each worker starts a cluster of its own."""
    return Stage(name, pytest(level, name, clusters, 300), needs=("programs",), after=after, environment=variables, after_stop=[CLUSTER, "down-left"])


def stages(level: Level) -> list[Stage]:
    """Tests of processes mostly wait, and fail if they get no core in time. So all that only computes runs in the background."""
    cores, full = len(os.sched_getaffinity(0)), level == Level.FULL
    programs = Stage("programs", build(*PROGRAMS, "--test=server", "--test=local", "--test=hostile"), has_tests=False, environment=WRAPPER)
    if level == Level.RELEASE:
        return [programs, Stage("release", pytest(level, "release", 1, 300), needs=("programs",))]
    # The wrapper reads the level. The lints repeat the build, so they get it too.
    optimised: dict[str, str] = {"ZK_TEST_LEVEL": level} if full else {}
    table = [
        programs,
        Stage("test_programs", [*IN_BACKGROUND, *build("--all-targets")], needs=("programs",), has_tests=False, environment=WRAPPER | optimised),
        Stage("lints", [*IN_BACKGROUND, *pytest(level, "lints", 1, 3600)], after=("test_programs",), environment=optimised),
        Stage("models", [*IN_BACKGROUND, SANDBOX, *pytest(level, "models", cores, 9000 if full else 1800)], needs=("test_programs",), environment=sweeps(level)),
    ]
    if level == Level.CHECK:
        return table
    table.append(Stage("processes", [SANDBOX, *pytest(level, "processes", min(2 * cores, 12), 300)], needs=("programs",), environment={"ZK_TEST_LEVEL": level}))
    if full:
        oldest = {"E2E_KUBERNETES": "oldest", "E2E_INDEX": str((int(os.environ.get("E2E_INDEX", "0")) + 10) % 50)}
        newest = {"E2E_KUBERNETES": "newest"}
        table += [
            on_kubernetes(level, "k8s_oldest", 1, oldest),
            Stage("acceptance", pytest(level, "acceptance", 1, 7200), needs=("programs",), after=("processes",)),
            # Two clusters need two cores. Beside the JVMs of the suites, members miss their elections.
            on_kubernetes(level, "k8s", 1 if os.environ.get("E2E_KUBECONFIG") else 2, newest, ("k8s_oldest", "acceptance")),
            on_kubernetes(level, "k8s_alone", 1, newest, ("k8s_oldest", "acceptance", "k8s")),
        ]
    else:
        table.append(on_kubernetes(level, "k8s", 1, {}))
    return [*table, Stage("alone", [SANDBOX, *pytest(level, "alone", 1, 300)], needs=("programs",), after=tuple(stage.name for stage in table))]


def environment(stage: Stage) -> dict[str, str]:
    return dict(os.environ, CARGO_TERM_COLOR="never", ZK_SERVER_BIN=str(TARGET / "debug" / "zk-server"), **stage.environment)
