"""The chart as an archive and as one manifest, for the images of one registry."""

import re
from fnmatch import fnmatch
from pathlib import Path

from archives import Tree, compressed, write
from project import REGISTRY, REPO, Failure, run
from registry import Registry

NAME = "zk-operator"
HEAD = f"""# Install or upgrade the operator with `kubectl apply --server-side -f install.yaml`.
# Do not run `kubectl delete` with this file while you have ensembles: it deletes the definitions, and all ensembles with them.
apiVersion: v1
kind: Namespace
metadata:
  name: {NAME}
"""


def sources() -> Tree:
    tree = Tree()
    tree.copy(REPO / "charts" / NAME, NAME)
    ignored = (REPO / "charts" / NAME / ".helmignore").read_text().split()
    return Tree({path: file for path, file in tree.files.items() if not any(fnmatch(part, pattern) for part in Path(path).parts for pattern in ignored)})


def replace(tree: Tree, file: str, pattern: str, text: str) -> None:
    """Each pattern stands twice: for operator and server, or for chart and application."""
    edited, count = re.subn(pattern, text, tree.files[f"{NAME}/{file}"][1].decode(), flags=re.M)
    if count != 2:
        raise Failure(f"charts/{NAME}/{file}: {count} lines match `{pattern}`, and packaging/chart.py expects 2")
    tree.add(f"{NAME}/{file}", edited)


def archive(registry: Registry, tag: str, output: Path) -> Path:
    tree, default = sources(), Registry.parse(REGISTRY)
    replace(tree, "Chart.yaml", r"^(version|appVersion): .*", rf"\1: {tag}")
    replace(tree, "values.yaml", rf"^(  registry: ){re.escape(default.host)}$", rf"\g<1>{registry.host}")
    replace(tree, "values.yaml", rf"^(  repository: ){re.escape(default.folder)}", rf"\g<1>{registry.folder}")
    # Without the time of the commit, so that a tag has one content.
    return write(output / f"{NAME}-{tag}.tgz", compressed(tree.tar()))


def manifest(chart: Path, output: Path) -> Path:
    rendered = run("helm", "template", NAME, chart, f"--namespace={NAME}")
    # Helm does not manage these objects.
    rendered = re.sub(r"^ +(app.kubernetes.io/managed-by: Helm|helm.sh/chart: .*)\n", "", rendered, flags=re.M)
    return write(output / "install.yaml", (HEAD + rendered).encode())
