"""Kubernetes as tests use it: kubectl with a limit on every call, a namespace for each test, and what to look at when one fails.

The cluster is the one that E2E_KUBECONFIG names; tests/kubernetes/conftest.py sets it.
"""

import builtins
import contextlib
import functools
import json
import os
import re
import shlex
import subprocess
import tempfile
import uuid
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TypedDict, Unpack
from urllib.parse import urlsplit

import pytest

from .aliases import Json
from .places import REPO
from .ports import free_port
from .servers import server_binary, wait_until

CLUSTER = REPO / "tests/harness/cluster/cluster.py"
CALL_TIMEOUT_S = 60
# Each call of kubectl takes a tenth of a second of CPU time.
POLL_S = 1.0
# Names of namespaces have at most 63 characters; a part tells runs apart.
NAME_MAX = 50
LOG_LINES = 60


class CallOptions(TypedDict, total=False):
    """The keywords of `kubectl`."""

    stdin: str | None
    timeout_s: float


@functools.cache
def behind_proxy(kubeconfig: str) -> dict[str, str]:
    """The variables of a company's machine. They exempt the cluster, and the port of the proxy is closed."""
    server = kubectl("--kubeconfig", kubeconfig, "config", "view", "--minify", "--output=jsonpath={.clusters[0].cluster.server}")
    return {"HTTPS_PROXY": f"http://127.0.0.1:{free_port()}", "NO_PROXY": urlsplit(server).hostname or ""}


def user_environment() -> dict[str, str]:
    """The variables of a user's shell, in which kubectl finds the plugin."""
    config = os.environ["E2E_KUBECONFIG"]
    return {"PATH": f"{Path(server_binary()).parent}:{os.environ['PATH']}", "KUBECONFIG": config, **behind_proxy(config)}


def kubectl(*arguments: object, stdin: str | None = None, timeout_s: float = CALL_TIMEOUT_S) -> str:
    """Runs kubectl and returns what it printed; an error tells what it said."""
    config = os.environ.get("E2E_KUBECONFIG")
    assert config, "no cluster: run this by `tests/harness/cluster/cluster.py run`, or name one by E2E_KUBECONFIG"
    command = ["kubectl", "--kubeconfig", config, *map(str, arguments)]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=timeout_s)
    assert done.returncode == 0, f"kubectl {' '.join(command[3:])}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def host_address() -> str:
    """The address at which pods reach this machine; skips the test where the cluster is not the project's own."""
    own = subprocess.run([CLUSTER, "kubeconfig"], check=True, capture_output=True, text=True).stdout.strip()
    if own != os.environ["E2E_KUBECONFIG"]:
        pytest.skip("this test needs the project's own cluster")
    return f"10.{200 + int(os.environ.get('E2E_INDEX', '0'))}.0.1"


@functools.cache
def dns_address() -> str:
    """The control plane answers names."""
    return f"{host_address().rpartition('.')[0]}.10"


def secret(name: str, values: Mapping[str, str]) -> Json:
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": values}


def machine(command: str, node: str, *arguments: str) -> str:
    """Does something to the machine of a node (see `cluster.py --help`); skips the test where the cluster is not the project's own."""
    host_address()
    done = subprocess.run([CLUSTER, command, node.rpartition("-")[2], *arguments], capture_output=True, text=True, timeout=CALL_TIMEOUT_S)
    assert done.returncode == 0, f"{command} {node}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


@contextlib.contextmanager
def nodes_lost(*nodes: str, by: str = "power-off") -> Iterator[None]:
    """After the block, the nodes are back and ready. `by` is a command of `cluster.py`."""
    for node in nodes:
        machine(by, node)
    try:
        yield
    finally:
        for node in nodes:
            machine("power-on" if by == "power-off" else "plug-in", node)
        for node in nodes:
            wait_until(functools.partial(node_is_ready, node), 120, f"{node} is back", pause_s=POLL_S)


def node_is_ready(name: str) -> bool:
    return kubectl("get", "node", name, "--ignore-not-found", "-o", 'jsonpath={.status.conditions[?(@.type=="Ready")].status}') == "True"


class Namespace:
    """A namespace of one test, and all that is in it."""

    def __init__(self, test: str, is_unique: bool = True) -> None:
        words = re.sub(r"[^a-z0-9]+", "-", test.lower()).strip("-")
        self.name = f"{words[:NAME_MAX].rstrip('-')}-{uuid.uuid4().hex[:6]}" if is_unique else words
        kubectl("create", "namespace", self.name)

    def kubectl(self, *arguments: object, **options: Unpack[CallOptions]) -> str:
        return kubectl("--namespace", self.name, *arguments, **options)

    def zk(self, *arguments: object, code: int = 0, stdin: str | None = None, timeout_s: float = CALL_TIMEOUT_S) -> str:
        """`kubectl zk` as people run it; returns what it printed."""
        command = ["kubectl", "zk", *map(str, arguments), "--namespace", self.name]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=timeout_s, env=os.environ | user_environment())
        assert done.returncode == code, f"{' '.join(command)}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def type(self, line: str) -> str:
        """Runs a kubectl command of the manual here; returns what it printed."""
        program, *words = shlex.split(line)
        assert program == "kubectl"
        return self.zk(*words[1:]) if words[0] == "zk" else self.kubectl(*words)

    def apply(self, *objects: Json) -> None:
        """Applies objects, given as dictionaries."""
        self.kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def get(self, kind: str, name: str) -> Json:
        found: Json = json.loads(self.kubectl("get", kind, name, "-o", "json"))
        return found

    def list(self, kind: str, *arguments: object) -> dict[str, Json]:
        """Objects of a kind by name; `arguments` may select some."""
        return {item["metadata"]["name"]: item for item in json.loads(self.kubectl("get", kind, "-o", "json", *arguments))["items"]}

    def delete_pods(self, *selection: str) -> None:
        """The wait of kubectl can outlast pods that come back under their names."""
        before = self.uids("pods")
        deleted = self.kubectl("delete", "pod", *selection, "--wait=false", "-o", "name").split()
        old = {before[name.removeprefix("pod/")] for name in deleted}
        wait_until(lambda: old.isdisjoint(self.uids("pods").values()), 120, "the old pods are gone", pause_s=POLL_S)

    def uids(self, kind: str) -> dict[str, str]:
        return {name: item["metadata"]["uid"] for name, item in self.list(kind).items()}

    def wait_ready(self, count: int, *selector: str, timeout_s: float = 120) -> dict[str, Json]:
        """Waits until there are `count` pods, all ready and none about to end; returns them by name."""

        def ready() -> dict[str, Json] | None:
            pods = self.list("pods", *selector)
            return pods if len(pods) == count and all(is_ready(pod) for pod in pods.values()) else None

        return wait_until(ready, timeout_s, f"{count} ready pods", pause_s=POLL_S)

    def service_address(self, name: str) -> str:
        """HOST:PORT of a service, as clients outside of the cluster reach it."""
        spec = self.get("service", name)["spec"]
        return f"{spec['clusterIP']}:{spec['ports'][0]['port']}"

    def reasons(self, name: str) -> builtins.list[str]:
        """The reasons of the events about an object."""
        events = self.list("events", "--field-selector", f"involvedObject.name={name}")
        return [event["reason"] for event in events.values()]

    @contextlib.contextmanager
    def last_words(self, pod: str) -> Iterator[builtins.list[str]]:
        """Follows a pod's log while the caller ends it; the list then has its lines."""
        lines: list[str] = []
        with tempfile.TemporaryFile("w+") as log:
            follower = subprocess.Popen(["kubectl", "--kubeconfig", os.environ["E2E_KUBECONFIG"], "--namespace", self.name, "logs", "--follow", pod], stdout=log)
            try:
                yield lines
                follower.wait(CALL_TIMEOUT_S)
            finally:
                follower.kill()
                follower.wait()
            log.seek(0)
            lines += log.read().splitlines()

    def evidence(self) -> str:
        """The state of the namespace, for the report of a failed test."""
        parts = [["get", "all,pvc", "-o", "wide"], ["get", "events", "--sort-by=.lastTimestamp"]]
        parts += [["logs", pod, "--all-containers", f"--tail={LOG_LINES}", "--prefix"] for pod in self.list("pods")]
        return "\n\n".join(f"$ kubectl {' '.join(part)}\n{self._try(*part)}" for part in parts)

    def _try(self, *arguments: object) -> str:
        try:
            return self.kubectl(*arguments)
        except (AssertionError, subprocess.TimeoutExpired) as error:
            return str(error)

    def delete(self) -> None:
        """Without waiting for the pods in it to end."""
        kubectl("delete", "namespace", self.name, "--wait=false", "--ignore-not-found")


def is_ready(pod: Json) -> bool:
    conditions = {c["type"]: c["status"] for c in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]
