"""Each pair of features meets, on and off, in one short scenario. `COMBINATIONS_SEED` draws other rows."""

import contextlib
import itertools
import json
import os
import random
import re
import threading
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

import pytest
from kazoo.exceptions import NoAuthError, QuotaExceededError
from kazoo.security import CREATOR_ALL_ACL
from zkharness import wire
from zkharness.certificates import Authority, options
from zkharness.clients import client
from zkharness.logins import chroot_request
from zkharness.ports import free_port
from zkharness.proxy import Proxy
from zkharness.servers import OURS, Ensemble, Member, wait_until

SETTINGS: dict[str, dict[str, object]] = {
    "login": {"enforce.auth.enabled": "true", "enforce.auth.schemes": "chroot", "enforceChroots": "true"},
    "quota": {"enforceQuota": "true"},
    "local sessions": {"localSessionsEnabled": "true"},
    "read-only mode": {"readonlymode.enabled": "true"},
    "no keeper": {"keeper.extensions": "false"},
    "no hold": {"holdConnections": "false"},
    "audit": {"audit.enable": "true"},
    "snapshots": {"snapCount": 10, "snapshot.compression.method": "gz"},
    "throttles": {"request_throttle_max_requests": 2, "connection_throttle_tokens": 50},
    "eager check": {"enableEagerACLCheck": "true"},
    "memory limit": {"memory.limitBytes": "128Mi"},
}
FEATURES = [*SETTINGS, "proxy", "tls", "quorum tls", "limits", "observer", "secret", "log directory", "one down"]
LOGIN_REQUIRED = -124


def rows(seed: int) -> list[frozenset[str]]:
    """Of 200 random rows, each next one is that with the most new pairs."""

    def pairs(row: frozenset[str]) -> set[tuple[str, bool, str, bool]]:
        return {(a, a in row, b, b in row) for a, b in itertools.combinations(FEATURES, 2)}

    draw, found = random.Random(seed), [frozenset(FEATURES)]
    met = pairs(found[0])
    while len(met) < 2 * len(FEATURES) * (len(FEATURES) - 1):
        found.append(max((frozenset(name for name in FEATURES if draw.random() < 0.5) for _ in range(200)), key=lambda row: len(pairs(row) - met)))
        met |= pairs(found[-1])
    return found


def configure(ensemble: Ensemble, row: frozenset[str], folder: Path, authority: Authority) -> dict[int, tuple[int, int]]:
    """Returns the admin port of each member, and its port for the application."""
    (folder / "token").write_text("the-token\n")
    (folder / "secret").write_text("sixteen-letters-or-more\n")
    own, ports = authority.issue("server"), {}
    for member in ensemble.members:
        ports[member.sid] = free_port(), free_port() if "tls" in row else member.port
        lines: dict[str, object] = {"admin.enableServer": "true", "admin.serverPort": ports[member.sid][0], "admin.actsTokenFile": folder / "token"}
        for feature, prefix, switch in (("tls", "ssl", {"secureClientPort": ports[member.sid][1]}), ("quorum tls", "ssl.quorum", {"sslQuorum": "true"})):
            if feature in row:
                lines |= switch | own.settings(f"{prefix}.keyStore", "pem") | authority.trust.settings(f"{prefix}.trustStore", "pem")
        lines |= {"sessionSecretFile": folder / "secret"} if "secret" in row else {}
        lines |= {"dataLogDir": member.directory / "logs"} if "log directory" in row else {}
        lines |= {key: value for name in row for key, value in SETTINGS.get(name, {}).items()}
        text = re.sub(r"(?m)^(server\.4=.*)$", r"\1:observer", member.config.read_text().replace("admin.enableServer=false\n", ""))
        member.config.write_text(text + "".join(f"{key}={value}\n" for key, value in lines.items()))
    return ports


def ensure_chroot(port: int, row: frozenset[str]) -> None:
    chroot: dict[str, Any] = {"quota": {"countHardLimit": 40} if "quota" in row else {}}
    chroot |= {"limits": {"watches": 3, "requests_per_second": 500, "sessions": 5}} if "limits" in row else {}
    headers = {"Authorization": "Bearer the-token", "Content-Type": "application/json"}
    urlopen(Request(f"http://127.0.0.1:{port}/operator/chroot", json.dumps(chroot_request("/app", "app:secret", **chroot)).encode(), headers), timeout=30).close()


def refuses(act: Any) -> bool:
    try:
        act()
    except QuotaExceededError:
        return True
    return False


def check_stranger(member: Member, row: frozenset[str]) -> None:
    error = wire.Connection(member.port).call("getData", wire.path_watch("/app/n0")).error
    assert error == (LOGIN_REQUIRED if "login" in row else NoAuthError.code)


ROWS = rows(int(os.environ.get("COMBINATIONS_SEED", "1")))


@pytest.mark.parametrize("row", [pytest.param(row, id=str(number), marks=[pytest.mark.full] * (number > 0)) for number, row in enumerate(ROWS)])
def test_an_application_outlives_a_rolling_restart(make_ensemble: Any, tmp_path: Path, row: frozenset[str]) -> None:
    print(sorted(row))
    ensemble, authority = make_ensemble([OURS] * (4 if "observer" in row else 3), {"maxSessionTimeout": 40_000}), Authority(tmp_path)
    ports, identity = configure(ensemble, row, tmp_path, authority), authority.issue("client")
    ensemble.start()
    ensure_chroot(ports[ensemble.leader().sid][0], row)
    hosts, tls = ",".join(f"127.0.0.1:{port}" for _, port in ports.values()), options(authority, identity) if "tls" in row else {}
    with contextlib.ExitStack() as stack:
        if "proxy" in row:
            properties = {"client.secure": "true", "ssl.keyStore.location": identity["pem"], "ssl.trustStore.location": authority.trust["pem"]} if tls else {}
            hosts, tls = stack.enter_context(Proxy(tmp_path, hosts, *(f"-Dzookeeper.{name}={value}" for name, value in properties.items()))).address, {}
        login = {"auth_data": [("digest", "app:secret")], "default_acl": CREATOR_ALL_ACL, "command_retry": {"max_tries": 50, "max_delay": 0.2}}
        zk, states, fired = stack.enter_context(client(f"{hosts}/app", timeout=30, **login, **tls)), [], threading.Event()
        zk.add_listener(states.append)
        zk.create("/lock", ephemeral=True)
        zk.DataWatch("/last", lambda data, _: fired.set() if data else None)
        for number, member in enumerate(ensemble.members):
            zk.retry(zk.ensure_path, f"/n{number}")
            member.stop()
            member.start()
            ensemble.wait_ready()
        check_stranger(ensemble.leader(), row)
        if "one down" in row:
            ensemble.leader().stop()
        zk.retry(zk.ensure_path, "/last")
        zk.retry(zk.set, "/last", b"x")
        assert fired.wait(20) and {"lock", "last", *(f"n{number}" for number in range(len(ensemble.members)))} == set(zk.get_children("/"))
        assert "LOST" not in states and (not states or "proxy" not in row or "no hold" in row), states
        assert refuses(lambda: [zk.create(f"/more{number}") for number in range(40)]) == ("quota" in row)
        tried = itertools.count()
        wait_until(lambda: refuses(lambda: [zk.exists(f"/w{next(tried)}", watch=print) for _ in range(5)]) == ("limits" in row), 10, "the limit of watches")
