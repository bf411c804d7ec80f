"""Damages the memory of a running member."""

import contextlib
import os
import re
import signal
from pathlib import Path

from .servers import Member


def flip(member: Member, marker: bytes, freezes: bool = True) -> None:
    """Flips a bit in each copy of `marker`, because only the server knows which one is in its tree.

    On a busy machine, a frozen leader loses its followers meanwhile."""
    if freezes:
        member.signal(signal.SIGSTOP)
    heaps = re.findall(r"^(\w+)-(\w+) rw-p 0+ 00:00 ", Path(f"/proc/{member.pid}/maps").read_text(), re.M)
    step, flipped = 1 << 20, 0
    unused = bytes(step + len(marker))
    with open(f"/proc/{member.pid}/mem", "r+b", buffering=0) as memory:
        for start, end in ((int(start, 16), int(end, 16)) for start, end in heaps):
            for at in range(start, end, step):
                piece, found = b"", -1
                # A guard page cannot be read.
                with contextlib.suppress(OSError):
                    piece = os.pread(memory.fileno(), min(len(unused), end - at), at)
                while piece != unused and (found := piece.find(marker, found + 1)) >= 0:
                    flipped += os.pwrite(memory.fileno(), bytes([marker[0] ^ 2]), at + found)
    member.signal(signal.SIGCONT)
    assert flipped
