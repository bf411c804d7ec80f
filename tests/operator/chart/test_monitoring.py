"""Alerts and dashboard: they fire when they should, name metrics that exist, and the runbook says what to do."""

import json
import re
import subprocess
import time
import urllib.request
from pathlib import Path

import package
import pytest
import yaml
from zkharness import servers, tools
from zkharness.manual import block, blocks
from zkharness.ports import free_port
from zkharness.recordings import replay, scrape
from zkharness.stories import TABLE
from zkharness.variants import slow

HERE = Path(__file__).parent
REPO = HERE.parents[2]
FILES = REPO / "charts/zk-operator/files"
ALL_RULES = yaml.safe_load((FILES / "alerts.yaml").read_text())["groups"][0]["rules"]
RULES = [rule for rule in ALL_RULES if "alert" in rule]
DASHBOARD = json.loads((FILES / "dashboard.json").read_text())
PANELS = [panel for panel in DASHBOARD["panels"] if panel["type"] != "row"]
# Metrics of the operator; `cargo test` compares these with what it exports.
OPERATORS = ("zk_ensemble_", "controller_runtime_", "workqueue_", "leader_election_", "zk_operator_")
RUNBOOK = (REPO / "docs/runbook.md").read_text()
# The text of each entry by the name of its alert. Only the heading of an entry is a single word.
ENTRIES = re.findall(r"^### (\w+)\n(.*?)(?=^###? |\Z)", RUNBOOK, re.M | re.S)
# Each `runbook_url` of the commits 8d58c3f, fc38864, 4cacb51, ad0239a and ab3fe5c. Installed rules link to the newest page, so never remove one.
RELEASED_ANCHORS = """
    backupclockwrong backupdamaged backupfailing backuphasgap backupold backupretentionfailing backupunverified certificateexpires claimdeleted
    dataunusable digestmismatch diskpressure diskwillfill drainoverran ensembledegraded ensembleunreachable epochfileunhealthy filesdamaged
    highfsynctime historykept historyunconfirmed memberdiverged memberoutofmemory membersdivergent memberunreachable memorydamaged memorywillfill
    notserving operatordown outstandingrequests passesfail passesstuck podrefused quorumatrisk quorumlost resyncfailed rolloutstalled sequencerunsout
    splitleader votersnotspread watchnotcurrent writescut writeslost writesrefused
"""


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
    bare = re.sub(r'zkensemble:\w+|"[^"]*"|\{[^}]*\}|\[[^]]*\]|\b(?:by|on|without|ignoring)\s*\([^)]*\)', " ", query)
    words = re.findall(r"\b([a-z_][a-z0-9_]*)\b(?!\s*\()", bare)
    return {word for word in words if word not in ("and", "or", "unless", "bool", "offset", "group_left", "up")}


@pytest.mark.parametrize("takes_hours", (False, slow(True)))
def test_each_alert_fires_when_it_should_and_not_before(tmp_path, takes_hours):
    """promtool evaluates all rules for each minute of a case."""
    promtool("check", "rules", FILES / "alerts.yaml")
    cases = yaml.safe_load((HERE / "alerts.test.yaml").read_text())
    hours = re.compile(r"\d+h|\d{3}m|[6-9]\dm")
    cases["tests"] = [test for test in cases["tests"] if any(hours.fullmatch(step["eval_time"]) for step in test.get("alert_rule_test", [])) == takes_hours]
    assert cases["tests"]
    (tmp_path / "cases.yaml").write_text(yaml.safe_dump(cases | {"rule_files": [str(FILES / "alerts.yaml")]}))
    promtool("test", "rules", tmp_path / "cases.yaml")


def test_each_alert_is_seen_firing_and_silent():
    cases = [case for test in yaml.safe_load((HERE / "alerts.test.yaml").read_text())["tests"] for case in test.get("alert_rule_test", [])]
    for fires in (True, False):
        seen = {case["alertname"] for case in cases if bool(case.get("exp_alerts")) == fires}
        assert seen == {rule["alert"] for rule in RULES}, f"firing: {fires}"


def test_the_runbook_has_a_section_for_each_alert():
    assert sorted(name for name, _ in ENTRIES) == sorted(rule["alert"] for rule in RULES)
    assert all(rule["annotations"]["runbook_url"].endswith(f"/docs/runbook.md#{rule['alert'].lower()}") for rule in RULES)
    table = RUNBOOK.partition("\n## ")[0]
    assert sorted(re.findall(r"\[(\w+)\]\(#", table)) == sorted(rule["alert"] for rule in RULES)


def test_each_entry_of_the_runbook_is_complete():
    """Fault: five critical alerts linked to an entry without any action."""
    severities = {rule["alert"]: rule["labels"]["severity"] for rule in RULES}
    for name, text in ENTRIES:
        assert text.startswith(f"**Meaning** (severity `{severities[name]}`)."), name
        assert re.findall(r"^\*\*(Impact|Diagnosis|Fix|Check)\.\*\*", text, re.M) == ["Impact", "Diagnosis", "Fix", "Check"], name


def test_the_links_of_released_alerts_still_work():
    # The link of an alert that no longer exists leads to the entry that has taken its place.
    former_alerts = set(re.findall(r'^<a id="(\w+)"></a>$', RUNBOOK, re.M))
    assert set(RELEASED_ANCHORS.split()) <= {name.lower() for name, _ in ENTRIES} | former_alerts


def test_a_destructive_command_of_the_runbook_has_a_block_of_its_own():
    """A reader pastes a whole block, and the shell goes on after a check that fails."""
    destructive = re.compile(r"kubectl (delete|taint|zk (discard|lead|move|recover|replace|resync)) ")
    found = [one.text for one in blocks("runbook.md") if one.language == "sh" and destructive.search(one.text)]
    assert found and [text for text in found if len(text.splitlines()) > 1] == []


def test_a_scenario_plays_each_incident_of_the_table():
    stories = "".join(path.read_text() for path in (REPO / "tests/kubernetes").glob("test_*.py"))
    assert set(re.findall(r'story\.reach\("([^"]+)"', stories)) == TABLE.keys()


def test_a_panel_has_one_line_for_each_pod():
    """Fault: each new address of a pod began another line."""
    targets = [target for panel in PANELS for target in panel["targets"] if re.search("pod|member}", target.get("legendFormat", ""))]
    assert targets and all(" by (pod) (" in target["expr"] for target in targets)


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


def start_with_admin_ports(ensemble):
    ports = [free_port() for _ in ensemble.members]
    for member, port in zip(ensemble.members, ports, strict=True):
        member.config.write_text(member.config.read_text().replace("admin.enableServer=false", f"admin.serverAddress=127.0.0.1\nadmin.serverPort={port}"))
    ensemble.start()
    return [f"127.0.0.1:{port}" for port in ports]


def test_the_rules_of_the_package_warn_of_one_member_and_page_for_an_outage_on_hosts(make_ensemble):
    """The last member serves reads, and then it ends too."""
    ensemble = make_ensemble([servers.OURS] * 3, {"readonlymode.enabled": "true"})
    addresses, samples = start_with_admin_ports(ensemble), []
    for member, modes, expected in zip(ensemble.members, (("leader", "follower"), ("read-only",), (None,)), (["MemberUnreachable"], ["QuorumLost"], ["QuorumLost"]), strict=True):
        member.stop()
        servers.wait_until(lambda modes=modes: servers.mode(ensemble[3].port) in modes, 30, f"the last member is {modes}")
        samples.append((time.time() + 30 * len(samples), {series: value for address in addresses for series, value in scrape(address, job="zookeeper").items()}))
        assert [alert.name for alert in replay(samples, package.alerts()) if alert.last_s > 3600] == expected


@pytest.fixture(scope="module")
def exported(tmp_path_factory):
    """The names that real servers export."""
    ensemble = servers.Ensemble(tmp_path_factory.mktemp("metrics"), [servers.OURS] * 3)
    text = "".join(urllib.request.urlopen(f"http://{address}/metrics", timeout=10).read().decode() for address in start_with_admin_ports(ensemble))
    ensemble.stop()
    # A metric that has no series yet, such as that of certificates without TLS, has a type.
    return set(re.findall(r"^(?:# TYPE )?([a-z_][a-z0-9_]*)", text, re.M))


def test_every_metric_of_the_servers_exists(exported):
    named = set().union(*map(metrics, expressions() + [rule["expr"] for rule in ALL_RULES]))
    ours = {name for name in named if not name.startswith(OPERATORS)}
    assert {"fsynctime_sum", "readlatency"} <= ours, "the names are found"
    assert ours <= exported, f"no server exports {sorted(ours - exported)}"


def test_prometheus_takes_the_configurations_of_the_manual(tmp_path):
    in_cluster = yaml.safe_load(block("tasks/monitoring.md", "scrape_configs"))
    in_cluster["scrape_configs"][0] |= yaml.safe_load(block("tasks/monitoring.md", "credentials_file"))
    for job in in_cluster["scrape_configs"]:
        # Debian builds Prometheus without the discovery for Kubernetes.
        del job["kubernetes_sd_configs"]
    for text in (yaml.safe_dump(in_cluster), block("tasks/hosts.md", "scrape_configs")):
        (tmp_path / "prometheus.yaml").write_text(text)
        promtool("check", "config", "--syntax-only", tmp_path / "prometheus.yaml")
