"""`make publish` to a registry that asks for a login."""

import base64
import json
import os
import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from making import PASSWORD, USER, WITH_A_BUILD, call, make, one, tag_of
from project import REPO, TARGET, Architecture, Failure
from registry import Registry

pytestmark = WITH_A_BUILD


def verify(name, key, **options):
    """The command of the manual, for a registry without TLS."""
    (command,) = re.findall(r"^cosign verify --key .*", (REPO / "docs/internals/releasing.md").read_text(), re.M)
    return call(*command.split()[:-1], "--allow-http-registry", name, folder=key.parent, **options)


def test_a_published_release_is_signed_and_its_tags_keep_their_content(dist, key, start_registry, tmp_path, monkeypatch):
    server, tag = start_registry(login=True), tag_of(dist)
    name = f"{server.address}/team"
    given = {"REGISTRY": name, "PLAIN_HTTP": "1", "COSIGN_KEY": str(key), "COSIGN_PASSWORD": "", "REGISTRY_USER": USER, "REGISTRY_PASSWORD": PASSWORD}
    assert "authentication required" in make("publish", **given | {"REGISTRY_PASSWORD": "wrong"}, succeeds=False)
    assert f"oci://{name}/charts/zk-operator --version {tag}" in make("publish", **given)
    # A run that was interrupted can be repeated.
    make("publish", **given)
    make("publish", f"DIST={TARGET / 'dist'}", **given)
    assert "names another registry" in make("publish", f"DIST={dist}", **given, succeeds=False)

    (tmp_path / "config.json").write_text(json.dumps({"auths": {server.address: {"auth": base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}}}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    registry = Registry.parse(name, plain_http=True)
    for repository in ("zk-server", "zk-operator", "charts/zk-operator"):
        verify(f"{name}/{repository}:{tag}", key)
    index = registry.manifest(f"{name}/zk-server:{tag}")
    assert [entry["platform"]["architecture"] for entry in json.loads(index)["manifests"]] == list(Architecture)
    (command,) = re.findall(r"^cosign verify-blob --key .*", (REPO / "docs/internals/releasing.md").read_text(), re.M)
    call(*command.replace("cosign.pub", str(key.with_suffix(".pub"))).split(), folder=TARGET / "dist")

    other = [one(dist, "zk-operator-*-arm64.tar")]
    with pytest.raises(Failure, match="exists with other content"):
        registry.push_image("zk-server", tag, other)
    with pytest.raises(Failure, match="exists with other content"):
        registry.push_chart(tag, one(dist, "zk-operator-*.tgz"))
    assert registry.manifest(f"{name}/zk-server:{tag}") == index
    registry.push_image("zk-server", "unsigned", other)
    assert "no signatures found" in verify(f"{name}/zk-server:unsigned", key, succeeds=False)


def test_the_login_of_dockers_credential_store_is_used(start_registry, tmp_path, monkeypatch):
    helper = tmp_path / "docker-credential-store"
    helper.write_text(f"#!/bin/sh\necho '{json.dumps({'Username': USER, 'Secret': PASSWORD})}'\n")
    helper.chmod(0o755)
    (tmp_path / "config.json").write_text('{"credsStore": "store"}')
    monkeypatch.setattr(os, "environ", os.environ | {"DOCKER_CONFIG": str(tmp_path), "PATH": f"{tmp_path}:{os.environ['PATH']}"})
    registry = Registry.parse(start_registry(login=True).address, plain_http=True)
    with pytest.raises(Failure, match="authentication required"):
        registry.check()
    with registry.login():
        registry.check()


class Denying(BaseHTTPRequestHandler):
    """Answers an expired token as GitHub's registry does."""

    def do_GET(self):
        self.send_response(403 if "Authorization" in self.headers else 401)
        self.send_header("WWW-Authenticate", 'Basic realm="test"')
        self.end_headers()
        self.wfile.write(b'{"errors": [{"code": "DENIED", "message": "denied"}]}')


def test_a_login_that_the_registry_denies_is_named_before_the_build(key):
    """Fault: the check took the answer for that of a missing repository."""
    with ThreadingHTTPServer(("127.0.0.1", 0), Denying) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        given = {"REGISTRY": f"127.0.0.1:{server.server_port}", "PLAIN_HTTP": "1", "COSIGN_KEY": str(key), "REGISTRY_USER": USER, "REGISTRY_PASSWORD": "expired"}
        said = call(REPO / "packaging/release.py", "publish", succeeds=False, **given)
        server.shutdown()
    assert "refuses the login" in said and "building" not in said, said


def test_mistakes_are_named_before_the_build(key, start_registry):
    address = start_registry().address
    for given, message in [
        ({}, "name the registry"),
        ({"REGISTRY": "docker.io/team"}, "Docker Hub"),
        ({"REGISTRY": address}, "set COSIGN_KEY"),
        ({"REGISTRY": address, "COSIGN_KEY": "missing.key"}, "no such file"),
        ({"REGISTRY": address, "COSIGN_KEY": str(key), "REGISTRY_USER": USER}, "REGISTRY_PASSWORD"),
        ({"REGISTRY": address, "COSIGN_KEY": str(key)}, "add PLAIN_HTTP=1"),
    ]:
        said = call(REPO / "packaging/release.py", "publish", succeeds=False, **given)
        assert message in said and "building" not in said, said
