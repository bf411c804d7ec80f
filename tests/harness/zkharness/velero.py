"""The real Velero, and its treatment of objects for the tests that decide what returns when."""

import json
import os
import subprocess
from typing import Self

from . import tools
from .aliases import Json
from .kubernetes import CLUSTER, Namespace, kubectl
from .s3 import BUCKET, KEYS, S3

OWNED = "statefulset,service,configmap,secret,serviceaccount,pdb"


def as_restored(item: Json) -> Json:
    """Velero keeps only these parts of the metadata, no status, and no address of a Service."""
    metadata = {key: value for key, value in item["metadata"].items() if key in ("name", "labels", "annotations")}
    if item["kind"] == "Service" and item["spec"]["clusterIP"] != "None":
        item = item | {"spec": {key: value for key, value in item["spec"].items() if not key.startswith("clusterIP")}}
    return {key: value for key, value in item.items() if key != "status"} | {"metadata": metadata}


def saved_objects(namespace: Namespace) -> list[Json]:
    """The objects that the operator has made."""
    found = namespace.kubectl("get", OWNED, "-l", "app.kubernetes.io/name=zkensemble", "-o", "json")
    return [as_restored(item) for item in json.loads(found)["items"]]


def restore_objects(namespace: Namespace, items: list[Json]) -> None:
    objects = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    namespace.kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=velero", "-f", "-", stdin=objects)


class Velero:
    """Its server and its node agents run in `namespace`. A backup has the files of all volumes."""

    def __init__(self, namespace: Namespace, s3: S3) -> None:
        self.namespace, self.s3 = namespace, s3

    def __enter__(self) -> Self:
        subprocess.run([CLUSTER, "load-image", *tools.velero().parent.glob("*.tar")], check=True, timeout=300)
        keys = self.s3.folder / "keys"
        keys.write_text(f"[default]\naws_access_key_id={KEYS['accessKeyId']}\naws_secret_access_key={KEYS['secretAccessKey']}\n")

        programs = ["--image=localhost/velero:1", "--plugins=localhost/velero-plugin:1", "--use-node-agent"]
        location = f"--backup-location-config=region=us-east-1,s3ForcePathStyle=true,s3Url={self.s3.url}"
        storage = ["--provider=aws", f"--bucket={BUCKET}", f"--secret-file={keys}", location]
        volumes = ["--default-volumes-to-fs-backup", "--use-volume-snapshots=false"]
        self._run("install", *programs, *storage, *volumes, "--wait")

        # A DaemonSet must tolerate the taint of the nodes by itself.
        self.namespace.kubectl("patch", "daemonset/node-agent", "-p", json.dumps({"spec": {"template": {"spec": {"tolerations": [{"operator": "Exists"}]}}}}))
        self.namespace.kubectl("rollout", "status", "daemonset/node-agent", "--timeout=50s")
        self.namespace.kubectl("wait", "backupstoragelocation/default", "--for=jsonpath={.status.phase}=Available", "--timeout=50s")
        return self

    def __exit__(self, *_: object) -> None:
        """The server removes the finalizers of its objects, so it must outlive them."""
        self.namespace.kubectl("delete", "restores.velero.io", "--all")
        kubectl("delete", "clusterrolebinding", "--selector=component=velero")

    def back_up(self, name: str, source: Namespace) -> None:
        self._complete("backup", name, f"--include-namespaces={source.name}")

    def restore(self, name: str, backup: str, *options: str) -> None:
        self._complete("restore", name, f"--from-backup={backup}", *options)

    def _complete(self, kind: str, name: str, *options: str) -> None:
        self._run(kind, "create", name, *options, "--wait")
        phase = self.namespace.get(f"{kind}s.velero.io", name)["status"]["phase"]
        assert phase == "Completed", self._run(kind, "describe", name, "--details")

    def _run(self, *arguments: str) -> str:
        command = [tools.velero(), "--kubeconfig", os.environ["E2E_KUBECONFIG"], "--namespace", self.namespace.name, *arguments]
        return subprocess.check_output(list(map(str, command)), text=True, timeout=400)
