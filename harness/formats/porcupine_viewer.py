"""The data of Porcupine's viewer: one partition per key, one bar per operation.

    {"Partitions": [{"History": [{"ClientId", "Start", "End", ...}],
      "PartialLinearizations": [], "Largest": {}}],
     "Annotations": []}

Use this object in place of the data in Porcupine's page. Times are positions of events, as in the
viewer; an operation that never returned ends after all others. `PartialLinearizations` is empty,
since no order is computed. Failed operations are left out.
"""

from typing import Any, BinaryIO

import msgspec
import numpy as np

from reprise.harness.history.columns import FAIL, NEVER, Columns
from reprise.harness.history.text import as_text


def write(columns: Columns, file: BinaryIO) -> None:
    """Write the data as one line of JSON."""
    file.write(msgspec.json.encode(viewer_data(columns), enc_hook=str) + b"\n")


def viewer_data(columns: Columns) -> dict[str, Any]:
    """Return the data; partitions are in the order of the codes of their keys."""
    returned = columns.returned[columns.returned < NEVER]
    end = 1 + max(int(columns.called.max(initial=0)), int(returned.max(initial=0)))
    not_failed = np.flatnonzero(columns.type != FAIL)
    by_key = not_failed[np.argsort(columns.key[not_failed], kind="stable")]
    borders = np.flatnonzero(np.diff(columns.key[by_key])) + 1
    partitions = [
        {
            "History": [_bar(columns, row, end) for row in rows.tolist()],
            "PartialLinearizations": [],
            "Largest": {},
        }
        for rows in np.split(by_key, borders)
        if len(rows)
    ]
    return {"Partitions": partitions, "Annotations": []}


def _bar(columns: Columns, row: int, end: int) -> dict[str, Any]:
    start = int(columns.called[row])
    stop = min(int(columns.returned[row]), end)
    return {
        "ClientId": int(columns.process[row]),
        "Start": start,
        "OriginalStart": str(columns.called_ns[row]),
        "End": stop,
        "OriginalEnd": str(columns.returned_ns[row]),
        "Description": as_text(columns, row),
        "Metadata": "",
    }
