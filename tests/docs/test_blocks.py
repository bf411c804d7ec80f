"""A test takes each command and manifest of Start, Operate and Repair from its page, or a comment on the page says why none can."""

import re

from pages import links
from zkharness import manual
from zkharness.places import REPO

PAGES = list(links((REPO / "docs/SUMMARY.md").read_text().partition("# Start")[2].partition("# Understand")[0]))
# tests/release/getting_started.py, test_runbook.py and test_cert_manager.py read these pages as a whole.
WHOLE = ("getting-started.md", "runbook.md", "tls.md")
# Blocks in these languages show output.
OUTPUT = ("", "console", "text")


def taken() -> set[str]:
    """The blocks that tests name, and the examples, which tests start."""
    tests = "\n".join(file.read_text() for file in REPO.glob("tests/**/*.py"))
    examples = [file.read_text() for file in (REPO / "examples").rglob("*.*")]
    return {
        *(manual.block(page, part) for page, part in re.findall(r'\bblock\("([^"]+)", "([^"]+)"\)', tests)),
        *(text for page, heading in re.findall(r'\b(?:follow|commands)\("([^"]+)", "([^"]+)"\)', tests) for text in manual.commands(page, heading)),
        *(one.text for page in WHOLE for one in manual.blocks(page)),
        *examples,
        # A page leaves out the comment in the first line of a manifest.
        *(example.partition("\n")[2] for example in examples),
    }


def test_each_block_runs_or_says_why_not() -> None:
    assert {"hosts.md", "backup.md", "troubleshooting.md"} <= set(PAGES)
    run = taken()
    # A block may repeat one command of another.
    run |= {line for text in run for line in text.splitlines(keepends=True)}
    blocks = [(page, one) for page in PAGES for one in manual.blocks(page) if one.language not in OUTPUT and not one.is_excused]
    left = [f"{page}, {one.heading}: {one.text.splitlines()[0]}" for page, one in blocks if one.text not in run]
    assert not left, "Take these with zkharness.manual.block, or put `<!-- Not run: REASON -->` before them:\n" + "\n".join(left)
