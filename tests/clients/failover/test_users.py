"""A change of the JAAS file while the members run."""

import contextlib
import json
from urllib.request import urlopen

import pytest
from zkharness.logins import jaas, sasl_client, sasl_works
from zkharness.ports import free_port
from zkharness.servers import OURS, wait_until

# The thread of kazoo ends with the refusal.
pytestmark = pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")


class Site:
    """Three members that share a JAAS file."""

    def __init__(self, ensemble, file):
        self.file, self.members = file, ensemble.members
        self.admin_ports = [free_port() for _ in self.members]
        file.write_text(jaas(stays="same", leaves="gone", rotates="old"))
        for member, port in zip(self.members, self.admin_ports, strict=True):
            lines = ["admin.enableServer=true", f"admin.serverPort={port}", f"java.security.auth.login.config={file}"]
            lines += ["authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider", "sessionRequireClientSASLAuth=true"]
            member.config.write_text(member.config.read_text().replace("admin.enableServer=false", "\n".join(lines)))
        ensemble.start()

    def admits(self, user, password):
        return [sasl_works(member.address, user, password) for member in self.members]

    def refusals(self):
        answers = [json.load(urlopen(f"http://127.0.0.1:{port}/commands/member", timeout=30)) for port in self.admin_ports]
        return [answer.get("users_refused_at") for answer in answers]


@pytest.fixture
def site(make_ensemble, tmp_path):
    return Site(make_ensemble([OURS] * 3), tmp_path / "jaas.conf")


def test_changed_users_take_effect_also_on_open_connections(site):
    """Fault: a removed user wrote on, and a new password worked only at members that had restarted."""
    with contextlib.ExitStack() as stack:
        logins = {"stays": "same", "leaves": "gone", "rotates": "old"}
        clients = {user: stack.enter_context(sasl_client(site.members[0].address, user, password)) for user, password in logins.items()}
        for user, zk in clients.items():
            zk.create(f"/{user}", ephemeral=True)
        interruptions = []
        clients["stays"].add_listener(interruptions.append)

        site.file.write_text(jaas(stays="same", rotates="new", joins="first"))
        wait_until(lambda: all(site.admits("joins", "first")), 20, "the new user", pause_s=0.5)

        assert all(site.admits("rotates", "new"))
        assert not any(site.admits("rotates", "old") + site.admits("leaves", "gone"))
        wait_until(lambda: sorted(clients["stays"].get_children("/")) == ["stays", "zookeeper"], 60, "the other sessions end", pause_s=0.5)
        assert interruptions == []


@pytest.mark.parametrize("text", [jaas(stays="hunter2").replace('";', '"'), "", None], ids=["syntax", "empty", "missing"])
def test_an_invalid_file_is_reported_and_the_last_good_users_stay(site, text):
    if text is None:
        site.file.unlink()
    else:
        site.file.write_text(text)
    wait_until(lambda: all(site.refusals()), 20, "each member refuses the file", pause_s=0.5)
    assert all(str(site.file) in place for place in site.refusals())
    assert all(site.admits("stays", "same"))
    assert "hunter2" not in site.members[0].log.read_text()

    site.file.write_text(jaas(stays="better"))
    wait_until(lambda: not any(site.refusals()), 20, "the refusals end", pause_s=0.5)
    assert all(site.admits("stays", "better"))
