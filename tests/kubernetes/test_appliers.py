"""An ensemble that Flux or Argo CD applies from Git."""

from functools import partial

import pytest
from zkharness.appliers import ArgoCd, Flux
from zkharness.resources import ZkEnsemble, merged
from zkharness.servers import wait_until
from zkharness.writers import assert_nothing_lost, wait_writes, writing

# With the name of the ensemble, the Application takes each of its objects without an owner for its own.
APPLIERS = {
    "flux": Flux,
    "argo-cd-by-label": partial(ArgoCd, application="zoo", tracking="label"),
    "argo-cd-by-annotation": partial(ArgoCd, application="zoo", tracking="annotation"),
}


@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", APPLIERS)
def test_an_applier_undoes_no_request_and_deletes_only_what_leaves_git(operator, namespace, tmp_path, name):
    """Faults: Flux lifted a fence, and Argo CD pruned two of three pods when the volumes grew."""
    zoo = ZkEnsemble(namespace)

    def commit(**changes):
        zoo.spec = merged(zoo.spec, changes)
        applier.commit(zoo.manifest())

    def request(kind):
        return next((row["state"] for row in zoo.status().get("requests", []) if row["name"] == kind), None)

    def sizes():
        return {claim["status"]["capacity"]["storage"] for claim in namespace.list("pvc").values()}

    with APPLIERS[name](namespace, tmp_path) as applier:
        commit()
        with writing(zoo.wait_rolled_out().member_addresses(), 1, timeout=20) as writers:
            commit(config={"snapCount": "5000"})
            zoo.wait_restarted(3)

            pods, copy_of_ca = namespace.uids("pods"), namespace.uids("secrets")["zoo.tls-copy-acts"]
            commit(storage={"size": "160Mi"})
            wait_until(lambda: sizes() == {"160Mi"}, 90, "the volumes have grown", pause_s=1)

            told = namespace.zk("resize", "zoo", "--storage", "192Mi")
            assert "applies this resource" in told and "spec:\n  storage:\n    size: 192Mi\n" in told, told
            applier.sync()
            assert zoo.wait_rolled_out().get()["spec"]["storage"]["size"] == "160Mi"

            follower = zoo.follower()
            namespace.zk("fence", "zoo", follower)
            wait_until(lambda: request("fence") == "Done", 60, "the member is fenced", pause_s=0.5)
            namespace.zk("pause", "zoo")
            namespace.zk("resync", "zoo", follower)
            commit(rollout={"drainSeconds": 20, "progressDeadlineSeconds": 700})
            assert {f"zkensemble.dev/{key}" for key in ("fence", "pause", "resync")} <= set(zoo.get()["metadata"]["annotations"])

            namespace.zk("unfence", "zoo")
            namespace.zk("resume", "zoo")
            wait_until(lambda: request("resync") == "Done", 120, "the resync is done", pause_s=0.5)
            zoo.wait_rolled_out()
            wait_writes(writers)
            assert namespace.uids("pods") == pods
        assert_nothing_lost(zoo.address(), [writer.history for writer in writers])

        claims = namespace.uids("pvc")
        applier.remove()
        wait_until(lambda: not zoo.pods(), 90, "the pods are gone", pause_s=1)
        assert (namespace.uids("pvc"), namespace.uids("secrets")["zoo.tls-copy-acts"]) == (claims, copy_of_ca)
