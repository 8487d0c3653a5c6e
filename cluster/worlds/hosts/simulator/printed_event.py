"""Stops a simulation at the call by which a node prints an event of Raft, for ``replay --debug``.

A write to a log takes no time, so a time alone cannot name it.
"""

from __future__ import annotations

import os
from collections.abc import Callable

import msgspec

from reprise.cluster.raft_lines import Found, events_in
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.streams import gathered
from reprise.cluster.worlds.hosts.simulator.system_calls import Handler, handles
from reprise.cluster.worlds.log_times import LOG


class PrintedEvent(msgspec.Struct, frozen=True, kw_only=True):
    """The first write of `node` to its log, from this time of the load on, that has the event."""

    node: str
    time_ns: int
    body: Found | None
    """None: whatever it writes."""


class PrintWatch:
    """Stands before `write`, the handler of writes. `load_ns` returns the time since the load
    began, and `stop` gets the thread that is about to print.
    """

    def __init__(
        self,
        wanted: PrintedEvent,
        write: Handler,
        load_ns: Callable[[], int],
        stop: Callable[[Thread], None],
    ) -> None:
        self._wanted, self._write, self._load_ns, self._stop = wanted, write, load_ns, stop
        self._is_over = False

    @handles("write", "writev", timed=False)
    def _look(self, thread: Thread, *arguments: int) -> None:
        wanted = self._wanted
        is_due = thread.node.name == wanted.node and self._load_ns() >= wanted.time_ns
        if is_due and not self._is_over and self._prints_it(thread, *arguments[:3]):
            self._is_over = True
            self._stop(thread)
        self._write(thread, *arguments)

    def _prints_it(self, thread: Thread, descriptor: int, address: int, size: int) -> bool:
        copy, log = thread.borrow(descriptor), f"{RUN}/nodes/{thread.node.name}/{LOG}"
        if copy < 0 or not os.path.samestat(os.fstat(copy), os.stat(log)):
            return False
        events = (event for _, event in events_in(gathered(thread, address, size)))
        return self._wanted.body is None or self._wanted.body in events
