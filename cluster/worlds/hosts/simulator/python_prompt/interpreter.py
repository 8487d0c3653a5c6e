"""Finds the functions of CPython in a process: in its program file, or in its ``libpython``."""

from __future__ import annotations

import mmap
import os
import re
from typing import NamedTuple

from reprise.cluster.worlds.linux.abi import read_file
from reprise.cluster.worlds.linux.exports import find_export

_PYTHON_CODE = re.compile(
    rb"^(\w+)-(\w+) ..x. (\w+) \S+ \d+ +(/(?:.*/)?(?:lib)?python[^/\n]*)$", re.MULTILINE
)
"""A line of /proc/PID/maps: first and last address, offset, and the file."""
_NAMES = (
    b"Py_IsInitialized",
    b"PyGILState_Ensure",
    b"PyRun_SimpleStringFlags",
    b"PyGILState_Release",
    b"_PyRuntime",
)


class NoPrompt(Exception):
    """Says why a process that runs Python cannot have pdb."""


class Interpreter(NamedTuple):
    """Addresses in one process."""

    is_initialized: int
    take_lock: int
    run_text: int
    release_lock: int
    runtime: range
    """The state of the interpreter, which has the futexes of its global lock."""


def interpreter_of(pid: int) -> Interpreter | None:
    """Return None if the process has not loaded CPython. Raises NoPrompt."""
    mappings = _PYTHON_CODE.findall(read_file(f"/proc/{pid}/maps"))
    root = f"/proc/{pid}/root"
    for *numbers, path in mappings:
        start, end, offset = (int(number, 16) for number in numbers)
        # The map of a container has the name of its root folder before each path.
        inside = os.fsdecode(path).removeprefix(os.readlink(root).rstrip("/"))
        try:
            with (
                open(root + inside, "rb") as file,
                mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as library,
            ):
                exports = [found for name in _NAMES if (found := find_export(library, name))]
        except OSError as error:
            raise NoPrompt(f"{inside} cannot be read ({error.strerror})") from None
        if len(exports) == len(_NAMES) and 0 <= exports[0].offset - offset < end - start:
            shift = start + exports[0].offset - offset - exports[0].address
            is_initialized, take, run, release, state = (each.address + shift for each in exports)
            runtime = range(state, state + exports[-1].size)
            return Interpreter(is_initialized, take, run, release, runtime)
    if mappings:
        raise NoPrompt("its Python does not export the functions of CPython 3.7 or later")
    return None
