"""Runs one small program on Linux and in the simulator."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Mapping
from pathlib import Path

from simulator_lab import output, python, simulated

from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS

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
_IN_TURN = """
import fcntl, select, signal, socket, stat, struct, sys, threading, time, traceback
libc.syscall.restype = ctypes.c_long
def raw(name, *arguments):
    words = [ctypes.c_long(one) if isinstance(one, int) else one for one in arguments]
    return checked(libc.syscall(NUMBERS[name], *words, *(6 - len(words)) * [ctypes.c_long(0)]))
def tried(name, *arguments):
    attempt(raw, name, *arguments)
def show(*values):
    print(*values, end=" ")
def memory(form, *values):
    data = struct.pack(form, *values) if values else bytes(struct.calcsize(form))
    return ctypes.create_string_buffer(data, len(data))
def child(work):
    if not (pid := os.fork()):
        try:
            work()
        except BaseException:
            traceback.print_exc(file=sys.stdout)
        os._exit(0)
    return pid
def beside(work, *arguments):
    (thread := threading.Thread(target=work, args=arguments, daemon=True)).start()
    return thread
for number, code in enumerate(PROGRAMS):
    os.mkdir(str(number))
    status = os.waitpid(child(lambda: (os.chdir(str(number)), exec(code, globals()))), 0)[1]
    print(status or "", end="|")
"""
"""More tools, and a loop that gives each program a process and a folder."""
Programs = Mapping[str, tuple[str, str]]
"""Name -> its code, and what it prints."""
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


def check_on_both(programs: Programs, calls: str, folder: Path) -> None:
    """Assert that each program prints its text on Linux and in the simulator, and that together
    they make the system calls named in `calls`. They share one simulation, which saves time.
    """
    codes = [code for code, _ in programs.values()]
    command = python(f"{TOOLS}NUMBERS = {NUMBERS}\nPROGRAMS = {codes}{_IN_TURN}")
    expected = {name: text for name, (_, text) in programs.items()}

    def by_name(text: str) -> dict[str, str]:
        return dict(zip(programs, map(str.strip, text.split("|")), strict=False))

    real = [*OWN_NETWORK, *command]
    assert by_name(subprocess.check_output(real, cwd=folder, text=True, umask=0o022)) == expected
    log = folder / "calls.txt"
    assert by_name(simulated(printed, command, calls=str(log), calls_of="n1")) == expected
    made = re.findall(r"^\S+ n1 \d+ (\w+)\(", log.read_text(), re.MULTILINE)
    assert not {*calls.split()} - {*made}
