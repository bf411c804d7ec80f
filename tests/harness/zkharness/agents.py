"""`zk-operator agent` as a process, beside members on this machine."""

import contextlib
import json
import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Self
from urllib.request import urlopen

from .aliases import Json, Settings
from .ports import free_port
from .s3 import KEYS
from .servers import OURS, Ensemble, listens, logs, member_facts, server_binary, wait_until

NAMESPACE = "prod"
VOLUME = {"destinationPath": "/zk", "volume": {"claimName": "backups"}}


class Operated(Ensemble):
    """Members with admin ports and a token. `root` has the files that the pod of an agent has."""

    def __init__(self, root: Path, name: str, size: int, settings: Settings | None = None) -> None:
        self.root, self.name, self.admin_ports = root, name, [free_port() for _ in range(size)]
        for folder in ("secrets", "volume"):
            (root / folder).mkdir(exist_ok=True)
        for file, value in {"token": "token", **{f"s3Credentials.{key}": value for key, value in KEYS.items()}}.items():
            (root / "secrets" / file).write_text(f"{value}\n")
        admin = {"admin.enableServer": "true", "admin.serverAddress": "127.0.0.1", "admin.actsTokenFile": root / "secrets/token"}
        super().__init__(root / name, [OURS] * size, admin | {"standaloneEnabled": "false", "preAllocSize": 64} | dict(settings or {}))
        for member, port in zip(self.members, self.admin_ports, strict=True):
            member.config.write_text(f"{member.config.read_text()}admin.serverPort={port}\n")

    def __enter__(self) -> Self:
        for member in self.members:
            member.launch()
        wait_until(lambda: all(map(listens, self.admin_ports)), 30, "the admin ports")
        return self

    def __exit__(self, *_: object) -> None:
        for member in self.members:
            member.kill()

    def digest(self) -> tuple[str, str]:
        """The last zxid of the leader, and its digest there."""
        last = member_facts("127.0.0.1", self.admin_ports[self.leader().sid - 1])["digests"][-1]
        return last["zxid"], last["digest"]

    @contextlib.contextmanager
    def agent(self, uid: str = "uid-1", environment: dict[str, str] | None = None, **job: object) -> Iterator["Agent"]:
        members = [["127.0.0.1", port] for port in self.admin_ports]
        task = {"ensemble": self.name, "namespace": NAMESPACE, "uid": uid, "members": members, "tls": False, "root": str(self.root), "job": job}
        agent = Agent(task, {"ZK_AGENT_NAMESPACE": NAMESPACE} | (environment or {}))
        try:
            yield agent
        finally:
            agent.process.kill()
            agent.process.wait()

    def backups(self, store: Json = VOLUME, request: str | None = None, **options: Any) -> contextlib.AbstractContextManager["Agent"]:
        # No schedule of a test may fall due by chance.
        return self.agent(backup={"spec": {"archiveSeconds": 1, "schedule": "0 0 29 2 *"} | store, "request": request}, **options)


class Agent:
    def __init__(self, task: Json, environment: dict[str, str]) -> None:
        self.port = free_port()
        self.log = Path(task["root"]) / f"agent-{self.port}.log"
        logs.append(self.log)
        command: list[str | Path] = [Path(server_binary()).with_name("zk-operator"), "agent", "--task", json.dumps(task), "--address", f"127.0.0.1:{self.port}"]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=os.environ | {"MALLOC_ARENA_MAX": "1"} | environment)

    def report(self) -> Json:
        """Its report, with the fields of `backup` beside the others."""
        assert self.process.poll() is None, "the agent has ended"
        if not listens(self.port):
            return {}
        with urlopen(f"http://127.0.0.1:{self.port}/report", timeout=30) as answer:
            report: Json = json.load(answer)
        return report | (report["backup"] or {})

    def wait(self, field: str, check: Callable[[Any], object] = bool, timeout_s: float = 60) -> Any:
        """Waits until a field of the report has a value that passes `check`, and returns it."""
        try:
            return wait_until(lambda: (value := self.report().get(field)) and check(value) and value, timeout_s, field, pause_s=0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log.read_text()[-3000:]}") from None

    def wait_copied(self, zxid: str) -> str:
        return str(self.wait("lastZxid", lambda last: int(last, 16) >= int(zxid, 16)))
