"""Captures which code has made each recorded file operation: the stack of the thread that ptrace
has stopped, in compiled code and in Python.
"""

from __future__ import annotations

import os
import re
import resource
import signal
from contextlib import suppress

from reprise.cluster.worlds.disks.recorded_operations import CallStack
from reprise.cluster.worlds.disks.recording.native_stacks import NativeStacks
from reprise.cluster.worlds.disks.recording.tracer import TracedCall
from reprise.cluster.worlds.linux.abi import read_file

ORDER = "REPRISE_PYTHON_STACKS"
"""The variable of the environment that `python_start.sitecustomize` reads."""
_SIGNAL = 61
"""A real-time signal that neither the C library nor a common runtime uses."""
_PYTHON_LINES_MAX, _NAME_MAX = 16, 40


def python_descriptor() -> int:
    """Return the descriptor to which Python writes tracebacks: one that no program reaches."""
    return min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 1 << 14) - 1


def python_environment(file: str, python_path: str) -> dict[str, str]:
    """Return what lets Python programs write their tracebacks to `file`."""
    folder = os.path.join(os.path.dirname(__file__), "python_start")
    return {
        ORDER: f"{_SIGNAL} {python_descriptor()} {file}",
        "PYTHONPATH": os.pathsep.join(filter(None, [folder, python_path])),
    }


class Stacks:
    """The stacks of one recording, each once. `file` is that of `python_environment`."""

    def __init__(self, file: str, *, begun: bool = True) -> None:
        """Until it has `begun`, every stack is the empty one."""
        self._numbers: dict[CallStack, int] = {CallStack(): 0}
        self._begun = begun
        self._native = NativeStacks()
        self._tracebacks = os.open(file, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
        self._descriptor = python_descriptor()

    @property
    def all(self) -> list[CallStack]:
        """The stacks, by their numbers."""
        return [*self._numbers]

    def begin(self) -> None:
        """Take stacks from now on."""
        self._begun = True

    def of(self, call: TracedCall) -> int:
        """Return the number of the stack of a thread that has returned from its call."""
        if not self._begun:
            return 0
        stack = CallStack(
            self._native.of(call.thread), self._traceback(call), _program(call.thread)
        )
        return self._numbers.setdefault(stack, len(self._numbers))

    def close(self) -> None:
        """Release the file and the unwinder."""
        os.close(self._tracebacks)
        self._native.close()

    def _traceback(self, call: TracedCall) -> str:
        with suppress(OSError):
            theirs = os.stat(f"/proc/{call.thread}/fd/{self._descriptor}")
            if os.path.samestat(theirs, os.fstat(self._tracebacks)) and _takes_signal(call.thread):
                os.ftruncate(self._tracebacks, 0)
                call.handle_signal(_SIGNAL)
                lines = os.pread(self._tracebacks, 1 << 16, 0).decode(errors="replace").split("\n")
                return "\n".join(lines[1 : 1 + _PYTHON_LINES_MAX])
        return ""


def _program(thread: int) -> str:
    with suppress(OSError):
        name, *words = read_file(f"/proc/{thread}/cmdline").decode(errors="replace").split("\0")
        commands = [word for word in words if re.fullmatch(r"[a-z][a-z-]+", word)]
        return " ".join([os.path.basename(name)[:_NAME_MAX], *commands[:1]])
    return ""


def _takes_signal(thread: int) -> bool:
    """Return whether the handler would run at once: it is there, and nothing else is pending."""
    words = read_file(f"/proc/{thread}/status").split()
    own, shared, blocked, caught = (
        int(words[words.index(name) + 1], 16)
        for name in (b"SigPnd:", b"ShdPnd:", b"SigBlk:", b"SigCgt:")
    )
    others = (own | shared) & ~blocked & ~(1 << signal.SIGCHLD - 1)
    return bool((caught & ~blocked) >> _SIGNAL - 1 & 1) and not others
