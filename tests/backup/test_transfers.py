"""Callers that do not read their snapshots or logs hold a bounded part of a member's memory, and only until they leave."""

import contextlib
import socket
from http.client import HTTPConnection

import pytest
from zkharness.clients import client
from zkharness.servers import wait_until

# More than the buffers of two sockets take.
MEGABYTES = 24


@pytest.fixture
def port(single):
    with client(single.wait_ready().leader().address) as zk:
        for number in range(MEGABYTES):
            zk.create(f"/{number}", b"x" * 1_000_000)
    return single.admin_ports[0]


def ask(stack, port, path):
    """Sends a request on a connection that buffers little of the answer."""
    connection = stack.enter_context(contextlib.closing(HTTPConnection("127.0.0.1", port)))
    connection.sock = socket.socket()
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    connection.sock.settimeout(30)
    connection.sock.connect(("127.0.0.1", port))
    connection.request("GET", path, headers={"Authorization": "Bearer token"})
    return connection


def test_a_fifth_download_is_refused_until_another_caller_leaves(port):
    with contextlib.ExitStack() as stack:

        def download():
            return stack.enter_context(ask(stack, port, "/commands/snapshot").getresponse())

        with contextlib.ExitStack() as stalled:
            assert [stalled.enter_context(ask(stalled, port, "/commands/snapshot").getresponse()).status for _ in range(4)] == [200] * 4
            refused = download()
            assert refused.status == 503 and b"too many snapshots" in refused.read()
        wait_until(lambda: download().status == 200, 30, "a place is free", pause_s=0.2)


def test_a_third_segment_waits_until_another_caller_leaves(port):
    path = "/operator/log?after=0x100000001"
    with contextlib.ExitStack() as stack:
        with contextlib.ExitStack() as stalled:
            assert [stalled.enter_context(ask(stalled, port, path).getresponse()).status for _ in range(2)] == [200] * 2
            third = ask(stack, port, path)
            third.sock.settimeout(1)
            with pytest.raises(TimeoutError):
                third.sock.recv(1, socket.MSG_PEEK)
        third.sock.settimeout(30)
        assert third.getresponse().status == 200
