"""A sample of a cluster: the objects of one namespace, and the files on its volumes. tests/samples/README.md lists the samples."""

import json
from base64 import b64decode, b64encode
from pathlib import Path

from .aliases import Json
from .kubernetes import POLL_S, Namespace, kubectl, machine
from .places import SAMPLES
from .servers import wait_until
from .volumes import locate

# In the order of their creation: an object names only the uids of earlier ones, and pods start last.
KINDS = ("zkensemble", "zknode", "pvc", "secret", "configmap", "serviceaccount", "service", "pdb", "deployment", "statefulset")
SELECTED_NODE = "volume.kubernetes.io/selected-node"


def folder_of(commit: str) -> Path:
    return SAMPLES / "cluster" / commit


def namespace_of(commit: str) -> Namespace:
    """The name of the namespace is in the addresses of the members and in the id of the ensemble, so it is the same in each run."""
    return Namespace(f"sample-{commit}", is_unique=False)


def is_of_the_platform(item: Json) -> bool:
    """Kubernetes creates it in each namespace, or Helm for the operator."""
    name: str = item["metadata"]["name"]
    return name in ("default", "kube-root-ca.crt") or "zk-operator" in name


def save_objects(namespace: Namespace, commit: str) -> None:
    # The first operator has no ZkNode.
    kinds = [kind for kind in KINDS if kind != "zknode" or "zknodes" in kubectl("get", "crd", "-o", "name")]
    items = [item for kind in kinds for item in namespace.list(kind, "--show-managed-fields").values() if not is_of_the_platform(item)]

    folder_of(commit).mkdir(parents=True, exist_ok=True)
    (folder_of(commit) / "objects.jsonl").write_text("".join(json.dumps(item, separators=(",", ":")) + "\n" for item in items))


def save_volumes(namespace: Namespace, commit: str) -> None:
    for name, claim in namespace.list("pvc").items():
        if claim["status"]["phase"] == "Bound":
            node, root = locate(namespace, name)
            archive = machine("exec", node, "bash", "-eo", "pipefail", "-c", f"tar -C {root}/data --format=pax --numeric-owner -cz . | base64")
            (folder_of(commit) / f"{name}.tar.gz").write_bytes(b64decode(archive))


def objects_of(commit: str) -> list[Json]:
    return [json.loads(line) for line in (folder_of(commit) / "objects.jsonl").read_text().splitlines()]


def as_new(item: Json) -> Json:
    """Without what the cluster has assigned to it."""
    metadata = {key: value for key, value in item["metadata"].items() if key in ("name", "labels", "annotations", "finalizers")}
    new = {key: value for key, value in item.items() if key != "status"} | {"metadata": metadata}
    if item["kind"] == "Service" and item["spec"]["clusterIP"] != "None":
        new["spec"] = {key: value for key, value in item["spec"].items() if not key.startswith("clusterIP")}
    if item["kind"] == "PersistentVolumeClaim":
        new["spec"] = {key: value for key, value in item["spec"].items() if key != "volumeName"}
        metadata["annotations"] = {key: value for key, value in metadata.get("annotations", {}).items() if "kubernetes.io/" not in key}
    return new


def fill_volume(namespace: Namespace, claim: Json, archive: Path) -> None:
    """Provisions the volume of a PVC on the node with the recorded number, and puts the files on it."""
    name, number = claim["metadata"]["name"], claim["metadata"]["annotations"][SELECTED_NODE].rpartition("-")[2]
    [node] = [node for node in kubectl("get", "nodes", "-o", "jsonpath={.items[*].metadata.name}").split() if node.endswith(f"-{number}")]
    namespace.kubectl("annotate", "pvc", name, f"{SELECTED_NODE}={node}")
    wait_until(lambda: namespace.get("pvc", name)["status"]["phase"] == "Bound", 60, f"{name} has a volume", pause_s=POLL_S)

    _, root = locate(namespace, name)
    machine("exec", node, "sh", "-ec", f'echo "$0" | base64 -d | tar -C {root}/data --numeric-owner -xz', b64encode(archive.read_bytes()).decode())


def restore(namespace: Namespace, commit: str) -> None:
    """Creates the objects with their owners, their managers of fields and the status of the resources. No operator may run meanwhile."""
    items, uids = objects_of(commit), dict[str, str]()

    def with_new_uids(value: object) -> str:
        text = json.dumps(value)
        for old, new in uids.items():
            text = text.replace(old, new)
        return text

    for item in items:
        created = namespace.kubectl("create", "-f", "-", "-o", "jsonpath={.metadata.uid}", stdin=with_new_uids(as_new(item)))
        uids[item["metadata"]["uid"]] = created
        archive = folder_of(commit) / f"{item['metadata']['name']}.tar.gz"
        if item["kind"] == "PersistentVolumeClaim" and archive.exists():
            fill_volume(namespace, item, archive)

    for item in items:
        target = f"{item['kind']}/{item['metadata']['name']}"
        if item["kind"] in ("ZkEnsemble", "ZkNode"):
            # The new object begins at generation 1.
            status = json.loads(with_new_uids(item["status"]))
            for part in (status, *status["conditions"]):
                part["observedGeneration"] = 1
            namespace.kubectl("patch", target, "--subresource=status", "--type=merge", "-p", json.dumps({"status": status}))

        # A server-side apply removes only the fields that its own manager has set.
        metadata = {key: item["metadata"].get(key) for key in ("ownerReferences", "managedFields")}
        namespace.kubectl("patch", target, "--type=merge", "-p", with_new_uids({"metadata": metadata}))
