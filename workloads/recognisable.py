"""Shift the values that workloads write into ranges of their own, so that a report can search logs
and network messages for a lost value without finding a port or a length.

Each workload has its own range. All lie above the ports, and are exact in a signed column of 24
bits and in a float of 32.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from reprise.harness.generator import PENDING, Answer, Context, Generator, Generatorish, generator
from reprise.harness.generator.base import Wrapper
from reprise.harness.history.operation import Operation

Scalar = int | str

FOLLOWED: Final = "followed"
"""The field of a promise's finding that lists the values of its failed assertion."""

_BASES: Final = {
    "set": 200_000,
    "queue": 300_000,
    "register": 400_000,
    "append": 500_000,
    "watch": 600_000,
}
BASE_OF_PROMISES: Final = 700_000
_DIGITS: Final = 6


def with_large_values(load: Generatorish, workload: str, *, is_joint: bool) -> Generatorish:
    """Return the `load` of a shipped workload with its values in their range."""
    is_moved = is_joint and workload == "set"  # by `workloads.joint`
    if workload not in _BASES or is_moved:
        return load
    return _Raised(generator(load), _BASES[workload])


def is_recognisable(value: Scalar) -> bool:
    """Return whether `value` is unlikely to stand in a log by chance."""
    return len(value) >= _DIGITS if isinstance(value, str) else value >= 10 ** (_DIGITS - 1)


def scalars(value: Any) -> Iterator[Scalar]:
    """Yield the whole numbers and the texts in plain data."""
    if type(value) is int or (type(value) is str and value):
        yield value
    elif isinstance(value, list | tuple):
        for item in value:
            yield from scalars(item)
    elif isinstance(value, set | frozenset):
        yield from scalars(sorted(value, key=repr))
    elif isinstance(value, Mapping):
        yield from scalars([*value.items()])


class _Raised(Wrapper, frozen=True):
    """Adds `base` to each new value. The old one of a cas comes from an answer, and has it."""

    inner: Generator
    base: int

    def operation(self, context: Context) -> Answer:
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        if type(item) is Operation:
            item = replace(item, value=self._raised(item))
        return item, _Raised(left, self.base)

    def _raised(self, operation: Operation) -> Any:
        match operation.f, operation.value:
            case "add" | "enqueue", element:
                return element + self.base
            case "write", [key, value]:
                return [key, value + self.base]
            case "cas", [key, [old, new]]:
                return [key, [old, new + self.base]]
            case "txn", steps:
                return [[f, key, item if f == "r" else item + self.base] for f, key, item in steps]
        return operation.value
