"""What the tests of backups share."""

import subprocess
import time
import uuid
from datetime import UTC, datetime
from pathlib import Path

from zkharness.agents import VOLUME, Operated
from zkharness.clients import client
from zkharness.servers import server_binary


def write(group, count=5, size=1):
    """Returns the last zxid and its digest."""
    with client(group.leader().address) as zk:
        for _ in range(count):
            zk.create("/n-", b"x" * size, sequence=True)
    return group.digest()


def moment():
    """The present time. No write has its millisecond."""
    time.sleep(0.002)
    now = datetime.now(UTC).isoformat()
    time.sleep(0.002)
    return now


def purge(group):
    for member in group.members:
        subprocess.run([server_binary(), "purge", member.config], check=True, capture_output=True)


def empty(root):
    return Operated(root, uuid.uuid4().hex[:8], 1, {"db.autocreate": "false"})


def restored(root, store=VOLUME, **target):
    """The digest of a new ensemble that began with the backup."""
    with empty(root) as new, new.agent(restore={"source": {"serverName": "zoo"} | store, **target}) as agent:
        agent.wait("tree")
        return new.digest()[1]


def refusal(root, source=VOLUME, **target):
    with empty(root) as new, new.agent(restore={"source": {"serverName": "zoo"} | source, **target}) as agent:
        problem = agent.wait("problem")
        assert not list(new[1].data.glob("version-2/snapshot.*"))
        return problem


def folders(root):
    return sorted(path.parent for path in root.glob("volume/zk/zoo/*/*/backup.json"))


def take(group, name, store=VOLUME, **options):
    """Takes a snapshot, and copies some writes after it. Returns their last zxid and digest."""
    with group.backups(store, request=name, **options) as agent:
        agent.wait("request", name.__eq__)
        point = write(group)
        agent.wait_copied(point[0])
    return point


def flip(file):
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 1
    file.write_bytes(content)


def plugin(*arguments, code=0, **environment):
    """`kubectl zk` without a cluster. Returns what it printed."""
    done = subprocess.run([Path(server_binary()).with_name("kubectl-zk"), *arguments], capture_output=True, text=True, timeout=60, env=environment)
    assert done.returncode == code, done.stdout + done.stderr
    return done.stdout + done.stderr
