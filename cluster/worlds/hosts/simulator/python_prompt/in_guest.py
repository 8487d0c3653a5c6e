"""Runs pdb inside a stopped node. Its own Python executes this text, so that must suit every
version from 3.7 on, and can import nothing of Reprise.
"""

from __future__ import annotations

import io
import os
import sys

TYPE_CHECKING = False  # a program may have its own module `typing`
if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import FrameType
    from typing import Any

    Stack = list[tuple[FrameType, int]]

_STACKS_SHOWN = 200


class _Console(io.TextIOBase):
    """The user's terminal."""

    encoding = "utf-8"

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self.replaced = sys.stdin, sys.stdout, sys.stderr
        """The thread may be in the middle of a call of one, which must not be freed."""

    def write(self, text: str) -> int:
        os.write(self._descriptor, text.encode(errors="backslashreplace"))
        return len(text)

    def readline(self, size: int = -1) -> str:  # type: ignore[override]  # as in typeshed
        line = b""
        while not line.endswith(b"\n"):
            line += os.read(self._descriptor, 4096)
        return line.decode(errors="replace")


def stop(console: int, last_words: int) -> None:
    """Prompt in the frame that was running. Return if the user lets the program go on. A write to
    `last_words` ends everything.
    """
    sys.dont_write_bytecode = True
    try:
        debugger = _debugger(_Console(console), last_words)
    except Exception as error:  # noqa: BLE001 - an import can raise anything
        os.write(last_words, f"{type(error).__name__}: {error}".encode())
    # Above this function are this text and the line that has executed it.
    frame = sys._getframe(2).f_back  # noqa: SLF001 - it is documented
    stack = _stack_of(frame) or next((stack for _, stack in _threads() if stack), [])
    if not stack:
        os.write(last_words, b"no code of Python is running")
    sys.stdin = sys.stdout = sys.stderr = debugger.stdout
    debugger.reset()
    debugger.botframe = stack[0][0]
    for each, _ in stack:
        each.f_trace = debugger.trace_dispatch
    debugger.interaction(stack[-1][0], None)
    sys.settrace(debugger.trace_dispatch)


def _debugger(console: _Console, last_words: int) -> Any:
    pdb = _import_pdb()

    class Debugger(pdb.Pdb):  # type: ignore[name-defined,misc]  # imported late
        def do_quit(self, _: str) -> None:
            """End the replay."""
            os.write(last_words, b"")  # BdbQuit would run the program's handlers

        do_q = do_exit = do_quit

        def do_stacks(self, number: str) -> None:
            """List the threads and the waiting tasks of asyncio. With a number, look at one."""
            stacks = [(name, stack) for name, stack in (*_threads(), *_tasks()) if stack]
            if not number:
                for at, (name, stack) in enumerate(stacks[:_STACKS_SHOWN]):
                    calls = " > ".join(frame.f_code.co_name for frame, _ in stack[-4:])
                    self.message(f"{at:3} {name}: {calls}")
                if len(stacks) > _STACKS_SHOWN:
                    self.message(f"showing {_STACKS_SHOWN} of {len(stacks)}")
            elif number.isdecimal() and int(number) < len(stacks):
                self.stack = stacks[int(number)][1]
                self._select_frame(len(self.stack) - 1)
            else:
                self.error(f"give a number from 0 to {len(stacks) - 1}")

    return Debugger(stdin=console, stdout=console, nosigint=True, readrc=False)


def _import_pdb() -> Any:
    """A module of the program, such as ``cmd.py``, must not stand in for one that pdb needs."""
    library = os.path.dirname(os.__file__)
    own = {
        name: sys.modules.pop(name)
        for name, module in [*sys.modules.items()]
        if os.path.exists(f"{library}/{name}.py")
        and not (getattr(module, "__file__", None) or library).startswith(library)
    }
    sys.path.insert(0, library)
    try:
        return __import__("pdb")
    finally:
        del sys.path[0]
        sys.modules.update(own)


def _stack_of(frame: FrameType | None) -> Stack:
    """Return the program's frames from the outermost to `frame`."""
    stack: Stack = []
    while frame is not None:
        stack.insert(0, (frame, frame.f_lineno))
        if frame.f_code.co_name == "<module>" and frame.f_globals is globals():
            stack, frame = [], frame.f_back  # so far they were those of pdb
        elif frame.f_code.co_name == "trace_dispatch":
            stack = []
        frame = frame and frame.f_back
    return stack


def _threads() -> Iterator[tuple[str, Stack]]:
    threading = sys.modules.get("threading")
    names = {thread.ident: thread.name for thread in threading.enumerate()} if threading else {}
    frames = sys._current_frames()  # noqa: SLF001 - it is documented
    for ident in reversed([*frames]):  # the oldest first
        yield f"thread {names.get(ident, ident)}", _stack_of(frames[ident])


def _tasks() -> Iterator[tuple[str, Stack]]:
    """`asyncio.all_tasks` would know only those of one loop."""
    import gc  # noqa: PLC0415 - built in, and hardly needed

    kind = getattr(sys.modules.get("asyncio"), "Task", ())
    for task in [each for each in gc.get_objects() if issubclass(type(each), kind)]:
        stack, coroutine = [], task._coro  # noqa: SLF001 - `get_coro` is new in 3.8
        while getattr(coroutine, "cr_frame", None) and not coroutine.cr_running:
            stack.append((coroutine.cr_frame, coroutine.cr_frame.f_lineno))
            coroutine = coroutine.cr_await
        yield "task", stack
