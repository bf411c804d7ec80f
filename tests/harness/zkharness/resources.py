"""A ZkEnsemble on Kubernetes, managed through kubectl."""

import json
import re
from base64 import b64decode
from pathlib import Path
from typing import Self, Unpack

from .aliases import Json
from .clients import client
from .kubernetes import POLL_S, CallOptions, Namespace, dns_address, machine
from .servers import member_facts, wait_until

# Small sizes and short times, so that tests end quickly.
SPEC = {
    "replicas": 3,
    "storage": {"size": "128Mi"},
    "config": {"tickTime": "500", "preAllocSize": "64"},
    "rollout": {"settleSeconds": 2, "drainSeconds": 20},
}
# With this, a member that was away gets a DIFF. A snapshot would remove the difference that the test has made.
LONG_MEMORY = {"commitLogCount": "1000000"}


def merged(base: Json, changes: Json) -> Json:
    """`base` with `changes`, which reach into nested fields; None removes one."""
    result = dict(base)
    for key, value in changes.items():
        if value is None:
            result.pop(key, None)
        elif isinstance(value, dict) and isinstance(result.get(key), dict):
            result[key] = merged(result[key], value)
        else:
            result[key] = value
    return result


def member_id(pod: str) -> int:
    """Id of the member that runs in the pod of this name."""
    return int(pod.rpartition("-")[2]) + (101 if "-observer-" in pod else 1)


class ZkEnsemble:
    def __init__(self, namespace: Namespace, name: str = "zoo", **spec: object) -> None:
        self.namespace = namespace
        self.name = name
        self.spec = merged(SPEC, spec)

    def apply(self, **changes: object) -> Self:
        """Applies the resource, with changes of its spec if there are any."""
        self.spec = merged(self.spec, changes)
        self.namespace.apply(self.manifest())
        return self

    def manifest(self) -> Json:
        return {"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkEnsemble", "metadata": {"name": self.name}, "spec": self.spec}

    def kubectl(self, verb: str, *arguments: object, **options: Unpack[CallOptions]) -> str:
        return self.namespace.kubectl(verb, "zke", self.name, *arguments, **options)

    def annotate(self, key: str, value: object) -> None:
        self.kubectl("annotate", "--overwrite", f"zkensemble.dev/{key}={value}")

    def get(self) -> Json:
        return self.namespace.get("zke", self.name)

    def status(self) -> Json:
        status: Json = self.get().get("status", {})
        return status

    def condition(self, kind: str) -> Json:
        found: list[Json] = [c for c in self.status().get("conditions", []) if c["type"] == kind]
        return found[0] if found else {"status": "absent", "reason": "", "message": ""}

    def wait(self, condition: str = "Ready", timeout_s: float = 180) -> Self:
        """Waits with `kubectl wait`."""
        self.kubectl("wait", f"--for=condition={condition}", f"--timeout={timeout_s}s", timeout_s=timeout_s + 10)
        return self

    def wait_rolled_out(self, timeout_s: float = 240) -> Self:
        """Waits until every member runs the present template and takes part."""

        def complete() -> object:
            resource = self.get()
            status = resource.get("status", {})
            ready = [c for c in status.get("conditions", []) if c["type"] == "Ready"]
            current = ready and ready[0]["observedGeneration"] == resource["metadata"]["generation"]
            return current and ready[0]["status"] == "True" and status["rollout"]["phase"] == "Complete"

        wait_until(complete, timeout_s, f"{self.name} is rolled out", pause_s=POLL_S)
        return self

    def wait_reason(self, condition: str, reason: str, timeout_s: float = 120) -> str:
        """Waits until a condition has this reason; returns its message."""
        found = wait_until(lambda: (lambda c: c if c["reason"] == reason else None)(self.condition(condition)), timeout_s, f"{condition}: {reason}", pause_s=POLL_S)
        message: str = found["message"]
        return message

    def wait_message(self, condition: str, part: str, timeout_s: float = 90) -> Self:
        """Waits until the message of a condition contains `part`."""
        try:
            wait_until(lambda: part in self.condition(condition)["message"], timeout_s, f"{condition}: {part}", pause_s=POLL_S)
        except AssertionError as error:
            raise AssertionError(f"{error}; it is {self.condition(condition)}") from None
        return self

    def digest(self) -> tuple[str, str]:
        """The last zxid of the leader, and its digest there."""
        last = member_facts(self.pods()[self.leader()]["status"]["podIP"], 8080)["digests"][-1]
        return last["zxid"], last["digest"]

    def pods(self) -> dict[str, Json]:
        return self.namespace.list("pods", "-l", f"app.kubernetes.io/instance={self.name},app.kubernetes.io/name=zkensemble")

    def leader(self) -> str:
        """Name of the pod whose member leads, if one does."""
        leader: str = self.status()["leader"]
        return leader

    def follower(self) -> str:
        """Name of a pod whose member does not lead."""
        leader = self.leader()
        return next(name for name in sorted(self.pods()) if name != leader)

    def address(self) -> str:
        return self.namespace.service_address(self.name)

    def member_addresses(self) -> str:
        """The names of all members, as a client lists them. Skips the test where this machine cannot resolve them."""
        dns_address()
        addresses: str = self.status()["connectionString"]
        return addresses

    def ca_file(self, folder: Path) -> str:
        """Saves the CA that the operator publishes now, and returns the name of the file."""
        file = folder / f"{self.name}-ca.crt"
        file.write_text(self.namespace.get("configmap", f"{self.name}.ca")["data"]["ca.crt"])
        return str(file)

    def administrator(self) -> list[tuple[str, str]]:
        """The `auth_data` of the administrator."""
        data = self.namespace.get("secret", f"{self.name}.admin-acts")["data"]
        return [("digest", ":".join(b64decode(data[key]).decode() for key in ("username", "password")))]

    def host(self, pod: str) -> str:
        return f"{pod}.{self.name}-headless.{self.namespace.name}.svc.cluster.local"

    def restarted(self) -> list[int]:
        """The members the operator restarted, in order."""
        events = self.namespace.list("events", "--field-selector", f"involvedObject.name={self.name}").values()
        notes = [(event["eventTime"], event["message"]) for event in events if event["reason"] == "MemberRestarting"]
        return [member_id(re.findall(r"^Restarting (\S+) ", note)[0]) for _, note in sorted(notes)]

    def restart_times(self) -> list[str]:
        """When the operator restarted members, in order."""
        events = self.namespace.list("events", "--field-selector", f"involvedObject.name={self.name}").values()
        return sorted(event["eventTime"] for event in events if event["reason"] == "MemberRestarting")

    def wait_restarted(self, count: int, timeout_s: float = 180) -> Self:
        """Waits until the operator has restarted `count` members, any of them again included, and all take part."""
        wait_until(lambda: len(self.restarted()) >= count, timeout_s, f"{count} restarts", pause_s=POLL_S)
        self.wait_rolled_out()
        assert len(self.restarted()) == count
        return self

    def kill(self, pod: str) -> None:
        """Sends SIGKILL to the member in `pod`."""
        found = self.pods()[pod]
        container = found["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]
        machine("exec", found["spec"]["nodeName"], "sh", "-ec", f"kill -9 $(cat /run/containerd/*.task/k8s.io/{container}/init.pid)")
        wait_until(lambda: self.pods()[pod]["status"]["containerStatuses"][0]["lastState"], 60, f"{pod} has ended", pause_s=POLL_S)

    def hand_over(self) -> None:
        """Another epoch begins."""
        before = self.status()["epoch"]
        self.namespace.kubectl("delete", "pod", self.leader())
        wait_until(lambda: (self.status().get("epoch") or 0) > before, 60, "a new epoch", pause_s=POLL_S)
        self.wait_rolled_out()

    def wait_resynced(self, pod: str, timeout_s: float = 150) -> None:
        """Waits until the member has the leader's data and takes part again."""

        def done() -> object:
            row = next(member for member in self.status()["members"] if member["name"] == pod)
            return row.get("resync") == "Done" and row["joined"] and self.condition("MembersConsistent")["status"] == "True"

        wait_until(done, timeout_s, f"{pod} has the leader's data", pause_s=POLL_S)
        self.wait_rolled_out()

    def served_by(self, pod: str, path: str) -> bytes | None:
        """Reads `path` from this member only."""
        address = self.pods()[pod]["status"]["podIP"]
        with client(f"{address}:2181") as zk:
            zk.sync("/")
            data: bytes | None = zk.get(path)[0]
            return data

    def versions(self) -> dict[tuple[str, str], str]:
        """The resource versions of all objects of the ensemble. Each write changes one."""
        kinds = "zke,statefulset,service,configmap,secret,serviceaccount,pdb,pvc,pod,event"
        items = json.loads(self.namespace.kubectl("get", kinds, "-o", "json"))["items"]
        return {(item["kind"], item["metadata"]["name"]): item["metadata"]["resourceVersion"] for item in items}

    def delete(self, timeout_s: float = 90) -> None:
        """Deletes the resource and waits until its pods are gone."""
        self.kubectl("delete")
        wait_until(lambda: not self.pods(), timeout_s, f"the pods of {self.name} are gone", pause_s=POLL_S)
