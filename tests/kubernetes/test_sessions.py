"""spec.secretSessionPasswords."""

import pytest
from zkharness.clients import client
from zkharness.resources import ZkEnsemble

PATIENT = {"timeout": 15, "connection_retry": {"max_tries": -1, "delay": 0.1, "max_delay": 0.5}}


@pytest.mark.timeout(600)
def test_a_session_outlasts_the_removal_of_the_operators_secret(operator, namespace):
    zoo = ZkEnsemble(namespace, secretSessionPasswords=True, config={"maxSessionTimeout": "15000"}).apply().wait_rolled_out()
    with client(zoo.address(), **PATIENT) as holder:
        holder.create("/lock", ephemeral=True)
        session = holder.client_id[0]
        zoo.apply(secretSessionPasswords=None).wait_restarted(9, 480)
        assert holder.retry(holder.exists, "/lock").ephemeralOwner == session == holder.client_id[0]
