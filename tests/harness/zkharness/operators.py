"""`zk-operator run` as a process beside the cluster, for the ensembles of one namespace or of all. It has the chart's role."""

import itertools
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Self
from urllib.request import Request, urlopen

import pytest

from . import roles
from .kubernetes import Namespace, user_environment
from .places import REPO
from .ports import free_port
from .servers import STOP_TIMEOUT_S, server_binary, wait_until

CRD = REPO / "crds"
# A mark for tests whose `operator` must watch nodes. Only one for the whole cluster does.
WATCHES_NODES = pytest.mark.parametrize("operator", [{"everywhere": True}], indirect=True, ids=["all-namespaces"])
# A mark for tests whose `operator` must read PersistentVolumes, and must not move the lead off a cordoned node before a drain does.
READS_VOLUMES = pytest.mark.parametrize("operator", [{"has_cluster_role": True}], indirect=True, ids=["cluster-role"])


# The operator logs these for each request that its role does not allow.
LACKS_PERMISSION = "the operator's role lacks a permission"
LACKS_OPTIONAL_PERMISSION = "the operator's role lacks an optional permission"


def forwarded_page(namespace: Namespace, target: str) -> str:
    """The status page of an installed operator, which answers only a port-forward."""
    command = ["kubectl", "port-forward", "-n", namespace.name, target, ":8080"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=os.environ | user_environment()) as forward:
        try:
            assert forward.stdout
            (address,) = re.findall(r"127\.0\.0\.1:\d+", forward.stdout.readline())
            with urlopen(f"http://{address}/", timeout=30) as page:
                return str(page.read().decode())
        finally:
            forward.kill()


class Operator:
    """A request that the role refuses fails the test when the operator ends, unless the test sets `expects_refusals`."""

    def __init__(self, namespace: Namespace, log: str | Path, *arguments: str, everywhere: bool = False, has_cluster_role: bool = False) -> None:
        self.namespace = namespace
        self.log = log
        self.arguments = arguments if everywhere else ("--namespace", namespace.name, *arguments)
        self.port = free_port()
        self.process: subprocess.Popen[bytes] | None = None
        self.expects_refusals = False
        watched = [value for flag, value in itertools.pairwise(self.arguments) if flag == "--namespace"]
        self.role_namespaces = [] if has_cluster_role else watched
        roles.grant(namespace, self.role_namespaces, authenticates="--admin-authentication" in arguments)

    def start(self) -> Self:
        """Starts the process and waits until it is ready."""
        binary = Path(server_binary()).with_name("zk-operator")
        command: list[str | Path] = [binary, "run", "--lease-namespace", self.namespace.name, *self.arguments]
        kubeconfig = roles.write_kubeconfig(self.namespace, Path(self.log).with_suffix(".kubeconfig"))
        environment = dict(os.environ, KUBECONFIG=str(kubeconfig))
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([*command, "--admin-address", f"127.0.0.1:{self.port}"], stdout=log, stderr=log, env=environment)
        try:
            wait_until(self.is_ready, 60, "the operator is ready", pause_s=0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.log_tail()}") from None
        return self

    def is_ready(self) -> bool:
        assert self.process, "the operator was never started"
        assert self.process.poll() is None, f"the operator ended with {self.process.returncode}:\n{self.log_tail()}"
        try:
            return self.get("/ready") is not None
        except OSError:
            return False

    def get(self, path: str, **headers: str) -> str:
        """The answer of its admin port, such as /metrics."""
        with urlopen(Request(f"http://127.0.0.1:{self.port}{path}", headers=headers), timeout=5) as response:
            body: bytes = response.read()
        return body.decode()

    def log_tail(self, lines: int = 60) -> str:
        return "\n".join(Path(self.log).read_text(errors="replace").splitlines()[-lines:])

    def stop(self) -> int:
        """SIGTERM, and wait until it is gone; returns the exit code."""
        return self._end(signal.SIGTERM)

    def kill(self) -> int:
        return self._end(signal.SIGKILL)

    @contextmanager
    def down(self, ended_by: signal.Signals = signal.SIGTERM) -> Iterator[None]:
        """The operator does not run during the block."""
        self._end(ended_by)
        yield
        self.start()

    def _end(self, number: int) -> int:
        assert self.process, "the operator was never started"
        if self.process.poll() is None:
            self.process.send_signal(number)
        try:
            code = self.process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            raise

        assert self.expects_refusals or not self.refusals(), "\n".join(self.refusals())
        return code

    def refusals(self) -> list[str]:
        """The lines of the log about requests that the role should allow. Only a ClusterRole can grant all optional permissions."""
        signs = [LACKS_PERMISSION] if self.role_namespaces else [LACKS_PERMISSION, LACKS_OPTIONAL_PERMISSION]
        return [line for line in Path(self.log).read_text(errors="replace").splitlines() if any(sign in line for sign in signs)]
