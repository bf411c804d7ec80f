"""The workflows of GitHub, and the script with which one of them follows the manual. These tests build no release."""

import re
import shutil
from pathlib import Path
from typing import Any

import getting_started
import plugin
import pytest
import yaml
from archives import write
from making import call
from project import REPO, Failure
from runner.areas import SUITES

WORKFLOWS = sorted((REPO / ".github/workflows").iterdir())
GOOD_OUTPUT = "echo 'zoo  True  3  3  zoo-2'; echo world; echo 3 of 3 voters synced; echo 'zoo  True  5  5  zoo-2'"


def jobs(workflow: str) -> dict[str, Any]:
    found: dict[str, Any] = yaml.safe_load((REPO / workflow).read_text())["jobs"]
    return found


def commands(job: dict[str, Any]) -> list[str]:
    """The commands that must pass for the job to pass, including those of a workflow that it calls."""
    if "if" in job or "continue-on-error" in job:
        return []
    if "uses" in job:
        return [command for called in jobs(job["uses"]).values() for command in commands(called)]
    return [step["run"] for step in job["steps"] if "run" in step and "if" not in step and "continue-on-error" not in step]


def test_a_release_needs_the_tests() -> None:
    release = jobs(".github/workflows/release.yaml")
    assert any(command.startswith("make publish DIST=") for command in commands(release["publish"]))
    needed = "\n".join(command for name in release["publish"]["needs"] for command in commands(release[name]))
    for pattern in (r" CI=true make test$", r"^make test-full$", r" make test-release$", r"^tests/release/getting_started\.py"):
        assert re.search(pattern, needed, re.M), pattern
    assert release["attach"]["needs"] == "publish" and "if" not in release["attach"]


def test_the_nightly_run_has_all_areas() -> None:
    assert sorted(",".join(jobs(".github/workflows/test-full.yaml")["test-full"]["strategy"]["matrix"]["area"]).split(",")) == sorted(SUITES)


def test_the_plugins_of_the_workflow_reach_the_manifest_of_krew(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    built = jobs(".github/workflows/test-release.yaml")["plugin"]["strategy"]["matrix"]["include"]
    monkeypatch.setenv("PLUGINS", str(tmp_path))
    for entry in built:
        with pytest.raises(Failure, match="PLUGINS="):
            plugin.built_elsewhere()
        write(tmp_path / f"plugin-{entry['platform']}" / entry["program"], entry["platform"].encode())
    archives = {platform: plugin.archive(program, platform, "1.0.0", tmp_path) for platform, program in plugin.built_elsewhere().items()}
    listed = yaml.safe_load(plugin.krew(archives, "1.0.0", tmp_path).read_text())["spec"]["platforms"]
    assert len(listed) == len(built)
    for entry in listed:
        shutil.unpack_archive(tmp_path / entry["uri"].rpartition("/")[2], tmp_path / "unpacked")
        assert (tmp_path / "unpacked" / entry["bin"]).read_text() == "{os}-{arch}".format(**entry["selector"]["matchLabels"])


@pytest.mark.release
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("target", ["aarch64-apple-darwin", "x86_64-pc-windows-msvc"])
def test_the_plugin_compiles_for_other_systems(target: str, tmp_path: Path) -> None:
    """The C files of its dependencies need the headers of that system, so an empty library stands in for them."""
    archiver = tmp_path / "ar"
    archiver.write_text('#!/bin/sh\nfor word; do case $word in *.a) touch "${word#-out:}" ;; esac; done\n')
    archiver.chmod(0o755)
    call("cargo", "check", "--locked", "--no-default-features", "--bin=kubectl-zk", f"--target={target}", folder=REPO, TARGET_CC="true", TARGET_AR=str(archiver))


def test_the_workflows_call_targets_that_exist() -> None:
    called = {target for path in WORKFLOWS for target in re.findall(r"run: .*\bmake ([a-z-]+)", path.read_text())}
    assert called == {"advisories", "publish", "test", "test-full", "test-release"}
    assert called <= set(re.findall(r"^([a-z-]+):", (REPO / "Makefile").read_text(), re.M))


@pytest.mark.release
def test_the_workflows_are_valid() -> None:
    call("actionlint", *WORKFLOWS, folder=REPO)


def test_the_script_takes_its_commands_from_getting_started() -> None:
    page = getting_started.PAGE.read_text()
    first, *rest = getting_started.commands(page, install_packages=True).strip().splitlines()
    assert first.startswith("sudo apt-get install ")
    assert rest == getting_started.commands(page, install_packages=False).strip().splitlines()
    assert (rest[:2], rest[-1]) == (["kind create cluster", "make deploy"], "kind delete cluster")


def test_the_script_fails_if_a_command_fails_or_prints_something_else() -> None:
    getting_started.follow(GOOD_OUTPUT)
    with pytest.raises(SystemExit, match="exit code 1"):
        getting_started.follow(f"false\n{GOOD_OUTPUT}")
    with pytest.raises(SystemExit, match="world"):
        getting_started.follow(GOOD_OUTPUT.replace("world", "nothing"))
