"""The volumes of members as the machines of their nodes hold them: looked at, filled and damaged from outside, as faults come."""

import contextlib
import inspect
from collections.abc import Callable, Iterator
from typing import Self

from .cgroups import ROOT
from .kubernetes import Namespace, kubectl, machine
from .servers import wait_until

# Where `tests/harness/cluster/provisioner.py` mounts them, and where a member keeps its data there.
VOLUMES = "/var/lib/volumes"
DATA = "data/data/version-2"
# For `spec.config` beside `corrupt_memory`. A member whose own check finds the damage first restarts, and does not diverge.
NO_CHECK_OF_MEMORY = {"selfCheck.intervalMs": "3600000"}


def rewrite(folder: str, first: int, last: int) -> None:
    """Runs on the machine of a node: takes the transactions with zxids from `first` to `last` out of the logs, as if they had never been written.

    Up to the end of their epoch nothing seems to be missing then: the next one follows whatever its predecessor ended with. All others
    keep their checksums. Snapshots that hold them go too, as long as an older one is there.
    """
    import struct
    from pathlib import Path

    dropped = 0
    for log in Path(folder).glob("log.*"):
        content, at = log.read_bytes(), 16
        kept = content[:at]
        # A record: its checksum, its length, itself, and an end mark. Behind the last one is nothing but zeros.
        while at + 12 <= len(content) and (length := struct.unpack(">i", content[at + 8 : at + 12])[0]) > 0:
            record = content[at : at + 12 + length + 1]
            # Session and request come before the zxid.
            zxid = struct.unpack(">q", record[24:32])[0]
            if first <= zxid <= last:
                dropped += 1
            else:
                kept += record
            at += len(record)
        log.write_bytes(kept.ljust(len(content), b"\0"))
    _, *newer = sorted(Path(folder).glob("snapshot.*"), key=lambda path: int(path.name.split(".")[1], 16))
    for snapshot in newer:
        if int(snapshot.name.split(".")[1], 16) >= first:
            snapshot.unlink()
    # With its hard state, the member would know of the loss at its start.
    for promises in Path(folder).glob("promises*"):
        promises.unlink()
    print(dropped)


def forge(folder: str, old: bytes, new: bytes) -> None:
    """Runs on the machine of a node: writes `new` for `old` into every snapshot, and makes the checksums fit."""
    import struct
    import zlib
    from pathlib import Path

    forged = 0
    for path in Path(folder).glob("snapshot.*"):
        content = path.read_bytes()
        changed = bytearray(content.replace(old, new))
        if changed == content:
            continue
        # At the end stand a checksum of all before it, the digest, a checksum, the last zxid, and a checksum.
        for back in (67, 34, 13):
            at = len(changed) - back
            changed[at : at + 8] = struct.pack(">q", zlib.adler32(changed[:at]))
        path.write_bytes(changed)
        forged += 1
    print(forged)


def corrupt_memory(folder: str, old: bytes, new: bytes) -> None:
    """Runs on the machine of a node: writes `new` for `old` into the heap of the server that uses the folder."""
    import contextlib
    import re
    from pathlib import Path

    def uses_folder(process: Path) -> bool:
        with contextlib.suppress(OSError):
            data = process / "root/var/lib/zookeeper/data/version-2"
            return b"\0start\0" in (process / "cmdline").read_bytes() and data.samefile(folder)
        return False

    [process], changed = filter(uses_folder, Path("/proc").glob("[0-9]*")), 0
    with (process / "mem").open("r+b", buffering=0) as memory:
        for span, rights, _, _, inode, *_ in map(str.split, (process / "maps").read_text().splitlines()):
            start, end = (int(address, 16) for address in span.split("-"))
            for at in range(start, end, 1 << 20) if (rights, inode) == ("rw-p", "0") else ():
                # The guard page of a stack cannot be read.
                with contextlib.suppress(OSError):
                    memory.seek(at)
                    for found in re.finditer(re.escape(old), memory.read(min(1 << 20, end - at))):
                        memory.seek(at + found.start())
                        memory.write(new)
                        changed += 1
    print(changed)


def locate(namespace: Namespace, claim: str) -> tuple[str, str]:
    """The node that has the volume of a PVC, and the place where it mounts that volume."""
    name = namespace.get("pvc", claim)["spec"]["volumeName"]
    affinity = kubectl("get", "pv", name, "-o", "jsonpath={.spec.nodeAffinity.required.nodeSelectorTerms[0].matchExpressions[0].values[0]}")
    return affinity.strip(), f"{VOLUMES}/{name}"


class Volume:
    """The volume for the data of one pod."""

    def __init__(self, namespace: Namespace, pod: str) -> None:
        self.namespace, self.pod = namespace, pod
        self.node, self.root = locate(namespace, f"data-{pod}")
        self.data = f"{self.root}/{DATA}"

    def shell(self, script: str) -> str:
        """Runs a script in the folder of the member's data; returns what it printed."""
        return machine("exec", self.node, "sh", "-ec", f"cd {self.data}\n{script}")

    def drop(self, first: int, last: int | None = None) -> int:
        """Loses transactions, by default up to the end of their epoch; see `rewrite`. Answers how many are gone."""
        return self._run(rewrite, first, last or first | 0xFFFFFFFF)

    def forge(self, old: bytes, new: bytes) -> int:
        """See `forge`; answers how many snapshots are others now."""
        return self._run(forge, old, new)

    def corrupt_memory(self, old: bytes, new: bytes) -> int:
        """See `corrupt_memory`; answers how many places have changed."""
        return self._run(corrupt_memory, old, new)

    def _run(self, function: Callable[..., None], *arguments: object) -> int:
        """The node gets only the text of `function`, so its annotations can name no import of this file."""
        listed = ", ".join(map(repr, arguments))
        source = f"{inspect.getsource(function)}\n{function.__name__}({self.data!r}, {listed})"
        return int(machine("exec", self.node, "python3", "-c", source))

    def fill(self, free_kib: int) -> None:
        """Fills the volume until so much is left."""
        self.shell(f"free=$(df -k --output=avail . | tail -1); fallocate -l $((free - {free_kib}))K {self.root}/data/filler")

    def empty(self) -> None:
        self.shell(f"rm -f {self.root}/data/filler")

    @contextlib.contextmanager
    def throttled(self, writes_per_second: int) -> Iterator[None]:
        """The kernel admits only so many writes of the member's container to the device of this volume."""
        device = machine("exec", self.node, "findmnt", "-no", "MAJ:MIN", self.root).strip()
        container = self.namespace.get("pod", self.pod)["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]
        is_v1 = (ROOT / "blkio").is_dir()
        (group,) = (ROOT / "blkio" if is_v1 else ROOT).rglob(f"*{container}*")
        limit = group / ("blkio.throttle.write_iops_device" if is_v1 else "io.max")

        limit.write_text(f"{device} {writes_per_second}" if is_v1 else f"{device} wiops={writes_per_second}")
        try:
            yield
        finally:
            limit.write_text(f"{device} 0" if is_v1 else f"{device} wiops=max")

    def break_mount(self) -> None:
        """No new pod can mount the volume, as if its disk could not be attached. A pod that runs keeps it."""
        machine("exec", self.node, "sh", "-ec", f"touch {self.root}.broken; umount {self.root}")

    def mend_mount(self) -> None:
        machine("exec", self.node, "rm", "-f", f"{self.root}.broken")

    @contextlib.contextmanager
    def offline(self) -> Iterator[Self]:
        """The member does not run while the caller works on its data: its node takes no pod."""
        kubectl("cordon", self.node)
        try:
            before = self.namespace.get("pod", self.pod)["metadata"]["uid"]
            self.namespace.kubectl("delete", "pod", self.pod)

            def waits() -> object:
                pod = self.namespace.list("pods").get(self.pod)
                return pod and pod["metadata"]["uid"] != before and not pod["spec"].get("nodeName")

            wait_until(waits, 60, f"{self.pod} finds no node", pause_s=0.5)
            yield self
        finally:
            kubectl("uncordon", self.node)
