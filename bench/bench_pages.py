#!/usr/bin/env python3
"""Writes the tables of README.md and docs/reference/benchmarks.md, and the chart, from the saved figures. It measures nothing.

A table replaces the lines between `<!-- bench:NAME -->` and `<!-- /bench -->`.
"""

import argparse
import re
import statistics
import sys
from dataclasses import replace
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/harness"))

import bench_results
from bench_chart import draw
from bench_figures import NAMES, RATE, Figures, shown
from bench_results import PUBLISHED, Measurement
from zkharness.places import REPO
from zkharness.servers import JAVA, OURS

README, BENCHMARKS, CHART = "README.md", "docs/reference/benchmarks.md", "docs/images/throughput.svg"
# The rows of the README, and their names there. Its chart shows the throughput, so the table does not.
HEADLINES = {
    "3 members: RSS of a member after the writes, MiB": "memory of a member after a load of writes, MiB",
    "leader killed: pause of the Java client, median session, ms": "pause of writes when the leader is killed, median of nine Java clients, ms",
    "a restarted follower serves, s": "restart of a member with 2 million znodes, s",
}
# The file has further figures of each load, such as its processor time.
SHOWN = (RATE, ": p99 ms", ", MiB", ", µs", ", ms", ", s")
UNMEASURED = "These figures are not measured yet. `make bench` writes them."


def cell(passes: list[float]) -> str:
    """The median and the spread."""
    median = statistics.median(passes)
    style = "{:,.0f}".format if median >= 10 else shown
    return f"{style(median)} ({style(min(passes))} to {style(max(passes))})"


def verdict(figures: Figures, row: str) -> str:
    """How our server compares with the Java server."""
    if figures.ties(row, OURS, JAVA):
        return "tie"
    lead = figures.lead(row, OURS, JAVA)
    if lead is None:
        return ""
    factor = max(lead, 1 / lead)
    # With one decimal, a small difference would read "1.0 times".
    digits = 0 if factor >= 10 else 1 if factor >= 1.1 else 2
    return f"{factor:.{digits}f} times {'better' if lead > 1 else 'worse'}"


def table(figures: Figures, labels: dict[str, str], zookeeper: str, *, with_verdicts: bool) -> str:
    names = NAMES | {JAVA: f"Java {zookeeper}"}
    servers = [server for server in names if server not in (JAVA, OURS) and any(server in figures.rows[row] for row in labels)] + [JAVA, OURS]
    lines = [["", *(names[server] for server in servers), "ZkEnsemble against Java"]]
    for row, label in labels.items():
        cells = figures.rows[row]
        lines.append([label, *(cell(cells[server]) if server in cells else "" for server in servers), verdict(figures, row)])
    if not with_verdicts:
        lines = [line[:-1] for line in lines]
    head, *body = (f"| {' | '.join(line)} |".replace("|  |", "| |") for line in lines)
    return "\n".join([head, "|---" * len(lines[0]) + "|", *body])


def part_block(measurement: Measurement, first: Measurement) -> str:
    """Names the machine unless the `first` table has done so."""
    setting = measurement.setting
    labels = {row: re.sub(r"^3 members( with TLS)?:? ", "", row) for row in measurement.rows if row.endswith(SHOWN)}
    busy = f" Other programs used {measurement.other_cores:.2f} cores meanwhile." if measurement.other_cores else ""
    is_known = measurement is not first and replace(setting, date="", commit="") == replace(first.setting, date="", commit="")
    machine = "" if is_known else f"\nServers and load shared {setting.cores} cores ({setting.machine}).\nThe Java server ran on {setting.jvm}."
    return (
        f"{table(Figures(measurement.rows), labels, setting.zookeeper, with_verdicts=True)}\n\n"
        f"Measured on {setting.date} at commit {setting.commit}, in {measurement.passes} alternating passes of {measurement.secs:g} s.{busy}{machine}"
    )


def readme_block(results: dict[str, Measurement], has_chart: bool) -> str:
    # The README does not explain the floor.
    figures = Figures({row: {name: cells[name] for name in (OURS, JAVA) if name in cells} for measurement in results.values() for row, cells in measurement.rows.items()})
    paragraphs = [f"![Operations a second of three members: ZkEnsemble and the Java server]({CHART})"] if has_chart else []
    if labels := {row: label for row, label in HEADLINES.items() if row in figures.rows}:
        measurements = [one for one in results.values() if labels.keys() & one.rows.keys()]
        commits = " and ".join(sorted({one.setting.commit for one in measurements}))
        machines = " or ".join(sorted({f"{one.setting.cores} cores ({one.setting.machine})" for one in measurements}))
        passes = " or ".join(str(count) for count in sorted({one.passes for one in measurements}))
        paragraphs.append(table(figures, labels, measurements[0].setting.zookeeper, with_verdicts=False))
        paragraphs.append(
            f"Three members and the load shared one machine with {machines}, so expect other figures on your hardware.\n"
            f"Each figure is the median of {passes} runs at commit {commits}, with the lowest and the highest run in brackets."
        )
    return "\n\n".join(paragraphs) or UNMEASURED


def with_blocks(page: Path, blocks: dict[str, str]) -> str:
    text = page.read_text()
    for name, block in blocks.items():
        opening, closing = f"<!-- bench:{name} -->", "<!-- /bench -->"
        before, _, rest = text.partition(opening)
        old, closed, after = rest.partition(closing)
        if text.count(opening) != 1 or not closed or "<!-- bench:" in old:
            raise ValueError(f"{page} needs the line {opening} once, and after it the line {closing}")
        # Without the empty lines, Markdown would join a marker and the table.
        text = f"{before}{opening}\n\n{block}\n\n{closing}{after}"
    return text


def rendered(root: Path) -> dict[str, str]:
    """The content that the pages and the chart must have, by path."""
    results = bench_results.load(root)
    three = results.get("ensemble")
    chart = draw(Figures(three.rows), NAMES | {JAVA: f"Java {three.setting.zookeeper}"}) if three else None
    return {
        README: with_blocks(root / README, {"summary": readme_block(results, bool(chart))}),
        BENCHMARKS: with_blocks(root / BENCHMARKS, {part: part_block(results[part], next(iter(results.values()))) if part in results else UNMEASURED for part in PUBLISHED}),
    } | ({CHART: chart} if chart else {})


def outdated(root: Path) -> list[str]:
    return [path for path, text in rendered(root).items() if not (root / path).exists() or (root / path).read_text() != text]


def rewrite(root: Path) -> None:
    for path, text in rendered(root).items():
        (root / path).write_text(text)


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    try:
        rewrite(REPO)
    except ValueError as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
