"""An ensemble with admin ports and a token, and the commands that an operator types beside it.

With `pytest -s`, the tests print each command with its output. docs/troubleshooting/incidents.md quotes that.
"""

import json
import re
import shlex
import subprocess
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

from kazoo.client import KazooClient
from kazoo.interfaces import IAsyncResult
from zkharness.clients import client
from zkharness.logins import chroot_request
from zkharness.ports import free_port
from zkharness.servers import OURS, Ensemble, Member, server_binary

TOKEN = "the-token-of-this-ensemble"
PASSWORD = "secret"


def name(member: Member) -> str:
    return f"server.{member.sid}"


def login(member: Member, user: str, **options: Any) -> AbstractContextManager[KazooClient]:
    return client(member.address, auth_data=[("digest", f"{user}:{PASSWORD}")], **options)


def session_of(zk: KazooClient) -> str:
    return hex(zk.client_id[0])


@contextmanager
def flooding(read: Callable[[int], IAsyncResult]) -> Iterator[None]:
    """Keeps 20 reads in flight. None of them may fail."""
    stop, failures = threading.Event(), []

    def flood() -> None:
        try:
            while not stop.is_set():
                for answer in [read(number) for number in range(20)]:
                    answer.get()
        except Exception as error:
            failures.append(error)

    thread = threading.Thread(target=flood)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert not failures


class Scene:
    """As on three machines, member N has the address 127.0.0.N, and all have the same admin port.

    The relays of `relayed` members all have one address. So the commands get `--members` instead of `--config`."""

    def __init__(self, ensemble: Ensemble, relayed: bool = False, token: bool = True) -> None:
        self.ensemble, self.members, self.port = ensemble, ensemble.members, free_port()
        self.folder = self.members[0].directory
        (self.folder / "token").write_text(f"{TOKEN}\n")
        for member in self.members:
            text = member.config.read_text()
            if not relayed:
                text = re.sub(r"server\.(\d)=127\.0\.0\.1", r"server.\1=127.0.0.\1", text)
            if member.impl == OURS:
                admin = [f"admin.serverAddress=127.0.0.{member.sid}", f"admin.serverPort={self.port}", "audit.enable=true"]
                text = text.replace("admin.enableServer=false", "\n".join(admin + [f"admin.actsTokenFile={self.folder / 'token'}"] * token))
            member.config.write_text(text)
        self.listed = ["--members", ",".join(map(self.admin, self.members))]
        self.target = [*self.listed, "--token-file", "token"] if relayed else ["--config", "zoo.cfg"]

    def start(self) -> "Scene":
        self.ensemble.start()
        return self

    def end(self) -> None:
        for member in self.members:
            member.kill()

    def admin(self, member: Member) -> str:
        return f"127.0.0.{member.sid}:{self.port}"

    def followers(self) -> list[Member]:
        leader = self.ensemble.leader()
        return [member for member in self.members if member is not leader]

    def settle(self) -> None:
        """Any member may answer a command, so all must have the last write."""
        for member in self.members:
            with client(member.address) as zk:
                zk.sync("/")

    def run(self, command: str, *arguments: str, target: list[str] | None = None, code: int = 0) -> subprocess.CompletedProcess[str]:
        """Runs a command in the directory of member 1."""
        words = [command, *(self.target if target is None else target), *arguments]
        done = subprocess.run([server_binary(), *words], cwd=self.folder, capture_output=True, text=True, timeout=120)
        if "json" not in arguments:
            print(f"\n$ zk-server {shlex.join(words)}\n{done.stdout}{done.stderr}", end="")
        assert done.returncode == code, done
        return done

    def text(self, command: str, *arguments: str, **options: Any) -> str:
        return self.run(command, *arguments, **options).stdout

    def json(self, command: str, *arguments: str, **options: Any) -> Any:
        return json.loads(self.text(command, *arguments, "-o", "json", **options))

    def error(self, command: str, *arguments: str, code: int = 1, **options: Any) -> str:
        done = self.run(command, *arguments, code=code, **options)
        assert done.stdout == ""
        return done.stderr

    def paste(self, output: str, code: int = 0) -> str:
        """Runs a command of the manual, or the one that the last line of `output` proposes."""
        program, command, *arguments = shlex.split(output.splitlines()[-1])
        assert program == "zk-server"
        return self.text(command, *arguments, target=[], code=code)

    def get(self, member: Member, path: str) -> str:
        with urlopen(f"http://{self.admin(member)}{path}", timeout=30) as answer:
            return str(answer.read().decode())

    def post(self, member: Member, path: str, body: object, authorization: str | None = f"Bearer {TOKEN}", method: str = "POST") -> tuple[int, Any]:
        """The status and the body of an answer of the admin port."""
        headers = {"Content-Type": "application/json"} | ({"Authorization": authorization} if authorization else {})
        try:
            with urlopen(Request(f"http://{self.admin(member)}{path}", json.dumps(body).encode(), headers, method=method), timeout=30) as answer:
                return answer.status, json.load(answer)
        except HTTPError as refusal:
            return refusal.code, json.load(refusal)

    def give_chroot(self, user: str, path: str | None = None, **more: object) -> None:
        """Does what the operator does for a ZkNode. The path is `/USER` by default."""
        status, answer = self.post(self.ensemble.leader(), "/operator/chroot", chroot_request(path or f"/{user}", f"{user}:{PASSWORD}", **more))
        assert status == 200, answer

    def log(self, part: str) -> list[str]:
        """The lines of all members that contain `part`."""
        return [line for member in self.members for line in member.log.read_text().splitlines() if part in line]

    def has_expired(self, session: str) -> bool:
        return bool(self.log(f"session expired session={session}"))
