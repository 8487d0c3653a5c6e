"""Redirects what the Python libraries of clients log during a run into a file, so that it stays out
of the terminal.
"""

from __future__ import annotations

import logging
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

_FILES: list[Path] = []
"""Those of the runs that are under way. A record does not tell its run, so the newest gets it."""
_EMIT = logging.StreamHandler.emit


@contextmanager
def library_logs_in(file: Path) -> Iterator[None]:
    """Append to `file` what `logging` would print meanwhile."""
    # A library may add a handler of its own at any time, so only their class reaches them all.
    logging.StreamHandler.emit = _emit  # type: ignore[method-assign,assignment]
    _FILES.append(file)
    try:
        yield
    finally:
        _FILES.remove(file)


def _emit(handler: logging.StreamHandler[Any], record: logging.LogRecord) -> None:
    files = _FILES[-1:]
    if not files or handler.stream not in (sys.stderr, sys.stdout, sys.__stderr__, sys.__stdout__):
        _EMIT(handler, record)
        return
    # As in `logging`, a record that cannot be written must not fail the operation.
    with suppress(Exception), files[0].open("a", encoding="utf-8", errors="replace") as log:
        log.write(f"{handler.format(record)}\n")
