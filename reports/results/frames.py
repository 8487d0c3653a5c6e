"""pandas frames of a run: its operations, faults and trace events.

Times are `Timedelta` since the start of the run. Names and nodes are categories, which behave like
text. Each function takes what `harness.store.RunFolder` reads and returns one frame.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, Final, cast

import numpy as np
import numpy.typing as npt
from msgspec import UNSET

from reprise.cluster.raft_events import kind_of
from reprise.cluster.trace import Event, Reported
from reprise.harness.history.columns import INFO, INVOKE, OK, Codes, Events, without_collector
from reprise.harness.history.operation import NEMESIS
from reprise.reports.fault_spans import FaultSpan

if TYPE_CHECKING:
    import pandas as pd


IntegerArray = npt.NDArray[np.int64]


MISSING: Final = np.iinfo(np.int64).min
"""The number that pandas reads as a missing time."""

EVENT_COLUMNS: Final = ("time", "event", "node", "incarnation", "group")
"""The columns that every trace event fills; the others belong to some kinds of events."""

_UNSIGNED: Final = frozenset({"full_node_id", "state_hash"})
"""Fields with numbers of 64 bits."""
_OF_THE_STORE: Final = frozenset({"group", "vote", "candidate", "state", "hash"})
"""The fields of printed events that may be numbers of any size, or text."""


def operations_frame(events: Events) -> pd.DataFrame:
    """Return one row per operation of a client, in order of invocation.

    Columns: process, f, key, value, type, invoked, completed, latency, node, error. `value` is the
    result of an operation that ended ``ok``, else its argument. `key` is filled where values are
    ``[key, value]`` and the key is text. An operation without a completion is ``info``.
    """
    import pandas as pd  # noqa: PLC0415 - takes seconds to import

    invoked, completed = _pairs(events.process, events.type == INVOKE)
    began, ended = invoked >= 0, completed >= 0
    first, last = np.where(began, invoked, completed), np.where(ended, completed, invoked)
    # An invocation without completion has an unknown outcome.
    types = np.where(ended, events.type[last], INFO)
    times = np.where(events.time_ns >= 0, events.time_ns, MISSING)
    start = np.where(began, times[first], MISSING)
    end = np.where(ended, times[last], MISSING)
    known = (start != MISSING) & (end != MISSING)
    errors, nodes = events.answer
    with without_collector():
        keys = Codes({None: 0})
        key = np.zeros(len(events.values), np.int64)
        value = np.empty(len(events.values), np.object_)
        for code, whole in enumerate(events.values):
            if type(whole) is list and len(whole) == 2 and type(whole[0]) is str:
                key[code] = keys[whole[0]]
                value[code] = whole[1]
            else:
                value[code] = whole
        answered = np.fromiter(map(bool, events.values), np.bool_, len(value))[nodes[last]]
        shown = events.value[np.where(types == OK, last, first)]
        return pd.DataFrame(
            {
                "process": events.process[first],
                "f": _categories(events.f[first], events.fs),
                "key": _categories(key[shown], list(keys)),
                "value": pd.Series(value[shown], dtype=object),
                "type": pd.Categorical.from_codes(types - OK, pd.Index(["ok", "fail", "info"])),
                "invoked": start.view("m8[ns]"),
                "completed": end.view("m8[ns]"),
                "latency": np.where(known, end - start, MISSING).view("m8[ns]"),
                "node": _categories(nodes[np.where(answered, last, first)], events.values),
                "error": _categories(errors[last], events.values),
            }
        )


def faults_frame(spans: Sequence[FaultSpan]) -> pd.DataFrame:
    """Return one row per fault, in order of their start. A fault at one moment has duration 0.

    Columns: fault, kind, target, started, ended, duration.
    """
    import pandas as pd  # noqa: PLC0415 - takes seconds to import

    start = np.array([span.start_us for span in spans], np.int64) * 1000
    end = np.array([span.end_us for span in spans], np.int64) * 1000
    return pd.DataFrame(
        {
            "fault": _names([span.label for span in spans]),
            "kind": _names([span.kind for span in spans]),
            "target": _names([span.target for span in spans]),
            "started": start.view("m8[ns]"),
            "ended": end.view("m8[ns]"),
            "duration": (end - start).view("m8[ns]"),
        }
    )


def events_frame(trace: Sequence[Event]) -> pd.DataFrame:
    """Return one row per trace event, in order of time.

    Columns: those of `EVENT_COLUMNS`, then every field that an event of this run has. A field that
    a kind of event lacks is missing in its rows. An event that a Raft store has printed has its
    kind in ``raft``, its group in ``raft_group``, and a column for each further field.
    """
    import pandas as pd  # noqa: PLC0415 - takes seconds to import

    with without_collector():
        indexes: dict[type[Any], list[int]] = {}
        for index, event in enumerate(trace):
            indexes.setdefault(type(event), []).append(index)
        columns: dict[str, Any] = {
            "time": _times([event.at_ns for event in trace], len(trace)).view("m8[ns]"),
            "event": _names([cast("Any", type(event)).__struct_config__.tag for event in trace]),
            "node": _names([event.node or None for event in trace]),
            "incarnation": np.array([event.incarnation for event in trace], np.int64),
            "group": np.array([event.group for event in trace], np.int64),
        }
        fields: dict[str, list[Any]] = {}
        for kind, rows in indexes.items():
            if kind is Reported:
                _add_printed(fields, trace, rows)
                continue
            for name in kind.__struct_fields__:
                if name in {"at_ns", "node", "incarnation", "group"}:
                    continue
                values = fields.setdefault(name, [None] * len(trace))
                for row in rows:
                    values[row] = getattr(trace[row], name)
        columns |= {name: _field(name, values) for name, values in fields.items()}
        return pd.DataFrame(columns)


def with_seconds(frame: pd.DataFrame) -> pd.DataFrame:
    """Return `frame` with each time also in seconds, such as ``latency_s`` for ``latency``.

    pandas draws no histogram of a `Timedelta`, and labels its axis in nanoseconds.
    """
    times = frame.select_dtypes("timedelta")
    return frame.assign(**{f"{name}_s": times[name].dt.total_seconds() for name in times})


def _add_printed(fields: dict[str, list[Any]], trace: Sequence[Event], rows: Sequence[int]) -> None:
    """Put the fields of the printed events in these `rows` into `fields`."""

    def put(name: str, row: int, value: Any) -> None:
        if name not in fields:
            fields[name] = [None] * len(trace)
        fields[name][row] = value

    for row in rows:
        body = cast("Reported", trace[row]).body
        put("raft", row, kind_of(body))
        for name in body.__struct_fields__:
            if (value := getattr(body, name)) is None or value is UNSET or value == ():
                continue
            if isinstance(value, tuple):
                value = tuple(map(str, value))
            column = "raft_group" if name == "group" else name
            put(column, row, str(value) if name in _OF_THE_STORE else value)


def _pairs(
    process: IntegerArray, invokes: npt.NDArray[np.bool_]
) -> tuple[IntegerArray, IntegerArray]:
    """Return the positions of invocations and completions, row by row; -1 where one is missing."""
    few = len(process) > 0 and -(2**15) <= process.min() <= process.max() < 2**15
    # Small numbers are sorted in linear time.
    order = np.argsort(process.astype(np.int16) if few else process, kind="stable")
    order = order[process[order] != NEMESIS]
    begins = invokes[order]
    same = np.zeros(len(order), np.bool_)
    same[1:] = process[order[1:]] == process[order[:-1]]
    ends_previous = np.zeros(len(order), np.bool_)
    ends_previous[1:] = same[1:] & begins[:-1] & ~begins[1:]
    # By position of the row's first event: that of its last event, -1 if there is none.
    completed = np.full(len(process), -1, np.int64)
    completed[order[:-1][ends_previous[1:]]] = order[1:][ends_previous[1:]]
    is_row = np.zeros(len(process), np.bool_)
    is_row[order[~ends_previous]] = True
    first = np.flatnonzero(is_row)
    return np.where(invokes[first], first, -1), np.where(invokes[first], completed[first], first)


def _times(nanoseconds: Iterable[int], count: int) -> IntegerArray:
    """Return the times, `MISSING` where there is none (-1)."""
    times = np.fromiter(nanoseconds, np.int64, count)
    return np.where(times >= 0, times, MISSING)


def _names(names: Sequence[str | None]) -> pd.Categorical[Any]:
    """Return text as categories in the order of the alphabet; None is missing."""
    codes = Codes()
    found = np.fromiter([codes[name] for name in names], np.int64, len(names))
    return _categories(found, list(codes))


def _categories(codes: npt.NDArray[Any], names: Sequence[Any]) -> pd.Categorical[Any]:
    """Return positions in `names` as categories in the order of the alphabet; None and "" are
    missing.
    """
    import pandas as pd  # noqa: PLC0415 - takes seconds to import

    used = np.flatnonzero(np.bincount(codes, minlength=1)).tolist() if len(codes) else []
    texts = sorted({names[code] for code in used} - {None, ""})
    code_of = {text: number for number, text in enumerate(texts)}
    numbers = np.full(len(names), -1, np.int64)
    numbers[used] = [code_of.get(names[code], -1) for code in used]
    categories = pd.Index(texts, dtype=None if texts else object)
    return pd.Categorical.from_codes(numbers[codes], categories=categories)


def _field(name: str, values: list[Any]) -> Any:
    """Return a column of trace fields: numbers as Int64, truth values as boolean, text
    as category.
    """
    import pandas as pd  # noqa: PLC0415 - takes seconds to import

    kinds = {type(value) for value in values} - {type(None)}
    if kinds == {bool}:
        return pd.array(values, dtype="boolean")
    if kinds == {int}:
        return pd.array(values, dtype="UInt64" if name in _UNSIGNED else "Int64")
    if kinds == {str}:
        return _names(values)
    return pd.Series(values, dtype=object)
