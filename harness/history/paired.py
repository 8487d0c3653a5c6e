"""Invocations joined with their completions, for checkers that look at whole operations.

`pair` is the rule, operation by operation; `paired` returns the operations of clients as `Paired`.
`harness.history.columns` applies the same rule to columns of numbers. Positions count the events of
the history, so "before" compares two numbers.
"""

from collections.abc import Sequence
from typing import Any, Literal

import msgspec

from reprise.harness.errors import HarnessError
from reprise.harness.history.operation import NEMESIS, Operation

NEVER = 1 << 62
"""Return position of an operation with unknown outcome: it may take effect at any time."""


class HistoryInvalid(HarnessError):
    """A history that no run can have produced, such as one of a process doing two things
    at once.
    """


def pair(operations: Sequence[Operation]) -> list[int]:
    """Return for each operation the position of its other end, -1 if it has none.

    Raises HistoryInvalid as `other_ends` does, and unless indexes rise and times never fall
    (unknown ones, -1, aside).
    """
    index, time_ns = -1, -1
    for operation in operations:
        if operation.index <= index and operation.index != -1:
            raise HistoryInvalid(f"index {operation.index} follows index {index}")
        if operation.time_ns < time_ns and operation.time_ns != -1:
            raise HistoryInvalid(
                f"{place_of(operation)} happened before the operation in front of it"
            )
        index, time_ns = max(index, operation.index), max(time_ns, operation.time_ns)
    return other_ends(operations)


def other_ends(operations: Sequence[Operation]) -> list[int]:
    """Match invocations with completions, whatever indexes and times say; returns what `pair`
    returns.

    Raises HistoryInvalid unless every process does one thing at a time, completes what it invoked,
    and never invokes again after ``info``. The operations of the nemesis are ``info`` at both ends,
    in turn; an end may be missing.
    """
    others = [-1] * len(operations)
    pending: dict[int, int] = {}
    crashed: dict[int, int] = {}
    for position, operation in enumerate(operations):
        process = operation.process
        begun = pending.pop(process, None)
        if process == NEMESIS and begun is not None and operations[begun].f != operation.f:
            begun = None
        if begun is None if process == NEMESIS else operation.type == "invoke":
            if begun is not None:
                first = place_of(operations[begun])
                raise HistoryInvalid(f"{place_of(operation)} was invoked while {first} was pending")
            if process in crashed:
                first = place_of(operations[crashed[process]])
                raise HistoryInvalid(f"{place_of(operation)} was invoked after {first} crashed it")
            pending[process] = position
            continue
        if begun is None:
            raise HistoryInvalid(f"{place_of(operation)} completes what was never invoked")
        if operations[begun].f != operation.f:
            first = place_of(operations[begun])
            raise HistoryInvalid(f"{place_of(operation)} completes {first}, which has another f")
        if operation.type == "info" and process != NEMESIS:
            crashed[process] = position
        others[begun], others[position] = position, begun
    return others


def place_of(operation: Operation) -> str:
    """Return the phrase by which an error names `operation`."""
    return (
        f"operation {operation.index} ({operation.type} {operation.f!r} of process "
        f"{operation.process})"
    )


class Paired(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One operation. `argument` is the value of its invocation, `result` that of its completion,
    None if it has none.

    `type` is also ``info`` for an operation without completion. `called` and `returned` are
    positions. `index` is the history's own index of the last event of the operation, or that
    event's position if the history has no indexes.
    """

    process: int
    f: str
    type: Literal["ok", "fail", "info"]
    called: int
    returned: int
    argument: Any
    result: Any
    called_ns: int
    returned_ns: int
    index: int

    @property
    def ok(self) -> bool:
        """Whether the operation is known to have taken effect."""
        return self.type == "ok"

    @property
    def possible(self) -> bool:
        """Whether the operation may have taken effect."""
        return self.type != "fail"


def paired(history: Sequence[Operation]) -> list[Paired]:
    """Return the operations of clients in order of their invocations. Raises HistoryInvalid."""
    return [
        _joined(position, event, other, history[other] if other >= 0 else None)
        for position, (event, other) in enumerate(zip(history, other_ends(history), strict=True))
        if event.type == "invoke" and event.process != NEMESIS
    ]


def _joined(called: int, invoked: Operation, returned: int, completed: Operation | None) -> Paired:
    last = invoked if completed is None else completed
    kind: Any = "info" if completed is None else completed.type
    position = called if completed is None else returned
    return Paired(
        process=invoked.process,
        f=invoked.f,
        type=kind,
        called=called,
        returned=NEVER if kind == "info" else returned,
        argument=invoked.value,
        result=None if completed is None else completed.value,
        called_ns=invoked.time_ns,
        returned_ns=-1 if completed is None else completed.time_ns,
        index=position if last.index < 0 else last.index,
    )


def describe_failure(write: Paired) -> str:
    """Return the phrase that names a failed write whose value was read all the same."""
    return (
        f"its {write.f} by process {write.process} was recorded as failed at event {write.returned}"
    )


def shown(*operations: Paired) -> dict[str, Any]:
    """Return fields of a finding: the indexes of `operations`, and the time of the last."""
    ordered = sorted(operations, key=lambda operation: operation.index)
    times = [max(operation.called_ns, operation.returned_ns) for operation in ordered]
    return {
        "operations": [operation.index for operation in ordered],
        "time_ns": max(times, default=-1),
    }
