"""Times the commands of `kubectl zk` that answer at once, on the cluster of the tests. It needs root.

The other commands only write a request into the resource, and the operator sets their pace.
"""

import contextlib
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from unittest.mock import patch

from bench_commands import SIZES, Commands, Words, deleted_znode, incident_commands
from bench_parts import Bench
from bench_servers import LOAD, Other
from zkharness.agents import VOLUME
from zkharness.kubernetes import CLUSTER, Namespace, kubectl, user_environment
from zkharness.operators import CRD, Operator
from zkharness.resources import ZkEnsemble
from zkharness.servers import OURS

sys.path.insert(0, str(CLUSTER.parent))

from cluster import for_tests

STORAGE = "2Gi"


@contextlib.contextmanager
def forwarded(zoo: ZkEnsemble) -> Iterator[Other]:
    """The client port of the leader on this machine, because zk-load uses no other addresses."""
    with subprocess.Popen(["kubectl", "port-forward", "-n", zoo.namespace.name, zoo.leader(), ":2181"], stdout=subprocess.PIPE, text=True) as forward:
        try:
            (port,) = re.findall(r"127\.0\.0\.1:(\d+)", forward.stdout.readline() if forward.stdout else "")
            yield Other(forward.pid, int(port))
        finally:
            forward.kill()


def time_commands(commands: Commands, namespace: Namespace) -> None:
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": STORAGE}}}
    namespace.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": claim})
    zoo = ZkEnsemble(namespace, storage={"size": STORAGE}, config=None, backup=VOLUME).apply().wait_rolled_out().wait("BackupHealthy")
    with forwarded(zoo) as leader:
        LOAD.fill(leader, commands.znodes, multi=100)
        shared = incident_commands(*deleted_znode(leader.address))

    file = commands.folder / "output"
    own: dict[str, Words] = {
        "status": ["status"],
        "cli ls /": ["cli", "ls", "/"],
        "check": ["check", zoo.follower()],
        "aside": ["aside"],
        "report": ["report", "--file", file],
        "backup": ["backup"],
        "backups": ["backups"],
        "drill": ["drill"],
        "export": ["export", file],
        "pause": ["pause"],
        "resume": ["resume"],
    }
    commands.compare("kubectl get, for comparison", {OURS: ["kubectl", "get", "zke", zoo.name, "-n", namespace.name]})
    for name, (verb, *arguments) in (shared | own).items():
        commands.compare(f"kubectl zk {name}", {OURS: ["kubectl", "zk", verb, zoo.name, *arguments, "-n", namespace.name]}, lambda _: file.unlink(missing_ok=True))


def measure(bench: Bench, servers: list[str]) -> None:
    bench.builds.use(OURS)
    with for_tests() as cluster, patch.dict(os.environ, cluster):
        os.environ.update(user_environment())
        kubectl("apply", "--server-side", "--force-conflicts", "-f", CRD)
        for znodes in SIZES:
            namespace = Namespace("bench")
            operator = Operator(namespace, bench.root / "operator.log").start()
            try:
                time_commands(Commands(bench, servers, znodes), namespace)
            finally:
                operator.stop()
                namespace.delete()
