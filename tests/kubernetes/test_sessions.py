"""spec.secretSessionPasswords."""

import pytest
from zkharness.clients import client
from zkharness.resources import ZkEnsemble
from zkharness.wire import javas_password

PATIENT = {"timeout": 15, "connection_retry": {"max_tries": -1, "delay": 0.1, "max_delay": 0.5}}


@pytest.mark.timeout(600)
def test_a_session_outlasts_the_introduction_of_the_secret_and_its_id_no_longer_gives_its_password(operator, namespace):
    zoo = ZkEnsemble(namespace, config={"maxSessionTimeout": "15000"}).apply().wait_rolled_out()
    with client(zoo.address(), **PATIENT) as holder:
        holder.create("/lock", ephemeral=True)
        session = holder.client_id[0]
        zoo.apply(secretSessionPasswords=True).wait_restarted(9, 480)
        assert holder.retry(holder.exists, "/lock").ephemeralOwner == session == holder.client_id[0]
        with client(zoo.address(), client_id=(session, javas_password(session)), **PATIENT) as other:
            assert other.client_id[0] != session
