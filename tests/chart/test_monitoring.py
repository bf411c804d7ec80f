"""Alerts and dashboard: they fire when they should, name metrics that exist, and the runbook says what to do."""

import json
import re
import subprocess
import urllib.request
from pathlib import Path

import pytest
import yaml
from zkharness import servers, tools
from zkharness.ports import free_port
from zkharness.variants import slow

HERE = Path(__file__).parent
REPO = HERE.parents[1]
FILES = REPO / "charts/zk-operator/files"
RULES = yaml.safe_load((FILES / "alerts.yaml").read_text())["groups"][0]["rules"]
DASHBOARD = json.loads((FILES / "dashboard.json").read_text())
PANELS = [panel for panel in DASHBOARD["panels"] if panel["type"] != "row"]
# Metrics of the operator; `cargo test` compares these with what it exports.
OPERATORS = ("zk_ensemble_", "controller_runtime_", "workqueue_", "leader_election_", "zk_operator_")
# The labels of a section of the runbook. The last one is optional.
LABELS = ["Meaning.", "Diagnosis.", "Fix.", "Do not"]


def promtool(*arguments):
    # The tests of the rules take 20 s of CPU, and share two cores with the compiler and a cluster.
    run = subprocess.run([tools.promtool(), *map(str, arguments)], capture_output=True, text=True, timeout=300)
    assert run.returncode == 0, run.stdout + run.stderr


def expressions():
    """Every query of the dashboard, with its variables filled in."""
    queries = [target["expr"] for panel in PANELS for target in panel["targets"]]
    return [query.replace("$__rate_interval", "1m").replace("$namespace", "n").replace("$ensemble", "e") for query in queries]


def metrics(query):
    """The names of metrics in a query: words that are neither functions, labels nor operators."""
    bare = re.sub(r'"[^"]*"|\{[^}]*\}|\[[^]]*\]|\b(?:by|on|without|ignoring)\s*\([^)]*\)', " ", query)
    words = re.findall(r"\b([a-z_][a-z0-9_]*)\b(?!\s*\()", bare)
    return {word for word in words if word not in ("and", "or", "unless", "bool", "offset")}


@pytest.mark.parametrize("takes_hours", (False, slow(True)))
def test_each_alert_fires_when_it_should_and_not_before(tmp_path, takes_hours):
    """promtool evaluates all rules for each minute of a case."""
    promtool("check", "rules", FILES / "alerts.yaml")
    cases = yaml.safe_load((HERE / "alerts.test.yaml").read_text())
    hours = re.compile(r"\d+h|\d{3}m|[6-9]\dm")
    cases["tests"] = [test for test in cases["tests"] if any(hours.fullmatch(step["eval_time"]) for step in test["alert_rule_test"]) == takes_hours]
    assert cases["tests"]
    (tmp_path / "cases.yaml").write_text(yaml.safe_dump(cases | {"rule_files": [str(FILES / "alerts.yaml")]}))
    promtool("test", "rules", tmp_path / "cases.yaml")


def test_each_alert_is_seen_firing_and_silent():
    cases = [case for test in yaml.safe_load((HERE / "alerts.test.yaml").read_text())["tests"] for case in test["alert_rule_test"]]
    for fires in (True, False):
        seen = {case["alertname"] for case in cases if bool(case.get("exp_alerts")) == fires}
        assert seen == {rule["alert"] for rule in RULES}, f"firing: {fires}"


def test_the_runbook_has_a_section_for_each_alert():
    text = (REPO / "docs/runbook.md").read_text()
    sections = {part.split("\n", 1)[0]: part for part in text.split("\n## ")[1:]}
    assert list(sections) == [rule["alert"] for rule in RULES], "in the order of the file"
    for rule in RULES:
        section, url = sections[rule["alert"]], rule["annotations"]["runbook_url"]
        assert url.endswith(f"/docs/runbook.md#{rule['alert'].lower()}")
        assert re.findall(r"^\*\*(.+?)\*\*", section, re.M) in (LABELS, LABELS[:-1]), rule["alert"]
        assert "```sh" in section, f"{rule['alert']}: no command"


def test_every_query_of_the_dashboard_can_be_read(tmp_path):
    rules = [{"record": f"query:{number}", "expr": query} for number, query in enumerate(expressions())]
    path = tmp_path / "queries.yaml"
    path.write_text(yaml.safe_dump({"groups": [{"name": "dashboard", "rules": rules}]}))
    promtool("check", "rules", path)


def test_panels_have_names_of_their_own_and_do_not_overlap():
    assert len({panel["id"] for panel in DASHBOARD["panels"]}) == len(DASHBOARD["panels"])
    assert len({panel["title"] for panel in PANELS}) == len(PANELS)
    taken = set()
    for panel in DASHBOARD["panels"]:
        at = panel["gridPos"]
        cells = {(x, y) for x in range(at["x"], at["x"] + at["w"]) for y in range(at["y"], at["y"] + at["h"])}
        assert not cells & taken and max(x for x, _ in cells) < 24, panel["title"]
        taken |= cells


@pytest.fixture(scope="module")
def exported(tmp_path_factory):
    """The names that a real server exports."""
    port = free_port()
    settings = {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.serverPort": port}
    member = servers.Member(tmp_path_factory.mktemp("metrics"), servers.OURS, settings=settings).start()
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as answer:
        text = answer.read().decode()
    member.stop()
    # A metric that has no series yet, such as that of certificates without TLS, has a type.
    return set(re.findall(r"^(?:# TYPE )?([a-z_][a-z0-9_]*)", text, re.M))


def test_every_metric_of_the_servers_exists(exported):
    named = set().union(*map(metrics, expressions() + [rule["expr"] for rule in RULES]))
    ours = {name for name in named if not name.startswith(OPERATORS)}
    assert {"fsynctime_sum", "readlatency"} <= ours, "the names are found"
    assert ours <= exported, f"no server exports {sorted(ours - exported)}"
