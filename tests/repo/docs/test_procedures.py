"""A reader pastes a whole block into a shell that goes on after errors. So a destructive command shares its block with no check and no other step."""

import re

import pytest
from zkharness import manual
from zkharness.places import REPO

DOCS = REPO / "docs"
PAGES = ["runbook.md", *sorted(f"{folder}/{page.name}" for folder in ("tutorials", "tasks", "troubleshooting") for page in (DOCS / folder).glob("*.md"))]
# Options can stand before the verb, as in `kubectl -n prod delete`.
OPTIONS = r"(?:\s+-\S+(?:\s+[^-\s]\S*)?)*"
DESTRUCTIVE = re.compile(
    rf"\bkubectl{OPTIONS}\s+delete\b|\bhelm{OPTIONS}\s+uninstall\b|\bzk(?:-server)?{OPTIONS}\s+(?:discard|recover|replace)\b|\brm{OPTIONS}\s+(?:-[a-zA-Z]*[rR]|--recursive)"
)
HARMLESS = re.compile(r"\s--(?:cancel|dry-run|help)\b")
QUOTED_OR_COMMENT = re.compile(r"""'[^']*'|"(?:\\.|[^"\\])*"|(?<!\S)#[^\n]*""")


def commands(script: str) -> list[str]:
    """The commands of a script, without comments and quoted text. A pipeline counts as one command."""
    plain = QUOTED_OR_COMMENT.sub("", script.replace("\\\n", " "))
    return [command.strip() for command in re.split(r"\n|;|&&|\|\|", plain) if command.strip()]


def is_mixed(script: str) -> bool:
    """Whether the script has both a destructive command and one that is not."""
    return {bool(DESTRUCTIVE.search(command)) and not HARMLESS.search(command) for command in commands(script)} == {True, False}


def typed(block: manual.Block) -> str:
    """What a reader types: all of a block for the shell, or the lines after the prompts of a transcript."""
    return block.text if block.language in ("sh", "bash", "shell") else "\n".join(manual.PROMPT.findall(block.text.replace("\\\n", " ")))


def test_a_destructive_command_has_a_block_of_its_own() -> None:
    blocks = [(page, block) for page in PAGES for block in manual.blocks(page)]
    assert any(page == "tasks/uninstall.md" and DESTRUCTIVE.search(typed(block)) for page, block in blocks)
    mixed = [f"{page}, {block.heading}:\n{block.text}" for page, block in blocks if is_mixed(typed(block))]
    assert not mixed, "Give the destructive commands a step of their own, after the check that makes them safe:\n" + "\n".join(mixed)


def test_removing_only_the_operator_deletes_nothing_that_applications_need() -> None:
    """The end of a ZkNode ends its password. Helm deletes one if it is in the release, or if its CRD goes."""
    steps = [command for block in manual.blocks("tasks/uninstall.md") if block.heading == "Remove only the operator" for command in commands(block.text)]
    assert [" ".join(step.split()[:3]) for step in steps] == ["helm get values", "helm get manifest", "helm uninstall zk-operator", "kubectl get zkensembles,zknodes"]


@pytest.mark.parametrize(
    "script",
    [
        "kubectl zk export zoo before.snapshot\nkubectl delete zke zoo\n",
        "kubectl -n prod delete pvc data-zoo-0; kubectl apply -f zoo.yaml\n",
        "helm list && helm --namespace=operators uninstall zk-operator\n",
        'kubectl zk aside zoo    # the member\'s items\nkubectl zk discard zoo "$POD" \\\n  "$ITEM"\n',
        "kubectl zk recover zoo zoo-1\nkubectl zk status zoo\n",
        "kubectl zk replace zoo zoo-1\nkubectl zk replace zoo --cancel\n",
        "cp -a data copy\nrm -f -r data\n",
    ],
)
def test_the_check_finds_a_mixed_block(script: str) -> None:
    assert is_mixed(script)


@pytest.mark.parametrize(
    "script",
    [
        "# The data is gone after this.\nkubectl delete zke zoo\nkubectl delete pvc \\\n  -l app.kubernetes.io/instance=zoo\n",
        "kubectl zk cli zoo create /a\nkubectl zk cli zoo delete /a\n",
        "kubectl zk status zoo    # before kubectl delete\nkubectl get pods\n",
        "kubectl get pvc\nkubectl delete pvc data-zoo-0 --dry-run=server\n",
        "ls\nrm before-restore.snapshot\n",
    ],
)
def test_the_check_accepts_other_blocks(script: str) -> None:
    assert not is_mixed(script)
