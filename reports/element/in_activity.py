"""For the report of a finding about one value, such as a lost write: find the messages and disk
writes of a simulated run that carry the value. Each write gets its *fate*, for example that it was
synced, or lost with the power. The record of these calls is the run's *activity*.
"""

import re
from typing import Final

from reprise.cluster.worlds.activity import Activity, DiskCall, MessageRecord
from reprise.reports.byte_text import inflated
from reprise.reports.element.needle import Needle
from reprise.reports.element.steps import BEFORE_THE_END, MESSAGE, WRITE, Mentions, StoryStep
from reprise.reports.wording import duration_phrase, time_phrase

_CLIENTS: Final = "clients"
_DEEDS_MAX: Final = 3
_CHANGES: Final = {
    "rename": "renamed {source} to {path}",
    "unlink": "removed {path}",
    "truncate": "truncated {path}",
}
_REMOVALS: Final = {
    "rename": "the file was replaced",
    "unlink": "the file was removed",
    "truncate": "cut off the file",
}
_SLOW_NS: Final = 100_000_000
_READABLE: Final = re.compile(rb"[\t\n\r -~]{3,}")
_LENGTHS_OF_REDIS: Final = re.compile(rb"(?m)^[$*]\d+\r\n")
_PARSE: Final = re.compile(rb"(?s)P\0...([^\0]+)\0([^\0]+)")
_BIND: Final = re.compile(rb"(?s)B\0...\0([^\0]+)")
"""A client of PostgreSQL sends the text of a statement once, and from then on only its name."""


def search_activity(
    activity: Activity, needle: Needle, span_ns: tuple[int, int], mentions: Mentions
) -> dict[str, StoryStep]:
    """Add what carries the value in this time to `mentions`; return the last message of each node.

    Messages from and to clients are left out, because the operations stand for them.
    """
    since_ns, until_ns = span_ns
    writes = _Fates()
    statements: dict[tuple[str, bytes], bytes] = {}
    last: dict[str, MessageRecord] = {}
    for record in activity.between(-activity.began_ns, until_ns):
        data = needle.spelled_in(inflated(record.data)) if record.at_ns >= since_ns else b""
        if isinstance(record, DiskCall):
            writes.see(record)
            if data and record.operation == "write":
                text = f"wrote to {record.path}: {_text(data, record)}"
                if mentions.add(step := StoryStep(record.at_ns, record.node, WRITE, text)):
                    writes.watch(record, step)
        elif _CLIENTS not in (record.node, record.receiver):
            if parse := _PARSE.match(record.data):
                statements[record.node, parse[1]] = parse[2]
            if record.data and record.at_ns >= last.get(record.node, record).at_ns:
                last[record.node] = record
            if data:
                mentions.add(_sent("sent", record, data, statements))
    writes.end()
    return {
        node: _sent("sent its last message", message, message.data, statements)
        for node, message in last.items()
    }


def last_deeds(activity: Activity, node: str, span_ns: tuple[int, int]) -> list[StoryStep]:
    """Return the last messages and changes of files of a node in this time, whatever they carry."""
    since_ns, until_ns = span_ns
    statements: dict[tuple[str, bytes], bytes] = {}
    last: list[MessageRecord | DiskCall] = []
    for record in activity.between(-activity.began_ns, until_ns):
        if record.node != node:
            continue
        if isinstance(record, DiskCall):
            is_deed = record.operation in _CHANGES
        else:
            is_deed = bool(record.data) and record.receiver != _CLIENTS
            if parse := _PARSE.match(record.data):
                statements[node, parse[1]] = parse[2]
        if is_deed and record.at_ns > since_ns:
            last = sorted([*last, record], key=lambda deed: deed.at_ns)[-_DEEDS_MAX:]
    return [
        _sent(f"{BEFORE_THE_END} sent", deed, deed.data, statements)
        if isinstance(deed, MessageRecord)
        else StoryStep(deed.at_ns, node, WRITE, f"{BEFORE_THE_END} {_change(deed)}")
        for deed in last
    ]


def _change(call: DiskCall) -> str:
    return _CHANGES[call.operation].format(path=call.path, source=call.source)


def _sent(
    verb: str, message: MessageRecord, data: bytes, statements: dict[tuple[str, bytes], bytes]
) -> StoryStep:
    if bind := _BIND.match(data):
        data = statements.get((message.node, bind[1]), bind[1]) + data[bind.end() :]
    text = f"{verb} to {message.receiver}: {_text(data, message)}"
    if message.delay_ns < 0:
        text += "; it never arrived"
    elif message.delay_ns >= _SLOW_NS:
        text += f"; it arrived {duration_phrase(message.delay_ns)} later"
    return StoryStep(max(0, message.at_ns), message.node, MESSAGE, text, message.receiver)


def _text(data: bytes, record: MessageRecord | DiskCall) -> str:
    if inflated(record.data) != record.data:  # no mask has seen what is inside
        return f"{record.size:,} compressed bytes"
    parts = _READABLE.findall(_LENGTHS_OF_REDIS.sub(b"", data))
    text = " ".join(" · ".join(part.decode() for part in parts).split())
    rest = "…" if len(record.data) < record.size else ""
    return text + rest if text else f"{record.size:,} bytes"


class _Fates:
    """Follows writes through the later calls of their disks, and adds their fate to their text."""

    def __init__(self) -> None:
        self._written: dict[tuple[str, str], dict[StoryStep, int]] = {}
        """Node and file -> its writes, with their offsets."""
        self._unsynced: set[StoryStep] = set()
        self._covered: set[StoryStep] = set()
        """A sync covers only what was written before it began."""
        self._failed_ns: dict[StoryStep, int] = {}
        """What a failed sync should have stored is lost to later syncs too."""

    def watch(self, write: DiskCall, step: StoryStep) -> None:
        self._written.setdefault((write.node, write.path), {})[step] = write.offset
        self._unsynced.add(step)

    def see(self, call: DiskCall) -> None:
        file = (call.node, call.path)
        writes = self._written.get(file, {})
        if call.operation == "sync_begins":
            self._covered.update(writes)
        elif call.operation == "fsync_failed":
            for step in self._unsynced & writes.keys():
                self._failed_ns.setdefault(step, call.at_ns)
        elif call.operation == "fsync":
            for step in (self._unsynced & self._covered & writes.keys()) - self._failed_ns.keys():
                self._settle(step, f"synced {duration_phrase(call.at_ns - step.at_ns)} later")
        elif call.operation in _REMOVALS:
            self._remove(writes, call)
            if moved := self._written.pop((call.node, call.source), None):
                self._written[file] = moved
        elif call.operation in ("power_loss", "settled"):
            self._settle_disk(call)

    def _remove(self, writes: dict[StoryStep, int], call: DiskCall) -> None:
        for step in [write for write, offset in writes.items() if offset >= call.offset]:
            del writes[step]
            self._settle(step, "not synced")
            step.text += f"; {_REMOVALS[call.operation]} at {time_phrase(call.at_ns)}"

    def _settle_disk(self, call: DiskCall) -> None:
        for step in [write for write in self._unsynced if write.node == call.node]:
            if call.operation == "power_loss":
                self._settle(step, f"not synced at the power loss at {time_phrase(call.at_ns)}")
                step.lost_ns = call.at_ns
            elif step not in self._failed_ns:
                self._settle(step, f"stored with the whole disk at {time_phrase(call.at_ns)}")

    def _settle(self, step: StoryStep, fate: str) -> None:
        if step in self._unsynced:
            self._unsynced.remove(step)
            if step in self._failed_ns:
                fate = f"its sync failed at {time_phrase(self._failed_ns[step])}"
            step.text += f"; {fate}"

    def end(self) -> None:
        for step in [*self._unsynced]:
            self._settle(step, "not synced")
