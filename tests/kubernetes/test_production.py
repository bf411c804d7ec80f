"""The life of examples/production.yaml, with ClickHouse and Curator behind the proxy, and with enforced network policies."""

import contextlib
import json
import re
import ssl
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from zkharness import java
from zkharness.chdb import KEEPER_MAP, Chdb, QueryError
from zkharness.chroots import READY, credentials, expect, node
from zkharness.clients import client
from zkharness.kubernetes import Namespace, host_address, secret
from zkharness.places import REPO
from zkharness.policies import connects, enforced, this_machine
from zkharness.production import EXAMPLES, bucket_secret, zones_and_fast_disks
from zkharness.proxy import Proxy
from zkharness.resources import ZkEnsemble, merged
from zkharness.s3 import S3
from zkharness.servers import wait_until
from zkharness.volumes import NO_CHECK_OF_MEMORY, Volume

SMALL = {"replicas": 3, "resources": {"requests": {"cpu": "100m"}}, "rollout": {"settleSeconds": 2}}


class Site:
    """The ensemble and its applications. They run on this machine, so they reach the Service by its address."""

    def __init__(self, namespace: Namespace, folder: Path) -> None:
        self.namespace, self.folder = namespace, folder
        # The CA from the first start. No client gets a later one.
        self.ca = ""
        self.zoo = ZkEnsemble(namespace, "production")
        self.inserted: set[str] = set()
        self.failures: list[str] = []

    def proxy(self) -> Proxy:
        properties = ("client.secure=true", "ssl.hostnameVerification=false", f"ssl.trustStore.location={self.ca}")
        return Proxy(self.folder, f"{self.zoo.address().partition(':')[0]}:2281", *(f"-Dzookeeper.{one}" for one in properties))

    def clickhouse(self, proxy: Proxy) -> Chdb:
        """With the settings of docs/tutorials/clickhouse.md."""
        settings = f"<root>/clickhouse</root><identity>{credentials(self.namespace)}</identity><use_xid_64>true</use_xid_64>"
        return Chdb(self.folder / f"chdb-{proxy.port}", proxy.address, settings)

    @contextlib.contextmanager
    def inserting(self, database: Chdb) -> Iterator[None]:
        def insert() -> None:
            while not stop.wait(0.3):
                number = len(self.inserted) + len(self.failures)
                try:
                    database.sql(f"INSERT INTO map VALUES ({number}, 'x')")
                    self.inserted.add(str(number))
                except QueryError as error:
                    self.failures.append(str(error))

        stop, thread = threading.Event(), threading.Thread(target=insert)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    @contextlib.contextmanager
    def curator(self, proxy: Proxy) -> Iterator[Path]:
        """Yields the file with its reports."""
        jars, reports = java.class_path(), self.folder / "curator"
        sources = [REPO / f"tests/clients/applications/java/{name}.java" for name in ("Report", "Candidate")]
        subprocess.run(["javac", "-proc:none", "-cp", jars, "-d", self.folder, *sources], check=True)
        command = [*java.JVM, f"-Dlogin={credentials(self.namespace, 'curator')}", "-cp", f"{self.folder}:{jars}", "Candidate", f"{proxy.address}/curator", "writes"]
        with reports.open("w") as out, (self.folder / "curator.log").open("w") as log, subprocess.Popen(command, stdout=out, stderr=log) as process:
            try:
                wait_until(lambda: "done latch" in reports.read_text(), 60, "Curator leads")
                yield reports
            finally:
                process.kill()

    def cli(self, *words: str) -> str:
        return str(self.namespace.zk("cli", "production", *words))


def upgrade(site: Site) -> None:
    subprocess.run([sys.executable, REPO / "tests/harness/image.py", "--output", site.folder, "--tag", "next", "zk-server"], check=True)
    subprocess.run([REPO / "tests/harness/cluster/cluster.py", "load-image", *site.folder.glob("*.tar")], check=True)
    site.zoo.apply(version="next").wait_restarted(3, 300)


def replace_ca(site: Site) -> None:
    def shown() -> set[str]:
        return {ssl.get_server_certificate((pod["status"]["podIP"], 2281), timeout=10) for pod in site.zoo.pods().values()}

    before = shown()
    site.zoo.annotate("replace-ca", "now")
    wait_until(lambda: shown().isdisjoint(before), 180, "each member has the new certificate", pause_s=2)


def change_password(site: Site) -> None:
    site.namespace.kubectl("patch", "secret", "curator-zookeeper", "-p", json.dumps({"stringData": {"password": "second"}}))
    version = site.namespace.get("secret", "curator-zookeeper")["metadata"]["resourceVersion"]
    wait_until(lambda: site.namespace.get("zknode", "curator")["status"]["secretVersion"] == version, 60, "the new password", pause_s=0.5)


def undelete(site: Site) -> None:
    site.cli("create", "/curator/precious", "here")
    at = re.search(r"cZxid = (\w+)", site.cli("stat", "/curator/precious"))
    site.cli("delete", "/curator/precious")
    assert at and "created" in site.namespace.zk("undelete", "production", "/curator/precious", "--at", at[1], "--apply")


def diverge(site: Site) -> None:
    wrong = Volume(site.namespace, site.zoo.follower())
    site.cli("create", "/curator/in-memory-a")
    assert wait_until(lambda: wrong.corrupt_memory(b"in-memory-a", b"in-memory-b"), 10, "the member has the node")
    # The wrong member must not be the one that takes this write.
    leader = site.zoo.pods()[site.zoo.leader()]["status"]["podIP"]
    with client(f"{leader}:2281", use_ssl=True, ca=site.ca, auth_data=[("digest", "curator:second")]) as zk:
        zk.set("/curator/in-memory-a", b"shows the difference")
    site.zoo.wait_resynced(wrong.pod)


def restore(site: Site) -> None:
    assert "is verified" in site.namespace.zk("backup", "production")
    site.zoo.delete()
    site.namespace.kubectl("delete", "pvc", "-l", "app.kubernetes.io/name=zkensemble,app.kubernetes.io/instance=production")
    source = {key: site.zoo.spec["backup"][key] for key in ("destinationPath", "endpointURL", "s3Credentials")}
    site.zoo.apply(bootstrap={"backup": {"source": source}}).wait_rolled_out()


@pytest.mark.timeout(1500)
def test_planned_steps_close_no_connection_and_nothing_loses_a_write(operator: object, namespace: Namespace, tmp_path: Path) -> None:
    site = Site(namespace, tmp_path)
    with zones_and_fast_disks(namespace), enforced(namespace), S3(tmp_path, host_address()) as s3:
        site.zoo.spec = merged(yaml.safe_load((EXAMPLES / "production.yaml").read_text())["spec"], SMALL | {"backup": {"endpointURL": s3.url}, "config": NO_CHECK_OF_MEMORY})
        site.zoo.spec["networkPolicy"]["clients"].append(this_machine())
        namespace.apply(bucket_secret(), secret("curator-zookeeper", {"username": "curator", "password": "first"}))
        site.ca = site.zoo.apply().wait_rolled_out().ca_file(tmp_path)
        for name in ("clickhouse", "curator"):
            namespace.apply(node(name, f"/{name}", ensemble="production", reclaimPolicy="Retain", limits={"requestsPerSecond": 2000, "sessions": 10}))
            expect(namespace, READY, name)
        namespace.kubectl("apply", "-f", EXAMPLES / "applications/with-proxy-tls.yaml")
        namespace.kubectl("rollout", "status", "deployment/application", "--timeout=120s", timeout_s=130)
        (application,) = namespace.list("pods", "-l", "zookeeper-client=production").values()
        member = site.zoo.pods()["production-0"]["status"]["podIP"]
        assert [connects(application, member, port) for port in (2281, 2888, 3888)] == [True, False, False]
        with site.proxy() as first, site.proxy() as second, site.clickhouse(first) as database, site.curator(second) as reports:
            database.sql(KEEPER_MAP[0])
            with site.inserting(database):
                for step in (upgrade, replace_ca, change_password, undelete):
                    step(site)
                sidecar = namespace.kubectl("logs", "deployment/application", "-c", "zk-proxy")
                for log in (first.log.read_text(), second.log.read_text(), sidecar):
                    assert "session moved" in log and "connection closed" not in log, log
                assert (site.failures, "noticed" in reports.read_text()) == ([], False)
                assert database.log.read_text().count("Keeper feature flag MULTI_READ: enabled") == 1
                assert [site.zoo.condition(name)["status"] for name in ("SettingsEffective", "KeeperFlags")] == ["absent"] * 2
                diverge(site)
            # An orderly end would drop the tables of this in-memory database, and with them their znodes.
            database.process.kill()
        writes = reports.read_text().count("done writes")
        restore(site)
        with site.proxy() as proxy, site.clickhouse(proxy) as database, client(f"{proxy.address}/curator", auth_data=[("digest", "curator:second")]) as zk:
            database.sql(KEEPER_MAP[0])
            assert site.inserted and site.inserted <= set(database.sql("SELECT k FROM map").split())
            assert zk.get("/precious")[0] == b"here" and zk.exists("/writes").version >= writes > 0
        site.zoo.delete()
