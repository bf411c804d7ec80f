"""The token reaches another host only with TLS, unless a flag allows it.

The member runs in a network namespace of its own, without a way out. It has two addresses there, so a command that calls the second one
comes from the first, as from another host."""

import os
import subprocess
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import pytest
from zkharness import servers
from zkharness.certificates import Authority
from zkharness.servers import OURS, Member, server_binary, wait_until

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="it needs a network namespace")

OWN_HOST, OTHER_HOST = "192.0.2.1", "192.0.2.2"
NETWORK = f'ip link set lo up && ip address add {OWN_HOST}/24 dev lo && exec "$@"'
REFUSAL = "the token would cross the network unencrypted"

Start = Callable[[Mapping[str, str]], Member]


def run(member: Member, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Runs `zk-server` in the namespace and the directory of the member."""
    words = ["nsenter", f"--net=/proc/{member.pid}/ns/net", server_binary(), *arguments]
    return subprocess.run(words, cwd=member.directory, capture_output=True, text=True, timeout=60)


def ask(member: Member, *arguments: str, host: str = OTHER_HOST) -> str:
    """The error of a command that asks the admin port. It is empty after a success."""
    done = run(member, *arguments, "--members", f"{host}:8080", "--token-file", "token")
    assert (done.returncode == 0) == (done.stderr == ""), done
    return done.stderr


@pytest.fixture
def start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    command = servers.command
    monkeypatch.setattr(servers, "command", lambda *arguments: ["unshare", "--net", "sh", "-c", NETWORK, "sh", *command(*arguments)])
    (tmp_path / "token").write_text("the-token")
    member = Member(tmp_path, OURS)

    def start_with(settings: Mapping[str, str]) -> Member:
        member.write_config({"admin.enableServer": "true", "admin.actsTokenFile": tmp_path / "token", **settings}, [])
        member.launch()
        # Only the server writes to the log, so a first line shows that the namespace exists.
        wait_until(member.log_tail, 30, "the server has started")
        wait_until(lambda: run(member, "status", "zoo.cfg").returncode == 0, 30, "the member serves", pause_s=0.2)
        return member

    yield start_with
    member.kill()


def stores(authority: Authority, prefix: str) -> dict[str, str]:
    identity = authority.issue("member", hosts=[f"IP:{OTHER_HOST}"])
    return identity.settings(f"{prefix}.keyStore", "pem") | authority.trust.settings(f"{prefix}.trustStore", "pem")


def test_without_tls_the_token_leaves_the_host_only_with_the_flag(start: Start) -> None:
    member = start({})
    assert REFUSAL in ask(member, "du")
    assert REFUSAL in ask(member, "du", "--config", "zoo.cfg")
    assert ask(member, "du", "--allow-plaintext-token") == ""
    assert ask(member, "du", host="127.0.0.1") == ask(member, "du", host=OWN_HOST) == ""
    assert ask(member, "why", "election") == "", "it needs no token"


@pytest.mark.parametrize(("prefix", "switch"), [("ssl.quorum", {}), ("ssl", {"secureClientPort": "2281"})], ids=("of members", "for clients"))
def test_a_key_store_gives_the_admin_port_tls(start: Start, tmp_path: Path, prefix: str, switch: dict[str, str]) -> None:
    authority = Authority(tmp_path)
    member = start(stores(authority, prefix) | switch)
    assert ask(member, "du", "--ca-file", authority.trust["pem"]) == ""
    assert ask(member, "du", "--config", "zoo.cfg") == ""
    assert ask(member, "du", host="127.0.0.1") == "", "the port still takes HTTP"
    assert "has no effect" not in member.log.read_text()

    (tmp_path / "strangers").mkdir()
    strangers = Authority(tmp_path / "strangers")
    assert "the TLS handshake failed" in ask(member, "du", "--ca-file", strangers.trust["pem"])


def test_a_member_that_offers_no_tls_does_not_get_the_token_by_that(start: Start, tmp_path: Path) -> None:
    member = start(stores(Authority(tmp_path), "ssl.quorum") | {"admin.portUnification": "false"})
    (tmp_path / "upgraded.cfg").write_text(member.config.read_text().replace("admin.portUnification=false\n", ""))

    assert f"{REFUSAL}, because the TLS handshake failed" in ask(member, "du", "--config", "upgraded.cfg")
    assert ask(member, "du", "--config", "upgraded.cfg", "--allow-plaintext-token") == ""
    assert ask(member, "why", "election", "--config", "upgraded.cfg") == ""


def test_a_key_store_that_no_key_asks_for_cannot_stop_the_start(start: Start, tmp_path: Path) -> None:
    absent = str(tmp_path / "absent.pem")
    member = start({"ssl.quorum.keyStore.location": absent, "ssl.quorum.trustStore.location": absent})
    assert "the admin port cannot offer TLS" in member.log.read_text()
    assert ask(member, "du", "--config", "zoo.cfg", host="127.0.0.1") == ""


def test_a_plain_port_on_loopback_opens_no_path_to_other_hosts(start: Start, tmp_path: Path) -> None:
    """Clients on other hosts need a certificate here, so the name of each znode is protected from them."""
    member = start(stores(Authority(tmp_path), "ssl") | {"secureClientPort": "2281"})
    inside = ["nsenter", f"--net=/proc/{member.pid}/ns/net"]
    subprocess.run([*inside, Path(server_binary()).with_name("zk-cli"), "-server", member.address, "create", "/tenant"], check=True, timeout=60)

    def shows_path(host: str) -> bool:
        return b"tenant" in subprocess.check_output([*inside, "curl", "--silent", "--fail", "--noproxy", "*", f"{host}:8080/metrics"], timeout=60)

    wait_until(lambda: shows_path("127.0.0.1"), 30, "the metrics name the znode")
    assert not shows_path(OTHER_HOST)
