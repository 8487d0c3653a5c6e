"""Finds the anomalies of a log, one function for each (names and definitions of
jepsen.tests.kafka).

* *inconsistent-offsets*: two messages were observed at one offset;
* *duplicate*: one message was observed at two offsets;
* *lost-write*: a message that took effect was never shown, although a later message of its key was;
* *G1a*: a message was shown whose send had failed; *precommitted-read*: a transaction polled a
  message that it sent itself;
* *G1c*: transactions polled each other's messages in a cycle; *G1c-realtime*: a message was shown
  before it was sent, or before a message was sent that its sender had polled;
* *int-poll-skip*, *int-nonmonotonic-poll*: one operation polled past a message, or backwards;
  without *int-*, two successive operations of a process did, while the process kept the key;
* *int-send-skip*, *int-nonmonotonic-send*: between the messages of one operation are others, or
  they are in reverse order; *nonmonotonic-send*: a later operation of a process sent to an earlier
  place;
* *unexpected*: a message was polled that was never sent;
* *unseen*: a message took effect and was never shown, nor any later one of its key.
"""

from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import Any, Final

import msgspec

from reprise.harness.checkers.objects.acyclic import topological_order
from reprise.harness.checkers.partitioned_log.messages import LogMessage, LogOperation
from reprise.harness.checkers.partitioned_log.orders import ReconstructedLog
from reprise.harness.history.paired import Paired
from reprise.harness.history.values import thawed


class LogAnomaly(msgspec.Struct, frozen=True):
    """One anomaly: its name, a description, the key, the messages and the operations involved."""

    name: str
    what: str
    key: str
    values: list[Any]
    operations: list[Paired]


def _inconsistent_offsets(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    for key, order in log.orders.items():
        for place, seen in order.contested.items():
            values = [thawed(value) for value in seen]
            what = f"offset {order.offsets[place]} of {key} held {' and '.join(map(repr, values))}"
            known = log.writers.get(key, {})
            writers = [known[value].operation for value in seen if value in known]
            yield LogAnomaly("inconsistent-offsets", what, key, values, writers)


def _duplicate(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    for key, order in log.orders.items():
        for value, last in order.last.items():
            first = order.first[value]
            if first != last:
                offsets = f"{order.offsets[first]} and {order.offsets[last]}"
                what = f"{thawed(value)!r} is in {key} at offsets {offsets}"
                writer = log.writers.get(key, {}).get(value)
                evidence = [] if writer is None else [writer.operation]
                yield LogAnomaly("duplicate", what, key, [thawed(value)], evidence)


def _lost_write(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    for key, shown in log.shown.items():
        order = log.orders.get(key)
        reached = [(order.first[v], v) for v in shown if v in order.first] if order else []
        if order is None or not reached:
            continue
        bound, furthest = max(reached, key=lambda pair: pair[0])
        for value, place in order.last.items():
            writer = log.writers.get(key, {}).get(value)
            if place > bound or value in shown or writer is None or not log.effective(writer):
                continue
            what = (
                f"{thawed(value)!r} was sent to {key} but never polled, "
                f"although the later {thawed(furthest)!r} was"
            )
            evidence = [writer.operation, shown[furthest].operation]
            yield LogAnomaly("lost-write", what, key, [thawed(value)], evidence)


def _unseen(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    for key, writers in log.writers.items():
        order, shown = log.orders.get(key), log.shown.get(key, {})
        first = order.first if order else {}
        bound = max((first[value] for value in shown if value in first), default=-1)
        for value, writer in writers.items():
            behind = order is None or value not in order.last or order.last[value] > bound
            if writer.ok and value not in shown and behind:
                what = f"{thawed(value)!r} was sent to {key}, but no poll reached it"
                yield LogAnomaly("unseen", what, key, [thawed(value)], [writer.operation])


def _wrongly_shown(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    """Find *G1a* and *unexpected*."""
    for key, shown in log.shown.items():
        for value, reader in shown.items():
            writer = log.writers.get(key, {}).get(value)
            if writer is None:
                what = f"{thawed(value)!r} was polled from {key}, but never sent to it"
                yield LogAnomaly("unexpected", what, key, [thawed(value)], [reader.operation])
            elif writer.operation.type == "fail":
                what = f"{thawed(value)!r} was polled from {key}, although its send failed"
                evidence = [writer.operation, reader.operation]
                yield LogAnomaly("G1a", what, key, [thawed(value)], evidence)


def _precommitted_read(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    for operation in log.operations:
        for key, sent in operation.sent.items() if operation.polled else ():
            polled = {message.value for message in operation.polled.get(key, ())}
            for message in sent:
                if message.value in polled:
                    value = thawed(message.value)
                    what = f"a transaction polled {value!r} from {key}, which it sent itself"
                    yield LogAnomaly("precommitted-read", what, key, [value], [operation.operation])


def _cyclic(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    """Find *G1c* and *G1c-realtime*.

    Only operations that both sent and polled can be inside a chain of dependencies.
    """
    both = [
        operation
        for operation in log.operations
        if operation.sent and operation.polled and operation.ok
    ]
    places = {id(operation): place for place, operation in enumerate(both)}
    edges = {}
    for reader, operation in enumerate(both):
        for key, messages in operation.polled.items():
            writers = log.writers.get(key, {})
            for message in messages:
                writer = places.get(id(writers.get(message.value)), reader)
                if writer != reader:
                    edges[writer, reader] = key
    order, cycle = topological_order(len(both), edges)
    if cycle:
        what = f"{len(cycle)} transactions polled each other's messages in a cycle"
        evidence = [both[place].operation for place in cycle]
        yield LogAnomaly("G1c", what, edges[cycle[-1], cycle[0]], [], evidence)
        return
    latest: dict[int, LogOperation] = {}
    for place in order:
        operation = both[place]
        sources = [
            log.writers.get(key, {}).get(message.value, operation)
            for key, messages in operation.polled.items()
            for message in messages
        ]
        known = [operation, *(latest.get(id(writer), writer) for writer in sources)]
        latest[id(operation)] = max(known, key=lambda source: source.operation.called)
    yield from _too_early(log, latest)


def _too_early(log: ReconstructedLog, latest: dict[int, LogOperation]) -> Iterator[LogAnomaly]:
    """Find *G1c-realtime*.

    `latest` maps an operation that sent and polled to the last one invoked among those that its
    messages depend on.
    """
    sources = {
        key: {value: latest.get(id(writer), writer) for value, writer in writers.items()}
        for key, writers in log.writers.items()
    }
    called = {
        key: {value: source.operation.called for value, source in of_key.items()}
        for key, of_key in sources.items()
    }
    for operation in log.operations:
        if not operation.polled or not operation.ok:
            continue
        returned = operation.operation.returned
        for key, messages in operation.polled.items():
            of_key = called.get(key, {})
            if max([of_key.get(message.value, -1) for message in messages], default=-1) < returned:
                continue
            early = [m.value for m in messages if of_key.get(m.value, -1) > returned]
            what = f"{thawed(early[0])!r} was polled from {key} before it or its cause was sent"
            evidence = [operation.operation, sources[key][early[0]].operation]
            yield LogAnomaly(
                "G1c-realtime", what, key, [thawed(value) for value in early], evidence
            )


def _within(log: ReconstructedLog, verb: str) -> Iterator[LogAnomaly]:
    """Find skips and steps backwards inside one operation."""
    for operation in log.operations:
        for key, messages in (operation.polled if verb == "poll" else operation.sent).items():
            for first, second in pairwise(messages):
                if log.follow(key, first, second):
                    continue
                yield from _step(
                    log, f"int-{{}}{verb}", key, (first, second), (operation, operation)
                )


def _step(
    log: ReconstructedLog,
    name: str,
    key: str,
    messages: tuple[LogMessage, LogMessage],
    by: tuple[LogOperation, LogOperation],
) -> Iterator[LogAnomaly]:
    """Yield the finding for two messages out of sequence; `name` has a gap
    for ``nonmonotonic-``.
    """
    order = log.orders[key]
    delta = order.first[messages[1].value] - order.first[messages[0].value]
    values = [thawed(message.value) for message in messages]
    verb = "polled" if name.endswith("poll") else "sent"
    operations = [by[0].operation, by[1].operation] if by[0] is not by[1] else [by[0].operation]
    if delta < 1:
        what = f"{values[1]!r} was {verb} after {values[0]!r}, but does not follow it in {key}"
        yield LogAnomaly(name.format("nonmonotonic-"), what, key, values, operations)
    else:
        place = order.first[messages[0].value]
        skipped = [thawed(seen) for seen in order.seen[place + 1 : place + delta]]
        pair = f"{values[0]!r} and {values[1]!r} were {verb} in succession"
        what = f"{pair}, but {len(skipped)} other messages are between them in {key}"
        yield LogAnomaly(name.format("") + "-skip", what, key, values + skipped, operations)


def _across_polls(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    """Find skips and steps backwards between successive operations of a process that polled
    a key.
    """
    last: dict[int, dict[str, LogOperation]] = {}
    for operation in log.operations:
        known = last.setdefault(operation.operation.process, {})
        if operation.chosen is not None:
            if operation.operation.possible:
                kept = {key: before for key, before in known.items() if key in operation.chosen}
                last[operation.operation.process] = kept
            continue
        for key, messages in operation.polled.items():
            before = known.get(key)
            if before is not None and messages:
                pair = (before.polled[key][-1], messages[0])
                if not log.follow(key, *pair):
                    yield from _step(log, "{}poll", key, pair, (before, operation))
            if operation.ok and messages:
                known[key] = operation


def _across_sends(log: ReconstructedLog) -> Iterator[LogAnomaly]:
    """Find steps backwards between successive operations of a process that sent to a key."""
    last: dict[tuple[int, str], LogOperation] = {}
    for operation in log.operations:
        for key, messages in operation.sent.items() if operation.operation.possible else ():
            before = last.get((operation.operation.process, key))
            if before is not None:
                pair = (before.sent[key][-1], messages[0])
                if log.backwards(key, *pair):
                    yield from _step(log, "{}send", key, pair, (before, operation))
            last[operation.operation.process, key] = operation


ANOMALIES: Final[tuple[Callable[[ReconstructedLog], Iterator[LogAnomaly]], ...]] = (
    _lost_write,
    _inconsistent_offsets,
    _duplicate,
    _wrongly_shown,
    _precommitted_read,
    _cyclic,
    lambda log: _within(log, "poll"),
    lambda log: _within(log, "send"),
    _across_polls,
    _across_sends,
    _unseen,
)
"""All searches, most informative anomalies first."""
