"""A slip in a key for TLS or authentication stops the start, wherever the key is written."""

import pytest
from zkharness.servers import OURS, Member, wait_until


def refusal(member):
    member.launch()
    wait_until(lambda: not member.alive() or member.mode(), 30, "the server has ended or serves")
    assert member.kill() == 2
    return member.log.read_text()


def test_a_line_of_zoo_cfg(tmp_path):
    member = Member(tmp_path, OURS, settings={"enforce.auth.enable": "true", "enforce.auth.schemes": "digest"})
    assert "unknown key enforce.auth.enable: write enforce.auth.enabled" in refusal(member)


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("zookeeper.sessionRequireClientSASLAut", "sessionRequireClientSASLAuth"),
        ("zookeper.sessionRequireClientSASLAuth", "zookeeper.sessionRequireClientSASLAuth"),
        ("java.security.auth.login.conf", "java.security.auth.login.config"),
    ],
)
def test_a_flag_of_the_jvm(tmp_path, monkeypatch, written, meant):
    monkeypatch.setenv("JVMFLAGS", f"-D{written}=true")
    assert f"write {meant}," in refusal(Member(tmp_path, OURS))
