"""Tar archives whose bytes depend only on their content."""

import gzip
import io
import os
import tarfile
from dataclasses import dataclass, field
from pathlib import Path

GZIP_LEVEL = 6


@dataclass
class Tree:
    """Paths have no leading slash."""

    files: dict[str, tuple[int, bytes]] = field(default_factory=dict)  # mode, content
    folders: dict[str, tuple[int, int, int]] = field(default_factory=dict)  # mode, owner, group
    links: dict[str, str] = field(default_factory=dict)

    def add(self, path: str | Path, content: str | bytes, mode: int = 0o644) -> None:
        self.files[str(path).lstrip("/")] = (mode, content if isinstance(content, bytes) else content.encode())

    def copy(self, source: Path, path: str | Path) -> None:
        """Adds a file, or the files below a folder."""
        for file in sorted(source.rglob("*")) if source.is_dir() else [source]:
            if file.is_file():
                self.add(Path(path, file.relative_to(source)), file.read_bytes(), 0o755 if file.stat().st_mode & 0o100 else 0o644)

    def tar(self, time: int = 0) -> bytes:
        """Directories come before their content."""
        parents = {str(parent): (0o755, 0, 0) for path in [*self.files, *self.folders, *self.links] for parent in Path(path).parents if parent.name}
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as tar:
            for path in sorted({*parents, *self.folders, *self.files, *self.links}):
                entry, content = tarfile.TarInfo(path), b""
                if path in self.files:
                    entry.mode, content = self.files[path]
                elif path in self.links:
                    entry.type, entry.linkname, entry.mode = tarfile.SYMTYPE, self.links[path], 0o777
                else:
                    entry.type, (entry.mode, entry.uid, entry.gid) = tarfile.DIRTYPE, self.folders.get(path) or parents[path]
                entry.size, entry.mtime = len(content), time
                tar.addfile(entry, io.BytesIO(content))
        return buffer.getvalue()


def compressed(content: bytes, level: int = GZIP_LEVEL) -> bytes:
    buffer = io.BytesIO()
    # gzip.compress writes another header in some versions of Python.
    with gzip.GzipFile(fileobj=buffer, mode="wb", compresslevel=level, mtime=0) as file:
        file.write(content)
    return buffer.getvalue()


def write(path: Path, content: bytes) -> Path:
    """A reader never sees half of the file."""
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_name(f".{path.name}.{os.getpid()}")
    draft.write_bytes(content)
    return draft.rename(path)
