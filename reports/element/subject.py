"""Choose the value that a report follows through a run to explain a checker's finding, such as the
lost element of a set, or the disputed value of a register. `accesses` says which keys and values an
operation reads and writes.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from reprise.harness.history.joint import plain_name
from reprise.harness.history.operation import READ_BACK, SPARE_WRITE, Operation
from reprise.harness.history.promise_calls import ARGS, is_call
from reprise.reports.finding_operations import NamedOperation, compared_operations
from reprise.reports.wording import compact
from reprise.workloads.recognisable import FOLLOWED, Scalar, scalars


class FollowedValue(NamedTuple):
    """A `value`, its name in a heading, and the `key` of its register or list."""

    value: Scalar
    name: str
    key: Any = None


class Access(NamedTuple):
    """The values that an operation has written to a key, or read from it."""

    key: Any
    values: list[Scalar]
    is_write: bool


def subject_of(found: Mapping[str, Any], named: Sequence[NamedOperation]) -> FollowedValue | None:
    """Return what a finding is about; None if it is about no single value, as for a wrong sum."""
    # A finding about a job names it in its words.
    job = re.search(r"\bjobs? (\d+)", str(found.get("what")))
    if job and found.get("checker") == "jobs":
        return FollowedValue(int(job[1]), f"job {job[1]}")
    for value in scalars(found.get(FOLLOWED)):
        return FollowedValue(value, compact(value))
    for value in scalars(found.get("element")):
        return FollowedValue(value, f"element {compact(value)}")
    pair = compared_operations(found, named)
    if pair and is_call(call := pair[1].ended.value):
        return next(
            (FollowedValue(argument, compact(argument)) for argument in scalars(call[ARGS])), None
        )
    for key, value in _disputed([*pair[::-1], *(other for other in named if other not in pair)]):
        name = f"element {value}" if key is None else f"the value {value} of the key {key}"
        return FollowedValue(value, name, key)
    return next((FollowedValue(key, f"the key {key}") for key in scalars(found.get("key"))), None)


def accesses(operation: Operation) -> list[Access]:
    """Return what an operation on registers, lists or a queue does; nothing for any other."""
    match plain_name(operation.f), operation.value:
        case "txn", [*steps] if all(isinstance(step, list | tuple) and step[2:] for step in steps):
            return [Access(step[1], [*scalars(step[2])], step[0] != "r") for step in steps]
        case "cas", [key, [old, new]]:
            return [
                Access(key, [*scalars(old)], is_write=False),
                Access(key, [*scalars(new)], is_write=True),
            ]
        case f, [str(key), value, *_] if f in ("read", "write", READ_BACK, SPARE_WRITE):
            return [Access(key, [*scalars(value)], f in ("write", SPARE_WRITE))]
        case "enqueue" | "dequeue" as f, value:
            return [Access(None, [*scalars(value)], f == "enqueue")]
    return []


def accesses_of(operation: NamedOperation) -> list[Access]:
    """In a counterexample of linearizability, only the invocation has the key."""
    return accesses(operation.ended) or [
        access._replace(values=access.values or [*scalars(operation.ended.value)])
        for access in accesses(operation.invoked)
    ]


def _disputed(named: Sequence[NamedOperation]) -> Iterator[tuple[Any, Scalar]]:
    """Yield keys and values: first those read twice, then those that a read lacks, then any."""
    operations = {id(operation): operation for operation in named}.values()
    done = [(operation, access) for operation in operations for access in accesses_of(operation)]
    reads = [(operation, access) for operation, access in done if not access.is_write]
    dequeued = [value for _, read in reads if read.key is None for value in read.values]
    for key, values in [(None, dequeued), *((read.key, read.values) for _, read in reads)]:
        yield from ((key, value) for value, times in Counter(values).items() if times > 1)
    for reader, read in reads:
        seen = {*read.values, *dequeued}
        for other, access in done:
            if other is not reader and access.key == read.key:
                yield from ((read.key, value) for value in access.values if value not in seen)
    yield from ((access.key, value) for _, access in done for value in access.values[-1:])
