"""Reads the trace events that the real processes of the reference cluster append to their files
while they run.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec

from reprise.cluster.trace import Applied, Event

_decoder: msgspec.json.Decoder[Event] = msgspec.json.Decoder(Event)


class TraceReader:
    """Reads each node's file from where the last call stopped.

    A torn last line is skipped until it is complete.
    """

    def __init__(self, files: Iterable[Path]) -> None:
        self._offsets = dict.fromkeys(files, 0)
        self._highest_applied: dict[tuple[str, int], int] = {}

    def read(self) -> list[Event]:
        """Return the events since the last call, file by file."""
        events: list[Event] = []
        for path, offset in self._offsets.items():
            if not path.exists():
                continue
            with path.open("rb") as file:
                file.seek(offset)
                data = file.read()
            complete = data.rfind(b"\n") + 1
            self._offsets[path] = offset + complete
            events += map(self._decode, data[:complete].splitlines())
        return events

    def _decode(self, line: bytes) -> Event:
        """Return the event of one line.

        `replay` is set here, because a node does not know what its earlier incarnations applied.
        """
        event = _decoder.decode(line)
        if type(event) is Applied:
            key = (event.node, event.group)
            highest = self._highest_applied.get(key, 0)
            if event.index <= highest:
                return msgspec.structs.replace(event, replay=True)
            if event.decision != "halt":
                self._highest_applied[key] = event.index
        return event
