"""Server lines with a secure client port, in ensembles with Java members: at the start, in NEWLEADER, and in `reconfig`."""

import subprocess
from pathlib import Path

import pytest
from zkharness import servers
from zkharness.certificates import Authority, options
from zkharness.clients import client
from zkharness.ports import free_port
from zkharness.servers import JAVA, Member, listens, wait_until

OURS = servers.implementation()
SETTINGS = {"reconfigEnabled": "true", "skipACL": "yes", "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory"}


class Lines:
    """Three members whose client ports are only in their server lines. The third leads."""

    def __init__(self, folder: Path, impls: list[str], authority: Authority, without_certificate: int = 0) -> None:
        ids = (1, 2, 3)
        self.peers = {sid: f"server.{sid}=127.0.0.1:{free_port()}:{free_port()}" for sid in ids}
        self.plain, self.secure = ({sid: free_port() for sid in ids} for _ in range(2))
        self.folder, self.impls, self.without_certificate = folder, impls, without_certificate
        identity = authority.issue("both")
        self.stores = identity.settings("ssl.keyStore", "pem") | authority.trust.settings("ssl.trustStore", "pem")
        self.tls = options(authority, identity)
        self.members: dict[int, Member] = {}

    def line(self, sid: int, plain: bool = True, secure: bool = True) -> str:
        return f"{self.peers[sid]};{f'127.0.0.1:{self.plain[sid]}' if plain else ''};{f'127.0.0.1:{self.secure[sid]}' if secure else ''}".rstrip(";")

    def start(self, lines: list[str]) -> None:
        for sid in (3, 2, 1):
            stores = {} if sid == self.without_certificate else self.stores
            member = Member(self.folder / f"member-{sid}", self.impls[sid - 1], sid, SETTINGS | stores, lines, port=self.plain[sid])
            member.config.write_text("".join(line for line in member.config.read_text().splitlines(True) if not line.startswith("clientPort")))
            self.members[sid] = member.launch()
            election_port = int(self.peers[sid].rpartition(":")[2])
            wait_until(lambda port=election_port: listens(port), 60, "it takes votes")
        self.members[3].wait_ready()

    def reconfig(self, line: str) -> None:
        with client(self.members[3].address) as zk:
            zk.reconfig(joining=line, leaving=None, new_members=None)

    def write_with_tls(self, sid: int) -> None:
        with client(f"127.0.0.1:{self.secure[sid]}", **self.tls) as zk:
            assert zk.create("/n", sequence=True)


@pytest.fixture
def make_lines(tmp_path):
    made = []

    def make(impls, **choices):
        made.append(Lines(tmp_path, impls, Authority(tmp_path), **choices))
        return made[-1]

    yield make
    for lines in made:
        for member in lines.members.values():
            member.kill()


def assert_plain_port_closes_for_good(lines: Lines, member: Member) -> None:
    """A `reconfig` leaves member 1 only its secure port, and a restart does not undo that."""
    lines.reconfig(lines.line(1, plain=False))
    wait_until(lambda: not listens(lines.plain[1]), 30, "the plain port closes")

    member.stop()
    member.launch()
    lines.write_with_tls(1)
    assert not listens(lines.plain[1])


@pytest.mark.parametrize("impls", [[OURS, OURS, JAVA], pytest.param([JAVA, JAVA, OURS], marks=pytest.mark.full)], ids=["java-leads", "ours-leads"])
def test_members_serve_the_ports_of_their_lines(make_lines, impls):
    """Fault: our members refused each NEWLEADER of a leader with such a line."""
    lines = make_lines(impls)
    lines.start([lines.line(1, plain=False), lines.line(2), lines.line(3)])

    for sid in (1, 2, 3):
        lines.write_with_tls(sid)
    assert not listens(lines.plain[1])

    texts = []
    for sid in (2, 3):
        with client(lines.members[sid].address) as zk:
            texts.append(zk.get("/zookeeper/config")[0])
    assert texts[0] == texts[1] and f":participant;;127.0.0.1:{lines.secure[1]}".encode() in texts[0]

    shown = subprocess.run([servers.binary("zk-cli"), "-server", lines.members[2].address, "config", "-c"], capture_output=True, text=True, check=True)
    assert shown.stdout.endswith(f" {lines.members[2].address},{lines.members[3].address}\n")


@pytest.mark.full
@pytest.mark.parametrize("impls", [[OURS, OURS, JAVA], [JAVA, OURS, OURS]], ids=["ours-changes", "java-changes"])
def test_reconfigs_take_a_member_from_plain_to_tls_only_without_a_restart(make_lines, impls):
    lines = make_lines(impls)
    lines.start([lines.line(sid, secure=False) for sid in (1, 2, 3)])
    member = lines.members[1].wait_ready()
    lines.members[2].wait_ready()

    lines.reconfig(lines.line(1))
    wait_until(lambda: listens(lines.secure[1]), 30, "the secure port opens")
    if impls[0] != JAVA:
        # Java 3.10.0 opens the port too, but closes each connection to it.
        lines.write_with_tls(1)

    assert_plain_port_closes_for_good(lines, member)


@pytest.mark.full
@pytest.mark.skipif(OURS == JAVA, reason="a Java server opens the port, and fails each handshake")
def test_a_member_without_a_certificate_keeps_its_secure_port_closed_and_still_restarts(make_lines):
    lines = make_lines([OURS] * 3, without_certificate=1)
    lines.start([lines.line(sid, secure=False) for sid in (1, 2, 3)])
    member = lines.members[1].wait_ready()
    lines.members[2].wait_ready()

    lines.reconfig(lines.line(1))
    wait_until(lambda: "the secure client port stays closed" in member.log.read_text(), 30, "the log names the cause")
    assert not listens(lines.secure[1])

    member.stop()
    assert member.start().mode() == "follower" and not listens(lines.secure[1])


@pytest.mark.skipif(OURS == JAVA, reason="a Java server has no client port after its restart")
@pytest.mark.parametrize("is_removed_first", [False, True])
def test_the_ports_that_a_line_without_any_leaves_open_outlast_a_restart(make_lines, is_removed_first):
    """Fault: neither the line nor zoo.cfg named a client port, so the member came back without one."""
    lines = make_lines([OURS] * 3)
    lines.start([lines.line(sid) for sid in (1, 2, 3)])
    member = lines.members[1].wait_ready()
    lines.members[2].wait_ready()

    def has_key():
        return f"clientPort={lines.plain[1]}" in member.config.read_text()

    with client(lines.members[3].address) as zk:
        if is_removed_first:
            zk.reconfig(joining=None, leaving="1", new_members=None)
            wait_until(has_key, 30, "a removed member that stops now keeps its port")
        zk.reconfig(joining=None, leaving=None, new_members=",".join([lines.peers[1], lines.line(2), lines.line(3)]))
    with client(member.address) as zk:
        wait_until(lambda: b"server.1=" in zk.get("/zookeeper/config")[0], 30, "it is a member")
    wait_until(has_key, 30, "zoo.cfg has the port")

    member.stop()
    member.start()
    lines.write_with_tls(1)


@pytest.mark.skipif(OURS == JAVA, reason="a Java server takes no line without a client port")
def test_a_member_whose_election_port_has_become_its_client_port_learns_the_corrected_line(make_ensemble):
    """Fault: the member could not start, and so never heard of the correction."""
    ensemble = make_ensemble([OURS] * 3, SETTINGS).start()
    leader = ensemble.leader()
    member = next(member for member in ensemble.members if member is not leader)

    def change_line(zk, line):
        before = member.config.read_text()
        zk.reconfig(joining=line, leaving=None, new_members=None)
        wait_until(lambda: member.config.read_text() != before, 30, "the member has the new line")

    with client(leader.address) as zk:
        right = next(line for line in zk.get("/zookeeper/config")[0].decode().splitlines() if line.startswith(f"server.{member.sid}="))
        change_line(zk, ":".join([*right.split(":")[:2], str(member.port)]))
        member.stop()
        member.launch()
        wait_until(lambda: "correct the line with reconfig" in member.log_tail(), 30, "it names the remedy")
        change_line(zk, right)

    member.stop()
    assert member.start().mode() == "follower"


@pytest.mark.full
@pytest.mark.skipif(OURS == JAVA, reason="a Java server opens the plain port again")
def test_a_plain_port_that_a_reconfig_has_closed_stays_closed_although_zoo_cfg_named_it(make_lines):
    lines = make_lines([OURS] * 3)
    lines.start([lines.line(sid) for sid in (1, 2, 3)])
    member = lines.members[1].wait_ready()
    lines.members[2].wait_ready()
    member.stop()
    member.config.write_text(f"clientPort={lines.plain[1]}\n{member.config.read_text()}")
    member.start()

    assert_plain_port_closes_for_good(lines, member)
