"""From this checkout to a ready ensemble in the current cluster of kubectl."""

import shutil
import subprocess
import tarfile
import tempfile
from dataclasses import dataclass
from pathlib import Path

import chart
from build import build
from images import RECIPES
from project import HERE, REGISTRY, REPO, Architecture, Failure, is_set, run, say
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


def checked_cluster(registry: Registry | None) -> tuple[Cluster, set[Architecture]]:
    cluster = Cluster.current()
    if not registry and not (cluster.context.startswith("kind-") and shutil.which("kind")):
        raise Failure(f"the context {cluster.context} is no cluster of kind, or kind is missing: name a registry that its nodes can pull from, with REGISTRY=...")
    if not (architectures := cluster.architectures()):
        raise Failure(f"no node of {cluster.context} has the architecture amd64 or arm64")
    return cluster, architectures


def on_this_machine(architectures: set[Architecture], named: Registry, folder: Path) -> tuple[str, dict[str, list[Path]]]:
    """The tag, and the archives of each image."""
    built = build(architectures)
    return built.tag, built.archives(named, folder)


def in_container(architectures: set[Architecture], named: Registry, folder: Path) -> tuple[str, dict[str, list[Path]]]:
    """The container only builds. It gets no login for the cluster or the registry."""
    with open(folder / "output", "wb") as output:
        if subprocess.run([HERE / "container.sh", "archives", named.name(""), *sorted(architectures)], stdout=output).returncode != 0:
            raise Failure("the build in the container has failed")
    with tarfile.open(folder / "output") as tar:
        for entry in tar:
            if content := tar.extractfile(entry):
                (folder / Path(entry.name).name).write_bytes(content.read())
    return (folder / "tag").read_text(), {name: sorted(folder.glob(f"{name}-*.tar")) for name in RECIPES}


def deploy(registry: Registry | None, values: Path | None) -> None:
    has_container, needed = is_set("CONTAINER"), ["kubectl", "helm", "skopeo" if registry else "kind"]
    if has_container and (missing := [name for name in needed if not shutil.which(name)]):
        raise Failure(f"install {' and '.join(missing)}, and run this again: see docs/getting-started.md")
    cluster, architectures = checked_cluster(registry)
    if registry:
        registry.check()
    say(f"deploying to the context {cluster.context}. The first build takes up to half an hour on two cores")
    named = registry or Registry.parse(REGISTRY)
    with tempfile.TemporaryDirectory() as scratch:
        tag, images = (in_container if has_container else on_this_machine)(architectures, named, Path(scratch))
        for name, archives in images.items():
            if registry:
                registry.push_image(name, tag, archives)
            else:
                run("kind", "load", "image-archive", f"--name={cluster.context.removeprefix('kind-')}", *archives)
        options = ["--install", "--create-namespace", f"--namespace={chart.NAME}", f"--kube-context={cluster.context}", "--reset-then-reuse-values", "--wait"]
        # Kept values must not replace the images that were just built.
        options += ["--set=imageRegistry=,image.digest="]
        for value, name in (("image", "zk-operator"), ("serverImage", "zk-server")):
            options += [f"--set={value}.registry={named.host},{value}.repository={named.folder}{name},{value}.tag="]
        say("installing the operator")
        run("helm", "upgrade", chart.NAME, chart.archive(named, tag, Path(scratch)), *options, *([f"--values={values}"] if values else []))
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
