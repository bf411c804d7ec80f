"""The section "Alerts on hosts" of the manual, and the repair that it sends a person to."""

import re

import pytest
from hosts import Hosts
from package import alerts
from zkharness.manual import block
from zkharness.places import REPO
from zkharness.servers import OURS, READY_TIMEOUT_S, wait_until


def test_the_page_has_a_row_for_each_alert_of_the_packages():
    section = (REPO / "docs/troubleshooting/recover-on-hosts.md").read_text().partition("\n## Alerts on hosts\n")[2].partition("\n## ")[0]
    assert sorted(re.findall(r"\[(\w+)\]\(\.\./runbook\.md#", section)) == sorted(re.findall(r"- alert: (\w+)", alerts()))


@pytest.mark.parametrize("cause", ["fence", "setting"])
def test_a_member_that_waits_for_the_request_resyncs(tmp_path, cause):
    with Hosts(tmp_path, OURS, settings={"data.unusable": "wait"} if cause == "setting" else {}) as hosts:
        hosts.start()
        hosts.write("old")
        member = hosts[1]
        if cause == "fence":
            member.shell("zk-server fence --config zoo.cfg")
        hosts.stop(1)
        for file in member.folder.glob("[ls]*.*"):
            file.write_bytes(b"corrupt")
        hosts.wait_ready(2, 3)
        member.boot()
        wait_until(lambda: member.facts().get("data_error"), READY_TIMEOUT_S, "the member refuses its data")

        member.shell(block("troubleshooting/recover-on-hosts.md", "zk-server resync"))
        assert member.wait_ready().nodes() == {"old"}
        assert [*member.data.glob("quarantine-*"), *member.data.glob("kept-*")]
