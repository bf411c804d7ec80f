"""Fixtures of the tests: servers that are gone when the test is over, and a namespace of Kubernetes for each one that asks."""

import json

import pytest
from zkharness import servers
from zkharness.kubernetes import Namespace, kubectl
from zkharness.operators import CRD, Operator


@pytest.fixture(scope="session", autouse=True)
def no_server_outlives_the_session():
    yield
    servers.end_all()


@pytest.fixture(scope="module")
def standalone(tmp_path_factory):
    """A single server of the implementation under test, shared by the tests of a module."""
    member = servers.Member(tmp_path_factory.mktemp("standalone"), servers.implementation()).start()
    yield member
    member.stop()


@pytest.fixture(scope="module")
def ensemble(tmp_path_factory):
    """Three members of the implementation under test, shared by the tests of a module, all running before each test."""
    group = servers.Ensemble(tmp_path_factory.mktemp("ensemble"), [servers.implementation()] * 3).start()
    yield group
    group.stop()


@pytest.fixture
def make_ensemble(tmp_path):
    """Makes ensembles of given implementations, and ends them."""
    made = []

    def make(impls, settings=None):
        group = servers.Ensemble(tmp_path / f"ensemble-{len(made)}", impls, settings)
        made.append(group)
        return group

    yield make
    for group in made:
        for member in group.members:
            member.kill()


@pytest.fixture
def namespace(request):
    made = Namespace(request.node.name)
    yield made
    made.delete()


@pytest.fixture(scope="session")
def crd():
    """The custom resources are known to the cluster."""
    kubectl("apply", "--server-side", "--force-conflicts", "-f", CRD)

    def established():
        # `kubectl wait` fails over a definition that is so new that it has no conditions yet.
        found = [one.get("status", {}).get("conditions") or [] for one in json.loads(kubectl("get", "-f", CRD, "-o", "json"))["items"]]
        return all(any(condition["type"] == "Established" and condition["status"] == "True" for condition in one) for one in found)

    servers.wait_until(established, 30, "the resource is known", pause_s=0.1)


@pytest.fixture
def operator(crd, namespace, tmp_path, request):
    """Looks after the ensembles of the test's namespace."""
    running = Operator(namespace, tmp_path / "operator.log", **getattr(request, "param", {})).start()
    yield running
    running.stop()


# Logs that a failure names: more than any ensemble of a test has members.
LOGS_SHOWN = 9


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """A failure comes with the places of the servers' logs, and on Kubernetes with what the cluster and the operator say."""
    report = yield
    if report.failed and servers.logs:
        latest = list(dict.fromkeys(reversed(servers.logs)))[:LOGS_SHOWN]
        report.sections.append(("logs of the latest servers", "\n".join(map(str, latest))))
    fixtures = getattr(item, "funcargs", {})
    if report.failed and "namespace" in fixtures:
        report.sections.append(("Kubernetes", fixtures["namespace"].evidence()))
        if "operator" in fixtures:
            report.sections.append(("zk-operator", fixtures["operator"].log_tail(200)))
    return report
