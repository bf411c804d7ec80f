"""No secret reaches a log, a status, an event, a metric or a report, and a report has nothing of other applications."""

import json
import tarfile
from base64 import b64decode
from collections.abc import Iterator
from pathlib import Path
from urllib.request import urlopen

import pytest
from zkharness.certificates import Authority
from zkharness.charts import CHART, Release
from zkharness.clients import client
from zkharness.kubernetes import Namespace, host_address, secret
from zkharness.leaks import MARK, Echo, leaks
from zkharness.operators import forwarded_page
from zkharness.resources import ZkEnsemble
from zkharness.servers import wait_until

# In the names and contents of all that does not belong to the ensemble.
OTHER = "neighbour"
ANNOTATIONS = {"example.com/check": f'{{"password": "{MARK}"}}'}
ENV = [{"name": "PASSWORD", "value": MARK}, {"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "app", "key": "password"}}}]
DIGEST = f"super:{MARK.ljust(27, '0')}="


@pytest.fixture
def elsewhere(crd: None, namespace: Namespace) -> Iterator[Namespace]:
    """A second namespace. The operator of the chart looks after both."""
    other = Namespace(OTHER)
    release = Release(namespace, f"watchNamespaces={{{namespace.name},{other.name}}}", "logLevel=info\\,zk_operator=debug")
    release.put(CHART)
    yield other
    release.remove()
    other.delete()


def pod_template(image: str) -> dict[str, object]:
    """Its sidecar logs a password, as a careless program does."""
    probe = {"httpGet": {"port": 8080, "path": f"/live?token={MARK}", "httpHeaders": [{"name": "Authorization", "value": MARK}]}, "periodSeconds": 1}
    first = {"name": "first", "image": image, "command": ["true", MARK], "args": [f"--password={MARK}", f"--password {MARK}"], "env": ENV}
    hook = {"postStart": {"exec": {"command": ["true", MARK]}}}
    side = first | {"name": "side", "command": ["sh", "-c", 'echo "password $PASSWORD"; exec sleep 9999'], "readinessProbe": probe, "lifecycle": hook}
    return {"annotations": ANNOTATIONS, "env": ENV, "initContainers": [first], "sidecars": [side], "imagePullSecrets": [{"name": "pull"}]}


def plant_ensemble(namespace: Namespace, echo: Echo, image: str, tls: dict[str, str]) -> ZkEnsemble:
    """An ensemble and a ZkNode with a secret in each field and Secret that can hold one. The echo is the agent's proxy too."""
    store, values = echo.store("azure")
    login = json.dumps({"auths": {"example.com": {"username": "u", "password": MARK}}})
    namespace.apply(
        secret("azure", values),
        secret("tls", tls),
        secret("users", {"jaas.conf": f'Server {{ org.apache.zookeeper.server.auth.DigestLoginModule required user_app="{MARK}"; }};'}),
        secret("app", {"username": "app", "password": f"App{MARK}"}),
        secret("pull", {".dockerconfigjson": login}) | {"type": "kubernetes.io/dockerconfigjson"},
    )
    namespace.kubectl("label", "secret", "app", "zkensemble.dev/credentials=true")
    zoo = ZkEnsemble(
        namespace,
        replicas=1,
        image=image,
        config={"DigestAuthenticationProvider.superDigest": DIGEST, "audit.enable": "true"},
        podTemplate=pod_template(image),
        service={"annotations": ANNOTATIONS},
        tls={"client": {"secretName": "tls"}, "quorum": {"secretName": "tls"}},
        auth={"secretName": "users"},
        backup=store,
        backupAgent={"annotations": ANNOTATIONS, "env": [*ENV, {"name": "HTTP_PROXY", "value": f"http://proxy:{MARK}@{echo.address}"}]},
    ).apply()
    zoo.kubectl("annotate", f"example.com/note={MARK}")
    spec = {"ensemble": "zoo", "path": "/app", "secretName": "app", "acl": [{"scheme": "digest", "id": DIGEST, "permissions": "r"}]}
    namespace.apply({"apiVersion": "zkensemble.dev/v1alpha1", "kind": "ZkNode", "metadata": {"name": "app"}, "spec": spec})
    return zoo


def plant_release(namespace: Namespace, image: str) -> None:
    """The objects of a Helm release that has the name of the ensemble."""
    metadata = {"name": f"zoo-{OTHER}-app", "labels": {"app.kubernetes.io/instance": "zoo", "app.kubernetes.io/managed-by": "Helm"}}
    container = {"name": "zookeeper", "image": image, "command": ["sh", "-c", f"echo {OTHER}; exec sleep 9999"]}
    bodies = {"ConfigMap": {"data": {"password": MARK}}, "Service": {"spec": {"ports": [{"port": 1}]}}, "Pod": {"spec": {"containers": [container]}}}
    namespace.apply(*({"apiVersion": "v1", "kind": kind, "metadata": metadata} | body for kind, body in bodies.items()))
    namespace.kubectl("wait", "--for=condition=Ready", "--timeout=50s", f"pod/{metadata['name']}")


def published(namespace: Namespace) -> dict[str, str]:
    """What the operator, the members and the agents of a namespace have written or serve."""
    texts = {"events": namespace.kubectl("get", "events", "-o", "yaml"), "kubectl zk status": namespace.zk("status")}
    for kind in ("zke", "zknode"):
        texts |= {f"status of {kind} {name}": json.dumps(found["status"]) for name, found in namespace.list(kind).items()}
    paths = {"zookeeper": ["metrics", "commands/member", "commands/configuration"], "agent": ["report"], "zk-operator": ["metrics"]}
    for name, pod in namespace.list("pods", "-l", "app.kubernetes.io/name").items():
        container = pod["spec"]["containers"][0]["name"]
        texts[f"log of {name}"] = namespace.kubectl("logs", name, "--container", container)
        if container == "zk-operator":
            texts[f"page of {name}"] = forwarded_page(namespace, f"pod/{name}")
        for path in paths[container]:
            with urlopen(f"http://{pod['status']['podIP']}:8080/{path}", timeout=30) as answer:
                texts[f"{name}/{path}"] = answer.read().decode()
    return {f"{namespace.name}: {name}": text for name, text in texts.items()}


def report(ensemble: ZkEnsemble, folder: Path) -> dict[str, str]:
    file = folder / f"{ensemble.namespace.name}-{ensemble.name}.tar.gz"
    ensemble.namespace.zk("report", ensemble.name, "--file", file)
    assert file.stat().st_mode & 0o777 == 0o600
    with tarfile.open(file) as archive:
        return {entry.name.split("/", 1)[1]: archive.extractfile(entry).read().decode() for entry in archive}


@pytest.mark.timeout(600)
def test_a_marked_secret_is_found_nowhere(namespace: Namespace, elsewhere: Namespace, tmp_path: Path) -> None:
    image = namespace.get("deployment", "zk-operator")["spec"]["template"]["spec"]["containers"][0]["image"].replace("zk-operator", "zk-server")
    authority = Authority(tmp_path)
    tls = authority.secret(authority.issue("zoo", hosts=[f"DNS:*.zoo-headless.{namespace.name}.svc.cluster.local"]))
    with Echo(host_address()) as echo:
        zoo = plant_ensemble(namespace, echo, image, tls)
        (s3, s3_keys), (google, google_keys) = echo.store("s3"), echo.store("google")
        namespace.apply(secret("s3", s3_keys))
        elsewhere.apply(secret("google", google_keys))
        beside = ZkEnsemble(namespace, f"zoo-{OTHER}", replicas=1, bootstrap={"backup": {"source": s3}}).apply()
        namesake = ZkEnsemble(elsewhere, replicas=1, backup=google).apply()
        plant_release(namespace, image)
        for ensemble, condition in ((zoo, "BackupHealthy"), (beside, "Progressing"), (namesake, "BackupHealthy")):
            ensemble.wait_message(condition, "the object store refuses the credentials", timeout_s=180)
        zoo.wait_rolled_out()
        wait_until(lambda: '"True"' in json.dumps(namespace.get("zknode", "app").get("status")), 120, "the ZkNode is ready", pause_s=0.5)
        with client(zoo.address(), auth_data=[("digest", f"app:App{MARK}"), ("digest", f"super:Wrong{MARK}")]) as zk:
            zk.create("/app/data", MARK.encode())
        own = report(zoo, tmp_path)
        texts = published(namespace) | published(elsewhere)
        for name, files in (("zoo", own), ("beside", report(beside, tmp_path)), ("namesake", report(namesake, tmp_path))):
            texts |= {f"report of {name}: {file}": text for file, text in files.items()}
    tokens = [b64decode(one.namespace.get("secret", f"{one.name}-acts")["data"]["token"]).decode() for one in (zoo, beside, namesake)]
    keys = [key.splitlines()[5] for key in (tls["tls.key"], json.loads(google_keys["applicationCredentials"])["private_key"])]
    tokens.append(zoo.administrator()[0][1].partition(":")[2])
    own_ca = json.loads(b64decode(beside.namespace.get("secret", f"{beside.name}.tls-acts")["data"]["ca.json"]))
    keys += [own_ca[part]["key"].splitlines()[2] for part in ("authority", "identity")]
    assert leaks(texts, [MARK, *tokens, *keys]) == []
    assert leaks(own | {"names": " ".join(own)}, [OTHER]) == []
    # The search had something to find, and the report is still of use.
    assert leaks({"": "\n".join(echo.requests)}, [MARK]) and elsewhere.name in "".join(text for name, text in texts.items() if "log of zk-operator" in name)
    assert "missing.txt" not in own, own["missing.txt"]
    assert "password (left out)" in own["members/zoo-0/side/log.txt"]
    assert any("step done" in text for name, text in own.items() if name.startswith("operators/"))
