"""kazoo and the Java client over TLS, with key stores as openssl and keytool make them."""

import subprocess

import pytest
from kazoo.exceptions import NoAuthError
from kazoo.security import make_acl
from zkharness import certificates, java, servers
from zkharness.certificates import KINDS
from zkharness.clients import client
from zkharness.ports import free_port
from zkharness.variants import slow

RUN_TIMEOUT_S = 280


@pytest.fixture
def secured(tmp_path, authority, server_store):
    """Makes a server with a secure port and stores of one kind."""
    members = []

    def make(kind, **settings):
        port = free_port()
        values = {
            "secureClientPort": port,
            "secureClientPortAddress": "127.0.0.1",
            "serverCnxnFactory": "org.apache.zookeeper.server.NettyServerCnxnFactory",
            **server_store.settings("ssl.keyStore", kind),
            **authority.trust.settings("ssl.trustStore", kind),
            **settings,
        }
        members.append(servers.Member(tmp_path, servers.implementation(), settings=values, properties={"znode.container.checkIntervalMs": 500}))
        members[-1].start()
        return f"127.0.0.1:{port}"

    yield make
    for member in members:
        member.stop()


def secure_client(address, authority, store):
    return client(address, **certificates.options(authority, store))


def test_kazoo_gets_answers_that_the_server_sends_together(secured, authority, client_store):
    """Fault: they shared a TLS record, so kazoo overlooked all but the first until the answer to its next ping came."""
    ping_after_s = 200
    address = secured("p12", maxSessionTimeout=3000 * ping_after_s)
    with client(address, timeout=3 * ping_after_s, **certificates.options(authority, client_store)) as zk:
        zk.create("/n")
        for size in (1, 1000, 100_000):
            zk.get("/n", watch=lambda _: None)
            assert zk.set_async("/n", bytes(size)).get(20).dataLength == size, "the event comes with the answer"

            for _ in range(10):
                answers = [zk.get_async("/n") for _ in range(20)]
                assert all(len(answer.get(20)[0]) == size for answer in answers)


@pytest.mark.parametrize("kind", [kind if kind == "p12" else slow(kind) for kind in KINDS])
def test_kazoo_is_who_its_certificate_says(secured, authority, client_store, kind):
    address = secured(kind)
    with secure_client(address, authority, client_store) as zk:
        zk.create("/own", b"data" * 100_000, acl=[make_acl("auth", "", all=True)])
        assert zk.get("/own")[0] == b"data" * 100_000
        (acl,) = zk.get_acls("/own")[0]
        assert (acl.id.scheme, acl.id.id) == ("x509", "CN=client,O=Zoo")
    with secure_client(address, authority, authority.issue("other")) as zk, pytest.raises(NoAuthError):
        zk.get("/own")


def aged(authority, way):
    """The server's key in a PEM file, encrypted by openssl with the options `way`."""
    store = authority.issue("aged")
    encrypted = f"{store.base}-encrypted.pem"
    certificates.run("openssl", "pkcs8", "-topk8", *way, "-in", store["key"], "-out", encrypted, "-passout", f"pass:{certificates.PASSWORD}")
    with open(encrypted, "a") as file, open(store["crt"]) as certificate:
        file.write(certificate.read())
    return encrypted


@pytest.mark.parametrize("way", [("-v1", "PBE-SHA1-3DES"), ("-v2", "aes-256-cbc")], ids="_".join)
def test_keys_in_pem_files_may_be_encrypted_in_old_ways_too(secured, authority, client_store, way):
    address = secured("pem", **{"ssl.keyStore.location": aged(authority, way), "ssl.keyStore.password": certificates.PASSWORD})
    with secure_client(address, authority, client_store) as zk:
        assert zk.exists("/")


@pytest.mark.parametrize("kind", ["p12", "jks"])
@pytest.mark.full
def test_keys_for_elliptic_curves_are_taken_as_keytool_writes_them(secured, authority, client_store, tmp_path, kind):
    store, kinds = tmp_path / f"curve.{kind}", {"p12": "PKCS12", "jks": "JKS"}
    words = ["-keystore", store, "-storetype", kinds[kind], "-storepass", certificates.PASSWORD, "-keypass", certificates.PASSWORD]
    certificates.run("keytool", "-genkeypair", "-keyalg", "EC", "-alias", "curve", "-dname", "CN=localhost", "-ext", "san=ip:127.0.0.1", *words)
    shown = tmp_path / "curve.crt"
    certificates.run("keytool", "-exportcert", "-rfc", "-alias", "curve", "-file", shown, *words[:6])
    address = secured(kind, **{"ssl.keyStore.location": store, "ssl.keyStore.password": certificates.PASSWORD})
    with client(address, **(certificates.options(authority, client_store) | {"ca": str(shown)})) as zk:
        assert zk.exists("/")


@pytest.mark.full
def test_the_java_client_does_over_tls_what_it_does_without(secured, authority, client_store, classes):
    # Its certificate would be one identity more than the cases expect.
    address = secured("jks", **{"ssl.clientAuth": "none"})
    stores = client_store.settings("zookeeper.ssl.keyStore", "jks") | authority.trust.settings("zookeeper.ssl.trustStore", "jks")
    properties = {"zookeeper.client.secure": "true", "zookeeper.clientCnxnSocket": "org.apache.zookeeper.ClientCnxnSocketNetty", **stores}
    command = java.command(classes, "RunCases", "NodeCases", address, properties=properties)
    done = subprocess.run(command, capture_output=True, text=True, timeout=RUN_TIMEOUT_S)
    lines = done.stdout.splitlines()
    passed = [line.removeprefix("PASS ") for line in lines if line.startswith("PASS ")]
    assert sorted(passed) == sorted(java.cases("NodeCases")), done.stdout + done.stderr[-2000:]
