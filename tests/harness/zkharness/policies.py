"""kube-router's enforcer of network policies on the nodes of the test cluster."""

import contextlib
import os
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from .aliases import Json
from .kubernetes import Namespace, host_address, machine
from .places import REPO
from .resources import ZkEnsemble
from .servers import wait_until

MEMBER_PORTS = (2181, 2888, 3888, 8080)
PID = "/run/enforcer.pid"
START = f'"$@" >/var/log/enforcer.log 2>&1 & echo $! >{PID}'
# The rules outlive the process. Its last sync must end before they go.
STOP = f"kill $(cat {PID}); sleep 1; iptables --flush; iptables --delete-chain; ipset destroy || true"


def this_machine() -> dict[str, object]:
    """A peer of a policy, for clients in tests. Through a Service, their connections come from the control plane."""
    return {"ipBlock": {"cidr": f"{host_address().rpartition('.')[0]}.0/28"}}


def _enforces(node: str) -> bool:
    return "KUBE-ROUTER-FORWARD" in machine("exec", node, "iptables", "--list-rules")


@contextlib.contextmanager
def enforced(namespace: Namespace) -> Iterator[None]:
    """Skips the test on a cluster that is not the project's own."""
    services = f"{host_address().rsplit('.', 2)[0]}.128.0/17"
    enforcer = Path(subprocess.check_output([REPO / "tests/harness/cluster/kube-router/build.sh"], text=True).strip()) / "enforcer"
    with contextlib.ExitStack() as stack:
        for node in namespace.list("nodes"):
            machine("exec", node, "setsid", "sh", "-c", START, "sh", str(enforcer), os.environ["E2E_KUBECONFIG"], node, services)
            stack.callback(machine, "exec", node, "sh", "-ec", STOP)
            wait_until(partial(_enforces, node), 60, f"{node} enforces policies", pause_s=0.5)
        yield


def in_network(pod: Json, *command: str) -> str:
    """Runs a program of the node in the network of this pod, so that the images need no tools."""
    container = pod["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]
    script = f'nsenter -n -t "$(cat /run/containerd/*.task/k8s.io/{container}/init.pid)" "$0" "$@"'
    return machine("exec", pod["spec"]["nodeName"], "sh", "-ec", script, *command)


def connects(pod: Json, address: str, port: int) -> bool:
    """Whether a connection from the network of this pod is accepted."""
    connect = f"import socket; s = socket.socket(); s.settimeout(3); print(s.connect_ex(({address!r}, {port})))"
    return in_network(pod, "python3", "-c", connect).strip() == "0"


@contextlib.contextmanager
def visitor(zoo: ZkEnsemble, name: str) -> Iterator[Json]:
    """An idle pod in a namespace of its own."""
    namespace = Namespace(name)
    try:
        yield idle_pod(zoo, namespace)
    finally:
        namespace.delete()


def idle_pod(zoo: ZkEnsemble, namespace: Namespace) -> Json:
    """A pod that only lends its network. It has the image of the members, which every node has."""
    image = next(iter(zoo.pods().values()))["spec"]["containers"][0]["image"]
    spec = {"containers": [{"name": "idle", "image": image, "command": ["sleep", "3600"]}], "terminationGracePeriodSeconds": 0}
    namespace.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "idle", "labels": {"app": "idle"}}, "spec": spec})
    return namespace.wait_ready(1, "-l", "app=idle")["idle"]


def wait_reach(pod: Json, zoo: ZkEnsemble, expected: set[int]) -> None:
    """Waits until the pod reaches exactly these ports of the leader, which listens on all of them. An enforcer follows a policy with a delay."""
    address = zoo.pods()[zoo.leader()]["status"]["podIP"]

    def reached() -> set[int]:
        return {port for port in MEMBER_PORTS if connects(pod, address, port)}

    try:
        wait_until(lambda: reached() == expected, 45, f"a pod of {pod['metadata']['namespace']} reaches {sorted(expected)}", pause_s=0.5)
    except AssertionError as error:
        raise AssertionError(f"{error}; it reaches {sorted(reached())}") from None


def http_status(pod: Json, url: str) -> int:
    """The status of the answer that this pod gets."""
    get = f"import http.client as h, urllib.parse as p; u = p.urlsplit({url!r}); c = h.HTTPConnection(u.netloc, timeout=10); c.request('GET', u.path)"
    return int(in_network(pod, "python3", "-c", f"{get}; print(c.getresponse().status)"))
