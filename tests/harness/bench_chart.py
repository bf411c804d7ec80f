#!/usr/bin/env python3
"""Draws the throughput of standalone servers from the JSON of bench.py.

    bench_chart.py FIGURES.json > CHART.svg
"""

import json
import sys
from html import escape
from pathlib import Path

from bench_figures import NAMES, RATE, Figures

PANELS = {
    "standalone get 100 B, 1 x 1": "Reads, one at a time",
    "standalone get 100 B, 16 x 32": "Reads, 16 sessions x 32 in flight",
    "standalone set 100 B, 1 x 1": "Writes, one at a time",
    "standalone set 100 B, 16 x 32": "Writes, 16 sessions x 32 in flight",
    "standalone set 100 B, 16 x 1": "Writes, 16 sessions x 1 in flight",
    "standalone create 100 B, 16 x 32": "Creates, 16 sessions x 32 in flight",
    "standalone mixed 100 B, 16 x 32": "90 % reads, 16 sessions x 32 in flight",
    "ClickHouse-like, full speed": "ClickHouse-like mix, 64 sessions",
}
MARGIN, TOP, PANEL, LABEL, BAR, LINE = 20, 84, 400, 76, 235, 19
# The chart has its own background, because the theme of a page can differ from that of the browser.
STYLE = """text{font:13px system-ui,sans-serif;fill:#1f2328}.strong{font-weight:600}.page{fill:#fff}
.floor{fill:#afb8c1}.ours{fill:#1f77d0}.before{fill:#86b8ea}.java{fill:#e08a1e}.etcd{fill:#3a9e78}
@media(prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#0d1117}.floor{fill:#656c76}}"""


def text(x: float, y: float, words: str, strong: bool = False) -> str:
    style = ' class="strong"' if strong else ""
    return f'<text x="{x:.0f}" y="{y:.0f}"{style}>{escape(words)}</text>'


def draw(figures: Figures) -> str | None:
    """The SVG, or None if the figures have no row for it."""
    panels = [(title, figures.medians(row + RATE)) for row, title in PANELS.items() if row + RATE in figures.rows]
    if not panels:
        return None
    step = (max(len(rates) for _, rates in panels) + 2) * LINE
    width, height = MARGIN + 2 * PANEL, TOP + (len(panels) + 1) // 2 * step - LINE
    heading = "Operations a second of one server, with fsync. Longer is better."
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" role="img">',
        f'<title>{heading}</title><style>{STYLE}</style><rect class="page" width="{width}" height="{height}" rx="6"/>',
        text(MARGIN, 28, heading, strong=True),
        text(MARGIN, 28 + LINE, "The floor is a program that only answers and syncs a log. Each group has its own linear scale."),
    ]
    for number, (title, rates) in enumerate(panels):
        x, y = MARGIN + number % 2 * PANEL, TOP + number // 2 * step
        parts.append(text(x, y, title, strong=True))
        for server, rate in rates.items():
            y += LINE
            length = max(1, BAR * rate / max(1, *rates.values()))
            parts.append(f'<rect class="{server}" x="{x + LABEL}" y="{y - 11}" width="{length:.1f}" height="13"/>')
            parts += [text(x, y, NAMES[server]), text(x + LABEL + length + 6, y, f"{float(f'{rate:.3g}'):,.0f}")]
    return "\n".join([*parts, "</svg>\n"])


def main() -> None:
    if len(sys.argv) != 2 or not Path(sys.argv[1]).is_file():
        raise SystemExit(__doc__)
    figures = Figures()
    figures.rows = json.loads(Path(sys.argv[1]).read_text())["rows"]
    chart = draw(figures)
    if not chart:
        raise SystemExit(f"{sys.argv[1]} has no throughput of a standalone server; run bench.py --only standalone")
    sys.stdout.write(chart)


if __name__ == "__main__":
    main()
