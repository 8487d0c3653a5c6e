"""The events of a history as columns with errors and nodes, for data frames."""

from __future__ import annotations

import io
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import numpy as np

from reprise.harness.formats import jsonl
from reprise.harness.formats.catalogue import events_located
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.columns import Events, EventsBuilder, without_collector
from reprise.harness.history.operation import NEMESIS, Kind, Operation

KINDS: tuple[Kind, ...] = ("invoke", "ok", "fail", "info")
"""The types by their codes."""


def read_events(path: Path) -> Events:
    """Read ``history.jsonl``, without an unfinished last line. Raises OSError
    and HistoryDamaged.
    """
    content = path.read_bytes()
    whole = io.BytesIO(content[: content.rfind(b"\n") + 1])
    with events_located(path, "jsonl"):
        return jsonl.read_events(HistorySource(whole, path), answers=True)


def events_of(history: Sequence[Operation]) -> Events:
    """Return the events of a history that has been read. Equal values are not compared."""
    builder = EventsBuilder()
    with without_collector():
        values = [operation.value for operation in history]
        errors, nodes = (
            [operation.error for operation in history],
            [operation.node for operation in history],
        )
        builder.add(history, range(len(history)), errors, nodes)
        return builder.events(
            lambda keys: [values[key] if type(key) is int else key for key in keys]
        )


def nemesis_operations(events: Events) -> list[Operation]:
    """Return the operations of the nemesis, without their indexes."""
    errors, nodes = events.answer
    found = np.flatnonzero(events.process == NEMESIS).tolist()

    def value(codes: Any, at: int) -> Any:
        return events.values[codes[at]]

    return [
        Operation(
            time_ns=int(events.time_ns[at]),
            process=NEMESIS,
            type=KINDS[events.type[at]],
            f=events.fs[events.f[at]],
            value=value(events.value, at),
            error=value(errors, at) or "",
            node=value(nodes, at) or "",
        )
        for at in found
    ]
