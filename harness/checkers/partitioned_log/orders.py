"""Reconstructs the order of each key's messages from the offsets that sends and polls reported.

Offsets may have gaps (transactions use some for themselves), so an order uses *places*: the
observed offsets, numbered from 0. If several messages were observed at one offset, the offset is
inconsistent, and its place holds the first one observed. If a message has several offsets, it is a
duplicate, and the lowest offset counts.

A send counts if it took effect: it ended ok, or it crashed and an operation that ended ok polled
one of its messages.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from reprise.harness.checkers.partitioned_log.messages import LogMessage, LogOperation


class OffsetOrder(msgspec.Struct, frozen=True):
    """The order of one key: the offset of each place, and the first message `seen` there.

    `first` and `last` map each message to its first and last place. `contested` maps places with
    several messages to all of them.
    """

    offsets: list[int]
    seen: list[Any]
    contested: dict[int, list[Any]]
    first: dict[Any, int]
    last: dict[Any, int]

    def between(self, before: Any, after: Any) -> int | None:
        """Return the number of places from `before` to `after`; None if either is unknown."""
        first, second = self.first.get(before), self.first.get(after)
        return None if first is None or second is None else second - first


class ReconstructedLog(msgspec.Struct, frozen=True):
    """The whole history of a log. Maps are by key, then by message.

    `writers` has the operation that sent a message, whatever its outcome, `shown` the first
    operation that polled it and ended ok.
    """

    operations: list[LogOperation]
    orders: dict[str, OffsetOrder]
    writers: dict[str, dict[Any, LogOperation]]
    shown: dict[str, dict[Any, LogOperation]]

    def follow(self, key: str, before: LogMessage, after: LogMessage) -> bool:
        """Whether `after` directly follows `before` in a key, or the place of either is unknown."""
        order = self.orders.get(key)
        return order is None or order.between(before.value, after.value) in (None, 1)

    def backwards(self, key: str, before: LogMessage, after: LogMessage) -> bool:
        """Whether `after` is known to have the same place as `before` or an earlier one."""
        order = self.orders.get(key)
        places = order.between(before.value, after.value) if order else None
        return places is not None and places < 1

    def effective(self, operation: LogOperation) -> bool:
        """Whether the messages that an operation sent are known to be in the log."""
        return _effective(operation, self.shown)


def reconstruct_log(operations: Sequence[LogOperation]) -> ReconstructedLog:
    """Return the log that the operations show."""
    writers: dict[str, dict[Any, LogOperation]] = {}
    shown: dict[str, dict[Any, LogOperation]] = {}
    for operation in operations:
        for key, messages in operation.sent.items():
            of_key = writers.setdefault(key, {})
            for message in messages:
                of_key[message.value] = operation
        if operation.polled and operation.ok:
            for key, messages in operation.polled.items():
                of_key = shown.setdefault(key, {})
                for message in messages:
                    of_key.setdefault(message.value, operation)
    observations: dict[str, _Observed] = {}
    for operation in operations:
        for key, messages in operation.polled.items():
            _observe(observations, key, messages)
        if operation.sent and _effective(operation, shown):
            for key, messages in operation.sent.items():
                _observe(observations, key, messages)
    orders = {key: _order(observed) for key, observed in observations.items()}
    return ReconstructedLog(list(operations), orders, writers, shown)


def _effective(operation: LogOperation, shown: dict[str, dict[Any, LogOperation]]) -> bool:
    """Whether an operation ended ok, or is indeterminate and one of its messages was shown."""
    if operation.operation.type != "info":
        return operation.ok
    return any(
        message.value in shown.get(key, {})
        for key, messages in operation.sent.items()
        for message in messages
    )


class _Observed(msgspec.Struct):
    """The first message observed at each offset, and all messages of offsets with several."""

    first: dict[int, Any] = {}
    contested: dict[int, dict[Any, None]] = {}


def _observe(seen: dict[str, _Observed], key: str, messages: Sequence[LogMessage]) -> None:
    """Record messages at their offsets."""
    of_key = seen.get(key)
    if of_key is None:
        of_key = seen[key] = _Observed()
    first = of_key.first
    for message in messages:
        offset, value = message.offset, message.value
        if offset < 0:
            continue
        known = first.setdefault(offset, value)
        if known is not value and known != value:
            of_key.contested.setdefault(offset, {known: None})[value] = None


def _order(seen: _Observed) -> OffsetOrder:
    """Return the order of one key."""
    offsets = sorted(seen.first)
    values = [seen.first[offset] for offset in offsets]
    if not seen.contested:
        places = range(len(values))
        first = dict(zip(reversed(values), reversed(places), strict=True))
        return OffsetOrder(offsets, values, {}, first, dict(zip(values, places, strict=True)))
    contested: dict[int, list[Any]] = {}
    first, last = {}, {}
    for place, offset in enumerate(offsets):
        held = list(seen.contested.get(offset, {seen.first[offset]: None}))
        if len(held) > 1:
            contested[place] = held
        for value in held:
            first.setdefault(value, place)
            last[value] = place
    return OffsetOrder(offsets, values, contested, first, last)
