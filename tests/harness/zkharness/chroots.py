"""ZkNode resources."""

import json
from base64 import b64decode

from .servers import wait_until

READY = "has the connection string"


def expect(namespace, part, name="clickhouse", **changes):
    """Changes the spec, and waits for a message about that generation."""
    namespace.kubectl("patch", "zknode", name, "--type=merge", "-p", json.dumps({"spec": changes}))

    def says():
        node = namespace.get("zknode", name)
        return any(part in c["message"] and c["observedGeneration"] == node["metadata"]["generation"] for c in node.get("status", {}).get("conditions", []))

    wait_until(says, 90, part, pause_s=0.3)


def node(name, path, **more):
    spec = {"ensemble": "zoo", "path": path, "reclaimPolicy": "Delete", **more}
    return {"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkNode", "metadata": {"name": name}, "spec": spec}


def credentials(namespace, name="clickhouse"):
    data = namespace.get("secret", f"{name}-zookeeper")["data"]
    return ":".join(b64decode(data[key]).decode() for key in ("username", "password"))
