"""Assign processes to the operations of a history that names none, such as elle-cli's hand-written
examples.

A completion belongs to the only open operation with its f. If there are several, it belongs to the
one with the same value, or with the same keys in the same order; if that is not unique, the history
is refused. Each process has one operation at a time, and is not used again after ``info``. A
history must name all of its processes or none.
"""

import heapq
from collections.abc import Iterator
from itertools import chain
from typing import Any, Final

from msgspec.structs import replace

from reprise.harness.formats.missing_invocations import add_invocations
from reprise.harness.formats.reused_processes import renumber_processes
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import NEMESIS, Operation

UNNAMED: Final = -2
"""The process of an operation without one."""


def named_client(name: str, kind: str) -> str:
    """Return why a process with a name cannot be the nemesis, as all such are in Jepsen; ``""`` if
    it can. Its operations would be left unchecked.
    """
    if kind not in ("ok", "fail") or "nemesis" in name.lower():
        return ""
    return (
        f"has a client whose process is the name {name!r}; "
        "number the processes of clients, and call that of faults nemesis"
    )


def add_processes(source: HistorySource, operations: Iterator[Operation]) -> Iterator[Operation]:
    """Yield `operations` with processes. Raise HistoryDamaged if one cannot be determined."""
    operations = add_invocations(source, operations, UNNAMED)
    first = next(operations, None)
    if first is None:
        return iter(())
    operations = chain([first], operations)
    if first.process == UNNAMED:
        source.notes.append(
            "the history names no processes; completions were matched by f and value"
        )
        return _with_processes(source, operations)
    return renumber_processes(source, _check_processes(source, operations))


def _check_processes(source: HistorySource, operations: Iterator[Operation]) -> Iterator[Operation]:
    for operation in operations:
        if operation.process == UNNAMED:
            raise source.damage("has an operation without a process, but others have one")
        yield operation


def _with_processes(source: HistorySource, operations: Iterator[Operation]) -> Iterator[Operation]:
    free: list[int] = []
    used = 0
    open_by_f: dict[str, list[tuple[int, Any]]] = {}
    for operation in operations:
        if operation.process == NEMESIS:
            yield operation
            continue
        if operation.process != UNNAMED:
            raise source.damage("names a process, but others do not")
        open_operations = open_by_f.setdefault(operation.f, [])
        if operation.type == "invoke":
            process = heapq.heappop(free) if free else used
            used = max(used, process + 1)
            open_operations.append((process, operation.value))
        elif len(matches := _matches(open_operations, operation.value)) == 1:
            process, _ = open_operations.pop(matches[0])
            if operation.type != "info":
                heapq.heappush(free, process)
        else:
            raise source.damage(
                f"completes a {operation.f} without naming a process, "
                f"with {len(open_operations) or 'no'} open operations of this f"
            )
        yield replace(operation, process=process)


def _matches(open_operations: list[tuple[int, Any]], completed: Any) -> list[int]:
    """Return the positions of the open operations that the value `completed` may belong to."""
    if len(open_operations) == 1:
        return [0]
    return [
        position
        for position, (_, invoked) in enumerate(open_operations)
        if _is_result_of(invoked, completed)
    ]


def _is_result_of(invoked: Any, completed: Any) -> bool:
    """Return whether the values are equal except for the results of reads."""
    if not (
        isinstance(invoked, list) and isinstance(completed, list) and len(invoked) == len(completed)
    ):
        return bool(invoked == completed)
    return all(
        before == after or (_is_read(before) and _is_read(after) and before[1] == after[1])
        for before, after in zip(invoked, completed, strict=True)
    )


def _is_read(micro: Any) -> bool:
    return isinstance(micro, list) and len(micro) > 1 and micro[0] in ("r", "read")
