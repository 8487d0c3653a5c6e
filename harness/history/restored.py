"""Rewrite the history of a run in which a backup was restored, so that the usual checkers can judge
it. Pure.

A restore may take back all that ended after the backup's node was last known to be up to date. Each
such write has taken effect before the restore, or never. If a client sees it afterwards, it stays
as it was acknowledged. The others get an unknown outcome, and the reads of that time none. The
usual checkers then demand what was in the backup, and find values that no client wrote.
"""

from collections import Counter
from collections.abc import Collection, Hashable, Iterator, Sequence
from itertools import count
from typing import Any, NamedTuple

from msgspec.structs import replace

from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import READ_BACK, SPARE_DELETE, SPARE_WRITE, Operation
from reprise.harness.history.paired import Paired, paired
from reprise.harness.history.values import frozen
from reprise.harness.history.writes import only_reads

_TAKEN_BACK = "restore: a backup may have taken this back"
_DELETES = ("delete", SPARE_DELETE)


class RestoreWindow(NamedTuple):
    """The time that one restore may have taken back."""

    since_ns: int
    until_ns: int

    def has(self, operation: Paired) -> bool:
        """Return whether `operation` was under way in this time, and has a known outcome."""
        overlaps = self.since_ns < operation.returned_ns and operation.called_ns <= self.until_ns
        return overlaps and operation.type != "info"


def taken_back(
    history: Sequence[Operation],
    windows: Sequence[RestoreWindow],
    kept: Collection[str] = (),
    *,
    asks_later_reads: bool = True,
) -> list[Operation]:
    """Return `history`, in which no operation counts as done that was under way in these `windows`,
    unless its kind is `kept`. With `asks_later_reads`, these decide the outcomes that they show.

    All events keep their positions.
    """
    operations = paired(history)
    doubtful = [
        operation
        for operation in operations
        if plain_name(operation.f) not in kept and any(window.has(operation) for window in windows)
    ]
    later = _LaterReads(operations, doubtful)
    changed = [*history]
    # A process does nothing after an operation with an unknown outcome.
    processes = count(1 + max((event.process for event in history), default=0))
    for operation in doubtful:
        begin, end = history[operation.called], history[operation.returned]
        undone = replace(end, type="fail", value=begin.value, error=_TAKEN_BACK, revision=0)
        is_ruled_out = asks_later_reads and later.rule_out(operation)
        if not operation.ok or only_reads(begin) or is_ruled_out:
            end = undone
        elif asks_later_reads and later.have_seen(operation):
            begin, end = _without_reads(begin), replace(_without_reads(end), revision=0)
        else:
            process = next(processes)
            begin = replace(begin, process=process)
            end = replace(undone, process=process, type="info")
        changed[operation.called], changed[operation.returned] = begin, end
    return changed


def were_acknowledged(history: Sequence[Operation]) -> list[Paired]:
    """Return the operations that ended ok, also those that `taken_back` has made unknown."""
    ends = (event for event in history if event.type == "info")
    unknown = {end.process for end in ends if end.error == _TAKEN_BACK}
    return [call for call in paired(history) if call.ok or call.process in unknown]


class _LaterReads:
    """What the operations that no restore has taken back tell about the `doubtful` ones."""

    def __init__(self, operations: Sequence[Paired], doubtful: Sequence[Paired]) -> None:
        in_doubt = {operation.called for operation in doubtful}
        lasting = [call for call in operations if call.ok and call.called not in in_doubt]
        self._writers = Counter(
            value for call in operations if call.possible for value in _written(call)
        )
        self._lasting_values = {value for call in lasting for value in _written(call)}
        self._last_seen = {value: call.called for call in lasting for value in _seen(call)}
        self._last_change = {
            call.argument[0]: call.called
            for call in lasting
            if plain_name(call.f) in ("write", SPARE_WRITE) and isinstance(call.argument, list)
        }

    def have_seen(self, write: Paired) -> bool:
        """Return whether a later operation has seen a value that only `write` has written."""
        return any(
            self._writers[value] == 1 and self._last_seen.get(value, -1) > write.returned
            for value in _written(write)
        )

    def rule_out(self, removal: Paired) -> bool:
        """Return whether this is a dequeue or a delete that no later answer can need. With an
        unknown outcome it would explain the loss of a later write.
        """
        if plain_name(removal.f) in _DELETES:
            return self._last_change.get(removal.argument[0], -1) > removal.returned
        if plain_name(removal.f) != "dequeue":
            return False
        element = _value(removal, None, removal.result)
        came_again = self._last_seen.get(element, -1) > removal.returned
        return came_again or element not in self._lasting_values


def _value(operation: Paired, key: Any, value: Any) -> Hashable:
    """Return what tells a value from all others of a run. Only registers and lists have a `key`."""
    return (workload_of(operation.f) if key is None else "", frozen(key), frozen(value))


def _written(operation: Paired) -> Iterator[Hashable]:
    """Yield the values that `operation` stores. The amounts of a counter are never `_seen`."""
    match plain_name(operation.f), operation.argument:
        case (("add" | "enqueue" | "repeat"), element):
            yield _value(operation, None, element)
        case "cas", [key, [_, value]]:
            yield _value(operation, key, value)
        case f, [key, value] if f in ("write", SPARE_WRITE):
            yield _value(operation, key, value)
        case "txn", [*steps]:
            yield from (_value(operation, key, value) for f, key, value in steps if f != "r")


def _seen(operation: Paired) -> Iterator[Hashable]:
    """Yield the values that a successful `operation` has found."""
    match plain_name(operation.f), operation.argument, operation.result:
        case f, [_, *_], [key, value] if f in ("read", READ_BACK):
            yield _value(operation, key, value)
        case (("read" | "drain"), None, [*elements]):
            yield from (_value(operation, None, element) for element in elements)
        case "dequeue", _, element:
            yield _value(operation, None, element)
        case "cas", [key, [value, _]], _:
            yield _value(operation, key, value)
        case "txn", _, [*steps]:
            for f, key, found in steps:
                if f == "r" and isinstance(found, list):
                    yield from (_value(operation, key, element) for element in found)


def _without_reads(event: Operation) -> Operation:
    """What a transaction has read may have been taken back, although its writes were not."""
    if plain_name(event.f) != "txn":
        return event
    return replace(event, value=[step for step in event.value if step[0] != "r"])
