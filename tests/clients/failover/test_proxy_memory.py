"""The memory of the proxy. A member disconnects slow clients that hold its memory, so this load needs the machine for itself."""

import contextlib
import re
from pathlib import Path

import pytest
from test_proxy import connect
from zkharness import wire
from zkharness.proxy import Proxy


def test_large_requests_and_unread_answers_on_all_connections_take_little_memory(standalone, tmp_path):
    def anonymous_mib():
        return int(re.search(r"RssAnon:\s+(\d+)", Path(f"/proc/{proxy.pid}/status").read_text())[1]) / 1024

    with Proxy(tmp_path, standalone.address) as proxy, contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(proxy)) for _ in range(100)]
        with pytest.raises((wire.Closed, ConnectionError)):
            wire.Connection(proxy.port)
        connections[0].call("create", wire.create("/large", b""))
        most = 0
        for operation, body in (("setData", wire.set_data("/large", bytes(1_000_000))), ("getData", wire.path_watch("/large"))):
            for connection in connections:
                connection.send(operation, body)
                most = max(most, anonymous_mib())
            for connection in connections:
                assert connection.receive().error == 0
                most = max(most, anonymous_mib())
        # The rest of the 20 MiB is the code of an optimised build.
        assert most < 11
