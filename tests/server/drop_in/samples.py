"""A sample of data directories: the files of a stopped ensemble, and the znodes that its own server has shown to clients.

tests/samples/README.md lists the samples.
"""

import json
import re
import tarfile
from pathlib import Path
from urllib.request import Request, urlopen

from hosts import Host, Hosts
from kazoo.security import make_digest_acl_credential
from zkharness.aliases import Json
from zkharness.clients import client, tree
from zkharness.places import SAMPLES
from zkharness.servers import OURS

DIRECTORIES = SAMPLES / "directories"
SUPER, TOKEN = "super:secret", "token"
# The owner of the chroot /app.
APPLICATION = "app:password"
CHROOT = {"path": "/app", "acl": [], "quota": {"countHardLimit": 50}}
CLAIMANT = {"name": "shop/app"}
# The znodes that the tenant of that chroot may have, in the state `shared`.
SHARE_NODES = 5


def identity(credentials: str) -> str:
    user, password = credentials.split(":")
    return str(make_digest_acl_credential(user, password))


def znodes(member: Host) -> Json:
    """The data, the ACL and the stat of each znode and each quota, as they read back from JSON."""
    with client(member.address, auth_data=[("digest", SUPER)]) as zk:
        zk.sync("/")
        found = tree(zk) | tree(zk, "/zookeeper/quota/app")
    plain = {path: [None if data is None else data.hex(), acls, stat] for path, (data, acls, stat) in found.items()}
    read_back: Json = json.loads(json.dumps(plain))
    return read_back


def ensure_chroot(member: Host, fields: Json) -> Json:
    """Sends the request of an operator for /app."""
    return as_operator(member, "POST", "chroot", {"ensure": CHROOT | fields})


def as_operator(member: Host, method: str, path: str, request: object) -> Json:
    body = json.dumps(request).encode()
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"}
    with urlopen(Request(f"http://127.0.0.1:{member.admin_port}/operator/{path}", body, headers, method=method), timeout=30) as response:
        answer: Json = json.load(response)
    return answer


def places(hosts: Hosts) -> list[str]:
    """The folder and the ports of new members, which differ in each run."""
    quorum_ports = re.findall(r"(?<=:)\d+", hosts[1].config.read_text().partition("\nserver.")[2])
    own_ports = [str(port) for member in hosts.members for port in (member.port, member.admin_port)]
    return [str(hosts.directory), *quorum_ports, *own_ports]


def unpack(archive: Path, directory: Path) -> tuple[Hosts, Json]:
    """Stopped members with the files of a sample, and its `sample.json`. Only the configuration changes: it gets free ports."""
    with tarfile.open(archive) as files:
        files.extract("sample.json", directory, filter="tar")
        sample = json.loads((directory / "sample.json").read_text())
        hosts = Hosts(directory, OURS, sample["size"], split=sample["split"])
        moved = dict(zip(sample["places"], places(hosts), strict=True))
        files.extractall(directory, filter="tar")

    old_place = re.compile(rf"(?<=[=:;])({'|'.join(map(re.escape, moved))})\b")
    for config in directory.glob("member-*/zoo.cfg*"):
        config.write_text(old_place.sub(lambda found: moved[found[0]], config.read_text()))
    return hosts, sample
