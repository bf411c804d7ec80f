"""What examples/production.yaml needs on a cluster."""

import contextlib
from collections.abc import Iterator

from .aliases import Json
from .kubernetes import Namespace, host_address, kubectl, secret
from .places import REPO
from .s3 import KEYS

EXAMPLES = REPO / "examples"
ZONE = "topology.kubernetes.io/zone"


@contextlib.contextmanager
def zones_and_fast_disks(namespace: Namespace) -> Iterator[None]:
    """Each node is a zone, and the storage class `fast` exists. Skips the test on a cluster that is not the project's own."""
    host_address()
    fast = {"provisioner": "zkensemble.dev/node", "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": True}
    namespace.apply({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "fast"}, **fast})
    for node in namespace.list("nodes"):
        kubectl("label", "--overwrite", "node", node, f"{ZONE}={node}")
    try:
        yield
    finally:
        kubectl("label", "nodes", "--all", f"{ZONE}-")
        kubectl("delete", "storageclass", "fast")


def bucket_secret() -> Json:
    """The Secret that the head of the example names."""
    return secret("s3", {"ACCESS_KEY_ID": KEYS["accessKeyId"], "SECRET_ACCESS_KEY": KEYS["secretAccessKey"], "REGION": "us-east-1"})
