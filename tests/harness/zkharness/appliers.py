"""Tools that keep a namespace as Git describes it: the real Argo CD, and Flux's own library for applying."""

import json
import os
import subprocess
from contextlib import ExitStack
from pathlib import Path
from typing import Self

from . import tools
from .aliases import Json
from .kubernetes import Namespace, kubectl
from .places import REPO
from .ports import free_port
from .servers import wait_until

ARGO_GROUP = "argoproj.io"


class Flux:
    def __init__(self, namespace: Namespace, folder: Path) -> None:
        self.namespace, self.program = namespace, folder / "flux"
        self.manifest: Json = {}

    def __enter__(self) -> Self:
        subprocess.run([tools.go(), "build", "-buildvcs=false", "-o", self.program], cwd=REPO / "tests/kubernetes/flux", check=True)
        return self

    def __exit__(self, *_: object) -> None:
        pass

    def commit(self, manifest: Json) -> None:
        self.manifest = manifest | {"metadata": manifest["metadata"] | {"namespace": self.namespace.name}}
        self.sync()

    def sync(self) -> None:
        self._run("apply")

    def remove(self) -> None:
        self._run("delete")

    def _run(self, verb: str) -> None:
        environment = dict(os.environ, KUBECONFIG=os.environ["E2E_KUBECONFIG"])
        subprocess.run([self.program, verb], input=json.dumps(self.manifest), text=True, env=environment, check=True, timeout=60)


class ArgoCd:
    """Its controller and its repository server, with one Application that prunes and heals itself. `tracking` is `label` or `annotation`."""

    def __init__(self, namespace: Namespace, folder: Path, application: str, tracking: str) -> None:
        self.namespace, self.folder, self.application, self.tracking = namespace, folder, application, tracking
        self.repository = folder / "git"
        self.processes = ExitStack()

    def __enter__(self) -> Self:
        self.repository.mkdir()
        (self.repository / "README").write_text("Git keeps no empty folder.\n")
        self._git("init", "--initial-branch=main")
        self._configure()

        kubeconfig = json.loads(kubectl("config", "view", "--raw", "--minify", "-o", "json"))
        kubeconfig["contexts"][0]["context"]["namespace"] = self.namespace.name
        (self.folder / "argo.kubeconfig").write_text(json.dumps(kubeconfig))

        redis, repository = free_port(), free_port()
        shared = ("--redis", f"127.0.0.1:{redis}", "--metrics-port")
        self._start("redis-server", "--bind", "127.0.0.1", "--port", redis, "--save", "")
        self._start("argocd-repo-server", "--address", "127.0.0.1", "--metrics-address", "127.0.0.1", "--port", repository, *shared, free_port())
        self._start("argocd-application-controller", "--repo-server", f"127.0.0.1:{repository}", *shared, free_port())
        return self

    def __exit__(self, *_: object) -> None:
        self.processes.close()

    def commit(self, manifest: Json) -> None:
        (self.repository / "manifest.json").write_text(json.dumps(manifest))
        self._push()

    def remove(self) -> None:
        (self.repository / "manifest.json").unlink()
        self._push()

    def sync(self) -> None:
        """Waits until the cluster is as the last commit says."""
        head = self._git("rev-parse", "HEAD").strip()
        self.namespace.kubectl("annotate", "--overwrite", f"applications.{ARGO_GROUP}", self.application, "argocd.argoproj.io/refresh=hard")

        def is_synced() -> bool:
            found = self.namespace.get(f"applications.{ARGO_GROUP}", self.application)
            state = found.get("status", {}).get("sync", {})
            is_refreshed = "argocd.argoproj.io/refresh" not in found["metadata"].get("annotations", {})
            return is_refreshed and (state.get("status"), state.get("revision")) == ("Synced", head)

        wait_until(is_synced, 120, "Argo CD has synced", pause_s=0.5)

    def _push(self) -> None:
        self._git("add", "--all")
        self._git("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--message=change")
        self.namespace.apply(self._application())
        self.sync()

    def _git(self, *arguments: str) -> str:
        return subprocess.check_output(["git", *arguments], cwd=self.repository, text=True)

    def _configure(self) -> None:
        """The program comes without its CRDs, so these accept any content."""
        for kind in ("Application", "AppProject"):
            plural, schema = f"{kind.lower()}s", {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
            version = {"name": "v1alpha1", "served": True, "storage": True, "schema": schema}
            spec = {"group": ARGO_GROUP, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": [version]}
            self.namespace.apply({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{plural}.{ARGO_GROUP}"}, "spec": spec})
            kubectl("wait", "--for=condition=Established", f"crd/{plural}.{ARGO_GROUP}")

        labels = {"app.kubernetes.io/part-of": "argocd"}
        project = {"sourceRepos": ["*"], "destinations": [{"server": "*", "namespace": self.namespace.name}]}
        self.namespace.apply(
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "argocd-cm", "labels": labels}, "data": {"application.resourceTrackingMethod": self.tracking}},
            {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "argocd-secret", "labels": labels}, "stringData": {"server.secretkey": "test"}},
            {"apiVersion": f"{ARGO_GROUP}/v1alpha1", "kind": "AppProject", "metadata": {"name": "default"}, "spec": project},
        )

    def _application(self) -> Json:
        spec = {
            "project": "default",
            "source": {"repoURL": self.repository.as_uri(), "path": ".", "targetRevision": "main"},
            "destination": {"server": "https://kubernetes.default.svc", "namespace": self.namespace.name},
            "syncPolicy": {"automated": {"prune": True, "selfHeal": True, "allowEmpty": True}},
        }
        return {"apiVersion": f"{ARGO_GROUP}/v1alpha1", "kind": "Application", "metadata": {"name": self.application}, "spec": spec}

    def _start(self, name: str, *arguments: object) -> None:
        """One file has all programs of Argo CD, and a variable chooses among them."""
        program = tools.argo_cd("argocd" if name.startswith("argocd") else name)
        variables = {"ARGOCD_BINARY_NAME": name, "ARGOCD_FAKE_IN_CLUSTER": "true", "ARGOCD_GPG_ENABLED": "false"}
        variables |= {"KUBECONFIG": str(self.folder / "argo.kubeconfig"), "TMPDIR": str(self.folder)}
        with open(self.folder / f"{name}.log", "ab") as log:
            process = subprocess.Popen([program, *map(str, arguments)], cwd=self.folder, stdout=log, stderr=log, env=os.environ | variables)
        self.processes.callback(process.wait)
        self.processes.callback(process.kill)
