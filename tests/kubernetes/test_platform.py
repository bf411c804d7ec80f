"""A platform team offers one ensemble to two teams, by the commands of the manual and under the chart's role."""

import contextlib
import re
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException, QuotaExceededError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.security import CREATOR_ALL_ACL
from zkharness.chroots import credentials
from zkharness.clients import client
from zkharness.incidents import wait_shown
from zkharness.kubernetes import Namespace, host_address, kubectl
from zkharness.manual import block
from zkharness.operators import Operator
from zkharness.production import bucket_secret
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.servers import wait_until
from zkharness.volumes import Volume

TEN_MINUTES_S = 600
CLOSED = {"auth": {"required": True, "alsoAccept": ["ZkNode"]}, "config": {"tickTime": "2000", "enforceChroots": "true"}}


@dataclass
class Platform:
    reader: Reader
    zoo: ZkEnsemble
    teams: dict[str, Namespace]

    def path(self, node: str) -> str:
        return f"/{self.teams[node].name}/{node}"

    def application(self, node: str, pod: str) -> contextlib.AbstractContextManager[KazooClient]:
        address = self.zoo.pods()[pod]["status"]["podIP"]
        return client(f"{address}:2181{self.path(node)}", auth_data=[("digest", credentials(self.teams[node], node))], default_acl=CREATOR_ALL_ACL)


@dataclass
class Counter:
    """What a writer has seen: the number of its acknowledged writes, and each error or change of its connection."""

    acknowledged: int = 0
    noticed: list[object] = field(default_factory=list)


@contextlib.contextmanager
def counting(zk: KazooClient, path: str) -> Iterator[Counter]:
    """Writes all the time. The version of `path` counts the writes."""

    def write() -> None:
        while not stop.wait(0.1):
            try:
                zk.set(path, b"", version=counter.acknowledged)
                counter.acknowledged += 1
            except KazooException as error:
                counter.noticed.append(error)

    counter, stop, thread = Counter(), threading.Event(), threading.Thread(target=write)
    zk.create(path)
    zk.add_listener(counter.noticed.append)
    thread.start()
    try:
        yield counter
    finally:
        stop.set()
        thread.join()
        zk.remove_listener(counter.noticed.append)
    assert counter.noticed == [] and zk.exists(path).version == counter.acknowledged > 0


def exceed_the_share(platform: Platform, jobs: KazooClient, solr: KazooClient) -> None:
    jobs.create("/queue")
    with counting(solr, "/undisturbed"), pytest.raises(QuotaExceededError):
        for _ in range(2000):
            jobs.create("/queue/job-", sequence=True)

    assert re.search(rf"{platform.path('jobs').rpartition('/')[0]} +1,000 of 1,000", platform.reader.run("kubectl zk limits zoo"))
    assert f"ZkNode {platform.teams['jobs'].name}/jobs" in platform.reader.run("kubectl zk top zoo")
    jobs.delete("/queue", recursive=True)


def slow_down_a_disk(platform: Platform) -> None:
    zoo, pod = platform.zoo, platform.zoo.follower()
    with platform.application("jobs", pod) as zk, counting(zk, "/slow"):
        with Volume(zoo.namespace, pod).throttled(5):
            wait_shown(zoo, "serving, slow", f"the disk of {pod} is slow", timeout_s=180)
            platform.reader.run("kubectl zk top zoo")
        wait_shown(zoo, "zoo: ready")


def clone_into_staging(platform: Platform, staging: Namespace) -> None:
    reader = platform.reader
    kubectl("delete", "namespace", staging.name)
    reader.run("kubectl zk backup zoo")
    folders = sorted(reader.s3.objects.glob("zookeeper/*/*"))

    assert "restored: " in reader.follow("tasks/restore.md", "Restore into a second ensemble")

    assert "solr" in staging.zk("cli", "zoo", "ls", f"/{platform.teams['solr'].name}")
    with pytest.raises((KazooException, KazooTimeoutError)), client(staging.service_address("zoo")) as anonymous:
        anonymous.get_children("/")
    assert sorted(reader.s3.objects.glob("zookeeper/*/*")) == folders and not list(reader.s3.objects.rglob("restore.*"))
    kubectl("delete", "namespace", staging.name, "--wait=false")


def make_mistakes(platform: Platform) -> None:
    namespace, chroot = platform.zoo.namespace, platform.path("solr")
    before = platform.zoo.get()["metadata"]["uid"], platform.zoo.digest()[1]
    for arguments, cause in (
        (("restore", "zoo", "--time", "2001-01-01T00:00:00Z", "--confirm", "zoo"), "the backups begin at"),
        (("restore", "zoo", "--uid", "missing", "--confirm", "zoo"), "no backup"),
        (("undelete", "zoo", chroot, "--at", "2001-01-01", "--replace", "--apply"), "begin at"),
        (("undelete", "zoo", chroot.rpartition("/")[0], "--at", "1m", "--replace", "--apply"), chroot),
        (("undelete", "zoo", "/elsewhere", "--at", "1m", "--replace", "--apply"), "--outside-chroots"),
    ):
        told = namespace.zk(*arguments, code=1)
        print(told)
        assert cause in told
    assert (platform.zoo.get()["metadata"]["uid"], platform.zoo.digest()[1]) == before


@pytest.mark.timeout(1500)
def test_two_teams_share_an_ensemble(crd: object, namespace: Namespace, tmp_path: Path) -> None:
    teams, staging = {"solr": Namespace("team-a"), "jobs": Namespace("team-b")}, Namespace("staging")
    with contextlib.ExitStack() as stack:
        stack.callback(kubectl, "delete", "namespace", staging.name, *(team.name for team in teams.values()), "--wait=false", "--ignore-not-found")
        stack.callback(Operator(namespace, tmp_path / "operator.log", everywhere=True).start().stop)
        s3 = stack.enter_context(S3(tmp_path, host_address()))
        reader = Reader(tmp_path, s3, namespace)
        reader.values |= {"team-a": teams["solr"].name, "team-b": teams["jobs"].name, "staging": staging.name, "Namespace: platform": f"Namespace: {namespace.name}"}
        keys = {key: {"name": "s3", "key": name} for key, name in (("accessKeyId", "ACCESS_KEY_ID"), ("secretAccessKey", "SECRET_ACCESS_KEY"), ("region", "REGION"))}
        namespace.apply(bucket_secret())
        backup = {"destinationPath": "s3://backups/zookeeper", "endpointURL": s3.url, "s3Credentials": keys}
        platform = Platform(reader, ZkEnsemble(namespace, backup=backup, **CLOSED).apply().wait_rolled_out().wait("BackupHealthy"), teams)

        reader.follow("tasks/chroots.md", "A share for each tenant")
        leader = platform.zoo.leader()
        solr, jobs = (stack.enter_context(platform.application(node, leader)) for node in ("solr", "jobs"))
        exceed_the_share(platform, jobs, solr)

        solr.create("/collections/books", b"right", makepath=True)
        right_since = time.monotonic()
        slow_down_a_disk(platform)
        right_for_s = time.monotonic() - right_since
        solr.set("/collections/books", b"wrong")
        solr.create("/collections/mistake")
        solr.delete("/undisturbed")

        clone_into_staging(platform, staging)
        make_mistakes(platform)

        time.sleep(max(0, right_since + 5 + TEN_MINUTES_S - time.monotonic()))
        assert time.monotonic() < right_since + right_for_s + TEN_MINUTES_S
        with counting(jobs, "/goes-on") as counter:
            plan = reader.run(block("tasks/restore.md", "--at 10m"))
            assert "to undo it" in namespace.type(plan.splitlines()[-1])
            wait_until(lambda: counter.acknowledged > 10, 30, "the other team writes")
        assert (solr.get("/collections/books")[0], solr.get_children("/collections"), bool(solr.exists("/undisturbed"))) == (b"right", ["books"], True)
