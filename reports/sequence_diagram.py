"""The sequence diagram of a finding in a simulated run: messages, disk calls, faults, operations.

`reports.sequence_records` chooses what it shows. A row between two others counts what is left out
there, so that a missing sync or message can be seen.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from reprise.cluster.worlds.activity import Activity, DiskCall, MessageRecord
from reprise.reports.byte_text import data_text, line_text
from reprise.reports.element.steps import LOG, MESSAGE, WRITE
from reprise.reports.findings import Card
from reprise.reports.sequence_records import (
    CLIENTS,
    NumberedRecord,
    chosen_records,
    moments_us,
    never_synced,
    records_of,
    sort_of,
)
from reprise.reports.wording import counted, duration_phrase, time_phrase

DIAGRAMS_MAX: Final = 3
"""Maximum number of findings with a diagram."""

_FILES_MAX: Final = 3
_LAST: Final = 1 << 62
_CALLS: Final = {
    "sync_begins": "begins to sync {path}",
    "fsync": "has synced {path}",
    "fsync_dir": "has synced the directory {path}",
    "fsync_failed": "fails to sync {path}",
    "fsync_dir_failed": "fails to sync the directory {path}",
    "create": "creates {path}",
    "mkdir": "creates the directory {path}",
    "rename": "renames {source} to {path}",
    "link": "links {source} to {path}",
    "unlink": "removes {path}",
    "rmdir": "removes the directory {path}",
    "truncate": "changes the length of {path}",
    "settled": "has its whole disk synced",
}


class DiagramRow(msgspec.Struct, frozen=True, kw_only=True):
    """A row at the lifeline `who`, or at none; a message goes to the lifeline `to`.

    `kind`: message, lost, write, sync, name, gap, or the sign of a line of the card.
    """

    at_us: int
    kind: str
    text: str
    who: str = ""
    to: str = ""
    data: str = ""
    warning: str = ""
    of_card: bool = False


class Diagram(msgspec.Struct, frozen=True, kw_only=True):
    """The diagram of the card with this `number`; `note` says what was not recorded."""

    number: int
    lifelines: list[str]
    rows: list[DiagramRow]
    note: str


def diagram(card: Card, activity: Activity, nodes: Sequence[str]) -> Diagram:
    """Return the diagram of a finding that has a time."""
    shown = chosen_records(card, records_of(card, activity))
    lost_us = never_synced(shown, records_of(card, activity))
    rows = {
        (at_us, number): _message(record)
        if isinstance(record, MessageRecord)
        else _disk_call(record, lost_us.get(number))
        for at_us, number, record in shown
    }
    since_us = moments_us(card)[0]
    for index, line in enumerate(card.lines):
        if since_us <= line.at_us <= card.at_us and line.sign not in (LOG, MESSAGE, WRITE):
            who = CLIENTS if line.who.startswith("client ") else line.who
            text = f"{line.who}: {line.text}" if line.who else line.text
            rows[line.at_us, _LAST + index] = DiagramRow(
                at_us=line.at_us, kind=line.sign, who=who, text=text, of_card=True
            )
    rows[card.at_us, 2 * _LAST] = DiagramRow(at_us=card.at_us, kind="finding", text=card.what)
    keys = sorted(rows)
    gaps = _gaps(keys, records_of(card, activity))
    ordered = []
    for index, key in enumerate(keys):
        if index in gaps:
            ordered.append(DiagramRow(at_us=key[0], kind="gap", text=gaps[index]))
        ordered.append(rows[key])
        ordered[-2:] = _joined(ordered[-2:])
    dropped_ns = activity.dropped_ns - activity.began_ns if activity.dropped_ns else -1
    note = f"The run was too long to keep what happened before {time_phrase(dropped_ns)}."
    return Diagram(
        number=card.number,
        lifelines=[CLIENTS, *nodes],
        rows=ordered,
        note=note if dropped_ns >= since_us * 1000 else "",
    )


def _joined(rows: list[DiagramRow]) -> list[DiagramRow]:
    """Return one row for the beginning and the end of a sync; other `rows` as they are."""
    begin, end = rows[0], rows[-1]
    node, begins, path = begin.text.partition(" begins to sync ")
    if not begins or end.text not in (
        f"{node} has synced {synced}" for synced in (path, f"the directory {path}")
    ):
        return rows
    duration = duration_phrase((end.at_us - begin.at_us) * 1000)
    text = end.text.replace("has synced", "syncs", 1)
    return [msgspec.structs.replace(begin, text=f"{text}, takes {duration}")]


def _message(message: MessageRecord) -> DiagramRow:
    arrives = message.delay_ns >= 0
    # The port of the side that has connected is a chance number.
    port = f":{message.port}" if message.port < 1 << 15 and message.node != CLIENTS else ""
    text = f"{message.node} → {message.receiver}{port}, {counted(message.size, 'byte')}"
    return DiagramRow(
        at_us=message.at_ns // 1000,
        kind="message" if arrives else "lost",
        who=message.node,
        to=message.receiver,
        text=text + (f", takes {duration_phrase(message.delay_ns)}" if arrives else ""),
        data=data_text(message.data, message.size),
        warning="" if arrives else "never arrives",
    )


def _disk_call(call: DiskCall, lost_us: int | None) -> DiagramRow:
    path, source = _path(call.path), _path(call.source)
    if call.operation == "write":
        kind, text = "write", f"writes {counted(call.size, 'byte')} to {path} at {call.offset:,}"
    else:
        kind = "sync" if "sync" in call.operation or call.operation == "settled" else "name"
        template = _CALLS.get(call.operation, call.operation.replace("_", " ") + " of {path}")
        text = template.format(path=path, source=source)
    warning = f"not synced before the power loss at {time_phrase((lost_us or 0) * 1000)}"
    return DiagramRow(
        at_us=call.at_ns // 1000,
        kind=kind,
        who=call.node,
        text=f"{call.node} {text}",
        data=data_text(call.data, call.size),
        warning="" if lost_us is None else warning,
    )


def _path(path: str) -> str:
    return line_text(path.encode()) or "."


class _Gap:
    """What is left out between two rows."""

    def __init__(self) -> None:
        self._messages: Counter[bool] = Counter()
        self._calls: Counter[tuple[str, str]] = Counter()
        self._files: dict[str, dict[str, None]] = defaultdict(dict)

    def add(self, record: MessageRecord | DiskCall) -> None:
        if isinstance(record, MessageRecord):
            self._messages[record.delay_ns >= 0] += 1
        elif record.operation == "write":
            self._calls[record.node, "write"] += 1
            if len(self._files[record.node]) <= _FILES_MAX:
                self._files[record.node][_path(record.path)] = None
        else:
            is_sync = record.operation in ("fsync", "fsync_dir", "settled")
            self._calls[record.node, "sync" if is_sync else "other call"] += 1

    def __str__(self) -> str:
        parts = [counted(total, "message")] if (total := self._messages.total()) else []
        if self._messages[False]:
            parts[0] += f" ({self._messages[False]:,} never arrived)"
        for node in sorted({node for node, _ in self._calls}):
            writes, syncs, others = (
                self._calls[node, call_kind] for call_kind in ("write", "sync", "other call")
            )
            files = [*self._files[node]]
            names = ", ".join(files[:_FILES_MAX]) + (" and more" if files[_FILES_MAX:] else "")
            phrases = [f"{counted(writes, 'write')} to {names}"] if writes else []
            phrases += [counted(syncs, "sync") if syncs else "no sync"]
            phrases += [counted(others, "other call")] if others else []
            parts.append(f"{node}: {', '.join(phrases)}")
        return "left out: " + "; ".join(parts)


def _gaps(keys: Sequence[tuple[int, int]], records: Iterable[NumberedRecord]) -> dict[int, str]:
    """Return the index of a row -> what is left out between it and the one before."""
    gaps: dict[int, _Gap] = defaultdict(_Gap)
    for at_us, number, record in records:
        if sort_of(record) in ("", "client") or getattr(record, "operation", "") == "sync_begins":
            continue
        index = bisect_left(keys, (at_us, number))
        if index and keys[index] != (at_us, number):
            gaps[index].add(record)
    return {index: str(gap) for index, gap in gaps.items()}
