"""`zk-server proxy` between real clients and real members."""

import contextlib
import re
import signal
import socket
import struct
import subprocess
import threading
import time
from pathlib import Path

import pytest
from kazoo.security import make_digest_acl
from test_parking import PATIENT, TIMEOUT_S, Counter
from zkharness import wire
from zkharness.clients import client
from zkharness.ports import free_port
from zkharness.proxy import Proxy
from zkharness.servers import JAVA, OURS, Member, four_letter, server_binary, wait_until

CREATED, DELETED, CHANGED, CHILDREN = 1, 2, 3, 4
PERSISTENT, RECURSIVE = b"\0\0\0\0", b"\0\0\0\1"


def member_of(ensemble, session):
    return next(member for member in ensemble.members if f"sid={session:#x}" in (member.word("cons") or ""))


def connect(proxy):
    return contextlib.closing(wire.Connection(proxy.port, timeout_ms=TIMEOUT_S * 1000, reply_timeout_s=30))


def waiting_connections(port):
    rows = [line.split() for name in ("tcp", "tcp6") for line in Path("/proc/net", name).read_text().splitlines()]
    return sum(int(row[4].split(":")[1], 16) for row in rows if row[1].endswith(f":{port:04X}") and row[3] == "0A")


def restart_all(ensemble):
    """The leader gets its signal while it leads."""
    for member in sorted(ensemble.members, key=lambda member: member.mode() == "leader"):
        assert member.stop() == 0
        member.start()


def test_rolling_restarts_close_no_connection_and_keep_writes_watches_and_auth(make_ensemble, tmp_path):
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    with Proxy(tmp_path, ensemble.hosts) as proxy, contextlib.ExitStack() as stack:
        options = {"timeout": TIMEOUT_S, "auth_data": [("digest", "a:b")], "default_acl": [make_digest_acl("a", "b", all=True)]}
        counters = [Counter(stack.enter_context(client(proxy.address, **options)), f"/{number}") for number in range(4)]
        for counter in counters:
            counter.start()
            stack.callback(counter.stopping.set)
        restart_all(ensemble)
        restart_all(ensemble)
        for counter in counters:
            counter.wait_for_writes()
            counter.stopping.set()
            counter.join(60)
            assert (counter.states, counter.failure, counter.fired.is_set()) == ([], None, False), proxy.log.read_text()
            assert counter.zk.exists(counter.path).version == counter.version
            counter.zk.set(f"{counter.path}-watched", b"")
            assert counter.fired.wait(30)
        assert proxy.moves() >= 2 * len(counters)


def test_persistent_watches_get_each_event_once_and_none_that_an_acl_hides(make_ensemble, tmp_path):
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    rounds, stopping = [], threading.Event()

    def write(zk):
        hidden = [make_digest_acl("a", "b", all=True)]
        while not stopping.is_set():
            path = f"/tree/{len(rounds)}"
            steps = [zk.create_async(path), zk.set_async(path, b""), zk.delete_async(path), zk.create_async("/tree/hidden", acl=hidden)]
            [step.get() for step in [*steps, zk.delete_async("/tree/hidden")]]
            rounds.append(path)

    with Proxy(tmp_path, ensemble.hosts) as proxy, client(proxy.address, timeout=TIMEOUT_S) as zk, connect(proxy) as below, connect(proxy) as at:
        zk.create("/tree")
        for watcher, mode in ((below, RECURSIVE), (at, PERSISTENT)):
            watcher.call("sync", wire.string("/"))
            assert watcher.call("addWatch", wire.string("/tree") + mode).error == 0
        writer = threading.Thread(target=write, args=(zk,), daemon=True)
        writer.start()
        try:
            for member in ensemble.members * 2:
                member.stop()
                member.start()
                below.call("exists", wire.path_watch("/")), at.call("exists", wire.path_watch("/"))
            assert writer.is_alive()
        finally:
            stopping.set()
            writer.join(60)
        below.call("sync", wire.string("/")), at.call("sync", wire.string("/"))
        assert [(event.kind, event.path) for event in below.events] == [(kind, path) for path in rounds for kind in (CREATED, CHANGED, DELETED)]
        assert [event.kind for event in at.events] == [CHILDREN] * 4 * len(rounds)
        assert proxy.moves() >= 6 and len(rounds) > 10


def test_a_killed_member_closes_the_connection_and_the_session_goes_on(make_ensemble, tmp_path):
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    with Proxy(tmp_path, ensemble.hosts) as proxy, client(proxy.address, timeout=TIMEOUT_S) as zk:
        states = []
        zk.add_listener(states.append)
        member_of(ensemble, zk.client_id[0]).kill()
        wait_until(lambda: states == ["SUSPENDED", "CONNECTED"], 30, "the client resumes its session")
        assert "the connection to the member has ended" in proxy.log.read_text() and proxy.moves() == 0


def test_a_client_connects_again_if_a_move_would_change_its_password_or_its_timeout(make_ensemble, tmp_path):
    """Fault: it kept the old password, and lost its session at a later move. Or it outlived a session that a move had shortened."""
    secrets = tmp_path / "secrets"
    secrets.write_text("upstream")
    ensemble = make_ensemble([OURS] * 3, PATIENT | {"sessionSecretFile": secrets}).start()
    with Proxy(tmp_path, ensemble.hosts) as proxy, client(proxy.address, timeout=TIMEOUT_S) as zk:
        states = []
        zk.add_listener(states.append)

        def move_after(logged, reason):
            wait_until(lambda: all(logged in member.log.read_text() for member in ensemble.members), 30, "the reload")
            states.clear()
            member = member_of(ensemble, zk.client_id[0])
            member.stop()
            wait_until(lambda: states == ["SUSPENDED", "CONNECTED"], 30, "the client resumes its session")
            assert reason in proxy.log.read_text()
            member.start()

        secrets.write_text("sixteen-letters-or-more\nupstream")
        move_after("new_secrets=true", "it has a new password")
        secrets.write_text("sixteen-letters-or-more")
        for member in ensemble.members:
            member.config.write_text(member.config.read_text() + "maxSessionTimeout=30000\n")
        move_after("maxSessionTimeout=30000", "the members no longer allow its timeout")
        assert any("cannot move here" in member.log.read_text() for member in ensemble.members)


@pytest.mark.full
def test_a_session_handoff_does_not_overtake_the_reply_to_a_read(make_ensemble, tmp_path):
    """Fault: the proxy repeated a `setWatches` whose reply had waited for a slow client, and the client got its events twice."""
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    with Proxy(tmp_path, ensemble.hosts) as proxy, connect(proxy) as slow, client(ensemble.leader().address) as zk:
        member = member_of(ensemble, slow.session)
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        batches = [[f"/{batch}{number:x}" for number in range(40_000)] for batch in range(8)]
        for paths in batches:
            slow.send("setWatches", struct.pack(">q", 1) + wire.strings(paths) + wire.strings([]) * 2, xid=-8)
        time.sleep(3)
        zk.create("/unrelated")
        time.sleep(0.3)
        member.signal(signal.SIGTERM)
        time.sleep(0.3)
        # On a busy machine, the member may close before the client has read all.
        with contextlib.suppress(wire.Closed):
            [slow.receive() for _ in batches]
        assert 0 < len(slow.events) == len({event.path for event in slow.events})


@pytest.mark.full
def test_a_connection_with_many_watches_outlives_the_restart_of_a_standalone_server(tmp_path):
    member = Member(tmp_path, OURS, settings=PATIENT).start()
    with Proxy(tmp_path, member.address) as proxy, connect(proxy) as watcher:
        paths = [f"/clickhouse/tables/{number // 100}/parts/{number}" for number in range(40_000)]
        for start in range(0, len(paths), 500):
            [watcher.receive() for _ in [watcher.send("exists", wire.path_watch(path, True)) for path in paths[start : start + 500]]]
        member.stop()
        watcher.send("ping", xid=wire.XID_PING)
        watcher.socket.settimeout(0.5)
        with pytest.raises(TimeoutError):
            watcher.receive()
        watcher.socket.settimeout(30)
        member.start()
        assert watcher.receive().xid == wire.XID_PING
        assert f"Total watches:{len(paths)}" in member.word("wchs")
    member.stop()


@pytest.mark.full
def test_a_java_server_serves_through_the_proxy(tmp_path):
    member = Member(tmp_path, JAVA).start()
    with Proxy(tmp_path, f"127.0.0.1:{free_port()}, {member.address}") as proxy, client(proxy.address, auth_data=[("digest", "a:b")]) as zk:
        zk.create("/large", bytes(1_000_000))
        assert len(zk.get("/large")[0]) == 1_000_000
        assert four_letter(proxy.port, "ruok") == "imok"
    member.kill()


def test_the_configuration_has_no_client_addresses_behind_the_proxy(make_ensemble, tmp_path):
    ensemble = make_ensemble([OURS] * 3)
    for member in ensemble.members:
        member.config.write_text(re.sub(r"server\.(\d)=.*", lambda line: f"{line[0]};{ensemble[int(line[1])].address}", member.config.read_text()))
    with Proxy(tmp_path, ensemble.start().hosts) as proxy, client(proxy.address) as behind, client(ensemble.hosts) as direct:
        assert b";" in direct.get("/zookeeper/config")[0] and b";" not in behind.get("/zookeeper/config")[0]


def test_a_client_that_leaves_a_frozen_member_gets_another_one(make_ensemble, tmp_path):
    ensemble = make_ensemble([OURS] * 3, PATIENT).start()
    frozen = next(member for member in ensemble.members if member.mode() == "follower")
    options = {"timeout_ms": 8000, "reply_timeout_s": 30}
    with Proxy(tmp_path, ensemble.hosts) as proxy:
        connections = [wire.Connection(proxy.port, **options) for _ in range(40)]
        sessions = frozen.word("cons")
        frozen.signal(signal.SIGSTOP)
        for connection in connections:
            connection.send("exists", wire.path_watch("/"))
        time.sleep(1.5)
        for connection in connections:
            connection.close()
        # Clients pause before they connect again. Without that, the proxy may see a new connection before the end of the old one.
        time.sleep(0.5)
        assert any(f"sid={connection.session:#x}" in sessions for connection in connections)
        for old in connections:
            with contextlib.closing(wire.Connection(proxy.port, session=old.session, password=old.password, **options)) as new:
                assert new.session == old.session
        # The kernel has kept each connection that the frozen member did not accept.
        assert waiting_connections(frozen.port) == 0
        frozen.signal(signal.SIGCONT)


def test_the_log_names_why_each_member_failed(tmp_path):
    closed = f"127.0.0.1:{free_port()}"
    with Proxy(tmp_path, closed) as proxy:
        with pytest.raises(wire.Closed):
            wire.Connection(proxy.port, timeout_ms=1500)
        wait_until(lambda: f"{closed}: Connection refused" in proxy.log.read_text(), 10, "the cause")
        assert all(setting in proxy.log.read_text() for setting in ("spec.networkPolicy.clients", "client.secure"))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["--members", "zoo:2181/chroot"], "A chroot belongs in the connect string"),
        (["--members", "zoo:2181,"], "expected HOST:PORT"),
        (["--members", "zoo", "-Dzookeeper.client.secure=true"], "needs zookeeper.ssl.trustStore.location"),
        (["--members", "zoo", "-Dzookeeper.client.secur=true", "-Dzookeeper.ssl.trustStore.location=ca"], "needs zookeeper.client.secure=true"),
    ],
)
def test_a_wrong_command_line_exits_with_2(arguments, message):
    done = subprocess.run([server_binary(), "proxy", "--listen=127.0.0.1:0", *arguments], capture_output=True, text=True, timeout=20)
    assert (done.returncode, message in done.stderr) == (2, True), done.stderr
