"""A change of the Secret with the SASL users."""

import time

import pytest
from zkharness.kubernetes import secret
from zkharness.logins import jaas, sasl_works
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until

# The thread of kazoo ends with the refusal.
pytestmark = pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")


@pytest.mark.timeout(600)
def test_users_change_without_a_restart_and_invalid_ones_stop_a_rollout(operator, namespace):
    """Fault: members kept the users of their start, and the status stayed ready with a Secret that crashed each new pod."""

    def write(text):
        namespace.apply(secret("users", {"jaas.conf": text}))
        # A kubelet renews the files of a pod at once when that pod changes.
        namespace.kubectl("annotate", "--overwrite", "pods", *zoo.pods(), f"example.com/refresh={time.time_ns()}")

    def admits(user, password):
        return [sasl_works(f"{pod['status']['podIP']}:2181", user, password) for pod in zoo.pods().values()]

    def pods():
        return {pod["metadata"]["uid"] for pod in zoo.pods().values()}

    namespace.apply(secret("users", {"jaas.conf": jaas(app="old", leaves="gone")}))
    zoo = ZkEnsemble(namespace, auth={"secretName": "users", "required": True}).apply().wait_rolled_out()
    first = pods()

    write(jaas(app="new"))
    wait_until(lambda: all(admits("app", "new")), 120, "the new password", pause_s=1)
    assert not any(admits("app", "old") + admits("leaves", "gone"))

    # Only a member knows which modules are built in.
    write(jaas(app="third").replace("DigestLoginModule", "OtherModule"))
    zoo.wait_message("Degraded", "refuses the users that it has from Secret users", 120)

    write(jaas(app="third").replace('";', '"'))
    zoo.wait_message("Degraded", "Secret users is invalid (line 3 of jaas.conf", 30)
    zoo.apply(config={"snapCount": "50000"}).wait_message("Progressing", "Secret users is invalid")
    assert all(admits("app", "new")) and pods() == first

    write(jaas(app="third"))
    zoo.wait_rolled_out()
    assert all(admits("app", "third")) and pods().isdisjoint(first)
