"""Recorded metrics, and the alerts that promtool finds in them."""

import itertools
import json
import re
import subprocess
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from urllib.request import urlopen

from . import tools
from .places import REPO

RULES = (REPO / "charts/zk-operator/files/alerts.yaml").read_text()
WORDS = set(re.findall(r"\w+", RULES))
# The chart's interval of scrapes. The rules run as often.
STEP_S = 15
# Longer than any alert waits, and than any lasts that ends by itself.
HELD_S = 63 * 60
# These rise with the time while nothing happens.
RISING = re.compile(r"zk_ensemble_backup_(last_archived|last_verified|next)_|controller_runtime_reconcile_total")

# The value of each series.
Sample = dict[str, float]


def scrape(address: str, **labels: str) -> Sample:
    """What Prometheus would store of the series that the rules name."""
    target = ",".join(f'{name}="{value}"' for name, value in (labels | {"instance": address}).items())
    try:
        with urlopen(f"http://{address}/metrics", timeout=3) as answer:
            lines = re.findall(r"^(\w+)(?:\{(.*)\})? (\S+)$", answer.read().decode(), re.M)
    except OSError:
        return {f"up{{{target}}}": 0}
    return {f"{name}{{{own}{',' if own else ''}{target}}}": float(value) for name, own, value in [*lines, ("up", "", "1")] if name in WORDS}


@dataclass(frozen=True)
class Fired:
    """One alert. The times are seconds after the last sample."""

    labels: dict[str, str]
    first_s: float
    last_s: float

    @property
    def name(self) -> str:
        return self.labels["alertname"]


def replay(samples: list[tuple[float, Sample]], rules: str = RULES, held_s: int = HELD_S, is_kept: Callable[[str, float], bool] = lambda *_: True) -> list[Fired]:
    """The alerts that fire if the last state holds. `samples` have Unix times. `is_kept` gets a series and the seconds after the last sample."""
    end = samples[-1][0]
    # Promtool's clock begins at 0, which the series of times use for "never".
    steps = int((end - samples[0][0]) / STEP_S) + 2
    offsets = range(-steps * STEP_S, held_s + 1, STEP_S)
    states = [next((sample for at, sample in reversed(samples) if at <= end + offset), {}) for offset in offsets]

    def value(series: str, offset: int, state: Sample) -> str:
        if series not in state or not is_kept(series, offset):
            return "stale"
        number = state[series]
        if number and "_timestamp_seconds" in series:
            number -= end + offsets[0]
        return f"{number + (max(offset, 0) if number and RISING.match(series) else 0):.3f}"

    def values(series: str) -> str:
        runs = [(word, len(list(same)) - 1) for word, same in itertools.groupby(value(series, *one) for one in zip(offsets, states, strict=True))]
        return " ".join(word if not more else f"stale _x{more}" if word == "stale" else f"{word}+0x{more}" for word, more in runs)

    length = offsets[-1] - offsets[0]
    queries = [{"expr": f'{edge}_over_time(timestamp(ALERTS{{alertstate="firing"}})[{length}s:{STEP_S}s]) or vector(0)', "eval_time": f"{length}s"} for edge in ("min", "max")]
    case = {"interval": f"{STEP_S}s", "input_series": [{"series": one, "values": values(one)} for one in set().union(*states)], "promql_expr_test": queries}
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "rules.yaml").write_text(rules)
        Path(folder, "case.yaml").write_text(json.dumps({"rule_files": ["rules.yaml"], "evaluation_interval": f"{STEP_S}s", "tests": [case]}))
        done = subprocess.run([tools.promtool(), "test", "rules", "case.yaml"], cwd=folder, capture_output=True, text=True, timeout=300)
    # The case expects nothing, so promtool prints both results.
    results = re.findall(r"got: ?(.*)", done.stdout + done.stderr)
    assert len(results) == 2, done.stdout + done.stderr
    first, last = ({labels: float(at) + offsets[0] for labels, at in re.findall(r"\{([^}]+)\} ([\d.E+]+)", line)} for line in results)
    return [Fired(dict(re.findall(r'(\w+)="([^"]*)"', labels)), at, last[labels]) for labels, at in first.items()]
