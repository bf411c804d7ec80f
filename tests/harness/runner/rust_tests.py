"""Rust's tests as tests of pytest, so that one scheduler has all tests. Each runs in a process of its own."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from .cargo import Program


class RustTest(pytest.Item):
    def __init__(self, *, program: Program, **node: Any) -> None:
        super().__init__(**node)
        self.program = program

    def runtest(self) -> None:
        command = [str(self.program.executable), "--include-ignored", "--exact", self.name]
        # A server that a failed test leaves behind would keep a pipe open.
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            environment = dict(os.environ, CARGO_MANIFEST_DIR=str(self.program.folder))
            code = subprocess.run(command, cwd=self.program.folder, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output).returncode
            output.seek(0)
            text = output.read()
        if code != 0 or "test result: ok. 1 passed;" not in text:
            pytest.fail(f"exit code {code}\n{text}", pytrace=False)

    def reportinfo(self) -> tuple[Path, int, str]:
        return self.path, 0, self.name

    def command(self) -> str:
        return f"cargo test {self.program.selection} -- --include-ignored --exact {self.name}"


class RustProgram(pytest.File):
    def __init__(self, *, program: Program, **node: Any) -> None:
        super().__init__(**node)
        self.program = program

    def collect(self) -> Iterator[RustTest]:
        slow = set(self.program.tests("--ignored"))
        for name in self.program.tests():
            test = RustTest.from_parent(self, name=name, program=self.program)
            if name in slow:
                test.add_marker("full")
            yield test
