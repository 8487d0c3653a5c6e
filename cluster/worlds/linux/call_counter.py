"""Counts certain system calls, such as syncfs, in processes that Reprise has not started itself,
such as those of a Docker container.

No seccomp filter can be given to these afterwards. So root counts at the kernel's tracepoints.
"""

from __future__ import annotations

import ctypes
import fcntl
import os
import struct
from collections.abc import Iterable, Mapping
from contextlib import ExitStack, suppress
from functools import cache

from reprise.cluster.worlds.linux import entering

_PERF_EVENT_OPEN = {"x86_64": 298, "aarch64": 241}
_FSOPEN, _FSCONFIG, _FSMOUNT, _CREATE, _CLOSE_ON_EXEC = 430, 431, 432, 6, 1
_TRACEPOINT, _DISABLED, _INHERIT, _EVENT_CLOSE_ON_EXEC = 2, 1, 2, 8
_SET_FILTER, _ENABLE = 0x40082406, 0x2400
_EVENT = struct.Struct("IIQ24xQ16x")
"""Of a ``perf_event_attr``: type, size, which tracepoint, and flags."""


class CallCounter:
    """Counts in the threads that it is given, and in all that they start.

    `conditions` has the name of each call, with a filter of the kernel's tracing or "".
    """

    def __init__(self, conditions: Mapping[str, str]) -> None:
        self._conditions = conditions
        self._events: list[int] = []
        self._of_ended = 0

    def watch(self, processes: Iterable[int]) -> None:
        """Count in these processes from now on; the earlier ones must have ended."""
        self.close()
        for process in processes:
            with suppress(OSError):  # it has ended
                for thread in map(int, os.listdir(f"/proc/{process}/task")):  # noqa: PTH208
                    self._watch_thread(thread)

    def _watch_thread(self, thread: int) -> None:
        for call, condition in self._conditions.items():
            if (point := _tracepoint(call)) is not None:
                self._events.append(event := _open_event(point, thread))
                if condition:
                    fcntl.ioctl(event, _SET_FILTER, f"{condition}\0".encode())
                fcntl.ioctl(event, _ENABLE, 0)  # before its filter, it would count every such call

    @property
    def calls(self) -> int:
        """How many there were so far."""
        counts = (struct.unpack("Q", os.read(event, 8))[0] for event in self._events)
        return self._of_ended + int(sum(counts))

    def close(self) -> None:
        """Stop counting."""
        self._of_ended = self.calls
        while self._events:
            os.close(self._events.pop())


def can_count() -> bool:
    """Return whether this kernel has the tracepoints, and this user may use them."""
    return _tracepoint("sync") is not None


@cache
def _tracepoint(call: str) -> int | None:
    """Return its number, from a tracefs that is mounted nowhere."""
    with suppress(OSError), ExitStack() as closing:
        closing.callback(os.close, context := _call(_FSOPEN, b"tracefs", _CLOSE_ON_EXEC))
        _call(_FSCONFIG, context, _CREATE, 0, 0, 0)
        closing.callback(os.close, root := _call(_FSMOUNT, context, _CLOSE_ON_EXEC, 0))
        file = os.open(f"events/syscalls/sys_enter_{call}/id", os.O_RDONLY, dir_fd=root)
        closing.callback(os.close, file)
        point = int(os.read(file, 32))
        # This stays open, because closing the last event of a tracepoint takes long.
        _open_event(point, 0)
        return point
    return None


def _open_event(point: int, thread: int) -> int:
    event = _EVENT.pack(_TRACEPOINT, _EVENT.size, point, _DISABLED | _INHERIT if thread else 0)
    number = _PERF_EVENT_OPEN.get(os.uname().machine, -1)
    return _call(number, event, thread, -1, -1, _EVENT_CLOSE_ON_EXEC)


def _call(*arguments: int | bytes) -> int:
    words = (ctypes.c_long(word) if isinstance(word, int) else word for word in arguments)
    return entering.call("syscall", *words)
