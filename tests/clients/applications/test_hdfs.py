"""Two NameNodes, each with its failover controller (ZKFC), whose znodes have an ACL. A client makes directories."""

import pytest
from app_scene import Scene
from drills import Drills
from kazoo.exceptions import NoAuthError
from zkharness.clients import client
from zkharness.places import CACHE, VERSIONS
from zkharness.ports import free_port

VERSION = VERSIONS["HADOOP_VERSION"]
LOCK = "/hadoop-ha/test/ActiveStandbyElectorLock"


class TestHdfs(Drills):
    name = f"HDFS {VERSION}"
    connections = 2
    mishaps = ("failovers", "failed new directories")

    def start(self, scene: Scene) -> None:
        ports = [free_port() for _ in range(6)]
        (scene.directory / "edits").mkdir()

        def spawn(role: str, stream: str) -> None:
            scene.spawn_java(role, "Hdfs", f"{CACHE}/hadoop-{VERSION}/lib/*", role, *ports, opens=["java.lang"])
            scene.wait_for(stream)

        spawn("first", "state of first")
        spawn("client", "new directories")
        spawn("second", "state of second")

    def test_the_standby_fences_a_dead_name_node_and_takes_over(self, tmp_path):
        """The leader of the ensemble dies at the same time, so its successor must expire the session that holds the lock."""
        with self.running(tmp_path) as scene:
            scene.clients.pop("first").kill()
            scene.ensemble.leader().kill()
            scene.wait((tmp_path / "fenced").exists, "the fence")
            scene.wait_for("new directories")

            assert (tmp_path / "fenced").read_text() == "first\n"
            assert not scene.tally.noticed
            with client(scene.hosts) as zk:
                with pytest.raises(NoAuthError):
                    zk.delete(LOCK)
                zk.add_auth("digest", "hdfs:secret")
                assert b"second" in zk.get(LOCK)[0]
