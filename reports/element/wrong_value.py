"""Finds the operation that wrote the value of a register's wrong answer.

A counterexample need not have it: it may be long ago, have failed, or be one of several.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from reprise.cluster.node_names import service_of
from reprise.harness.history.joint import plain_name
from reprise.harness.history.operation import READ_BACK, Operation
from reprise.reports.element.subject import Access, accesses, accesses_of
from reprise.reports.finding_operations import (
    NamedOperation,
    SourceWrite,
    compared_operations,
    completion_of,
)

_READING: Final = ("read", "cas", READ_BACK)


def with_source(
    shown: Sequence[NamedOperation],
    found: Mapping[str, Any],
    named: Sequence[NamedOperation],
    history: Sequence[Operation],
) -> list[NamedOperation]:
    """Return the operations that are `shown` of a finding, with its `SourceWrite` if it has one."""
    is_about_value = "key" in found or found.get("invariant") == "value-invented"
    pair = compared_operations(found, named) if is_about_value else []
    write = _write_seen_by(pair[1], found, history) if pair else None
    if write is None:
        return [*shown]
    if all(operation.invoked is not write.invoked for operation in shown):
        return [SourceWrite(*write), *shown]
    return [
        SourceWrite(*operation) if operation.invoked is write.invoked else operation
        for operation in shown
    ]


def _write_seen_by(
    wrong: NamedOperation, found: Mapping[str, Any], history: Sequence[Operation]
) -> NamedOperation | None:
    """Of several writes of the value, return the last that can have taken effect in time."""
    seen = accesses_of(wrong)[:1] if plain_name(wrong.ended.f) in _READING else []
    if wrong.ended.type != "ok" or not seen or not seen[0].values:
        return None
    writes = [
        write
        for write in _writes(seen[0]._replace(is_write=True), history)
        if write.invoked is not wrong.invoked
        if "store" not in found or service_of(write.ended.node) == service_of(wrong.ended.node)
    ]
    earlier = [write for write in writes if write.invoked.time_ns <= wrong.ended.time_ns]
    has_failed = "failed_write" in found
    likely = [write for write in earlier if (write.ended.type == "fail") == has_failed]
    return next(reversed(likely or earlier or writes[:1]), None)


def _writes(access: Access, history: Sequence[Operation]) -> Iterator[NamedOperation]:
    for index, operation in enumerate(history):
        if operation.type == "invoke" and access in accesses(operation):
            yield NamedOperation(operation, completion_of(index, history))
