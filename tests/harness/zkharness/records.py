"""The records in the logs of a member that does not run."""

import struct
import zlib
from collections.abc import Callable, Iterator
from pathlib import Path

from .servers import Member

HEADER, FRAME = 16, 12


def _bodies(content: bytearray) -> Iterator[slice]:
    at = HEADER
    while at + FRAME <= len(content) and (length := struct.unpack_from(">i", content, at + 8)[0]):
        yield slice(at + FRAME, at + FRAME + length)
        at += FRAME + length + 1


def _logs(member: Member) -> Iterator[Path]:
    return member.log_folder.glob("log.*")


def rewrite(member: Member, change: Callable[[bytes], bytes]) -> None:
    """Gives each record to `change`, which must keep its length, and writes the checksum of the result."""
    for log in _logs(member):
        content = bytearray(log.read_bytes())
        for body in _bodies(content):
            content[body] = change(bytes(content[body]))
            struct.pack_into(">q", content, body.start - FRAME, zlib.adler32(content[body]))
        log.write_bytes(content)


def flip(member: Member, data: bytes) -> None:
    """Flips one bit of `data`, which exactly one record must have."""
    [(log, at)] = [(log, at) for log in _logs(member) if (at := log.read_bytes().find(data)) >= 0]
    with log.open("r+b") as file:
        file.seek(at)
        file.write(bytes([data[0] ^ 1]))
