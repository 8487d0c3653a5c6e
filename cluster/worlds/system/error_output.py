"""Reads the standard error of a client program, appends it to a log, and keeps its end in bounded
memory for error messages.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from threading import Lock, Thread
from typing import IO

_BLOCK_BYTES = 1 << 16
"""How much is collected before it is written, so that programs do not mix their stack traces; and
how much of the end is searched for a reason.
"""
_END_S = 1.0
"""A child of the program may keep the pipe open after its end."""


class ErrorOutput:
    """Appends what comes from `pipe` to `log`, if there is one."""

    def __init__(self, pipe: IO[bytes], log: Path | None) -> None:
        self._pipe, self._log = pipe, log
        self._last = self._unwritten = b""
        self._turn = Lock()
        self._thread = Thread(target=self._copy, name="client errors", daemon=True)
        self._thread.start()

    def finish(self) -> str:
        """Write what the program has left, and return the end of its output."""
        self._thread.join(_END_S)
        self._write()
        return self._last.decode(errors="replace")

    def _copy(self) -> None:
        with self._pipe:
            while piece := self._pipe.read1(_BLOCK_BYTES):  # type: ignore[attr-defined]
                with self._turn:
                    self._last = (self._last + piece)[-_BLOCK_BYTES:]
                    self._unwritten += piece
                if len(self._unwritten) >= _BLOCK_BYTES:
                    self._write()
        self._write()

    def _write(self) -> None:
        with self._turn:
            data, self._unwritten = self._unwritten, b""
            if data and self._log is not None:
                with suppress(OSError), self._log.open("ab") as log:  # the run may be removed
                    log.write(data)
