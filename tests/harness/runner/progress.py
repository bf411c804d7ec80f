"""Which files a test depends on. A test of the full level that has passed runs again only after one of them has changed."""

import hashlib
import os
import re
import subprocess
from functools import cache, cached_property
from pathlib import Path, PurePosixPath

from .areas import NOT_OF_THE_SERVER, SERVER_ALONE, is_below
from .results import Result

# Four folders of tests/ only group suites, such as tests/clients/kazoo.
SUITE = re.compile(r"tests/(?:clients|operator|repo|server)/[^/]+(?=/)|(?:.*/)?tests/[^/]+(?=/)")
# Tests of other folders use these files too.
SHARED = re.compile(r"tests/clients/java/dev/|tests/(harness|server/consistency)/(?!test_)|.*/(common|golden)/")
# Only a release uses these files, so they count as helpers of its tests.
OF_RELEASE = re.compile(r"Dockerfile|\.github/.*|packaging/(profile/.*|(container|forward)\.sh|(build|chart|deploy|dist|plugin|publish|registry|release)\.py)")
# No other test uses the scripts of the benchmarks.
OF_BENCHMARKS = re.compile(r"bench/[^/]+")
# These read all files.
OF_EVERYTHING = ("tests/repo/docs", "tests/repo/lints", "tests/repo/tidy")
# These variables change what a test proves.
SETTINGS = re.compile(r"(ZK|ZKE_JVM|SIM|PLANNER|BACKUP)_.*|E2E_KUBE.*|SCENARIO|UPDATE_GOLDEN|CHART_SNAPSHOTS")
# Runs write into them.
COUNTS = ("docs/reference/compatibility.md", "tests/clients/acceptance/SKIPPED.md")
# A pattern or a variable in place of a name.
ANY_PAGE = re.compile(rb'[*}"]\.md"')


@cache
def suite_of(file: str) -> str:
    """The folder of tests that has this file, or an empty text for a file of the product."""
    if OF_RELEASE.fullmatch(file):
        return "tests/release"
    if OF_BENCHMARKS.fullmatch(file):
        return "tests/repo/bench"
    found = SUITE.match(file)
    return found[0] if found and (file.startswith("tests/") or "/src/" not in found[0]) else ""


@cache
def unit_of(test: str) -> str:
    """What has a hash of its own: a file of Python tests, or a folder of other tests."""
    file = test.partition("::")[0]
    return file if PurePosixPath(file).match("test_*.py") and suite_of(file) not in ("", *OF_EVERYTHING) else suite_of(file)


def is_document(file: str) -> bool:
    return file.endswith(".md") or file.startswith("docs/")


class Sources:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.hashes: dict[str, str] = {}

    @cached_property
    def files(self) -> dict[str, bytes]:
        """All files that git does not ignore. Outside a checkout there are none."""
        listed = subprocess.run(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=self.root, capture_output=True, text=True)
        return {name: (self.root / name).read_bytes() for name in sorted(set(listed.stdout.split("\0"))) if (self.root / name).is_file()}

    @cached_property
    def digests(self) -> dict[str, bytes]:
        return {name: hashlib.sha256(text).digest() for name, text in self.files.items()}

    @cached_property
    def imported(self) -> set[str]:
        """The modules of tests that other tests import."""
        return {name.decode() for text in self.files.values() for name in re.findall(rb"^(?:from|import) (test_\w+)", text, re.M)}

    @cached_property
    def common(self) -> set[str]:
        """The product and the harness."""
        return {name for name in self.files if suite_of(name) == "" or SHARED.match(name)}

    @cached_property
    def of_server(self) -> set[str]:
        return {name for name in self.common if not is_below(name, NOT_OF_THE_SERVER)}

    def used_by(self, unit: str) -> list[str]:
        if unit in OF_EVERYTHING:
            return list(self.files)
        suite = suite_of(unit) or unit
        own = {name for name in self.files if suite_of(name) == suite and (unit_of(name) in (suite, unit) or PurePosixPath(name).stem in self.imported)}
        common = self.of_server if is_below(unit, SERVER_ALONE) else self.common
        code = [name for name in self.files if not is_document(name) and (name in own or name in common)]
        return code + self.documents_of(own)

    def documents_of(self, files: set[str]) -> list[str]:
        """The documents that these files name, or that a module of the harness names which they import."""
        texts = [self.files[name] for name in files if not is_document(name)]
        modules = {name.decode() for text in texts for name in re.findall(rb"zkharness\.(\w+)", text)}
        text = b"\n".join([*texts, *(self.files.get(f"tests/harness/zkharness/{module}.py", b"") for module in modules)])
        documents = [name for name in self.files if is_document(name) and name not in COUNTS]
        return documents if ANY_PAGE.search(text) else [name for name in documents if f'{PurePosixPath(name).name}"'.encode() in text]

    def of(self, test: str) -> str:
        unit = unit_of(test)
        if unit not in self.hashes:
            found = hashlib.sha256(repr(sorted(pair for pair in os.environ.items() if SETTINGS.fullmatch(pair[0]))).encode())
            for name in self.used_by(unit):
                found.update(name.encode() + b"\0" + self.digests[name])
            self.hashes[unit] = found.hexdigest()[:16] if self.files else ""
        return self.hashes[unit]

    def of_all(self) -> dict[str, str]:
        """The hash of each unit. The runner takes them before the build, so a later edit cannot pass for tested."""
        for name in self.files:
            self.of(name)
        return self.hashes

    def still_holds(self, result: Result) -> bool:
        return result.verdict == "passed" and result.sources != "" and result.sources == self.of(result.test)
