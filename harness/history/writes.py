"""Predicates on the events of a history: is this a read, an acknowledged write, or a write that the
system failed to serve?

They work for the operations of all workloads. The nemesis uses them to wait for progress, and
checkers to judge availability.
"""

from typing import Final

from reprise.cluster.requests import EXPECTED_REFUSAL, MISMATCH, MISSING, TOKEN_REFUSED
from reprise.harness.history.joint import plain_name
from reprise.harness.history.operation import (
    COMPARE,
    NEMESIS,
    REVISION,
    SPARE_DELETE,
    SPARE_WRITE,
    Operation,
)
from reprise.harness.history.promise_calls import is_call, is_read

_ALWAYS_ALLOWED: Final = ("write", "cas", "add", "enqueue", "transfer", "txn")
_FURTHER_WRITES: Final = ("dequeue", "delete", "acquire", "release", SPARE_WRITE, SPARE_DELETE)


def only_reads(operation: Operation) -> bool:
    """Return whether the operation of a client changes nothing."""
    if is_call(operation.value):
        return is_read(operation.value)
    f = plain_name(operation.f)
    if f == "txn" and isinstance(operation.value, list):
        return all(isinstance(step, list | tuple) and step[0] == "r" for step in operation.value)
    return f == COMPARE or f.startswith(("read", "get", "watch", REVISION))


def is_acknowledged_write(event: Operation) -> bool:
    """Return whether `event` says that a write has succeeded. A user's ``scan`` may only read."""
    is_known = plain_name(event.f) in (*_ALWAYS_ALLOWED, *_FURTHER_WRITES) or is_call(event.value)
    return is_known and may_have_written(event)


def may_have_written(event: Operation) -> bool:
    """Return whether `event` is the success of anything but a read, or a dequeue of nothing."""
    if event.type != "ok" or event.process == NEMESIS or only_reads(event):
        return False
    return plain_name(event.f) != "dequeue" or event.value is not None


def is_unserved_write(event: Operation) -> bool:
    """Return whether `event` ends a write that a working system would have taken. A lock may be
    held, and an operation of a promise may be refused.
    """
    if event.type not in ("fail", "info") or event.process == NEMESIS or is_call(event.value):
        return False
    is_answer = event.error in (MISMATCH, TOKEN_REFUSED)
    return plain_name(event.f) in _ALWAYS_ALLOWED and not is_answer and not only_reads(event)


def may_be_unserved_write(event: Operation) -> bool:
    """Return whether `event` is the failure of anything but a read, and is not known to be an
    answer. A correct system may refuse the operation of a user for reasons of its own.
    """
    if event.type not in ("fail", "info") or event.process == NEMESIS or only_reads(event):
        return False
    is_of_lock = plain_name(event.f) in ("acquire", "release") and not is_call(event.value)
    is_refusal = event.error_code in (EXPECTED_REFUSAL, MISSING)
    return not (is_of_lock or is_refusal or event.error in (MISMATCH, TOKEN_REFUSED))
