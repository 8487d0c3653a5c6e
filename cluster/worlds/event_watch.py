"""Follows the log of a node until it has a Raft event of one kind, so that a crash can come there.

The nemesis looks every few milliseconds, and the node's disk before each operation. So this runs in
the process of the disk too, and `AwaitedEvent` has all that is needed to recognise the event.
"""

from __future__ import annotations

from pathlib import Path

from reprise.cluster.raft_events import kind_of
from reprise.cluster.raft_lines import events_in
from reprise.cluster.raft_maps import LogMap
from reprise.cluster.worlds.log_times import BLOCK_BYTES
from reprise.cluster.worlds.world import AwaitedEvent


class EventWatch:
    """Reads each part of the log once."""

    def __init__(self, awaited: AwaitedEvent) -> None:
        self.awaited, self._log = awaited, Path(awaited.log)
        self._offset, self._begun_line = awaited.since, b""
        self._log_map = LogMap(awaited.log_map)
        self._has_come = False

    def has_come(self) -> bool:
        """Return whether the log has the event by now, in a whole line."""
        while not self._has_come and (block := self._next_block()):
            lines, _, rest = (self._begun_line + block).rpartition(b"\n")
            self._begun_line = rest[-BLOCK_BYTES:]
            kinds = (kind_of(event) for _, event in events_in(lines, self._log_map))
            self._has_come = self.awaited.kind in kinds
            if len(block) < BLOCK_BYTES:  # the log of a busy node would never end
                break
        return self._has_come

    def _next_block(self) -> bytes:
        try:
            size = self._log.stat().st_size
            if size < self._offset:  # the program has truncated its log
                self._offset, self._begun_line = 0, b""
            if size == self._offset:
                return b""
            with self._log.open("rb", buffering=0) as log:
                log.seek(self._offset)
                block = log.read(min(BLOCK_BYTES, size - self._offset))
        except FileNotFoundError:  # the node has never started
            return b""
        self._offset += len(block)
        return block
