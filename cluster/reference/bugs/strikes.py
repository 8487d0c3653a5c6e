"""A seeded bug tells when it *strikes*: at the step at which it departs from the correct code.

Tests compare what a report blames with that. A strike is no event of the trace, so that it changes
no run, and neither checkers nor reports can learn of it. Only tests add to `listeners`. They are
called within the step, and so can see its node and its time.
"""

from collections.abc import Callable
from typing import Final, NamedTuple, TypeVar

from reprise.cluster.reference.machine.kv_requests import KvRequest, micro_operations

Answer = TypeVar("Answer")


class Strike(NamedTuple):
    """The log entry that a bug has mistreated, and the keys of clients, if it knows them."""

    entry: int = 0
    keys: tuple[str, ...] = ()


listeners: Final[list[Callable[[Strike], None]]] = []


def strike(index: int = 0, keys: tuple[str, ...] = ()) -> None:
    """Tell that the bug is doing something wrong just now."""
    for listener in listeners:
        listener(Strike(index, keys))


def instead(wrong: Answer, *, of: Answer, index: int = 0) -> Answer:
    """Return the answer of a bug, which strikes if the correct code has another."""
    if wrong != of:
        strike(index)
    return wrong


def keys_of(request: KvRequest) -> tuple[str, ...]:
    """Return the keys that a request is about."""
    if request.op == "txn":
        return tuple(step.key for step in micro_operations(request.value))
    return (request.key,)
