"""The operator's status page about an ensemble on a cluster. PAGE_PICTURE=write renews docs/images/status-page.png."""

import os
import re

import pytest
from zkharness.browser import LIGHT, picture
from zkharness.kubernetes import Namespace
from zkharness.places import REPO
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until

RED = re.compile(r'class="[^"]*\bbad\b[^"]*">[^<]*')


@pytest.fixture
def namespace():
    """Its name is in the picture."""
    made = Namespace("prod")
    yield made
    made.delete()


def test_it_names_the_nodes_and_shows_no_red_in_a_rolling_restart(operator, namespace, tmp_path):
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    revision, pages = zoo.status()["rollout"]["revision"], []

    def is_restarted():
        pages.append(operator.get("/"))
        rollout = zoo.status()["rollout"]
        return rollout["revision"] != revision and rollout["phase"] == "Complete"

    zoo.annotate("restartedAt", "now")
    wait_until(is_restarted, 240, "all members have restarted", pause_s=0.2)
    assert any("must wait" in page for page in pages), "no page was read during the restart"
    assert not {red for page in pages for red in RED.findall(page)}

    wait_until(lambda: operator.get("/").count("in sync</td>") == 3, 60, "all members have settled", pause_s=0.5)
    page = operator.get("/")
    assert all(pod["spec"]["nodeName"] in page for pod in zoo.pods().values())
    if os.environ.get("PAGE_PICTURE") == "write":
        (REPO / "docs/images/status-page.png").write_bytes(picture(tmp_path, f"http://127.0.0.1:{operator.port}/", LIGHT, "--window-size=1280,540"))


@pytest.mark.timeout(600)
def test_twenty_ensembles_begin_with_one_line_each_and_the_troubled_ones_first(operator, namespace, tmp_path):
    sound = [ZkEnsemble(namespace, f"team-{number:02}", replicas=1, hibernate=number > 4).apply() for number in range(18)]
    troubled = [
        ZkEnsemble(namespace, "without-secret", replicas=1, auth={"secretName": "missing"}).apply(),
        ZkEnsemble(namespace, "without-volume", replicas=1, storage={"storageClassName": "missing"}).apply(),
    ]
    for zoo in sound[:5]:
        zoo.wait()

    def overview():
        rows = namespace.zk("status").partition("\n\n")[0].splitlines()[1:]
        return rows if all(any(zoo.name in row and "cannot start" in row for row in rows[:2]) for zoo in troubled) else None

    rows = wait_until(overview, 240, "the troubled ensembles come first", pause_s=2)
    print("\n".join(rows))
    assert len(rows) == 20

    names = list(dict.fromkeys(re.findall(r"without-\w+|team-\d+", operator.get("/"))))
    assert set(names[:2]) == {zoo.name for zoo in troubled}
    picture(tmp_path, f"http://127.0.0.1:{operator.port}/", LIGHT, "--window-size=1400,1200")
