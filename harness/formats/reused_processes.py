"""Renumber processes that invoke again after ``info``, so that each operation can stay open.

In Jepsen a process whose operation ended with ``info`` never invokes again, and Knossos refuses
such histories. Elle accepts them, and elle-cli's test data contains some: the operation stays open,
and the process starts a new session. Here process 4 continues as 1,000,004, then as 2,000,004.
Histories of Reprise must not contain this and are not read through this module.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import Operation

PROCESS_OFFSET: Final = 1_000_000
"""Added to the number of a process each time it continues after ``info``. Such a file must not use
higher numbers itself.
"""

_NOTE: Final = (
    "a process invokes again after info: the operation stays open, and the process continues "
    f"under a new number ({PROCESS_OFFSET:,} higher)"
)


def renumber_processes(
    source: HistorySource, operations: Iterator[Operation]
) -> Iterator[Operation]:
    """Yield `operations` with a new number for each process that invokes again after ``info``.

    Raise HistoryDamaged if the new numbers could collide with existing ones.
    """
    crashed: set[int] = set()
    offsets: dict[int, int] = {}
    for operation in operations:
        process = operation.process
        if process < 0:
            yield operation
            continue
        if process in crashed and operation.type == "invoke":
            crashed.discard(process)
            if not offsets:
                source.goes_on = True
                source.notes.append(_NOTE)
            offsets[process] = offsets.get(process, 0) + PROCESS_OFFSET
        if operation.type == "info":
            crashed.add(process)
        if not offsets:
            yield operation
            continue
        if process >= PROCESS_OFFSET:
            raise source.damage(
                f"has process {process}, too high in a history with processes that invoke again "
                "after info"
            )
        yield (
            replace(operation, process=process + offsets[process])
            if process in offsets
            else operation
        )
