"""Turn one row of a history in columns (the numeric form that the fast checkers use) back into
text, such as ``read() -> 7``, or into plain data for the evidence of a verdict.
"""

from typing import Any, Final

from reprise.harness.history.columns import ABSENT, NEVER, Columns
from reprise.harness.history.shown import brief

_TYPES: Final = ("invoke", "ok", "fail", "info")


def as_text(columns: Columns, row: int) -> str:
    """Return ``write(7)``, ``read() -> 7``, ``cas(7, 8)``; a key comes first."""
    given = [
        brief(columns.values[code])
        for code in (columns.argument[row], columns.second[row])
        if code != ABSENT
    ]
    if columns.key[row] != ABSENT:
        given.insert(0, brief(columns.keys[columns.key[row]]))
    text = f"{columns.fs[columns.f[row]]}({', '.join(given)})"
    if columns.result[row] != ABSENT:
        text += f" -> {brief(columns.values[columns.result[row]])}"
    return text


def as_data(columns: Columns, row: int) -> dict[str, Any]:
    """Return one operation as data. Its indexes are positions if the file has none."""
    returned = int(columns.returned[row])
    called_index, returned_index = columns.called_index[row], columns.returned_index[row]
    return {
        "process": int(columns.process[row]),
        "words": as_text(columns, row),
        "type": _TYPES[columns.type[row]],
        "called": int(columns.called[row]),
        "returned": returned if returned < NEVER else -1,
        "invoked_index": int(called_index if called_index >= 0 else columns.called[row]),
        "completed_index": int(returned_index),
        "invoked_ns": int(columns.called_ns[row]),
        "completed_ns": int(columns.returned_ns[row]),
    }
