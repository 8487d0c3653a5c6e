"""For the report of a finding about one value, such as a lost write: find the operations in the
history that wrote or read the value, and cut their long answers to the part that matters.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final

from reprise.cluster.node_names import service_of
from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.promise_calls import ARGS, RESULT, describe_call, is_call, is_read
from reprise.reports.element.subject import FollowedValue, accesses
from reprise.reports.finding_operations import NamedOperation
from reprise.reports.wording import compact, counted
from reprise.workloads.recognisable import Scalar, is_recognisable, scalars

_ITEMS_SHOWN: Final = 3


def operations_like(
    wrong: NamedOperation | None, history: Sequence[Operation], *, by_store: bool
) -> Iterator[NamedOperation]:
    """Yield the completed operations of the workload, and of the store, that `wrong` is of."""
    invoked: dict[int, Operation] = {}
    for operation in history:
        if operation.process == NEMESIS or (
            wrong and workload_of(operation.f) != workload_of(wrong.invoked.f)
        ):
            continue
        if operation.type == "invoke":
            invoked[operation.process] = operation
        elif not (wrong and by_store) or service_of(operation.node) == service_of(wrong.ended.node):
            yield NamedOperation(invoked.pop(operation.process, operation), operation)


def episodes(history: Sequence[Operation]) -> Iterator[tuple[int, int, dict[str, Any]]]:
    """Yield when each operation of the nemesis began and ended, and its fields at both ends."""
    begun: Operation | None = None
    for fault in (operation for operation in history if operation.process == NEMESIS):
        if begun is None or begun.f != fault.f:
            begun = fault
            continue
        if isinstance(fault.value, dict):
            given = begun.value if isinstance(begun.value, dict) else {}
            yield begun.time_ns, fault.time_ns, given | fault.value
        begun = None


def is_request(operation: NamedOperation, value: Scalar) -> bool:
    """Return whether an operation writes `value`, or takes it out of a queue."""
    ended = operation.ended
    if is_call(ended.value):
        return not is_read(ended.value) and value in _values_of_call(ended)
    if plain_name(ended.f) in ("add", "repeat", "dequeue"):
        return value in (operation.invoked.value, ended.value)
    return any(
        access.is_write and (value in access.values or value == str(access.key))
        for access in accesses(operation.invoked)
    )


def other_names(value: Scalar, requests: Sequence[NamedOperation]) -> list[Scalar]:
    """Return what else only the first request has, such as an id that the program has given it."""
    if not requests or not is_call(call := requests[0].ended.value):
        return []
    result = call.get(RESULT)
    is_id = isinstance(result, int | str) and any(map(str.isdigit, str(result)))
    numbers = (
        [argument for argument in call[ARGS] if type(argument) is int] if result == value else []
    )
    names = [*numbers, result] if is_id else numbers
    return [name for name in names if name != value and is_recognisable(name)]


def turning_reads(
    value: Scalar, wrong: NamedOperation, operations: Sequence[NamedOperation]
) -> list[NamedOperation]:
    """Return the last read of a promise that still had `value`, and the first that lacked it."""
    call, later = wrong.ended.value, wrong
    if not is_read(call) or value in scalars(call.get(RESULT)):
        return []
    for operation in reversed(operations):
        ended = operation.ended
        is_earlier = ended.type == "ok" and ended.time_ns < wrong.ended.time_ns
        if is_earlier and (ended.f, operation.invoked.value) == (
            wrong.ended.f,
            wrong.invoked.value,
        ):
            if value in scalars(ended.value.get(RESULT)):
                return [operation, later]
            later = operation
    return []


def answer_phrase(ended: Operation, subject: FollowedValue) -> str:
    """Return what a long answer has of `subject`; ``""`` if it can be shown as it is."""
    value = subject.value
    if ended.type != "ok":
        return ""
    if is_call(ended.value):
        result = ended.value.get(RESULT)
        is_asked_for = value in scalars(ended.value[ARGS])
        if not isinstance(result, list | dict) or (is_asked_for and value not in scalars(result)):
            return ""
        call = describe_call(plain_name(ended.f), ended.value)
        return f"{call} at {ended.node} returned {_part_with(value, result)}"
    if not compact(ended.value).endswith("…"):
        return ""
    if isinstance(ended.value, dict) and isinstance(events := ended.value.get("events"), list):
        return f"{ended.f} at {ended.node} returned {_part_with(value, events)}"
    steps = [
        f"wrote {compact(access.values)}"
        if access.is_write
        else f"read {_part_with(value, access.values)}"
        for access in accesses(ended)
        if access.key == subject.key
    ]
    start = f"ok {ended.f} at {ended.node}; of the key {subject.key} it "
    return start + ", then ".join(steps) if steps else ""


def _part_with(value: Scalar, answer: list[Any] | dict[Any, Any]) -> str:
    while isinstance(answer, dict) and len(answer) == 1:  # an envelope, or the tag of a type
        [(key, inner)] = answer.items()
        if key == str(value) or not isinstance(inner, list | dict):
            break
        answer = inner
    items = [{key: item} for key, item in answer.items()] if isinstance(answer, dict) else answer
    having = [item for item in items if str(value) in map(str, scalars(item))]
    there = {0: "is missing", 1: "is among them"}.get(len(having), f"is there {len(having)} times")
    rows = ", ".join(compact(item) for item in having[:_ITEMS_SHOWN] if item != value)
    return f"{counted(len(items), 'item')}; {compact(value)} {there}" + (rows and f": {rows}")


def _values_of_call(ended: Operation) -> Iterator[Scalar]:
    return scalars([ended.value[ARGS], ended.value.get(RESULT)])
