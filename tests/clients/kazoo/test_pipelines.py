"""Pipelines that are larger than the buffers of the sockets. kazoo reads one answer for each request that it sends, and none while a write blocks."""

import contextlib
import signal
import threading

import pytest
from zkharness.clients import client
from zkharness.proxy import Proxy

REQUESTS = 400


@pytest.mark.parametrize("route", ["direct", "proxy"])
def test_large_writes_behind_large_unread_answers_do_not_block_the_session(standalone, tmp_path, route):
    """Fault: the server waited for kazoo to read, and kazoo for the server, until the session ended."""
    large, values = bytes(100_000), [b"%035000d" % number for number in range(REQUESTS)]
    with contextlib.ExitStack() as stack:
        entry = stack.enter_context(Proxy(tmp_path, standalone.address)) if route == "proxy" else standalone
        zk = stack.enter_context(client(entry.address))
        read, written = zk.create(f"/{route}-read", large), zk.create(f"/{route}-written")

        # A server that is late, as at a slow commit, lets kazoo get ahead of its answers.
        standalone.signal(signal.SIGSTOP)
        threading.Timer(1, standalone.signal, [signal.SIGCONT]).start()
        reads = [zk.get_async(read) for _ in range(REQUESTS)]
        writes = [zk.set_async(written, value) for value in values]

        assert all(answer.get(60)[0] == large for answer in reads)
        assert [answer.get(60).version for answer in writes] == list(range(1, REQUESTS + 1))
        assert zk.get(written)[0] == values[-1]
