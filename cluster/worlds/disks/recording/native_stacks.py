"""Unwinds the stack of a thread that ptrace has stopped, with libdw of elfutils if this machine has
it. So a report can say which code has made a file operation.
"""

from __future__ import annotations

import ctypes
import os
from bisect import bisect_right
from contextlib import suppress
from ctypes import CFUNCTYPE, POINTER, byref, c_bool, c_int, c_uint64, c_void_p
from functools import cache

from reprise.cluster.worlds.linux.abi import read_file

_FRAMES_MAX = 24
_PROCESSES_MAX = 8
_Visit = CFUNCTYPE(c_int, c_void_p, c_void_p)
_NO_DEBUG_FILE = CFUNCTYPE(c_int)(lambda: -1)
"""In place of libdw's search for debug files, which may ask servers."""


@cache
def unwinder() -> ctypes.CDLL | None:
    """Return libdw, or None."""
    try:
        library = ctypes.CDLL("libdw.so.1")
    except OSError:
        return None
    library.dwfl_begin.restype = c_void_p
    library.dwfl_frame_pc.argtypes = (c_void_p, POINTER(c_uint64), POINTER(c_bool))
    return library


class _Process:
    """What libdw knows about one process while its code stays where it is."""

    def __init__(
        self, library: ctypes.CDLL, pid: int, code: list[bytes], *, in_own_root: bool
    ) -> None:
        self.code = code
        self._library = library
        find = ctypes.cast(library.dwfl_linux_proc_find_elf, c_void_p)
        self._callbacks = (c_void_p * 4)(find, ctypes.cast(_NO_DEBUG_FILE, c_void_p))
        self._session = c_void_p(library.dwfl_begin(self._callbacks))
        if in_own_root:
            root = os.readlink(b"/proc/%d/root" % pid).rstrip(b"/")
            code = [line.replace(b" %b/" % root, b" /", 1) for line in code]
            self._report_below(root, pid)
        else:
            library.dwfl_linux_proc_report(self._session, pid)
        library.dwfl_report_end(self._session, None, None)
        library.dwfl_linux_proc_attach(self._session, pid, True)
        rows = [line.split(maxsplit=5) for line in code]
        self._starts = [int(row[0].partition(b"-")[0], 16) for row in rows]
        self._ends = [int(row[0].partition(b"-")[2], 16) for row in rows]
        self._files = [(row[5].decode(errors="replace"), int(row[2], 16)) for row in rows]

    def _report_below(self, root: bytes, pid: int) -> None:
        """Tell libdw the files of a process by paths that lead through its root folder."""
        maps = read_file(f"/proc/{pid}/maps").replace(b" %b/" % root, b" /proc/%d/root/" % pid)
        libc = ctypes.CDLL(None)
        libc.fmemopen.restype = c_void_p
        stream = c_void_p(libc.fmemopen(maps, ctypes.c_size_t(len(maps)), b"r"))
        self._library.dwfl_linux_proc_maps_report(self._session, stream)
        libc.fclose(stream)

    def frames(self, thread: int) -> tuple[tuple[str, int], ...]:
        """Return file and position in it of each call on the stack."""
        found: list[tuple[str, int]] = []
        address = c_uint64()

        def visit(frame: int, _: int) -> int:
            if not self._library.dwfl_frame_pc(frame, byref(address), None):
                return 1
            in_call = address.value - 1
            at = bisect_right(self._starts, in_call) - 1
            if at < 0 or in_call >= self._ends[at]:
                return 1
            file, offset = self._files[at]
            found.append((file, in_call - self._starts[at] + offset))
            return len(found) >= _FRAMES_MAX

        self._library.dwfl_getthread_frames(self._session, thread, _Visit(visit), None)
        return tuple(found)

    def close(self) -> None:
        self._library.dwfl_end(self._session)


class NativeStacks:
    """Unwinds the threads of several processes."""

    def __init__(self, *, in_own_root: bool = False) -> None:
        """Processes `in_own_root` see other files than we do; stacks then have their paths."""
        self._in_own_root = in_own_root
        self._processes: dict[int, _Process] = {}
        """By thread, the one used last at the end."""

    def of(self, thread: int) -> tuple[tuple[str, int], ...]:
        """Return the stack of a thread that this one has stopped, the innermost call first."""
        if (library := unwinder()) is None:
            return ()
        with suppress(OSError):
            maps = read_file(f"/proc/{thread}/maps").split(b"\n")
            code = [line for line in maps if b" r-xp " in line and b" /" in line]
            process = self._processes.pop(thread, None)
            if process is None or process.code != code:  # it has loaded a library or a program
                if process is not None:
                    process.close()
                process = _Process(library, thread, code, in_own_root=self._in_own_root)
            self._processes[thread] = process
            if len(self._processes) > _PROCESSES_MAX:
                self._processes.pop(next(iter(self._processes))).close()
            return process.frames(thread)
        return ()

    def close(self) -> None:
        """Release all that libdw holds."""
        while self._processes:
            self._processes.popitem()[1].close()
