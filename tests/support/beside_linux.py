"""Runs one small program on Linux and in the simulator."""

from __future__ import annotations

import subprocess
from pathlib import Path

from lockstep_lab import output, python, simulated

TOOLS = """
import ctypes, errno, mmap, os, resource, shutil, subprocess, uuid
libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.restype = ctypes.c_void_p
def checked(result):
    if result < 0:
        raise OSError(ctypes.get_errno(), "")
    return result
def attempt(call, *arguments):
    try:
        call(*arguments)
        print("ok", end=" ")
    except OSError as error:
        print(errno.errorcode[error.errno], end=" ")
def made(name, content=b"content"):
    file = os.open(name, os.O_RDWR | os.O_CREAT, 0o644)
    os.write(file, content)
    return file
def drop_capabilities():
    checked(libc.capset((ctypes.c_uint * 2)(0x20080522, 0), (ctypes.c_uint * 6)()))
"""
"""What each program begins with."""
OWN_NETWORK = ["unshare", "-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]


async def printed(hosts, command) -> str:
    """Return what a command prints on the first node."""
    return await output(hosts.hosts["n1"], command)


def on_both(code: str, folder: Path, *, own_network: bool = False) -> tuple[str, str]:
    """Return what `code` prints on Linux, where it runs in `folder`, and in the simulator."""
    command = python(TOOLS + code)
    real = [*OWN_NETWORK, *command] if own_network else command
    linux = subprocess.check_output(real, cwd=folder, text=True, umask=0o022).strip()
    return linux, simulated(printed, command)
