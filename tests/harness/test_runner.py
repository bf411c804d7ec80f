"""What the runner reads from the logs of its stages."""

import os

from runner import dependencies
from runner.outcome import counted, failures, read_log
from runner.stages import Level, Stage, stages

CARGO = """
     Running unittests src/operator/lib.rs (target/debug/deps/zk_core-99afd6a3bef718ab)
test result: ok. 104 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.31s
     Running tests/server/main.rs (/elsewhere/debug/deps/server-d7d6405d36f86879)
test acts::a_drain ... FAILED
test result: FAILED. 43 passed; 1 failed; 2 ignored; 0 measured; 0 filtered out; finished in 0.18s
"""
PYTEST = """
FAILED tests/client_kazoo/test_nodes.py::test_a_node[a b] - AssertionError: no
ERROR tests/client_kazoo/test_nodes.py::test_b
1 failed, 48 passed, 1 error in 10.88s
"""


def test_counts_are_summed_over_programs():
    cargo, pytest = counted(CARGO), counted(PYTEST)
    assert (cargo.passed, cargo.failed, cargo.skipped) == (147, 1, 2)
    assert (pytest.passed, pytest.failed, pytest.skipped) == (48, 2, 0)


def test_a_failed_test_comes_with_the_command_that_runs_it_alone():
    assert failures(CARGO, "cargo test {target} -- {test}") == [("acts::a_drain", "cargo test --test server -- acts::a_drain")]
    name = "tests/client_kazoo/test_nodes.py::test_a_node[a b]"
    assert failures(PYTEST, "pytest {test}")[0] == (name, f"pytest '{name}'")


def test_a_stage_that_breaks_without_counting_has_failed():
    stage = Stage("x", Level.CHECK, ["x"], limit_s=7)
    assert (read_log(stage, 1, "no such file", 1.0).failed, read_log(stage, 0, "", 1.0).note) == (1, "ran no test")
    assert read_log(stage, None, CARGO.replace("FAILED", "ok"), 1.0).note == "ended after its limit of 7 s"


def test_each_level_contains_the_one_before():
    check, test, full = ({stage.name for stage in stages(level)} for level in Level)
    assert check < test < full


def test_changed_manifests_begin_with_the_newest_dependencies_of_their_toolchain(tmp_path, monkeypatch):
    monkeypatch.setattr(dependencies, "BUILDS", tmp_path)
    assert dependencies.nearest() is None
    toolchain = dependencies.toolchain()
    for name, age in ((f"{toolchain}-old", 9), (f"{toolchain}-new", 5), ("another-newest", 1)):
        (tmp_path / name).mkdir()
        os.utime(tmp_path / name, (0, 1000 - age))
    assert dependencies.nearest() == tmp_path / f"{toolchain}-new"
    (tmp_path / dependencies.key()).mkdir()
    assert dependencies.nearest() == tmp_path / dependencies.key()
