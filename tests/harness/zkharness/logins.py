"""An ensemble on this machine that requires the passwords of chroots, as the production example does, and SASL users."""

import base64
import hashlib
import json
from contextlib import AbstractContextManager
from typing import Any
from urllib.request import Request, urlopen

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError

from . import wire
from .clients import client
from .ports import free_port
from .servers import Ensemble, Member


def chroot_request(path: str, login: str, **more: object) -> dict[str, object]:
    """What the operator sends to `/operator/chroot` for a `ZkNode` whose Secret has `login`, which is USER:PASSWORD."""
    user = login.split(":")[0]
    identity = f"{user}:{base64.b64encode(hashlib.sha1(login.encode()).digest()).decode()}"
    return {"ensure": {"path": path, "identity": identity, "acl": [], "quota": {}, "claimant": {"name": f"prod{path}"}, **more}}


class Logins:
    """Create it before the members start."""

    def __init__(self, ensemble: Ensemble, required: bool = True) -> None:
        self.ensemble, self.admin_ports = ensemble, {member: free_port() for member in ensemble.members}
        for member, port in self.admin_ports.items():
            (member.directory / "token").write_text("the-token\n")
            lines = ["admin.enableServer=true", f"admin.serverPort={port}", f"admin.actsTokenFile={member.directory}/token"]
            if required:
                lines += ["enforce.auth.enabled=true", "enforce.auth.schemes=chroot", "enforceChroots=true"]
            member.config.write_text(member.config.read_text().replace("admin.enableServer=false", "\n".join(lines)))

    def give(self, path: str, login: str) -> None:
        """As the operator does for a `ZkNode`. An earlier password expires at once."""
        self.ask("chroot", chroot_request(path, login, previous_password_seconds=0))

    def ask(self, resource: str, request: object = None) -> Any:
        """Sends a request of the operator to the leader."""
        body = None if request is None else json.dumps(request).encode()
        headers = {"Authorization": "Bearer the-token", "Content-Type": "application/json"}
        with urlopen(Request(f"http://127.0.0.1:{self.admin_ports[self.ensemble.leader()]}/operator/{resource}", body, headers), timeout=30) as answer:
            return json.load(answer)


def logged_in(member: Member, login: str, timeout_ms: int = 20_000) -> wire.Connection:
    connection = wire.Connection(member.port, timeout_ms)
    assert connection.call("auth", wire.auth("digest", login.encode()), wire.XID_AUTH).error == 0
    return connection


def jaas(**passwords: str) -> str:
    """A JAAS file with these users."""
    users = " ".join(f'user_{user}="{password}"' for user, password in passwords.items())
    return f"Server {{\n  org.apache.zookeeper.server.auth.DigestLoginModule required {users};\n}};\n"


def sasl_client(address: str, user: str, password: str) -> AbstractContextManager[KazooClient]:
    options = {"mechanism": "DIGEST-MD5", "username": user, "password": password}
    return client(address, timeout=6, sasl_options=options, connection_retry={"max_tries": 2})


def sasl_works(address: str, user: str, password: str) -> bool:
    try:
        with sasl_client(address, user, password) as zk:
            return zk.exists("/") is not None
    except (KazooException, KazooTimeoutError):
        return False
