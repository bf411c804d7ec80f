"""A server that is the first process of a container, without the rest of one."""

import io
import os
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest
from image import IMAGES
from zkharness.ports import free_port
from zkharness.servers import OURS, Member, listens, mode, server_binary, wait_until


@pytest.fixture
def contained(tmp_path):
    """A member with processes of its own; answers itself and how to run a command among them."""
    if os.geteuid() != 0:
        pytest.skip("needs root for a PID namespace")
    member = Member(tmp_path, OURS)
    start = [server_binary(), "start", "--config", str(member.config)]
    with open(member.log, "wb") as log:
        outside = subprocess.Popen(["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", *start], stdout=log, stderr=log)
    wait_until(member.mode, 30, f"{member} serves")
    (first,) = (line for line in open(f"/proc/{outside.pid}/task/{outside.pid}/children").read().split())
    yield member, outside, ["nsenter", "--target", first, "--pid", "--mount"]
    outside.kill()
    outside.wait()


def test_a_container_refuses_clients_for_a_moment_after_its_server(contained):
    """Fault: clients that a Service still sent to a pod which was gone waited for their own timeout, five seconds and more."""
    member, outside, among = contained
    drain = subprocess.Popen([*among, server_binary(), "drain", "--config", str(member.config), "--linger", "3"], stdout=subprocess.PIPE)
    wait_until(lambda: not listens(member.port), 30, "no member serves")
    assert outside.poll() is None and drain.poll() is None, "the container must outlive its server"
    assert b'"drained":true' in drain.communicate(timeout=30)[0] and drain.returncode == 0
    assert outside.wait(30) == 0


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root to become another user")
def test_the_image_runs_as_any_user_id_of_group_0(tmp_path):
    """OpenShift runs a container as a user that the image does not know, in group 0. A later container may be another user again."""
    port = free_port()
    image = IMAGES["zk-server"](Path(server_binary()).parent)
    settings = {"dataDir": "/var/lib/zookeeper", "clientPort": port, "tickTime": 500, "admin.enableServer": "false"}
    image.add("etc/zookeeper/zoo.cfg", "".join(f"{key}={value}\n" for key, value in settings.items()))
    root = tmp_path / "root"
    root.mkdir(mode=0o755)
    with tarfile.open(fileobj=io.BytesIO(image.layer())) as layer:
        layer.extractall(root, numeric_owner=True)
    command = [shutil.which("chroot"), "--userspec=1000680000:0", "--groups=0", root, *image.entrypoint, *image.command]
    with open(tmp_path / "log", "wb") as log:
        server = subprocess.Popen(command, env={"PATH": "/usr/bin", "HOME": "/"}, umask=0o022, stdout=log, stderr=log)
    try:
        wait_until(lambda: mode(port) or server.poll() is not None, 30, "it serves")
        assert mode(port) == "standalone", (tmp_path / "log").read_text()
    finally:
        server.kill()
        server.wait()
