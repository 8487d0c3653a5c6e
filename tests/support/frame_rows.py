"""The frame of operations as a plain loop over the history makes it, to compare `reprise.load`
with.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import reprise
from reprise.harness.formats import jsonl
from reprise.harness.history.operation import Operation
from reprise.harness.store import RunFolder


def rows_of(history: list[Operation]) -> list[tuple[Any, ...]]:
    """One row for each operation of a client; what is missing is None."""
    pairs: list[list[Operation | None]] = []
    pending: dict[int, list[Operation | None]] = {}
    for operation in history:
        if operation.process < 0:
            continue
        if operation.type != "invoke" and operation.process in pending:
            pending.pop(operation.process)[1] = operation
            continue
        pairs.append([operation, None] if operation.type == "invoke" else [None, operation])
        if operation.type == "invoke":
            pending[operation.process] = pairs[-1]
    return [_row(*pair) for pair in pairs]


def _row(invoked: Operation | None, completed: Operation | None) -> tuple[Any, ...]:
    first, last = invoked or completed, completed or invoked
    assert first is not None
    assert last is not None
    kind = completed.type if completed else "info"
    key, value = None, (last if kind == "ok" else first).value
    if type(value) is list and len(value) == 2 and type(value[0]) is str:
        key, value = value
    begin, end = (operation.time_ns if operation else None for operation in (invoked, completed))
    latency = None if begin is None or end is None else end - begin
    node, error = last.node or first.node or None, last.error or None
    return first.process, first.f, key, value, kind, begin, end, latency, node, error


def assert_operations(folder: Path) -> None:
    """Compare `run.operations` with the history, decoded line by line and scanned."""
    expected = rows_of(RunFolder(folder.resolve()).read_history().operations)
    assert expected
    for bytes_min in (1 << 60, 0):
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(jsonl, "SCANNED_BYTES_MIN", bytes_min)
            frame = reprise.load(folder).operations
        found = []
        for row in frame.itertuples(index=False):
            times = [None if time != time else time.value for time in row[5:8]]  # noqa: PLR0124 - NaT
            texts = [None if text != text else text for text in (row[2], *row[8:10])]  # noqa: PLR0124
            found.append((*row[:2], texts[0], *row[3:5], *times, *texts[1:]))
        assert found == expected
