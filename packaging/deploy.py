"""From this checkout to a ready ensemble in the current cluster of kubectl."""

import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

import chart
from build import build
from project import REGISTRY, REPO, Architecture, Failure, run, say
from registry import Registry

ENSEMBLE = "zkensemble/zoo"


@dataclass(frozen=True)
class Cluster:
    # The user may change the current context while the programs are built.
    context: str

    @staticmethod
    def current() -> "Cluster":
        if not shutil.which("kubectl"):
            raise Failure("kubectl is missing: see docs/getting-started.md")
        done = subprocess.run(["kubectl", "config", "current-context"], capture_output=True, text=True)
        if done.returncode != 0:
            raise Failure(f"kubectl has no cluster ({done.stderr.strip()}): run `kind create cluster`")
        return Cluster(done.stdout.strip())

    def kubectl(self, *arguments: str | Path) -> str:
        return run("kubectl", f"--context={self.context}", *arguments)

    def architectures(self) -> set[Architecture]:
        names = self.kubectl("get", "nodes", "--output=jsonpath={.items[*].status.nodeInfo.architecture}").split()
        # A cluster that starts its nodes on demand may have none yet.
        return {architecture for architecture in Architecture if architecture in names or not names}


def deploy(registry: Registry | None, values: Path | None) -> None:
    cluster = Cluster.current()
    if not registry and not (cluster.context.startswith("kind-") and shutil.which("kind")):
        raise Failure(f"the context {cluster.context} is no cluster of kind, or kind is missing: name a registry that its nodes can pull from, with REGISTRY=...")
    if values and not values.is_file():
        raise Failure(f"VALUES={values}: no such file")
    if not (architectures := cluster.architectures()):
        raise Failure(f"no node of {cluster.context} has the architecture amd64 or arm64")
    if registry:
        registry.check()
    say(f"deploying to the context {cluster.context}. The first build takes several minutes")
    built, named = build(architectures), registry or Registry.parse(REGISTRY)
    with tempfile.TemporaryDirectory() as scratch:
        for name, archives in built.archives(named, Path(scratch)).items():
            if registry:
                registry.push_image(name, built.tag, archives)
            else:
                run("kind", "load", "image-archive", f"--name={cluster.context.removeprefix('kind-')}", *archives)
        options = ["--install", "--create-namespace", f"--namespace={chart.NAME}", f"--kube-context={cluster.context}", "--reset-then-reuse-values", "--wait"]
        # Kept values must not replace the images that were just built.
        options += ["--set=imageRegistry=,image.digest="]
        for value, name in (("image", "zk-operator"), ("serverImage", "zk-server")):
            options += [f"--set={value}.registry={named.host},{value}.repository={named.folder}{name},{value}.tag="]
        say("installing the operator")
        run("helm", "upgrade", chart.NAME, chart.archive(named, built.tag, Path(scratch)), *options, *([f"--values={values}"] if values else []))
    # An ensemble of that name keeps its spec.
    if cluster.kubectl("get", ENSEMBLE, "--ignore-not-found"):
        say("If the images are new, the operator now restarts the members. `kubectl zk status` shows the progress")
    else:
        cluster.kubectl("apply", "-f", REPO / "examples/minimal.yaml")
    say(f"waiting for {ENSEMBLE}")
    try:
        cluster.kubectl("wait", "--for=condition=Ready", "--timeout=5m", ENSEMBLE)
    except Failure:
        raise Failure(f"{ENSEMBLE} is not ready: `kubectl describe {ENSEMBLE}` gives the cause") from None
    print(cluster.kubectl("get", ENSEMBLE), end="")
