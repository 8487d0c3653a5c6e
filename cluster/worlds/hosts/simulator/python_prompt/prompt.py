"""The supervisor's side of pdb in a node: chooses the thread, and starts `in_guest` in it.

pdb reads and writes descriptors that no process can have, and the supervisor answers these calls.
So a node needs no terminal, also in a container, and the harness can end it at any time. It gets a
`PromptText` for each call, and sends a line for each one that `asks`.
"""

from __future__ import annotations

import os
import pickle
from pathlib import Path
from typing import Literal, NamedTuple, NoReturn

from reprise.cluster.worlds.hosts.simulator.clock_page import ClockPage
from reprise.cluster.worlds.hosts.simulator.disk import Crashed
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Thread
from reprise.cluster.worlds.hosts.simulator.python_prompt.interpreter import (
    Interpreter,
    NoPrompt,
    interpreter_of,
)
from reprise.cluster.worlds.hosts.simulator.python_prompt.lone_thread import (
    CannotGoOn,
    LoneThread,
    is_movable,
)
from reprise.cluster.worlds.hosts.simulator.scheduler import ThreadScheduler
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS, NotModelled
from reprise.cluster.worlds.hosts.simulator.tracer import Tracer
from reprise.cluster.worlds.linux.abi import int32

_CONSOLE, _LAST_WORDS = 2**31 - 1, 2**31 - 2
"""Above the highest descriptor that Linux allows."""
_READ, _WRITE = NUMBERS["read"], NUMBERS["write"]
_FIRST_LINE = (
    f"exec(compile(__import__('posix').read({_CONSOLE}, 1 << 16), '<reprise>', 'exec'), "
    "{'__name__': '__reprise__'})\0"
).encode()
"""Short, because it is put on a stack that cannot grow for us. The first read gets `in_guest`."""


class PromptText(NamedTuple):
    """What pdb has printed, that it waits for a line, or its last words: none after ``quit``."""

    kind: Literal["prints", "asks", "ends", "fails"]
    text: str = ""


class PythonPrompt(NamedTuple):
    """A thread in which pdb can start."""

    thread: Thread
    interpreter: Interpreter

    def serve(self, parts: tuple[Tracer, ThreadScheduler, ClockPage], *, is_crashed: bool) -> None:
        """Run pdb for the harness, which is at descriptor 0. Return, or exit, when it ends."""
        start = f"\nstop({_CONSOLE}, {_LAST_WORDS})\n".encode()
        console = _Console(Path(__file__).with_name("in_guest.py").read_bytes() + start)
        python, node = self.interpreter, self.thread.node.name
        try:
            lone = LoneThread(self.thread, parts, python.runtime, console.answer)
            lone.leave_call()
            if not int32(lone.call(python.is_initialized)):
                _end("fails", "Python is starting or ending")
            state = lone.call(python.take_lock)
            if int32(lone.call(python.run_text, lone.put(_FIRST_LINE), 0)):
                _end("fails", "Python refuses to run it")
            if is_crashed:
                _end("ends", f"{node} is crashed in this call, so it cannot go on")
            lone.call(python.release_lock, state)
            lone.go_on()
        except CannotGoOn as reason:
            words = f"{node} {reason}"
        except Crashed:
            words = f"{node} has reached a crash that was armed"
        except NotModelled as obstacle:
            words = str(obstacle)
        _end("ends" if console.has_asked else "fails", words)


def prompt_in(node: GuestNode, stopped_at: Thread | None) -> PythonPrompt | None:
    """Choose the thread at whose call the simulation has stopped, or else the one that has made
    the node's latest call. Return None unless its process runs Python. Raises NoPrompt.
    """
    if not (threads := node.threads()):
        return None
    latest = max(threads, key=lambda thread: (thread is stopped_at, thread.began_ns))
    if (interpreter := interpreter_of(latest.process.pid)) is None:
        return None
    if not is_movable(latest):
        raise NoPrompt("it is starting or ending a thread or a process, or it spins")
    return PythonPrompt(latest, interpreter)


class _Console:
    """Answers the reads and writes of `in_guest`. The first read gets `code`."""

    def __init__(self, code: bytes) -> None:
        self.has_asked = False
        self._unread = code

    def answer(self, thread: Thread) -> bool:
        descriptor, address, size, *_ = thread.arguments
        if thread.number not in (_READ, _WRITE) or int32(descriptor) not in (_CONSOLE, _LAST_WORDS):
            return False
        if thread.number == _READ:
            data = self._read(size)
            thread.poke(address, data)
        else:
            data = thread.peek(address, size)
            text = data.decode(errors="replace")
            if int32(descriptor) == _LAST_WORDS:
                _end("ends" if self.has_asked else "fails", text)
            _tell(PromptText("prints", text))
        thread.answer(len(data))
        return True

    def _read(self, size: int) -> bytes:
        if not self._unread:
            self.has_asked = True
            _tell(PromptText("asks"))
            with open(0, "rb", closefd=False) as harness:  # it sends no more than this line
                self._unread = harness.readline() or _end("ends", "")
        data, self._unread = self._unread[:size], self._unread[size:]
        return data


def _tell(text: PromptText) -> None:
    with open(0, "wb", closefd=False) as harness:
        pickle.dump(text, harness)


def _end(kind: Literal["ends", "fails"], words: str) -> NoReturn:
    """All guests end with the supervisor."""
    _tell(PromptText(kind, words))
    os._exit(0)
