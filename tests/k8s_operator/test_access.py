"""Who may see the operator's metrics and its status page."""

from urllib.error import HTTPError

import pytest
from zkharness.kubernetes import kubectl
from zkharness.operators import Operator
from zkharness.servers import wait_until


@pytest.fixture
def role(namespace):
    """A ClusterRole like the chart's, for the service account `viewer` once it is bound."""
    name = f"{namespace.name}-metrics-reader"
    namespace.kubectl("create", "serviceaccount", "viewer")
    kubectl("create", "clusterrole", name, "--verb=get", "--non-resource-url=/metrics,/")
    yield name
    kubectl("delete", "clusterrole", name)
    kubectl("delete", "clusterrolebinding", name, "--ignore-not-found")


def test_only_users_who_may_get_them_see_metrics_and_page(crd, namespace, role, tmp_path):
    operator = Operator(namespace, tmp_path / "operator.log", "--admin-authentication").start()

    def seen(path, **headers):
        try:
            return operator.get(path, **headers) and 200
        except HTTPError as error:
            return error.code

    try:
        assert (seen("/metrics"), seen("/"), seen("/live")) == (401, 401, 200)
        token = {"Authorization": f"Bearer {namespace.kubectl('create', 'token', 'viewer').strip()}"}
        assert (seen("/metrics", **token), seen("/", **token)) == (403, 403)
        kubectl("create", "clusterrolebinding", role, f"--clusterrole={role}", f"--serviceaccount={namespace.name}:viewer")
        # The operator remembers a refusal for a moment.
        wait_until(lambda: seen("/metrics", **token) == 200, 30, "the metrics are shown", pause_s=0.5)
        wait_until(lambda: seen("/", **token) == 200, 30, "the page is shown", pause_s=0.5)
    finally:
        operator.stop()
