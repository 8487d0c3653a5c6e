"""Checks what watchers are told about compactions: a store could hide any lost event behind one.

A watch may be told that the changes up to a revision are gone only after somebody asked for a
compaction, and only of changes that had begun when that ended. Clients ask by ``compact``. Any
maintenance operation of the nemesis may compact too, also long after its call.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate

from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.paired import NEVER, Paired

_ADVICE = " (a system that compacts by itself, or after compact returns, promises retained-events)"


def false_compactions(
    history: Sequence[Operation], operations: Sequence[Paired], *, by_itself: bool
) -> Iterator[tuple[str, list[Paired]]]:
    """Yield a message and operations for each watch that was told of a compaction which nobody
    made. A system that compacts `by_itself` may do so at any time.
    """
    spans = [
        (operation.called, operation.returned)
        for operation in operations
        if operation.f == "compact" and operation.possible
    ]
    spans += [(at, NEVER) for at, operation in enumerate(history) if _is_maintenance(operation)]
    spans = [(-1, NEVER)] if by_itself else sorted(spans)
    latest_ends = [*accumulate((end for _, end in spans), max)]
    changes = sorted(acknowledged_changes(operations), key=_revision)
    latest_changes = [*accumulate(changes, _later)]
    for watch in operations:
        if watch.f != "watch" or not watch.ok or not (compacted := watch.result.get("compacted")):
            continue
        claim = f"a watch was told of a compaction up to revision {compacted}"
        begun = bisect_left(spans, (watch.returned, 0))
        if not begun:
            yield f"{claim}, but nobody had asked for one{_ADVICE}", [watch]
        elif gone := bisect_right(changes, compacted, key=_revision):
            change = latest_changes[gone - 1]
            claim += f", but revision {_revision(change)} was made"
            if change.called > watch.returned:
                yield f"{claim} later", [watch, change]
            elif change.called > latest_ends[begun - 1]:
                yield f"{claim} after the last one{_ADVICE}", [change, watch]


def acknowledged_changes(operations: Sequence[Paired]) -> list[Paired]:
    """Return the writes and deletes that returned a revision."""
    changes = (
        operation for operation in operations if operation.f in ("write", "delete") and operation.ok
    )
    return [change for change in changes if _revision(change) is not None]


def _revision(change: Paired) -> int:
    revision: int = change.result[2]
    return revision


def _later(first: Paired, second: Paired) -> Paired:
    return first if first.called > second.called else second


def _is_maintenance(operation: Operation) -> bool:
    """Return whether this is an episode with maintenance, or a user's fault that compacts."""
    if operation.process != NEMESIS:
        return False
    if operation.f == "episode":
        steps = (operation.value or {}).get("steps", ())
        return any(step.split()[0] == "maintain" for step in steps)
    return "compact" in operation.f
