"""An application gets its address, a chroot, a new password and the proxy, by the steps of the manual."""

import pytest
import yaml
from zkharness.chroots import credentials
from zkharness.kubernetes import host_address
from zkharness.manual import block
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.servers import wait_until


@pytest.fixture
def reader(operator, namespace, tmp_path):
    with S3(tmp_path, host_address()) as s3:
        yield Reader(tmp_path, s3, namespace)


@pytest.mark.timeout(900)
def test_a_reader_connects_an_application(reader, namespace):
    zoo = ZkEnsemble(namespace, config={"tickTime": "2000"}).apply().wait_rolled_out()
    image = zoo.pods()["zoo-0"]["spec"]["containers"][0]["image"]
    deployment = yaml.safe_load(block("tasks/connect.md", "kind: Deployment"))
    pod = deployment["spec"]["template"]["spec"]
    pod["terminationGracePeriodSeconds"] = 1
    pod["containers"][0] |= {"image": image, "command": ["sh", "-c", 'zk-cli -server "$ZK_CONNECT"'], "stdin": True}

    (reader.folder / "application.yaml").write_text(yaml.safe_dump(deployment))
    assert f"ZK_CONNECT={zoo.status()['connectionString']}" in reader.follow("tasks/connect.md", "Pass the address to a Deployment")
    namespace.kubectl("delete", "deployment/application", "--cascade=foreground")

    assert "/apps/clickhouse" in reader.follow("tasks/chroots.md", "Create a chroot")
    before = credentials(namespace)
    # The last command prints a time.
    assert reader.follow("tasks/chroots.md", "Change the password").count("Z0 clients would be shut out") == 1
    assert credentials(namespace) != before

    (proxy,) = yaml.safe_load(block("tasks/proxy.md", "initContainers"))["initContainers"]
    pod["initContainers"] = [proxy | {"image": image}]
    pod["containers"][0] |= yaml.safe_load(block("tasks/chroots.md", "ZK_USERNAME")) | {"command": ["zk-cli", "-server", "127.0.0.1:2181"]}
    namespace.apply(deployment)
    namespace.kubectl("rollout", "status", "deployment/application", "--timeout=120s", timeout_s=130)
    create = 'printf "addauth digest $ZK_USERNAME:$ZK_PASSWORD\\ncreate /a\\n" | zk-cli -server "$ZK_CONNECT" 2>&1'
    assert "Created /a" in namespace.kubectl("exec", "deployment/application", "-c", "application", "--", "sh", "-c", create)

    wait_until(lambda: "state:SyncConnected" in namespace.kubectl("logs", "deployment/application", "-c", "application"), 60, "a session", pause_s=0.5)
    printed = reader.follow("tasks/proxy.md", "Add the sidecar to a Deployment")
    assert "session moved" in printed and "client connection closed" not in printed
