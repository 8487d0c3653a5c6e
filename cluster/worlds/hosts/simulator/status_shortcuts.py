"""Speeds up the deterministic simulator: lets its programs (*guests*) call stat on the read-only
files of the real machine without a stop of ptrace.

An interpreter that loads its modules asks for the status of over a thousand files, and the filter
cannot read paths. So a guest's call is replaced by a jump to the section ``status`` of
``clock_page.s``. That makes the call unseen, and a second time, with a stop, only if `file_status`
would change its result. These calls take no time, so a run is the same with and without the jump.
"""

from __future__ import annotations

from collections.abc import Collection
from struct import pack

from reprise.cluster.worlds.hosts.simulator.clock_page import CODE, ClockPage, jump
from reprise.cluster.worlds.hosts.simulator.file_status import FileStatus
from reprise.cluster.worlds.hosts.simulator.guests import POINTER, Thread
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, SHORTCUTS, handles

_CALL = pack("<BI", 0xB8, NUMBERS["newfstatat"]) + b"\x0f\x05"
"""``mov eax, number; syscall``, as in the C library; a jump is just as long."""
_DEVICES_MAX = 255
_CALLS_MIN = 32
"""There are few `SHORTCUTS`, so they are for programs that make so many calls in a row."""


class StatusShortcuts:
    """The handler of newfstatat; `devices` are all those of the simulation."""

    def __init__(self, page: ClockPage, files: FileStatus, devices: Collection[int]) -> None:
        self._page = page
        self._files = files
        self._jumps: dict[int, bytes] = {}
        """By the address after a call. Each start of a program has the same addresses."""
        self._free = [*SHORTCUTS] if len(devices) <= _DEVICES_MAX else []
        self._caller = (0, 0)
        self._calls = 0
        if self._free:
            page.write(SHORTCUTS.stop, pack(f"{len(devices)}Q", *devices))

    @handles("newfstatat", timed=False)
    def _status(self, thread: Thread, *arguments: int) -> None:
        after = thread.registers[POINTER]
        is_in_shortcut = SHORTCUTS.start <= after < SHORTCUTS.stop
        self._files.status(thread, *arguments, is_made=is_in_shortcut)
        if is_in_shortcut or thread.peek(after - len(_CALL), len(_CALL)) != _CALL:
            return
        caller = (thread.process.pid, after)
        self._calls = self._calls + 1 if caller == self._caller else 1
        self._caller = caller
        if after not in self._jumps and self._free and self._calls >= _CALLS_MIN:
            address = self._free.pop()
            self._page.write(address, bytes.fromhex(CODE["status"]) + pack("q", after))
            self._jumps[after] = jump(address)
        # No other thread stands between these two instructions: the call never waits.
        if after in self._jumps:
            thread.poke(after - len(_CALL), self._jumps[after])
