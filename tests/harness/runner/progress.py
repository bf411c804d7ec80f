"""Which files a test depends on. A test of the full level that has passed runs again only after one of them has changed."""

import hashlib
import os
import re
import subprocess
from functools import cached_property
from pathlib import Path

from .results import Result

SUITE = re.compile(r"(?:.*/)?tests/[^/]+(?=/)")
# Tests of other folders use these files too.
SHARED = re.compile(r"tests/(cluster|load|client_java/dev)/|tests/(harness|consistency)/(?!test_)|.*/(common|golden)/")
# These read all files.
OF_EVERYTHING = ("tests/docs", "tests/lints", "tests/tidy")
# These variables change what a test proves.
SETTINGS = re.compile(r"(ZK|ZKE_JVM|SIM|PLANNER|BACKUP)_.*|E2E_KUBE.*|SCENARIO|UPDATE_GOLDEN|CHART_SNAPSHOTS")
# Runs write into it.
COUNTS = "docs/compatibility.md"


def suite_of(file: str) -> str:
    """The folder of tests that has this file, or an empty text for a file of the product."""
    found = SUITE.match(file)
    return found[0] if found and (file.startswith("tests/") or "/src/" not in found[0]) else ""


class Sources:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.hashes: dict[str, str] = {}

    @cached_property
    def files(self) -> dict[str, bytes]:
        """All files that git does not ignore. Outside a checkout there are none."""
        listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=self.root, capture_output=True, text=True)
        return {name: (self.root / name).read_bytes() for name in sorted(set(listed.stdout.split("\0"))) if (self.root / name).is_file()}

    def used_by(self, suite: str) -> list[str]:
        if suite in OF_EVERYTHING:
            return list(self.files)
        code = [name for name in self.files if not name.endswith(".md") and (suite_of(name) in ("", suite) or SHARED.match(name))]
        reads_documents = any(b'.md"' in self.files[name] for name in code if suite_of(name) == suite)
        return code + [name for name in self.files if reads_documents and name.endswith(".md") and name != COUNTS]

    def of(self, test: str) -> str:
        suite = suite_of(test.partition("::")[0])
        if suite not in self.hashes:
            found = hashlib.sha256(repr(sorted(pair for pair in os.environ.items() if SETTINGS.fullmatch(pair[0]))).encode())
            for name in self.used_by(suite):
                found.update(name.encode() + b"\0" + hashlib.sha256(self.files[name]).digest())
            self.hashes[suite] = found.hexdigest()[:16] if self.files else ""
        return self.hashes[suite]

    def of_all(self) -> dict[str, str]:
        """The hash of each folder of tests. The runner takes them before the build, so a later edit cannot pass for tested."""
        for name in self.files:
            self.of(name)
        return self.hashes

    def still_holds(self, result: Result) -> bool:
        return result.verdict == "passed" and result.sources != "" and result.sources == self.of(result.test)
