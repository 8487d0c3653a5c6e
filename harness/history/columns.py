"""A history as columns of numbers, the input of monitors and transaction checkers.

`Events` has one row for each event, `Columns` one for each operation, in order of the invocations.
Values, keys and fs are *codes*: dense numbers into a table of the originals, equal if the values
are equal. Operations of the nemesis, and those beside the load, are events without a row.

Two kinds of input raise a `Misfit`, which names the event: histories that no run can have produced
(the rule of `harness.history.paired.pair`, for millions of events at once), and values that do not
fit the convention.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from itertools import islice, repeat
from typing import Any, Final

import msgspec
import numpy as np
import numpy.typing as npt

from reprise.harness.history.conventions import Convention, Path, Roles, parts
from reprise.harness.history.journal import without_collector
from reprise.harness.history.operation import BESIDE_THE_LOAD, NEMESIS, Operation
from reprise.harness.history.paired import NEVER, HistoryInvalid
from reprise.harness.history.shown import brief
from reprise.harness.history.values import frozen, frozen_all
from reprise.harness.history.written import counting_completions, written_part

__all__ = [
    "ABSENT",
    "FAIL",
    "INFO",
    "INVOKE",
    "NEVER",
    "NIL",
    "OK",
    "Codes",
    "Columns",
    "Events",
    "EventsBuilder",
    "Misfit",
    "columns",
    "columns_of",
    "events_from",
    "held_columns_of",
    "left_out",
    "pairs_of",
    "rises",
    "rows_against_time",
    "without_collector",
]

Integers = npt.NDArray[np.int64]
Codings = npt.NDArray[np.int32]
Kinds = npt.NDArray[np.int8]

INVOKE, OK, FAIL, INFO = range(4)
"""Codes of the column `type`."""

_KINDS: Final = {"invoke": INVOKE, "ok": OK, "fail": FAIL, "info": INFO}

ABSENT: Final = -1
"""The operation has no such part, or did not complete."""

NIL: Final = 0
"""The code of None in every table of values."""

_SHOWN_MAX: Final = 60
"""Characters of a value in a message."""

_WRITING: Final = frozenset({"write", "put", "cas"})
"""Operations whose completions repeat what was written."""

BLOCK_OPERATIONS: Final = 1 << 16
"""Operations that are converted at once; they fit the processor's cache."""

CODES_MAX: Final = (1 << 31) - 1
"""Most originals in a table, and most events in a history."""

NUMBER_MAX: Final = (1 << 63) - 1
"""Largest process, time and index."""


class Misfit(HistoryInvalid):
    """An event that cannot be part of this history. `position` counts events from 0."""

    def __init__(self, position: int, what: str) -> None:
        super().__init__(f"event {position} {what}")
        self.position = position
        self.what = what


class Codes(dict[Hashable, int]):
    """Gives each new key the next number."""

    def __missing__(self, key: Hashable) -> int:
        code = self[key] = len(self)
        return code


class Events(msgspec.Struct, frozen=True, kw_only=True):
    """A history event by event. `f` and `value` are codes of `fs` and `values`."""

    process: Integers
    type: Kinds
    f: Codings
    value: Codings
    time_ns: Integers
    index: Integers
    fs: list[str]
    values: list[Any]
    answer: Sequence[Codings] = ()
    """The errors and the nodes, also as codes of `values`, if they were asked for."""


class Columns(msgspec.Struct, frozen=True, kw_only=True):
    """A history operation by operation, in order of the invocations.

    `called` and `returned` are positions of events; `returned` is `NEVER` unless the operation
    ended ok or fail. `type` is `OK`, `FAIL` or `INFO`. `key` has codes of `keys`; `argument`,
    `second` and `result` have codes of `values`, `ABSENT` if there is none. Only operations that
    ended ok have a result. Times and indexes are those of the file, -1 if unknown.
    """

    process: Integers
    f: Codings
    key: Codings
    argument: Codings
    second: Codings
    result: Codings
    type: Kinds
    called: Integers
    returned: Integers
    called_ns: Integers
    returned_ns: Integers
    called_index: Integers
    returned_index: Integers
    fs: list[str]
    keys: list[Any]
    values: list[Any]

    def __len__(self) -> int:
        return len(self.process)

    @property
    def nbytes(self) -> int:
        """Bytes of the columns, without the tables."""
        arrays = [getattr(self, name) for name in self.__struct_fields__]
        return sum(array.nbytes for array in arrays if isinstance(array, np.ndarray))


class EventsBuilder:
    """Collects blocks of events. Every value comes with a key, and equal keys get one code."""

    def __init__(self) -> None:
        self.codes = Codes()
        self._fs = Codes()
        self._blocks: list[tuple[Any, ...]] = []
        self._count = 0

    def add(
        self, operations: Sequence[Any], keys: Iterable[Hashable], *answer: Iterable[Hashable]
    ) -> None:
        """Add a block of objects with the fields of `Operation`, and the keys of their values; with
        `answer`, also the keys of their errors and nodes.
        """
        codes, fs, count = self.codes, self._fs, len(operations)
        if self._count + count > CODES_MAX:
            raise Misfit(CODES_MAX, f"is one more than the {CODES_MAX:,} that there may be")
        try:
            self._blocks.append(
                (
                    np.fromiter([operation.process for operation in operations], np.int64, count),
                    np.fromiter(
                        [_KINDS[operation.type] for operation in operations], np.int8, count
                    ),
                    np.fromiter([fs[operation.f] for operation in operations], np.int32, count),
                    np.fromiter([operation.time_ns for operation in operations], np.int64, count),
                    np.fromiter([operation.index for operation in operations], np.int64, count),
                    *(
                        np.fromiter([codes[key] for key in some], np.int32, count)
                        for some in (keys, *answer)
                    ),
                )
            )
        except OverflowError:
            raise self._too_large(operations) from None
        self._count += count

    def _too_large(self, operations: Sequence[Any]) -> Misfit:
        """Return the error for the first event with a number that no column can hold."""
        for offset, operation in enumerate(operations):
            if max(map(abs, (operation.process, operation.time_ns, operation.index))) > NUMBER_MAX:
                return Misfit(self._count + offset, "has a number of more than 63 bits")
        raise AssertionError("numbers that fit one by one fit together")

    def events(self, originals: Callable[[list[Any]], list[Any]]) -> Events:
        """Return all events; `originals` makes the table of values from the keys."""
        empty = (np.int64, np.int8, np.int32, np.int64, np.int64, *[np.int32] * 3)
        blocks = self._blocks or [tuple(np.empty(0, kind) for kind in empty)]
        process, kind, f, time_ns, index, value, *answer = (
            np.concatenate(column) for column in zip(*blocks, strict=True)
        )
        return Events(
            process=process,
            type=kind,
            f=f,
            value=value,
            time_ns=time_ns,
            index=index,
            fs=[str(name) for name in self._fs],
            values=originals(list(self.codes)),
            answer=answer,
        )


def events_from(operations: Iterable[Operation]) -> Events:
    """Return the events of `operations`. Raises what their iterator raises."""
    builder = EventsBuilder()
    originals: list[Any] = []
    remaining = iter(operations)
    with without_collector():
        while block := list(islice(remaining, BLOCK_OPERATIONS)):
            values = [operation.value for operation in block]
            keys = frozen_all(values)
            builder.add(block, keys)
            codes = builder.codes
            if len(codes) > len(originals):
                for key, value in zip(keys, values, strict=True):
                    if codes[key] == len(originals):
                        originals.append(value)
        return builder.events(lambda _keys: originals)


def _paired(events: Events) -> tuple[Integers, Integers]:
    """Return the rising positions of client invocations, and of their completions or -1."""
    clients = np.flatnonzero(events.process != NEMESIS)
    order = clients[np.argsort(_narrow(events.process[clients]), kind="stable")]
    process, kind = events.process[order], events.type[order]
    same = process[1:] == process[:-1]
    before, after = kind[:-1], kind[1:]
    invoked = kind == INVOKE
    pending = np.zeros(len(order), bool)
    pending[1:] = same & invoked[:-1]
    never_invoked = order[~invoked & ~pending]
    after_crash = order[1:][same & (before == INFO)]
    concurrent = order[1:][same & invoked[:-1] & (after == INVOKE)]
    invocations = np.flatnonzero(invoked)
    completed_next = np.zeros(len(order), bool)
    completed_next[:-1] = same & (after != INVOKE)
    called = order[invocations]
    following = order[np.minimum(invocations + 1, len(order) - 1)]
    returned = np.where(completed_next[invocations], following, -1)
    ended = returned >= 0
    other_f = returned[ended][events.f[called[ended]] != events.f[returned[ended]]]
    problems = (
        (after_crash, "belongs to a process that had crashed"),
        (concurrent, "is invoked while another operation of its process is pending"),
        (never_invoked, "completes what was never invoked"),
        (other_f, "completes an operation with another f"),
        (_falling(events.index), "has an index that does not rise"),
    )
    found = [(int(at.min()), what) for at, what in problems if len(at)]
    if found:
        position, what = min(found, key=lambda problem: problem[0])
        raise Misfit(position, f"({_event_text(events, position)}) {what}")
    rising = np.argsort(called)
    return called[rising], returned[rising]


def _narrow(numbers: Integers) -> npt.NDArray[Any]:
    """Return the numbers in 16 bits if they fit, because these are sorted in linear time."""
    fits = not len(numbers) or int(numbers.max()) < 1 << 15
    return numbers.astype(np.int16) if fits else numbers


def _falling(index: Integers) -> Integers:
    """Return the positions of events whose known index is not above the one before; none if an
    index occurs twice.

    Such indexes count something else than the history, for example the operations of each process,
    and are no order.
    """
    known = np.flatnonzero(index != -1)
    falling = known[1:][np.diff(index[known]) <= 0]
    if len(falling) and len(np.unique(index[known])) < len(known):
        return falling[:0]
    return falling


def rises(columns: Columns) -> bool:
    """Whether no index of the file occurs twice."""
    both = np.concatenate([columns.called_index, columns.returned_index])
    known = both[both != -1]
    return bool((np.diff(columns.called_index) > 0).all()) or len(np.unique(known)) == len(known)


def rows_against_time(columns: Columns) -> tuple[int, int] | None:
    """Return two rows of which the first ended before the second began, but began after its end by
    their times; None if there are none.
    """
    ended = np.flatnonzero((columns.returned < NEVER) & (columns.called_ns >= 0))
    timed = np.flatnonzero(columns.returned_ns >= 0)
    if not len(ended) or not len(timed):
        return None
    ended = ended[np.argsort(columns.returned[ended])]
    latest = np.maximum.accumulate(columns.called_ns[ended])
    before = np.searchsorted(columns.returned[ended], columns.called[timed])
    wrong = np.flatnonzero((before > 0) & (latest[before - 1] > columns.returned_ns[timed]))
    if not len(wrong):
        return None
    first = ended[np.argmax(columns.called_ns[ended[: before[wrong[0]]]])]
    return int(first), int(timed[wrong[0]])


def _event_text(events: Events, position: int) -> str:
    kind = list(_KINDS)[events.type[position]]
    f = events.fs[events.f[position]]
    return f"{kind} {f if f.isprintable() else brief(f)} of process {events.process[position]}"


def left_out(fs: Iterable[str], convention: Convention) -> list[str]:
    """Return those of `fs` that get no rows: they are beside the load, and not of the model."""
    return [f for f in fs if f in BESIDE_THE_LOAD and f not in convention]


def columns(
    events: Events, convention: Convention, *, compared: bool = True, as_knossos: bool = False
) -> Columns:
    """Pair `events` and split their values as `convention` says. Raises Misfit.

    Unless `compared`, each value gets a code of its own, also if it equals another. For
    `as_knossos` see `harness.history.written`.
    """
    called, returned = _paired(events)
    if beside := [events.fs.index(f) for f in left_out(events.fs, convention)]:
        kept = ~np.isin(events.f[called], beside)
        called, returned = called[kept], returned[kept]
    ended = returned >= 0
    kind = np.where(ended, events.type[returned], INFO).astype(np.int8)
    parts_of = _Parts(events, called, np.where(kind == OK, returned, -1), compared=compared)
    f = events.f[called]
    rows_of: dict[str, Integers] = {}
    for code in np.unique(f).tolist():
        rows = rows_of[events.fs[code]] = np.flatnonzero(f == code)
        roles = convention.get(events.fs[code])
        if roles is None:
            known = ", ".join(convention)
            first = int(called[rows[0]])
            raise Misfit(
                first,
                f"({_event_text(events, first)}) is none of the operations of this model: {known}",
            )
        _refuse_unnamed_keys(events, int(called[rows[0]]), parts_of.completed[rows], roles)
        if roles.key is not None:
            parts_of.take(rows, "key", parts_of.positions_of_keys(rows), roles.key)
            parts_of.compare_keys(rows)
        parts_of.take(rows, "argument", parts_of.called, roles.argument)
        parts_of.take(rows, "second", parts_of.called, roles.second)
        parts_of.take(rows, "result", parts_of.completed, roles.result)
    if not (compared and parts_of.take_written(rows_of, convention, as_knossos=as_knossos)):
        for name, rows in rows_of.items():
            roles = convention[name]
            if name in _WRITING and roles.key is not None and roles.result is None:
                parts_of.compare_written(rows)
    return Columns(
        process=events.process[called],
        f=f,
        **parts_of.columns,
        type=kind,
        called=called,
        returned=np.where((kind == OK) | (kind == FAIL), returned, NEVER),
        called_ns=events.time_ns[called],
        returned_ns=np.where(ended, events.time_ns[returned], -1),
        called_index=events.index[called],
        returned_index=np.where(ended, events.index[returned], -1),
        fs=events.fs,
        keys=parts_of.keys,
        values=parts_of.values,
    )


def _refuse_unnamed_keys(events: Events, position: int, completed: Integers, roles: Roles) -> None:
    """Raise Misfit if values look like [key, value] and the convention has no keys.

    This shows in operations without argument that are invoked with [key, nil], and completed with
    [key, result] if at all.
    """
    asked = events.values[events.value[position]] if len(events.values) else None
    if roles.key is not None or roles.argument is not None or roles.result != ():
        return
    if isinstance(asked, list) and len(asked) == 2 and asked[1] is None:
        first = completed[completed >= 0][:1].tolist()
        results = [events.values[events.value[at]] for at in first]
        if any(
            not isinstance(result, list) or len(result) != 2 or result[0] != asked[0]
            for result in results
        ):
            return
        what = f"is invoked with [{asked[0]!r}, nil]: for values [key, value], use --independent "
        what += "(in Python independent=True)"
        raise Misfit(position, f"({_event_text(events, position)}) {what}")


def columns_of(operations: Iterable[Operation], convention: Convention) -> Columns:
    """Return `operations` in columns. Raises Misfit."""
    return columns(events_from(operations), convention)


def held_columns_of(operations: Sequence[Operation], convention: Convention) -> Columns:
    """Return `operations` in columns. Comparing values is most of the work, and left out."""
    builder = EventsBuilder()
    builder.add(operations, range(len(operations)))
    values = [operation.value for operation in operations]
    return columns(builder.events(lambda _keys: values), convention, compared=False)


def pairs_of(operations: Sequence[Operation], convention: Convention) -> Columns:
    """Return `operations` in columns without values: only pairs, fs and times. Raises Misfit."""
    builder = EventsBuilder()
    builder.add(operations, repeat(None, len(operations)))
    return columns(builder.events(lambda keys: keys), dict.fromkeys(convention, Roles()))


class _Parts:
    """Splits the values of events; each different value once."""

    def __init__(
        self, events: Events, called: Integers, completed: Integers, *, compared: bool
    ) -> None:
        self.called = called
        self.completed = completed
        """Positions of completions that are ok, -1 for other rows."""
        self.keys: list[Any] = []
        self.values: list[Any] = [None]
        self._tables = {"key": (Codes(), self.keys)}
        shared = Codes({None: NIL})
        for name in ("argument", "second", "result"):
            self._tables[name] = (shared, self.values)
        self._events = events
        self._compared = compared
        self.columns = {name: np.full(len(called), ABSENT, np.int32) for name in self._tables}

    def take(self, rows: Integers, column: str, positions: Integers, path: Path | None) -> None:
        """Fill `rows` of a column with the parts at `path` of the events at `positions`."""
        if path is None:
            return
        rows = rows[positions[rows] >= 0]
        events = self._events
        codes = events.value[positions[rows]]
        used = np.zeros(len(events.values), bool)
        used[codes] = True
        values = [events.values[code] for code in np.flatnonzero(used).tolist()]
        try:
            originals = parts(values, path)
        except (LookupError, TypeError):
            raise self._misfit(positions[rows], codes, path) from None
        known, table = self._tables[column]
        if column != "key" and not self._compared:
            self.columns[column][rows] = len(table) + np.searchsorted(np.flatnonzero(used), codes)
            table.extend(originals)
            return
        keys = frozen_all(originals)
        found = [known[key] for key in keys]
        if keys is originals:
            table.extend(islice(known, len(table), None))
        elif len(known) > len(table):
            for code, original in zip(found, originals, strict=True):
                if code == len(table):
                    table.append(original)
        translation = np.empty(len(events.values), np.int32)
        translation[used] = found
        self.columns[column][rows] = translation[codes]

    def take_written(
        self, rows_of: dict[str, Integers], convention: Convention, *, as_knossos: bool
    ) -> bool:
        """Take the arguments of writes from those completions that count; return whether any do."""
        events = self._events
        changed: dict[str, Integers] = {}
        completions: dict[tuple[str, int], Any] = {}
        for f, all_rows in rows_of.items():
            if convention[f].completion_counts:
                rows = all_rows[self.completed[all_rows] >= 0]
                codes = events.value[self.completed[rows]]
                differs = codes != events.value[self.called[rows]]
                changed[f] = rows[differs]
                for code in np.unique(codes[differs]).tolist():
                    if (part := written_part(events.values[code], convention[f])) is not None:
                        completions[f, code] = part
        if not completions:
            return False
        argument, second = self.columns["argument"], self.columns["second"]
        counting = counting_completions(
            completions,
            invoked=self._values_of(np.where(second == ABSENT, argument, second)),
            seen=self._values_of(np.append(self.columns["result"], argument[second != ABSENT])),
            as_knossos=as_knossos and all(convention[f].key is None for f in changed),
        )
        for f, rows in changed.items():
            wanted = [code for name, code in counting if name == f]
            taken = rows[np.isin(events.value[self.completed[rows]], wanted)]
            self.take(taken, "argument", self.completed, convention[f].argument)
            self.take(taken, "second", self.completed, convention[f].second)
        return bool(counting)

    def _values_of(self, codes: Codings) -> list[Any]:
        return [self.values[code] for code in np.unique(codes).tolist() if code > NIL]

    def positions_of_keys(self, rows: Integers) -> Integers:
        """Return the positions of the events that name the keys: the invocations, or the
        completions of those `rows` whose invocation has no value.
        """
        positions, values = self.called.copy(), self._events.values
        empty = [code for code, value in enumerate(values) if value is None or value == []]
        chosen = rows[np.isin(self._events.value[self.called[rows]], empty)]
        chosen = chosen[self.completed[chosen] >= 0]
        positions[chosen] = self.completed[chosen]
        return positions

    def compare_keys(self, rows: Integers) -> None:
        """Raise Misfit if a completion [key, value] has another key than its invocation."""
        events = self._events
        rows = rows[self.completed[rows] >= 0]
        rows = rows[events.value[self.completed[rows]] != events.value[self.called[rows]]]
        values = events.value[self.completed[rows]]
        codes, _ = self._tables["key"]
        key_of = np.full(len(events.values), ABSENT, np.int64)
        for code in np.unique(values).tolist():
            value = events.values[code]
            if isinstance(value, list) and len(value) == 2:
                key_of[code] = codes.get(frozen(value[0]), len(codes))
        wrong = rows[(key_of[values] != ABSENT) & (key_of[values] != self.columns["key"][rows])]
        if len(wrong):
            row = int(wrong[np.argmin(self.completed[wrong])])
            position = int(self.completed[row])
            key, invoked = (
                events.values[events.value[position]][0],
                self.keys[self.columns["key"][row]],
            )
            what = f"answers for the key {key!r}, but {invoked!r} was asked"
            raise Misfit(position, f"({_event_text(events, position)}) {what}")

    def compare_written(self, rows: Integers) -> None:
        """Raise Misfit if a completion [key, value] repeats another value than was to be written.

        A value of another type is no repetition: some clients return whether they succeeded.
        """
        events = self._events
        rows = rows[self.completed[rows] >= 0]
        rows = rows[events.value[self.completed[rows]] != events.value[self.called[rows]]]
        for position, called in zip(
            self.completed[rows].tolist(), self.called[rows].tolist(), strict=True
        ):
            answer, invoked = (events.values[events.value[at]] for at in (position, called))
            if not all(isinstance(value, list) and len(value) == 2 for value in (answer, invoked)):
                continue
            if type(answer[1]) is type(invoked[1]) and frozen(answer[1]) != frozen(invoked[1]):
                what = f"answers {answer!r}, but {invoked!r} was asked"
                raise Misfit(position, f"({_event_text(events, position)}) {what}")

    def _misfit(self, positions: Integers, codes: Codings, path: Path) -> Misfit:
        """Return the error for the first value without such a part."""
        for position, code in zip(positions.tolist(), codes.tolist(), strict=True):
            try:
                parts([self._events.values[code]], path)
            except (LookupError, TypeError):
                event = _event_text(self._events, position)
                value = brief(self._events.values[code])
                shown = value if len(value) <= _SHOWN_MAX else f"{value[:_SHOWN_MAX]} ..."
                what = (
                    f"has the value {shown}, and a list such as [key, value] or [old, "
                    "new] is expected"
                )
                return Misfit(position, f"({event}) {what}")
        raise AssertionError("values that have the part one by one have it together")
