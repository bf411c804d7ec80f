"""`top` shows how each client is protected, and `top --lacking` lists those that a stricter ensemble would shut out."""

import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from scene import PASSWORD, Scene, login
from zkharness.certificates import Authority, options
from zkharness.clients import client
from zkharness.logins import chroot_request, jaas, sasl_client
from zkharness.manual import command
from zkharness.servers import OURS, Ensemble


def rows(text: str) -> list[list[str]]:
    return [re.split(" {2,}", line) for line in text.splitlines()[1:]]


def give_password(zoo: Scene, login: str) -> None:
    """Does what the operator does for the ZkNode `shop`. An earlier password ends at once."""
    status, answer = zoo.post(zoo.ensemble.leader(), "/operator/chroot", chroot_request("/shop", login, previous_password_seconds=0))
    assert status == 200, answer
    zoo.settle()


def lacking(zoo: Scene, *arguments: str) -> list[str]:
    found = zoo.json("top", "--interval", "1", "--lacking", *arguments, code=1)
    assert found["complete"]
    return [row["identity"] for row in found["clients"]]


def test_each_kind_of_client_is_told_apart(stage: Callable[..., Scene], tmp_path: Path) -> None:
    """As on Kubernetes, one port takes clients with and without TLS. Member 3 is an observer, and no client sends a request."""
    authority = Authority(tmp_path)
    (tmp_path / "jaas.conf").write_text(jaas(kafka=PASSWORD))
    settings = authority.issue("member").settings("ssl.keyStore", "pem") | authority.trust.settings("ssl.trustStore", "pem")
    settings |= {"client.portUnification": "true", "admin.portUnification": "false", "java.security.auth.login.config": str(tmp_path / "jaas.conf")}
    settings |= {"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}
    ensemble = Ensemble(tmp_path, [OURS] * 3, settings)
    for member in ensemble.members:
        member.config.write_text(re.sub(r"(server\.3=.*)", r"\1:observer", member.config.read_text()))
    zoo = stage(ensemble)
    first, second, observer = zoo.members
    give_password(zoo, f"shop:{PASSWORD}")

    with ExitStack() as clients:
        clients.enter_context(client(observer.address))
        clients.enter_context(login(first, "crawler"))
        clients.enter_context(login(second, "shop"))
        clients.enter_context(client(second.address, auth_data=[("digest", "shop:wrong")]))
        clients.enter_context(sasl_client(first.address, "kafka", PASSWORD))
        clients.enter_context(client(first.address, **options(authority, authority.issue("web", "/CN=web"))))

        assert rows(zoo.paste(command("troubleshooting/incidents.md", "--lacking"), code=1)) == [
            ["127.0.0.1", "no", "none", "tls,auth", "1", "0", "server.3"],
            ["127.0.0.1 (digest:crawler)", "no", "unverified", "tls,auth", "1", "0", "server.1"],
            ["127.0.0.1 (digest:shop)", "no", "ZkNode prod/shop", "tls", "1", "0", "server.2"],
            ["127.0.0.1 (digest:shop)", "no", "unverified", "tls,auth", "1", "0", "server.2"],
            ["127.0.0.1 (sasl:kafka)", "no", "SASL", "tls", "1", "0", "server.1"],
            ["127.0.0.1 (x509:CN=web)", "yes", "Certificate", "auth", "1", "0", "server.1"],
            ["6 clients would be shut out, of those that were connected during the last 2 s"],
        ]
        assert ["127.0.0.1 (x509:CN=web)", "yes", "Certificate"] in [row[:3] for row in rows(zoo.text("top", "--interval", "1"))]
        assert lacking(zoo, "tls") == ["", "digest:crawler", "digest:shop", "digest:shop", "sasl:kafka"]
        assert lacking(zoo, "auth") == ["", "digest:crawler", "digest:shop", "digest:shop", "x509:CN=web"]

        # The password of an open connection ends.
        give_password(zoo, "shop:another")
        found = zoo.json("top", "--lacking", "auth", "--also-accept", "ZkNode,Certificate", code=1)["clients"]
        assert [(row["identity"], row["connections"]) for row in found] == [("", 1), ("digest:crawler", 1), ("digest:shop", 2)]

    # A client that comes and goes during the measurement counts with the login that it had at its end.
    with ThreadPoolExecutor() as pool:
        measured = pool.submit(zoo.json, "top", "--lacking", "auth", code=1)
        while not measured.done():
            with login(first, "cron"), sasl_client(second.address, "kafka", PASSWORD):
                pass
    closed = [row["identity"] for row in measured.result()["clients"] if row["closed"]]
    assert closed == ["digest:cron"]


def test_only_a_list_of_all_members_is_an_all_clear(stage: Callable[..., Scene]) -> None:
    zoo = stage()
    assert zoo.text("top", "--lacking", "tls,auth", "--interval", "1").startswith("0 clients would be shut out")
    assert "cannot be used with" in zoo.error("top", "--lacking", "tls", "--limit", "1", code=2)

    gone = zoo.followers()[0]
    gone.kill()
    done = zoo.run("top", "--lacking", "tls,auth", "--interval", "1", code=1)
    assert done.stdout == f"the list is incomplete: it may lack clients of server.{gone.sid}\n"
    assert f"server.{gone.sid} is left out" in done.stderr
