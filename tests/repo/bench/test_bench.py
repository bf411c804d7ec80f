"""What the benchmark publishes, and when it refuses to. All figures here are made up."""

import shutil
from dataclasses import replace
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import bench_pages
import bench_results
import pytest
from bench_chart import PANELS
from bench_figures import RATE, Figures, Rows, is_tie
from bench_pages import BENCHMARKS, CHART, HEADLINES, README, UNMEASURED
from bench_results import FILE, PUBLISHED, Measurement, Setting
from zkharness.places import REPO

from bench import publish

WRITES = f"3 members set 100 B, 1 x 1{RATE}"
CLEAR: dict[str, list[float]] = {"ours": [3100, 2900, 3000], "java": [1000, 1100, 950]}


def measured(rows: Rows) -> Measurement:
    setting = Setting(date="2001-02-03", commit="abc1234", cores=2, machine="Model 1, 8 GiB", zookeeper="3.9.0", jvm="openjdk 17")
    return Measurement(secs=10, passes=3, release=True, failure="", other_cores=0.03, setting=setting, rows=rows)


def contents(root: Path) -> dict[Path, str]:
    return {path: path.read_text() for path in root.rglob("*") if path.is_file()}


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """A copy of the pages, without figures."""
    for path in (README, BENCHMARKS, FILE):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(REPO / path, tmp_path / path)
    (tmp_path / CHART).parent.mkdir(exist_ok=True)
    bench_results.save(tmp_path, {})
    bench_pages.rewrite(tmp_path)
    return tmp_path


def test_the_published_tables_match_the_saved_figures() -> None:
    assert not bench_pages.outdated(REPO), "run make generate"


@pytest.mark.parametrize(
    ("passes", "text"),
    [([1200, 90_000, 1000], "1,200 (1,000 to 90,000)"), ([10, 20, 30, 100], "25 (10 to 100)"), ([1.5, 2.25, 3], "2.25 (1.50 to 3.00)")],
)
def test_a_cell_has_the_median_and_the_spread(passes: list[float], text: str) -> None:
    assert bench_pages.cell(passes) == text


@pytest.mark.parametrize(
    ("first", "second", "tie"),
    [
        ([5, 5, 5], [5, 5, 5], True),
        # The spreads overlap, although the medians are far apart.
        ([100, 100, 110], [109, 119, 119], True),
        # The medians differ by exactly the wider spread, and then by more.
        ([90, 100, 110], [119, 120, 121], True),
        ([90, 100, 110], [120, 121, 122], False),
    ],
)
def test_a_difference_within_the_spread_is_a_tie(first: list[float], second: list[float], tie: bool) -> None:
    assert (is_tie(first, second), is_tie(second, first)) == (tie, tie)


@pytest.mark.parametrize(
    ("row", "ours", "java", "text"),
    [
        (WRITES, [3000] * 3, [1000] * 3, "3.0 times better"),
        (WRITES, [1000] * 3, [1040] * 3, "1.04 times worse"),
        (WRITES, [1150, 1211, 1260], [1066, 1100, 1225], "tie"),
        ("pause, ms", [20] * 3, [1000] * 3, "50 times better"),
        ("RSS, MiB", [200] * 3, [100] * 3, "2.0 times worse"),
    ],
)
def test_more_is_better_only_for_a_rate(row: str, ours: list[float], java: list[float], text: str) -> None:
    assert bench_pages.verdict(Figures({row: {"ours": ours, "java": java}}), row) == text


@pytest.mark.parametrize(
    ("part", "change", "reason"),
    [
        ("ensemble", {"secs": 9.9}, "at least 10 s"),
        ("ensemble", {"passes": 2, "rows": {WRITES: {"ours": [3, 3], "java": [1, 1]}}}, "at least 3"),
        ("ensemble", {"release": False}, "debug build"),
        ("ensemble", {"failure": "7 lost sessions"}, "7 lost sessions"),
        ("ensemble", {"rows": {}}, "all passes"),
        ("ensemble", {"rows": {WRITES: {"ours": [3, 3, 3]}}}, "all passes"),
        ("ensemble", {"rows": {WRITES: CLEAR | {"java": [1, 1]}}}, "all passes"),
        ("ensemble", {"rows": {WRITES: CLEAR | {"before": [1, 1, 1]}}}, "--before"),
        ("ensemble", {"other_cores": 0.5}, "Other work"),
        ("commands", {"rows": {WRITES: {"ours": [3, 3, 3]}}}, "all passes"),
        ("proxy", {}, "no table"),
    ],
)
def test_a_refused_part_changes_no_file(root: Path, capsys: pytest.CaptureFixture[str], part: str, change: dict[str, Any], reason: str) -> None:
    publish("ensemble", measured({WRITES: {"ours": [7, 8, 9], "java": [1, 2, 3]}}), root)
    before = contents(root)
    publish(part, replace(measured({WRITES: CLEAR}), **change), root)
    assert reason in capsys.readouterr().out
    assert contents(root) == before


def test_a_part_replaces_its_own_table_and_keeps_the_others(root: Path) -> None:
    empty = contents(root)
    publish("ensemble", measured({WRITES: {"ours": [7777] * 3, "java": [1] * 3}}), root)
    publish("failover", measured({row: CLEAR for row in HEADLINES if row.startswith("leader")}), root)
    publish("ensemble", measured({WRITES: CLEAR}), root)
    readme, benchmarks = ((root / page).read_text() for page in (README, BENCHMARKS))
    assert "| set 100 B, 1 x 1: ops/s | 1,000 (950 to 1,100) | 3,000 (2,900 to 3,100) | 3.0 times better |\n" in benchmarks
    assert "nine Java clients, ms | 1,000 (950 to 1,100) | 3,000 (2,900 to 3,100) |\n" in readme
    assert "2 cores (Model 1, 8 GiB)" in readme
    assert "7,777" not in readme + benchmarks
    assert benchmarks.count(UNMEASURED) == len(PUBLISHED) - 2
    assert all(fact in benchmarks for fact in ("Java 3.9.0", "2001-02-03", "abc1234", "3 alternating passes of 10 s", "2 cores (Model 1, 8 GiB)", "openjdk 17"))
    # The text outside the markers is as it was.
    bench_results.save(root, {})
    bench_pages.rewrite(root)
    (root / CHART).unlink()
    assert contents(root) == empty


def test_the_chart_shows_three_members_and_names_a_tie(root: Path) -> None:
    rows: Rows = {f"3 members get 100 B, 16 x 32{RATE}": CLEAR, f"3 members set 100 B, 1 x 1{RATE}": {"ours": [10, 20, 30], "java": [15, 25, 35]}}
    publish("ensemble", measured(rows), root)
    texts = {element.text for element in ElementTree.parse(root / CHART).iter()}
    assert texts >= {"Reads, 16 sessions x 32 in flight", "Writes, one at a time: a tie with Java", "3,000", "Java 3.9.0"}
    assert f"]({CHART})" in (root / README).read_text()


def test_the_readme_shows_no_figure_in_both_its_chart_and_its_table() -> None:
    assert not HEADLINES.keys() & {row + RATE for row in PANELS}


def test_an_edited_table_is_found_and_written_again(root: Path) -> None:
    publish("ensemble", measured(dict.fromkeys(HEADLINES, CLEAR)), root)
    written = contents(root)
    (root / README).write_text(written[root / README].replace("3,000 (", "4,000 ("))
    assert bench_pages.outdated(root) == [README]
    bench_pages.rewrite(root)
    assert contents(root) == written


def test_saved_figures_of_a_short_run_are_an_error(root: Path) -> None:
    bench_results.save(root, {"ensemble": replace(measured({WRITES: CLEAR}), secs=3)})
    with pytest.raises(ValueError, match="at least 10 s"):
        bench_pages.rewrite(root)


@pytest.mark.parametrize("marker", ["<!-- bench:ensemble -->", "<!-- /bench -->"])
def test_a_missing_marker_is_an_error(root: Path, marker: str) -> None:
    (root / BENCHMARKS).write_text((root / BENCHMARKS).read_text().replace(marker, "", 1))
    with pytest.raises(ValueError, match="needs the line <!-- bench:ensemble -->"):
        bench_pages.rewrite(root)
