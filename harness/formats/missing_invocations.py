"""Add invocations to a history of transactions that contains only completions, such as examples in
Elle's tests.

A process does one thing at a time, so a transaction was invoked after the previous completion of
its process. Without a process or a previous transaction, it may have been invoked at the beginning
of the history. Each is taken as invoked as early as possible, so that the real-time order contains
only what is certain. A history must have all of its invocations or none.
"""

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Final

from msgspec.structs import replace

from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import NEMESIS, Operation

_NOTE: Final = (
    "the history has no invocations: each transaction is taken as invoked when its process "
    "completed the previous one"
)


def add_invocations(
    source: HistorySource, operations: Iterator[Operation], unnamed: int
) -> Iterator[Operation]:
    """Yield `operations` with an invocation for each transaction, if the history has none.

    Operations whose process is `unnamed` get a number each. Raise HistoryDamaged for an invocation
    after transactions without one.
    """
    head: list[tuple[int, Operation]] = []
    for operation in operations:
        head.append((source.line, operation))
        if operation.process != NEMESIS:
            break
    first = head[-1][1] if head else None
    if first is None or first.process == NEMESIS or first.type == "invoke" or first.f != "txn":
        return chain(_set_lines(source, head), operations)
    source.notes.append(_NOTE)
    completions = [*head, *((source.line, operation) for operation in operations)]
    return _set_lines(source, _with_invocations(source, completions, unnamed))


def _set_lines(
    source: HistorySource, numbered: Iterable[tuple[int, Operation]]
) -> Iterator[Operation]:
    """Yield the operations, with `source.line` at the line of each."""
    for line, operation in numbered:
        source.line = line
        yield operation


def _with_invocations(
    source: HistorySource, completions: list[tuple[int, Operation]], unnamed: int
) -> Iterator[tuple[int, Operation]]:
    by_process: dict[int, list[tuple[int, Operation]]] = {}
    numbered = []
    for position, (line, operation) in enumerate(completions):
        if operation.process != NEMESIS and operation.type == "invoke":
            source.line = line
            raise source.damage("is an invocation, but earlier transactions have none")
        if operation.process == unnamed:
            operation = replace(operation, process=position)  # noqa: PLW2901 - the same operation
        numbered.append((line, operation))
        if operation.process != NEMESIS:
            by_process.setdefault(operation.process, []).append((line, operation))
    for remaining in by_process.values():
        remaining.reverse()
        yield _invocation(*remaining.pop())
    for line, operation in numbered:
        yield line, operation
        if by_process.get(operation.process):
            yield _invocation(*by_process[operation.process].pop())


def _invocation(line: int, completion: Operation) -> tuple[int, Operation]:
    return line, replace(completion, type="invoke", index=-1, time_ns=-1, error="")
