"""A disk that hangs or is slow when a test says so."""

import subprocess
from pathlib import Path

# While the working directory of a member has this file, its fsyncs do not return.
HANGS = "disk-hangs"
# While it has this one, each fsync takes 0.4 s longer.
SLOW = "disk-is-slow"
SOURCE = f"""
#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int file) {{
    while (access("{HANGS}", F_OK) == 0) usleep(10000);
    if (access("{SLOW}", F_OK) == 0) usleep(400000);
    return syscall(SYS_fdatasync, file);
}}
"""


def hanging_disk(folder: Path) -> str:
    """Builds the library, and returns the value for LD_PRELOAD."""
    subprocess.run(["cc", "-shared", "-fPIC", "-x", "c", "-o", folder / "disk.so", "-"], input=SOURCE, text=True, check=True)
    return str(folder / "disk.so")
