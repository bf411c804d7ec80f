"""The runner finds each way in which a run could be green without its tests."""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from runner import areas, cargo, dependencies, report, results
from runner.execution import Ending, run_all
from runner.progress import OF_RELEASE, Sources, suite_of
from runner.results import Result
from runner.stages import Stage, stages
from runner.suites import STAGE_OF, Level, may_hold, stages_of
from zkharness.places import REPO

PASSED, SKIPPED = Result("a.py::passes", "passed"), Result("b.py::needs_root", "skipped", "a cluster needs root")


def verdicts(found: list[Result], listed: list[str], fault: str = "", strict: bool = False) -> dict[str, str]:
    return {result.test: result.verdict for result in report.judged("k8s", found, listed, Ending(1, fault), strict)}


def test_a_listed_test_that_did_not_run_has_failed():
    assert verdicts([PASSED], [PASSED.test, "lost"]) == {PASSED.test: "passed", "lost": "failed"}


def test_a_stage_that_breaks_without_a_failed_test_has_failed():
    assert verdicts([PASSED], [PASSED.test], "exit code 2") == {PASSED.test: "passed", "stage k8s": "failed"}


def test_a_skipped_test_fails_in_ci_and_is_named_last_elsewhere():
    assert verdicts([SKIPPED], [SKIPPED.test], strict=True) == {SKIPPED.test: "failed"}
    assert report.closing({"k8s": [PASSED]}, []) == ["1 passed, 0 failed"]
    closing = report.closing({"k8s": [PASSED, SKIPPED, SKIPPED]}, ["lints"])
    assert closing == ["1 passed, 0 failed, 2 skipped", "NOT RUN: 2 tests of k8s (a cluster needs root); lints (not selected)"]


@pytest.mark.parametrize("markers", [(), ("slice",), ("oldest",), ("full",)])
@pytest.mark.parametrize("file", [*(f"{place}/main.rs" for place in STAGE_OF), "tests/new/test_new.py", "server/cli/src/main.rs"])
def test_each_level_contains_the_one_before_and_the_full_one_has_each_test(file, markers):
    check, test, full, release = (stages_of(file, markers, level) for level in Level)
    assert set(check) <= set(test) <= set(full) and full and not release
    for level, found in zip(Level, (check, test, full), strict=False):
        assert set(found) <= {stage.name for stage in stages(level)} and all(may_hold(stage, file) for stage in found)


def test_make_test_runs_the_operator_on_kubernetes():
    assert stages_of("tests/kubernetes/test_rollout.py", ["slice"], Level.TEST) == ["k8s"]
    assert stages_of("tests/kubernetes/test_runbook.py", [], Level.TEST) == []
    assert stages_of("tests/kubernetes/test_runbook.py", [], Level.FULL) == ["k8s_alone"]


def test_the_tests_of_programs_are_found_like_those_of_libraries():
    def message(kind: str, test: bool) -> str:
        built = {"profile": {"test": test}, "executable": "/built", "manifest_path": "/cli/Cargo.toml"}
        return json.dumps({"reason": "compiler-artifact", "target": {"kind": [kind], "name": "zk-cli", "src_path": f"/{kind}.rs"}} | built, separators=(",", ":"))

    found = cargo.programs("\n".join(["   Compiling zk-cli", message("bin", True), message("lib", True), message("example", False)]))
    assert {source.name: program.selection.split()[-1] for source, program in found.items()} == {"bin.rs": "--bin=zk-cli", "lib.rs": "--lib"}
    assert {REPO / "server/cli/src/main.rs", REPO / "bench/load/src/main.rs"} <= cargo.targets()


def test_a_stage_waits_for_others_and_does_not_run_without_what_it_needs(tmp_path):
    chosen = [
        Stage("late", ["test", "-e", str(tmp_path / "made")], after=("broken",)),
        Stage("broken", ["sh", "-c", f"sleep 0.3; touch {tmp_path / 'made'}; exit 5"], has_tests=False),
        Stage("needy", ["true"], needs=("broken",)),
    ]
    faults = {name: ending.fault for name, ending in run_all(chosen, tmp_path, lambda *_: None).items()}
    assert faults == {"late": "", "broken": "exit code 5", "needy": "not run: broken failed"}


def test_a_stage_that_is_stopped_ends_what_its_processes_have_left(tmp_path):
    def interrupt(*_):
        raise KeyboardInterrupt

    chosen = [Stage(name, command, after_stop=["touch", str(tmp_path / name)]) for name, command in (("long", ["sleep", "60"]), ("short", ["true"]))]
    pytest.raises(KeyboardInterrupt, run_all, chosen, tmp_path, interrupt)
    assert (tmp_path / "long").exists() and not (tmp_path / "short").exists()


def test_a_result_that_a_stop_has_cut_is_left_out(tmp_path):
    file = tmp_path / "results"
    results.replace(file, [PASSED, SKIPPED])
    file.write_text(file.read_text()[:-9])
    assert results.read(file) == [PASSED]


FILES = {
    "server/core/src/client/tests/reads.rs": "",
    "tests/harness/zkharness/runbook.py": '"docs/runbook.md"',
    "docs/runbook.md": "",
    "server/tests/server/common/ports.rs": "",
    "docs/reference/benchmarks.md": "",
    "bench/bench_results.json": "",
    "tests/kubernetes/conftest.py": "",
    "packaging/images.py": "",
    "packaging/profile/zk-server.profdata": "",
    "LICENSE": "",
    "src/plan/lib.rs": "",
}
TESTS = {
    "tests/backup/test_agent.py": 'glob("*.md")',
    "tests/kubernetes/test_runbook.py": "from zkharness.runbook import PAGE\n",
    "server/tests/server/admin_actions.rs": "",
    "tests/repo/tidy/main.rs": "",
    "tests/kubernetes/test_drain.py": "from test_pods import evict\n",
    "tests/kubernetes/test_pods.py": "",
    "tests/release/test_files.py": "",
}
REPEATED = ["0123456", "0123456", "013", "0123456", "03", "3", "1345", "0123456", "36", "013456", "013456", "03", "13", "23", "3", "34", "1345", "36"]


@pytest.mark.parametrize(("changed", "repeated"), list(zip(FILES | TESTS, REPEATED, strict=True)))
def test_a_change_repeats_the_tests_that_use_the_file_and_no_others(tmp_path, changed, repeated):
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    for name, text in (FILES | TESTS).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    before = Sources(tmp_path)
    passed = [Result(f"{name}::test", "passed", sources=before.of(name)) for name in TESTS]
    with open(tmp_path / changed, "a") as file:
        file.write("changed")
    after = Sources(tmp_path)
    assert "".join(str(number) for number, result in enumerate(passed) if not after.still_holds(result)) == repeated
    assert not before.still_holds(Result(passed[0].test, "failed", sources=passed[0].sources))


def test_each_suite_has_an_area_that_contributors_can_look_up():
    files = [str(file.relative_to(REPO)) for file in (*REPO.glob("tests/**/test_*.py"), *cargo.targets())]
    assert [file for file in files if not areas.has_suite(",".join(areas.SUITES), file)] == []
    assert [place for places in areas.SUITES.values() for place in places if not (REPO / place).exists()] == []
    assert not areas.has_suite("server", "tests/operator/planner/main.rs")
    assert re.findall(r"^\|[^|]+\| `(\w+)` \|", (REPO / "CONTRIBUTING.md").read_text(), re.M) == list(areas.SUITES)


def test_the_suites_of_the_server_alone_start_no_other_program():
    tests = {name: text for name, text in Sources(REPO).files.items() if suite_of(name) and areas.is_below(name, areas.SERVER_ALONE)}
    assert tests and [name for name, text in tests.items() if re.search(rb'with_name\("(zk-operator|kubectl-zk)|zkharness\.(charts|operators)', text)] == []


def test_only_a_release_imports_the_modules_that_count_as_its_own():
    modules = {name: text.decode() for name, text in Sources(REPO).files.items() if name.endswith(".py")}
    own = {Path(name).stem for name in modules if OF_RELEASE.fullmatch(name)}
    importers = {suite_of(name) for name, text in modules.items() if own & set(re.findall(r"^(?:from|import) (\w+)", text, re.M))}
    assert importers == {"tests/release"}


def test_a_pass_with_the_java_server_does_not_count_for_ours(tmp_path, monkeypatch):
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    (tmp_path / "main.rs").touch()
    monkeypatch.setenv("ZK_TEST_IMPL", "java")
    passed = Result("main.rs::test", "passed", sources=Sources(tmp_path).of_all()[""])
    assert Sources(tmp_path).still_holds(passed)
    monkeypatch.delenv("ZK_TEST_IMPL")
    assert not Sources(tmp_path).still_holds(passed)


def test_programs_under_test_ignore_no_signal_of_a_terminal():
    check = "import signal, sys; sys.exit(signal.SIG_IGN in map(signal.getsignal, (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT)))"
    start = f"from runner.plugin import reset_signals; import os; reset_signals(); os.execv({sys.executable!r}, ['python', '-c', {check!r}])"
    ignoring = ["env", f"--ignore-signal={signal.SIGHUP:d},{signal.SIGINT:d},{signal.SIGQUIT:d}", sys.executable, "-c"]
    assert [subprocess.run([*ignoring, code], cwd=Path(__file__).parent).returncode for code in (check, start)] == [1, 0]


@pytest.mark.skipif(os.geteuid() != 0, reason="the sandbox needs root")
def test_the_sandbox_has_its_own_disk_and_memory_and_keeps_the_files_of_a_failure(tmp_path):
    script = 'df --output=size --block-size=G "$TMPDIR" | tail -1; head -1 /proc/meminfo; echo "$TMPDIR"; echo evidence >"$TMPDIR/log"; exit $0'
    for code in (0, 1):
        command = [REPO / "tests/harness/sandbox.sh", "sh", "-c", script, str(code)]
        done = subprocess.run(command, env=os.environ | {"TMPDIR": str(tmp_path)}, capture_output=True, text=True)
        size, _, memory, _, folder = done.stdout.split()
        assert (done.returncode, size, int(memory)) == (code, "63G", 16 << 20), done.stderr
        assert [file.read_text() for file in Path(folder).glob("log")] == ["evidence\n"] * code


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
