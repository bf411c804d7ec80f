"""`issuerRef` with cert-manager's own controllers, which run beside the cluster. The operator has only the rights of its chart."""

import base64
import contextlib
import json
import os
import socket
import ssl
import subprocess
from pathlib import Path

import pytest
import yaml
from zkharness.certificates import Authority, run
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.kubernetes import host_address, kubectl
from zkharness.manual import block
from zkharness.places import REPO
from zkharness.reader import Reader
from zkharness.resources import ZkEnsemble
from zkharness.s3 import S3
from zkharness.servers import wait_until

pytestmark = pytest.mark.timeout(600)

# The CA, and the certificate of a client. The page has each in a here-document.
SCRIPTS = (block("tasks/tls.md", "selfSigned: {}"), block("tasks/tls.md", "commonName: my-app"))
MANUAL = "---\n".join(script.partition("\n")[2].removesuffix("END\n") for script in SCRIPTS)
SECURE_PORT = 2281


class CertManager:
    def __init__(self, stack, log):
        self.stack, self.log = stack, log
        self.folder = Path(subprocess.check_output([REPO / "tests/harness/cluster/cert-manager/build.sh"], text=True).strip())

    def define(self):
        crds = self.folder / "crds"
        self.stack.callback(kubectl, "delete", "--ignore-not-found", "-f", crds)
        kubectl("apply", "--server-side", "-f", crds)
        # The definitions are served as soon as the API server lists their kinds.
        wait_until(lambda: all(f"{path.stem.partition('_')[2]}.cert-manager.io" in kubectl("api-resources", "-o", "name") for path in crds.iterdir()), 60, "the kinds")

    def start(self):
        environment = dict(os.environ, KUBECONFIG=os.environ["E2E_KUBECONFIG"])
        with open(self.log, "ab") as log:
            process = self.stack.enter_context(subprocess.Popen([self.folder / "controller"], stdout=log, stderr=log, env=environment))
        self.stack.callback(process.kill)


@pytest.fixture
def cert_manager(crd, namespace, tmp_path):
    """The test installs it. It is skipped on other clusters, whose own cert-manager must stay."""
    host_address()
    Release(namespace, f"watchNamespaces={{{namespace.name}}}").put(CHART)
    with contextlib.ExitStack() as stack:
        yield CertManager(stack, tmp_path / "cert-manager.log")


def client_files(namespace, folder):
    """The files of the client's Secret, as options of kazoo."""
    namespace.kubectl("wait", "--for=condition=Ready", "certificate/my-app", "--timeout=50s")
    for name, content in namespace.get("secret", "my-app-tls")["data"].items():
        (folder / name).write_bytes(base64.b64decode(content))
    return {"ca": str(folder / "ca.crt"), "certfile": str(folder / "tls.crt"), "keyfile": str(folder / "tls.key")}


def answers_as(name, address, files):
    """Whether the server at `address` answers a client that verifies the host name `name`."""
    context = ssl.create_default_context(cafile=files["ca"])
    context.load_cert_chain(files["certfile"], files["keyfile"])
    try:
        with socket.create_connection((address, SECURE_PORT), 10) as plain, context.wrap_socket(plain, server_hostname=name) as secure:
            secure.sendall(b"ruok\n")
            return secure.recv(4) == b"imok"
    except ssl.SSLCertVerificationError:
        return False


def test_members_form_a_quorum_clients_verify_their_names_and_the_ensemble_grows(cert_manager, namespace, tmp_path):
    cert_manager.define()
    cert_manager.start()
    namespace.kubectl("apply", "-f", "-", stdin=MANUAL)
    example = yaml.safe_load((REPO / "examples/tls.yaml").read_text())["spec"]
    zoo = ZkEnsemble(namespace, **example, service={"perMember": {"type": "NodePort"}})
    zoo.apply(tls={"client": {"dnsNames": ["zoo.example.com"], "ipAddresses": ["192.0.2.1"]}}).wait_rolled_out()
    assert zoo.status()["rollout"]["revision"].endswith("-tls3"), "members accept only TLS from each other"
    files, domain = client_files(namespace, tmp_path), f"{namespace.name}.svc.cluster.local"
    address = namespace.get("service", "zoo")["spec"]["clusterIP"]
    for name in ("zoo", f"zoo.{namespace.name}", f"zoo.{domain}", f"zoo-0.zoo-headless.{namespace.name}", "zoo-member-1", "zoo.example.com", "192.0.2.1"):
        assert answers_as(name, address, files), name
    assert not answers_as("zoo-member-5", address, files)
    with client(f"{address}:{SECURE_PORT}", use_ssl=True, **files) as zk:
        zk.create("/kept", b"here")

    zoo.apply(replicas=5).wait_rolled_out()
    new = zoo.pods()["zoo-4"]["status"]["podIP"]
    assert answers_as(f"zoo-member-5.{domain}", new, files) and answers_as(f"zoo-4.zoo-headless.{domain}", new, files)
    assert zoo.served_by("zoo-4", "/kept") == b"here" and zoo.status()["synced"] == 5
    assert not zoo.restarted()
    zoo.wait_reason("Degraded", "AsExpected")
    zoo.delete()
    wait_until(lambda: "secured-tls" not in namespace.list("certificates"), 60, "the Certificate goes with its ensemble", pause_s=0.5)


def test_the_manual_turns_on_tls_in_a_running_ensemble(cert_manager, namespace, tmp_path):
    cert_manager.define()
    cert_manager.start()
    ZkEnsemble(namespace).apply().wait_rolled_out()
    with S3(tmp_path, host_address()) as s3:
        reader = Reader(tmp_path, s3, namespace)
        reader.follow("tasks/tls.md", "Certificates from cert-manager")
        assert reader.follow("tasks/tls.md", "Wait for a change between the members").endswith("-tls3")
        assert "x509: CN=my-app" in reader.follow("tasks/tls.md", "Connect a client with a certificate")


def sign_without_authority(namespace, folder):
    """Answers the request as an external issuer does that does not tell its authority."""

    def requests():
        return [found for found in namespace.list("certificaterequests").values() if found["spec"]["issuerRef"].get("group") == "example.com"]

    (request,) = wait_until(requests, 60, "a request for the external issuer", pause_s=0.5)
    authority = Authority(folder)
    (folder / "csr").write_bytes(base64.b64decode(request["spec"]["request"]))
    run("openssl", "x509", "-req", "-in", folder / "csr", "-CA", authority.trust["pem"], "-CAkey", authority.key, "-copy_extensions", "copy", "-out", folder / "crt")
    ready = {"type": "Ready", "status": "True", "reason": "Issued"}
    status = {"certificate": base64.b64encode((folder / "crt").read_bytes()).decode(), "conditions": [ready]}
    namespace.kubectl("patch", "certificaterequest", request["metadata"]["name"], "--subresource=status", "--type=merge", "-p", json.dumps({"status": status}))


def test_the_status_says_what_is_missing_and_the_member_runs_on(cert_manager, namespace, tmp_path):
    zoo = ZkEnsemble(namespace, replicas=1).apply().wait_rolled_out()
    zoo.apply(tls={"client": {"secretName": "zoo-tls", "issuerRef": {"name": "zoo-ca"}}}).wait_message("Degraded", "the cluster has no cert-manager")
    cert_manager.define()
    zoo.wait_message("Degraded", "cert-manager has yet to look at Certificate")
    cert_manager.start()
    zoo.wait_message("Degraded", 'Referenced "Issuer" not found')

    ((role, rules),) = ((name, found["rules"]) for name, found in namespace.list("roles").items() if "cert-manager.io" in str(found["rules"]))
    namespace.kubectl("patch", "role", role, "-p", json.dumps({"rules": [rule for rule in rules if "cert-manager.io" not in rule["apiGroups"]]}))
    zoo.wait_message("Degraded", "the operator may not manage Certificate")
    namespace.kubectl("patch", "role", role, "-p", json.dumps({"rules": rules}))

    zoo.apply(tls={"client": {"issuerRef": {"group": "example.com"}}})
    sign_without_authority(namespace, tmp_path)
    zoo.wait_message("Degraded", "has no ca.crt")
    assert zoo.condition("Degraded")["reason"] == "CertificateNotReady" and zoo.condition("Available")["status"] == "True"
    assert not zoo.restarted()

    namespace.kubectl("apply", "-f", "-", stdin=MANUAL)
    zoo.apply(tls={"client": {"issuerRef": {"group": None}}}).wait_restarted(1)
    assert answers_as("zoo", zoo.pods()["zoo-0"]["status"]["podIP"], client_files(namespace, tmp_path))
    zoo.apply(tls=None).wait_restarted(2)
    wait_until(lambda: "zoo-tls" not in namespace.list("certificates"), 60, "the operator deletes its Certificate", pause_s=0.5)
