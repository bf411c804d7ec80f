"""Mistakes of a user, which the operator must not make worse."""

import json
import time

import pytest
from zkharness.clients import client
from zkharness.incidents import timed, wait_healed, wait_shown
from zkharness.kubernetes import Namespace
from zkharness.operators import Operator
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, wait_writes, writing

pytestmark = pytest.mark.timeout(600)
# Several times as long as a rollout takes to stop its first member.
QUIET_S = 10
OURS = "app.kubernetes.io/name=zkensemble"
KINDS = ("poddisruptionbudget", "networkpolicy", "serviceaccount", "configmap", "secret", "service", "pod", "statefulset")


@pytest.mark.timeout(1200)
def test_deleted_objects_come_back_each_kind_alone_and_all_together(operator: Operator, namespace: Namespace) -> None:
    """A new Service has another address, so the writer lists the members."""
    zoo = ZkEnsemble(namespace, observers=1).apply().wait_rolled_out()
    claims = namespace.uids("pvc")

    def objects(kinds: str) -> dict[str, str]:
        items = json.loads(namespace.kubectl("get", kinds, "-l", OURS, "-o", "json"))["items"]
        return {f"{item['kind']}/{item['metadata']['name']}": item["metadata"]["uid"] for item in items}

    with writing(zoo.member_addresses(), 1, outage=True) as writers:
        for kinds in (*KINDS, ",".join(KINDS)):
            before = objects(kinds)
            assert before, kinds
            with timed(f"from the deletion of {kinds} to health", 240):
                namespace.kubectl("delete", *before, "--wait=false", "--ignore-not-found")
                if kinds == "secret":
                    # The operator may not watch Secrets, and reads them only every ten minutes. A new pod needs them at once.
                    namespace.kubectl("delete", "pod", zoo.follower())

                def are_back(kinds: str = kinds, before: dict[str, str] = before) -> bool:
                    now = objects(kinds)
                    return all(now.get(name, uid) != uid for name, uid in before.items())

                wait_until(are_back, 120, f"each {kinds} is back", pause_s=1)
                namespace.wait_ready(4, "-l", OURS, timeout_s=240)
                wait_healed(zoo.wait_rolled_out(), 240)
                wait_writes(writers)
        # The operator can still act on the members.
        assert "done" in namespace.zk("lead", "zoo", next(pod for pod in ("zoo-0", "zoo-1") if pod != zoo.leader()), "--wait")
    assert namespace.uids("pvc") == claims
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


@pytest.mark.parametrize("hibernates", [False, True], ids=["running", "hibernation-follows"])
def test_members_whose_pvcs_are_deleted_get_new_ones_in_turn(operator: Operator, namespace: Namespace, hibernates: bool) -> None:
    """Fault: the status said `ready`, and a hibernation then destroyed all three volumes."""
    zoo = ZkEnsemble(namespace).apply().wait_rolled_out()
    deleted = set(namespace.uids("pvc").values())

    def are_new() -> bool:
        has_stopped = zoo.condition("Ready")["reason"] == "Hibernated"
        claims = namespace.list("pvc").values()
        bound = [claim["metadata"]["uid"] for claim in claims if claim["status"]["phase"] == "Bound"]
        assert len(bound) >= (3 if has_stopped else 2), f"too few volumes: {bound}"
        return len(bound) == 3 and not deleted & set(bound)

    with writing(zoo.address(), 1, outage=hibernates) as writers:
        namespace.kubectl("delete", "pvc", "--all", "--wait=false")
        if hibernates:
            zoo.apply(hibernate=True)
        with timed("from the deletion to three new claims", 240):
            wait_until(lambda: any(problem["reason"] == "ClaimDeleted" for problem in zoo.status().get("problems", [])), 30, "the status tells of the claims", pause_s=0.3)
            print(namespace.zk("status", "zoo"))
            wait_until(are_new, 240, "each member has a new claim", pause_s=0.5)
        if hibernates:
            zoo.wait_reason("Ready", "Hibernated")
            zoo.apply(hibernate=None).wait_rolled_out()
        wait_healed(zoo)
        wait_writes(writers)
    for pod in zoo.pods().values():
        assert_nothing_lost(f"{pod['status']['podIP']}:2181", [writer.history for writer in writers])

    namespace.kubectl("delete", "pvc", "--all", "--wait=false")
    zoo.delete()
    wait_until(lambda: not any("deletionTimestamp" in claim["metadata"] for claim in namespace.list("pvc").values()), 60, "the deletion ends", pause_s=1)


def test_a_memory_limit_that_the_data_does_not_fit_stops_no_member(operator: Operator, namespace: Namespace) -> None:
    """Faults: after the first restart the leader refused new data, and the rollout went on. `512m` is half a byte."""
    zoo = ZkEnsemble(namespace, storage={"size": "512Mi"}, resources={"limits": {"memory": "256Mi"}, "requests": {"memory": "256Mi"}}).apply().wait_rolled_out()
    with client(zoo.address()) as zk:
        for _ in range(40):
            zk.create("/large", bytes(1_000_000), sequence=True)
    pods = namespace.uids("pods")
    with writing(zoo.address(), 1) as writers:
        for memory in ("64Mi", "512m"):
            zoo.apply(resources={"limits": {"memory": memory}, "requests": {"memory": memory}})
            wait_shown(zoo, memory, "memory", timeout_s=30)
            time.sleep(QUIET_S)
            assert (namespace.uids("pods"), zoo.restarted()) == (pods, [])
            wait_writes(writers)
        zoo.apply(resources={"limits": {"memory": "256Mi"}, "requests": {"memory": "256Mi"}})
        wait_healed(zoo.wait_rolled_out())
    assert namespace.uids("pods") == pods
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])


def test_a_first_install_that_is_too_large_begins_when_replicas_are_lowered(operator: Operator, namespace: Namespace) -> None:
    """Fault: the pods kept the list of five voters while the operator counted three, so no leader was ever elected."""
    namespace.kubectl("create", "quota", "three-volumes", "--hard=persistentvolumeclaims=3")
    zoo = ZkEnsemble(namespace, replicas=5).apply()

    def three_members_run() -> bool:
        return sum(pod["status"]["phase"] == "Running" for pod in namespace.list("pods").values()) == 3

    wait_until(three_members_run, 120, "three of five members run", pause_s=1)
    first_pods = set(namespace.uids("pods").values())

    zoo.apply(replicas=3).wait_rolled_out()

    assert not first_pods & set(namespace.uids("pods").values()), "a member still has the list of five"
    with writing(zoo.address(), 1) as writers:
        wait_writes(writers)
    assert_nothing_lost(zoo.address(), [writer.history for writer in writers])
