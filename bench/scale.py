#!/usr/bin/env python3
"""Measures the operator with many ensembles.

    scale.py [--ensembles N] [--idle SECONDS] [--changes N] [--pace SECONDS] [--stuck] [--before ZK-OPERATOR]

What: a real API server and its controllers, without nodes. A kubelet of this script's own says that pods run, and members of its own answer the
operator's questions as healthy ones do. Why not real members: thousands of them do not fit on a machine, and they are not what is measured.
Needs root, what `tests/harness/setup.sh newest` installs, and E2E_KUBERNETES=newest (docs/reference/benchmarks.md says why).
"""

import argparse
import base64
import http.client
import json
import math
import os
import queue
import re
import signal
import socket
import socketserver
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any
from urllib.parse import quote

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "tests/harness"))

from zkharness.places import REPO
from zkharness.ports import free_port
from zkharness.servers import memory_mib, server_binary

CLUSTER = REPO / "tests/harness/cluster/cluster.py"
VOTERS = 3
# Addresses of pods: all of them are local in the script's own network namespace.
PODS = "10.250.0.0/16"
MEMBER_PORT = 8080
# The first byte of a connection with TLS.
TLS_HANDSHAKE = b"\x16"
NODE = "simulated"
OPERATOR = "zk-operator"
ZKE = "/apis/zkensemble.dev/v1alpha1/namespaces/default/zkensembles"
WORKERS = 8
# An operator with at most this many requests in 30 s is idle.
QUIET_REQUESTS = 600
# A real answer, with as many digests as a member has after some thousand writes.
STATUS = json.loads((REPO / "common/member-api/tests/released.json").read_text())
STATUS["digests"] = [{"zxid": hex((1 << 32) + 128 * n), "digest": hex(n << 40), "version": 2} for n in range(1, 18)]
STATUS |= dict.fromkeys(("zxid_logged", "zxid_committed", "zxid_applied"), STATUS["digests"][-1]["zxid"]) | {"config": None}
# The ensemble whose pods never run.
STUCK = "stuck"


class Api:
    """Requests of one thread each over a connection of its own."""

    def __init__(self, kubeconfig: str) -> None:
        # The test cluster writes its kubeconfig as JSON.
        config = json.loads(Path(kubeconfig).read_text())
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        self.host = cluster["server"].removeprefix("https://")
        self.context = ssl.create_default_context(cafile=cluster["certificate-authority"])
        self.token = user["token"]
        self.own = threading.local()

    def connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection(self.host, context=self.context, timeout=60)

    def send(self, connection: http.client.HTTPSConnection, method: str, path: str, body: object = None, kind: str = "application/json") -> http.client.HTTPResponse:
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        return connection.getresponse()

    def call(self, method: str, path: str, body: object = None, kind: str = "application/json", allowed: Collection[int] = ()) -> str:
        """The answer. Codes in `allowed` are no errors."""
        # The API server closes a connection that is idle for 90 s.
        if not hasattr(self.own, "connection") or time.monotonic() - self.own.used > 30:
            self.own.connection = self.connect()
        self.own.used = time.monotonic()
        answer = self.send(self.own.connection, method, path, body, kind)
        text = answer.read().decode()
        if answer.status >= 400 and answer.status not in allowed:
            raise RuntimeError(f"{method} {path}: {answer.status} {text[:500]}")
        return text

    def watch(self, path: str) -> Iterator[Any]:
        """Every event from the beginning, and again when the watch ends."""
        while True:
            try:
                connection = self.connect()
                connection.timeout = None
                for line in self.send(connection, "GET", f"{path}?watch=true&timeoutSeconds=3600"):
                    yield json.loads(line)
            except (OSError, http.client.HTTPException) as error:
                print(f"watch: {error}", file=sys.stderr)
                time.sleep(0.5)


def address_of(pod: str) -> str:
    """The address of a pod, computed from the name of its ensemble and its ordinal."""
    number, ordinal = map(int, pod.removeprefix("zoo-").split("-"))
    return f"10.250.{number // 64}.{number % 64 * 4 + ordinal}"


def ensemble_at(address: str) -> str:
    """The name of the ensemble whose pod has this address."""
    high, low = map(int, address.split(".")[2:])
    return f"zoo-{high * 64 + low // 4}"


class Members(socketserver.ThreadingTCPServer):
    """Answers for every pod, at its address. The first voter leads until it is asked to resign."""

    allow_reuse_address, daemon_threads, request_queue_size = True, True, 1024

    def __init__(self, api: Api) -> None:
        super().__init__(("0.0.0.0", MEMBER_PORT), Member)  # noqa: S104 it needs every address of PODS
        self.api = api
        # The addresses of the members that the operator has allowed to repair themselves.
        self.healing: set[str] = set()
        self.leaders: dict[tuple[str, int], int] = {}
        self.boots: dict[str, str] = {}

    def finish_request(self, request: Any, client_address: Any) -> None:
        # The operator reads a member's status in plain text, and sends actions to the same port with TLS.
        if request.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE:
            request = self.tls_of(ensemble_at(request.getsockname()[0])).wrap_socket(request, server_side=True)
        with request:
            super().finish_request(request, client_address)

    def tls_of(self, ensemble: str) -> ssl.SSLContext:
        """Shows the certificate that the operator has issued for the members of `ensemble`."""
        files = json.loads(self.api.call("GET", f"/api/v1/namespaces/default/secrets/{ensemble}.tls-acts"))["data"]
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with tempfile.NamedTemporaryFile() as pem:
            Path(pem.name).write_bytes(b"\n".join(base64.b64decode(files[name]) for name in ("tls.key", "tls.crt")))
            context.load_cert_chain(pem.name)
        return context

    def handle_error(self, request: Any, client_address: Any) -> None:
        # The end of the operator resets its connections.
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)


class Member(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Members

    def do_GET(self) -> None:
        address = self.connection.getsockname()[0]
        ensemble, ordinal = address.rpartition(".")[0], int(address.rpartition(".")[2])
        group, own = (ensemble, ordinal // 4), ordinal % 4 + 1
        leader = self.server.leaders.get(group, 1)
        self.answer({
            **STATUS, "boot_id": self.server.boots.get(address, ""), "my_id": own, "role": "leader" if own == leader else "follower",
            "leader_id": leader, "synced_voters": STATUS["voters"] if own == leader else [], "heals_alone": address in self.server.healing,
        })  # fmt: skip

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])) or "{}")
        address = self.connection.getsockname()[0]
        group = (address.rpartition(".")[0], int(address.rpartition(".")[2]) // 4)
        if self.path == "/acts/resign":
            self.server.leaders[group] = body.get("successor") or 2
        elif self.path == "/acts/heal" and body["alone"]:
            self.server.healing.add(address)
        self.answer({})

    def answer(self, body: object) -> None:
        text = json.dumps(body).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_: Any) -> None:
        pass


class Kubelet:
    """Says that pods run as soon as they exist, and that they are gone as soon as they should stop."""

    def __init__(self, api: Api, members: Members) -> None:
        self.api, self.members = api, members
        self.work: queue.Queue[tuple[Callable[[str, str], None], str, str]] = queue.Queue()
        self.stopped: dict[str, float] = {}  # uid of a pod: when it was told to stop
        self.uids: dict[str, str] = {}
        threading.Thread(target=self.follow, daemon=True).start()
        for _ in range(WORKERS):
            threading.Thread(target=self.serve, daemon=True).start()

    def follow(self) -> None:
        for event in self.api.watch("/api/v1/namespaces/default/pods"):
            pod = event["object"]
            if event["type"] in ("ADDED", "MODIFIED") and not pod["metadata"]["name"].startswith(STUCK):
                name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
                if "deletionTimestamp" in pod["metadata"]:
                    if self.stopped.setdefault(uid, time.monotonic()) and pod["status"]["phase"] == "Running":
                        self.work.put((self.end, name, uid))
                elif self.uids.get(name) != uid:
                    self.uids[name] = uid
                    self.work.put((self.run, name, uid))

    def serve(self) -> None:
        while True:
            step, name, uid = self.work.get()
            try:
                step(name, uid)
            except (RuntimeError, OSError, http.client.HTTPException) as error:
                print(f"simulated kubelet: {name}: {error}", file=sys.stderr)

    def run(self, name: str, uid: str) -> None:
        path = f"/api/v1/namespaces/default/pods/{name}"
        target = {"apiVersion": "v1", "kind": "Node", "name": NODE}
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name, "uid": uid}, "target": target}
        self.api.call("POST", f"{path}/binding", binding, allowed=(404, 409))
        address, now = address_of(name), time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        self.members.boots[address] = uid
        conditions = [{"type": kind, "status": "True", "lastTransitionTime": now} for kind in ("PodScheduled", "Initialized", "ContainersReady", "Ready")]
        running: dict[str, Any] = {"name": "zookeeper", "image": "i", "imageID": "i", "ready": True, "started": True, "restartCount": 0}
        running["state"] = {"running": {"startedAt": now}}
        status: dict[str, Any] = {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "startTime": now, "conditions": conditions}
        status["containerStatuses"] = [running]
        self.api.call("PATCH", f"{path}/status", {"status": status}, "application/strategic-merge-patch+json", allowed=(404,))

    def end(self, name: str, uid: str) -> None:
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
        self.api.call("DELETE", f"/api/v1/namespaces/default/pods/{name}", options, allowed=(404, 409))


def node(api: Api) -> None:
    """A node that lives for as long as this process does."""
    api.call("POST", "/api/v1/nodes", {"metadata": {"name": NODE}, "spec": {"unschedulable": False}}, allowed=(409,))
    leases = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
    status = {"conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady"}]}

    def beat() -> None:
        while True:
            now = time.strftime("%Y-%m-%dT%H:%M:%S.000000Z", time.gmtime())
            spec = {"holderIdentity": NODE, "leaseDurationSeconds": 40, "renewTime": now}
            api.call("POST", leases, {"metadata": {"name": NODE}, "spec": spec}, allowed=(409,))
            api.call("PATCH", f"{leases}/{NODE}", {"spec": spec}, "application/merge-patch+json")
            api.call("PATCH", f"/api/v1/nodes/{NODE}/status", {"status": status}, "application/strategic-merge-patch+json")
            time.sleep(5)

    threading.Thread(target=beat, daemon=True).start()


def operators_kubeconfig(api: Api, admins: str, folder: Path) -> Path:
    """A user with the rights of the operator, whose requests the API server counts by themselves."""
    subprocess.run([CLUSTER, "kubectl", "apply", "-f", "-"], input=rbac(), text=True, check=True, stdout=subprocess.DEVNULL)
    subject = {"kind": "ServiceAccount", "name": OPERATOR, "namespace": "default"}
    api.call("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": OPERATOR}})
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": OPERATOR}
    api.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {"metadata": {"name": OPERATOR}, "roleRef": role, "subjects": [subject]})
    everything = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": True}
    account = {"kind": "ServiceAccount", "serviceAccount": {"name": OPERATOR, "namespace": "default"}}
    schema = {"matchingPrecedence": 100, "priorityLevelConfiguration": {"name": "workload-high"}}
    schema["rules"] = [{"subjects": [account], "resourceRules": [everything]}]
    api.call("POST", "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas", {"metadata": {"name": OPERATOR}, "spec": schema})
    request = {"spec": {"expirationSeconds": 36000}}
    token = json.loads(api.call("POST", f"/api/v1/namespaces/default/serviceaccounts/{OPERATOR}/token", request))["status"]["token"]
    config = json.loads(Path(admins).read_text())
    config["users"][0]["user"] = {"token": token}
    path = folder / "kubeconfig"
    path.write_text(json.dumps(config))
    return path


def rbac() -> str:
    head = f"apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRole\nmetadata: {{ name: {OPERATOR} }}\n"
    return head + (REPO / "charts/zk-operator/files/rbac.yaml").read_text()


def requests(api: Api) -> float:
    """How many the operator has sent. One that begins a watch counts once."""
    lines = api.call("GET", "/metrics").splitlines()
    mine = [line for line in lines if line.startswith("apiserver_flowcontrol_dispatched_requests_total{") and f'flow_schema="{OPERATOR}"' in line]
    return sum(float(line.rpartition(" ")[2]) for line in mine)


def waiting(api: Api) -> dict[str, str]:
    """What keeps ensembles from being ready, by their names."""
    found = {}
    for item in json.loads(api.call("GET", ZKE))["items"]:
        status = item.get("status", {})
        conditions = {c["type"]: c for c in status.get("conditions", [])}
        # An operator that repeats a refused step is not idle.
        if conditions.get("Ready", {}).get("status") != "True" or status.get("refusal"):
            found[item["metadata"]["name"]] = conditions.get("Progressing", {}).get("message", "no status")
    return found


def usage(pid: int) -> tuple[float, float]:
    """Processor seconds, and the most memory in MiB."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), memory_mib(pid, "VmHWM:")


def changes(api: Api, kubelet: Kubelet, ensembles: int, count: int, pace_s: float) -> list[float]:
    """Asks for restarts, one ensemble after the other; returns how long each had to wait for the first pod to be told to stop."""
    waits = []
    for number in range(0, ensembles, max(1, ensembles // count)):
        name = f"zoo-{number}"
        pods = {kubelet.uids[f"{name}-{ordinal}"] for ordinal in range(VOTERS)}
        patch = {"metadata": {"annotations": {"zkensemble.dev/restartedAt": str(time.time())}}}
        began = time.monotonic()
        api.call("PATCH", f"{ZKE}/{quote(name)}", patch, "application/merge-patch+json")
        while not (told := [kubelet.stopped[uid] for uid in pods if uid in kubelet.stopped]):
            if time.monotonic() - began > 60:
                raise RuntimeError(f"{name}: no member was restarted within 60 s")
            time.sleep(0.005)
        waits.append(min(told) - began)
        time.sleep(max(0, began + pace_s - time.monotonic()))
    return sorted(waits)


def create(api: Api, name: str) -> None:
    # With a version, a new operator restarts no member.
    spec = {"replicas": VOTERS, "version": "pinned", "rollout": {"settleSeconds": 2}, "podTemplate": {"schedulerName": NODE}}
    api.call("POST", ZKE, {"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "metadata": {"name": name}, "spec": spec})


def report_stuck(options: argparse.Namespace, api: Api) -> None:
    create(api, STUCK)
    for period in range(3):
        before = requests(api)
        time.sleep(options.idle)
        rate = (requests(api) - before) / options.idle
        print(f"an ensemble that cannot start, {period * options.idle} to {(period + 1) * options.idle} s old: {rate:.2f} requests/s", flush=True)


def measure(options: argparse.Namespace, folder: Path, kubeconfig: str) -> None:
    api = Api(kubeconfig)
    subprocess.run([CLUSTER, "kubectl", "apply", "--server-side", "-f", REPO / "crds/zkensembles.yaml"], check=True, stdout=subprocess.DEVNULL)
    members = Members(api)
    threading.Thread(target=members.serve_forever, daemon=True).start()
    node(api)
    kubelet = Kubelet(api, members)
    config = operators_kubeconfig(api, kubeconfig, folder)
    for number in range(0 if options.stuck else options.ensembles):
        create(api, f"zoo-{number}")
    for program in (*options.before, Path(server_binary()).with_name("zk-operator")):
        print(f"{program}:", flush=True)
        operate(program, options, folder, config, kubelet)


def operate(program: str | Path, options: argparse.Namespace, folder: Path, config: Path, kubelet: Kubelet) -> None:
    api = kubelet.api
    # A released operator exits if the busy API server delays its lease.
    lease = "--leader-elect=false" if options.before else "--lease-namespace=default"
    command = [program, "run", lease, "--admin-address", f"127.0.0.1:{free_port()}"]
    with open(folder / "operator.log", "wb") as log:
        operator = subprocess.Popen(command, env={**os.environ, "KUBECONFIG": str(config)}, stderr=log, stdout=log)
    try:
        if options.stuck:
            report_stuck(options, api)
        else:
            report(options, api, kubelet, operator)
        failed = Counter(re.findall(r"reconcile failed .* reason=(\w+)", (folder / "operator.log").read_text(errors="replace")))
        print(f"failed reconciles: {dict(failed) or 'none'}")
    except BaseException:
        print((folder / "operator.log").read_text(errors="replace")[-3000:], file=sys.stderr)
        raise
    finally:
        operator.send_signal(signal.SIGKILL)
        operator.wait()


def report(options: argparse.Namespace, api: Api, kubelet: Kubelet, operator: subprocess.Popen[bytes]) -> None:
    began = time.monotonic()
    while late := waiting(api):
        if operator.poll() is not None or time.monotonic() - began > options.deadline:
            name, why = late.popitem()
            raise RuntimeError(f"{len(late) + 1} of {options.ensembles} ensembles are not ready, such as {name}: {why}")
        time.sleep(10)
    print(f"{options.ensembles} ensembles of {VOTERS}: ready after {time.monotonic() - began:.0f} s", flush=True)
    # After its start, an operator waits for the lease and then applies the objects of each ensemble.
    before = -math.inf
    while (now := requests(api)) - before > QUIET_REQUESTS and time.monotonic() - began < options.deadline:
        before = now
        time.sleep(30)
    (cpu, _), before = usage(operator.pid), requests(api)
    time.sleep(options.idle)
    sent, (used, _) = requests(api) - before, usage(operator.pid)
    each = sent / options.idle / options.ensembles
    print(f"idle for {options.idle} s: {sent:.0f} requests, {each:.5f}/s for each ensemble; {(used - cpu) / options.idle:.1%} of a processor", flush=True)
    waits = changes(api, kubelet, options.ensembles, options.changes, options.pace)
    at = [waits[min(len(waits) - 1, int(len(waits) * share))] for share in (0.5, 0.99)]
    print(f"{len(waits)} changes: first step after {at[0] * 1000:.0f} ms (median), {at[1] * 1000:.0f} ms (p99), {waits[-1] * 1000:.0f} ms (slowest)")
    sent, cpu = requests(api) - before - sent, usage(operator.pid)[0] - used
    print(f"each rollout: {sent / len(waits):.0f} requests, and {cpu / len(waits):.2f} s of a processor with the idle work")
    print(f"most memory: {usage(operator.pid)[1]:.0f} MiB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--ensembles", type=int, default=1000)
    parser.add_argument("--idle", type=int, default=120, metavar="SECONDS", help="how long the idle operator is watched")
    parser.add_argument("--changes", type=int, default=200, help="how many ensembles are restarted")
    parser.add_argument("--pace", type=float, default=0, metavar="SECONDS", help="shortest time between two restart requests")
    parser.add_argument("--deadline", type=int, default=1800, metavar="SECONDS", help="for all ensembles to become ready")
    parser.add_argument("--stuck", action="store_true", help="measure one ensemble whose pods never run instead")
    parser.add_argument("--before", action="append", default=[], metavar="ZK-OPERATOR", help="first measure this build, on the same ensembles")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.isolated:
        # The routes and ports of the host stay as they are.
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv, "--isolated"])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "route", "add", "local", PODS, "dev", "lo"], check=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))
    subprocess.run([CLUSTER, "up", "--nodes", "0"], check=True)
    try:
        with tempfile.TemporaryDirectory() as folder:
            measure(options, Path(folder), subprocess.check_output([CLUSTER, "kubeconfig"], text=True).strip())
    finally:
        subprocess.run([CLUSTER, "down"], check=True)


if __name__ == "__main__":
    main()
