"""Follows the logs of a system's nodes, and makes trace events of the Raft events in them.

A line belongs to the process that had last been launched when the line was complete. Its offset
would not tell that, since a program may truncate its log.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence

from reprise.cluster.node_names import service_of
from reprise.cluster.raft_events import UNMATCHED_MAP, UnreadLine
from reprise.cluster.raft_intent import malformed_among
from reprise.cluster.raft_lines import Found, events_in, may_have_events
from reprise.cluster.raft_maps import LogMap
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.trace import Reported
from reprise.cluster.worlds.log_times import BLOCK_BYTES, TimedLogs
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.world import SystemWorld


class RaftLogs:
    """The events of all nodes of one run, apart from its dependencies."""

    def __init__(self, world: SystemWorld, logs: TimedLogs) -> None:
        self._world, self._logs = world, logs
        self._readers: dict[str, _NodeReader] = {}
        self._events: list[Reported] = []
        self._has_events = self._is_continued = False

    @property
    def events(self) -> list[Reported]:
        """Those of a run that is over, by time, and a mark for each map that has found none."""
        return [*self._meant_events(), *self._unmatched_maps()]

    def continue_after(self, past: Sequence[Reported]) -> None:
        """Begin with the events of the run that this one continues."""
        self._events[:0] = past
        self._has_events |= bool(past)
        self._is_continued = True

    def read(self) -> None:
        """Read what the nodes have printed since the last call."""
        for name, slot in self._world.slots.items():
            launched = [incarnation for incarnation in slot.incarnations if incarnation.began_ns]
            if launched and not isinstance(slot.service, Dependency):
                if name not in self._readers:
                    self._readers[name] = _NodeReader(slot, launched[0].log_start)
                events = [*self._readers[name].new_events(self._logs, self._world.start_ns)]
                self._has_events |= any(map(_resembles_event, events))
                self._events += events
        self._events.sort(key=lambda event: event.at_ns)

    def so_far(self) -> Sequence[Reported]:
        """Return the events while the run goes on. If the first look finds none, the logs are left
        alone until the run is over.
        """
        if self._has_events or not self._readers:
            self.read()
        return self._meant_events()

    def _meant_events(self) -> list[Reported]:
        """Other programs may have a field ``raft`` in their logs too."""
        if not self._has_events:
            return []
        if not any(map(_is_doubtful, self._events)):
            return self._events
        processes = len({(event.node, event.incarnation) for event in self._events})
        malformed = {*malformed_among([event.body for event in self._events], processes)}
        return [
            event
            for at, event in enumerate(self._events)
            if at in malformed or not _is_doubtful(event)
        ]

    def _unmatched_maps(self) -> Iterator[Reported]:
        """The map of a run that continues another has had its chance in that one."""
        by_service: defaultdict[str, list[str]] = defaultdict(list)
        for name, reader in self._readers.items():
            if reader.log_map and not self._is_continued:
                by_service[service_of(name)].append(name)
        for nodes in by_service.values():
            if not any(self._readers[node].log_map.has_matched for node in nodes):
                yield Reported(
                    at_ns=self._events[-1].at_ns if self._events else 1,
                    node=nodes[0],
                    incarnation=self._world.slots[nodes[0]].incarnations[-1].number,
                    body=UNMATCHED_MAP,
                )


class _NodeReader:
    """Where the reading of one log stands."""

    def __init__(self, slot: NodeSlot, offset: int) -> None:
        self._slot, self._offset = slot, offset
        self._begun_line = b""
        self.log_map = LogMap(slot.service.raft_events or "")
        self._prints_events = bool(self.log_map)
        self._newest_ns = 1
        """What comes before the load follows the first starts, which have the time 0."""

    def new_events(self, logs: TimedLogs, start_ns: int) -> Iterator[Reported]:
        """Yield the events in the new whole lines, for a run that began at `start_ns`."""
        launches_ns = [incarnation.began_ns for incarnation in self._slot.incarnations]
        for written_ns, body in self._new_lines(logs):
            incarnation = self._slot.incarnations[max(0, bisect_right(launches_ns, written_ns) - 1)]
            at_ns = written_ns - start_ns
            if incarnation.ended_ns >= 0:
                at_ns = min(at_ns, incarnation.ended_ns)
            self._newest_ns = max(self._newest_ns, at_ns)
            yield Reported(
                at_ns=self._newest_ns,
                node=self._slot.name,
                incarnation=incarnation.number,
                body=body,
            )

    def _new_lines(self, logs: TimedLogs) -> Iterator[tuple[int, Found]]:
        while (block := logs.block(self._slot.name, self._offset)).data:
            if block.start != self._offset:
                self._begun_line = b""
                yield block.time_of(block.start), UnreadLine(line="(the log was truncated)")
            first = block.start - len(self._begun_line)
            lines, _, rest = (self._begun_line + block.data).rpartition(b"\n")
            self._offset, self._begun_line = block.start + len(block.data), rest[-BLOCK_BYTES:]
            self._prints_events = self._prints_events or may_have_events(lines)
            if self._prints_events:
                launches = [each.log_start - first for each in self._slot.incarnations]
                launches = [offset for offset in launches if 0 < offset <= len(lines)]
                for end, body in events_in(lines, self.log_map, launches):
                    yield block.time_of(first + end), body
            if self._slot.running and len(block.data) < BLOCK_BYTES:  # it would never end
                return


def _resembles_event(event: Reported) -> bool:
    body = event.body
    if isinstance(body, UnreadLine):
        return bool(body.error or body.named) and not body.is_doubtful
    return True


def _is_doubtful(event: Reported) -> bool:
    return type(event.body) is UnreadLine and event.body.is_doubtful
