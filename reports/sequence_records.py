"""Choose which messages and disk calls of a simulated run are shown in the sequence diagram of a
finding. A run has far too many of these *records* to draw. The finding's *card* is its section of
the report, with a line for each operation and fault.

The lines of a finding's card cut the time into stretches. Of each stretch the first and the last
records of each sort are chosen, more of them while an operation of the finding is open.
"""

import re
from bisect import bisect_right, insort
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from reprise.cluster.worlds.activity import Activity, ActivityRecord, DiskCall, MessageRecord
from reprise.reports.element.steps import LOG, MESSAGE, WRITE
from reprise.reports.findings import Card

CLIENTS: Final = "clients"
RECORDS_MAX: Final = 150

_EARLIER_US: Final = 1_000_000
"""How long before the first line of the card a diagram may begin."""
_OF_CONTENT: Final = frozenset({"write", "sync_begins", "fsync"})
_OF_THE_HARNESS: Final = frozenset({"power_loss", "written_back"})
_KEPT: Final = {"message": (2, 6), "content": (3, 7), "name": (4, 4), "client": (0, 2)}
"""Sort of records -> how many are kept at each end of a stretch: usually, and in an operation."""
_MENTIONS: Final = 8


class NumberedRecord(NamedTuple):
    """A record, and its index among those of `records_of`."""

    at_us: int
    number: int
    record: ActivityRecord


def moments_us(card: Card) -> list[int]:
    """Return the times that a diagram is drawn around. Changes of the leader are seen too late."""
    skipped = ("role", LOG, MESSAGE, WRITE)
    lines = [line for line in card.lines if line.sign not in skipped and line.at_us <= card.at_us]
    return sorted({card.at_us, *(line.at_us for line in lines)})


def records_of(card: Card, activity: Activity) -> Iterator[NumberedRecord]:
    """Yield the records up to a finding; those of disks come in the order of their times."""
    since_us = max(moments_us(card)[0] - _EARLIER_US, 0)
    for number, record in enumerate(activity.between(since_us * 1000, card.at_us * 1000 + 999)):
        yield NumberedRecord(record.at_ns // 1000, number, record)


def sort_of(record: ActivityRecord) -> str:
    """Return a key of `_KEPT`; ``""`` for a record that is not a call of the program."""
    if isinstance(record, MessageRecord):
        return "client" if CLIENTS in (record.node, record.receiver) else "message"
    if record.operation in _OF_THE_HARNESS:
        return ""
    return "content" if record.operation in _OF_CONTENT else "name"


def chosen_records(card: Card, records: Iterable[NumberedRecord]) -> list[NumberedRecord]:
    """Return the records to show, in order of time."""
    moments = moments_us(card)
    in_operation = [
        any(begin <= at_us < end for begin, end in card.spans_us) for at_us in (-1, *moments)
    ]
    element = dict(card.more).get("element", "").strip('"')
    mention = re.compile(rb"(?<![\w.$*-])%b(?![\w.])" % re.escape(element.encode()))
    added_us = min((begin for begin, _ in card.spans_us), default=0)
    ends: dict[tuple[int, str], _Ends] = {}
    mentions = _Ends(_MENTIONS)
    for numbered in records:
        # What happens in the instant of a crash comes before it.
        stretch, sort = bisect_right(moments, numbered.at_us - 1), sort_of(numbered.record)
        if sort:
            if (stretch, sort) not in ends:
                ends[stretch, sort] = _Ends(_KEPT[sort][in_operation[stretch]])
            ends[stretch, sort].add(numbered)
        is_later = element and numbered.at_us >= added_us
        if is_later and sort in ("message", "content") and mention.search(numbered.record.data):
            mentions.add(numbered)
    ranked = [(0, mention) for mention in mentions.first]
    for (stretch, _), kept in ends.items():
        weight = 1 if in_operation[stretch] else 3
        for records_of_end in (kept.first if stretch else [], kept.last[::-1]):
            ranked += [
                (weight * (index + 1), mention) for index, mention in enumerate(records_of_end)
            ]
    best = {mention.number: mention for _, mention in sorted(ranked)}
    return sorted([*best.values()][:RECORDS_MAX])


class _Ends:
    """The earliest and the latest of some records."""

    def __init__(self, count: int) -> None:
        self._count = count
        self.first: list[NumberedRecord] = []
        self.last: list[NumberedRecord] = []

    def add(self, numbered: NumberedRecord) -> None:
        if self._count:
            insort(self.first, numbered)
            insort(self.last, numbered)
            del self.first[self._count :], self.last[: -self._count]


def never_synced(
    shown: Sequence[NumberedRecord], records: Iterable[NumberedRecord]
) -> dict[int, int]:
    """Return the writes among `shown` that no sync had covered when their node lost its power:
    their numbers, and the times of these losses.
    """
    watched = {mention.number for mention in shown}
    written: dict[tuple[str, str], list[int]] = {}
    syncing: dict[tuple[str, str], int] = {}
    """Node and file -> how many of its `written` are older than the last sync that has begun."""
    failed: dict[str, list[int]] = {}
    """Node -> its writes whose sync has failed; no later sync stores them."""
    lost: dict[int, int] = {}
    for at_us, number, call in records:
        if not isinstance(call, DiskCall):
            continue
        file = (call.node, call.path)
        if call.operation == "write" and number in watched:
            written.setdefault(file, []).append(number)
        elif call.operation == "sync_begins":
            syncing[file] = len(written.get(file, ()))
        elif call.operation == "fsync_failed":
            failed.setdefault(call.node, []).extend(written.pop(file, ()))
        elif call.operation == "fsync" and file in written:
            del written[file][: syncing.pop(file, None)]
        elif call.operation in ("rename", "unlink"):
            written[file] = written.pop((call.node, call.source), [])
            syncing.pop(file, None)
        elif call.operation in ("power_loss", "settled"):
            numbers = [
                number for key in [*written] if key[0] == call.node for number in written.pop(key)
            ]
            if call.operation == "power_loss":
                lost |= dict.fromkeys([*numbers, *failed.pop(call.node, ())], at_us)
    return lost
