"""Records the assertions that programs report in the deterministic simulator.

A program that uses an SDK of Antithesis writes its assertions to a file. The simulator intercepts
each such write of a *guest* (a program that it traces), at no cost in simulated time.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence

from msgspec.structs import replace

from reprise.cluster.trace import Event
from reprise.cluster.worlds.assertion_writes import AssertionWrite
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.links import CLIENTS
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW
from reprise.cluster.worlds.system.assertions import events_of


def file_of(node: str) -> str:
    """Return the file of a node, which no power loss reaches, or that of the `CLIENTS`."""
    return f"{RUN}/assertions.jsonl" if node == CLIENTS else f"{RUN}/nodes/{node}/assertions.jsonl"


class AssertionFiles:
    """The recorded writes. The process that runs the test calls `expect`, `newest` and `note`."""

    def __init__(self, clock: Sequence[int]) -> None:
        self._clock = clock
        self._writes: defaultdict[str, list[list[AssertionWrite]]] = defaultdict(list)
        """Node -> the writes of each incarnation."""
        self._noted: list[Event] = []

    def expect(self, node: str) -> None:
        """Begin the next incarnation of a node."""
        self._writes[node].append([])

    def writes(self, thread: Thread, descriptor: int, read: Callable[[], bytes]) -> None:
        """Keep what a guest is about to write, if our copy `descriptor` is of its file."""
        node = thread.node.name
        path = thread.node.path_of(descriptor).removesuffix(" (deleted)")
        if path == file_of(node) and node in self._writes:
            self._writes[node][-1].append(AssertionWrite(self._clock[NOW], thread.tid, read()))

    def newest(self, node: str) -> list[AssertionWrite]:
        """Return the writes of the newest incarnation."""
        return self._writes[node][-1] if node in self._writes else []

    def note(self, event: Event) -> None:
        """Keep an event of this moment for `trace`."""
        self._noted.append(replace(event, at_ns=self._clock[NOW]))

    def trace(self, began_ns: int) -> list[Event]:
        """Return the assertions and the noted events, for a run whose runner returns no trace.

        The load began at `began_ns`; 0: it has not.
        """
        start_ns = began_ns or self._clock[NOW]
        found = [
            event
            for node, incarnations in self._writes.items()
            for number, writes in enumerate(incarnations, 1)
            for event in events_of(writes, "" if node == CLIENTS else node, number, start_ns)
        ]
        noted = [replace(write, at_ns=max(0, write.at_ns - start_ns)) for write in self._noted]
        return sorted([*noted, *found], key=lambda write: write.at_ns) if found else []
