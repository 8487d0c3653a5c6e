"""Decides whether the outage of another node explains why a node has exited.

An application may exit when its database is gone, or when one of its own processes was killed. Such
an exit is excused unless the application had got over the outage. This module watches the outages,
`ExitRules` say what the run allows, and the trace gets the result for the checkers.
"""

from __future__ import annotations

import asyncio
import signal
import time
from collections.abc import Sequence
from math import inf
from typing import Final

from reprise.cluster.systems.services import has_client
from reprise.cluster.systems.system import System
from reprise.cluster.trace import Event, ExitExcused, Fault, Stopped
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.excuses import REACTION_NS, Outage, still_excuse
from reprise.cluster.worlds.system.last_output import SIGNALLED, LastOutput
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.progress import ExitRules, RunProgress
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder

_KILLED: Final = (-signal.SIGKILL, SIGNALLED + signal.SIGKILL)


class Outages:
    """Follows the nodes that others need, from a fault or an exit until they are ready again."""

    def __init__(  # noqa: PLR0917 - their types differ, so mypy checks the order
        self,
        system: System,
        slots: NodeSlots,
        timeline: WallTimeline,
        trace: TraceRecorder,
        progress: RunProgress,
        output: LastOutput,
    ) -> None:
        self._system = system
        self._slots = slots
        self._timeline = timeline
        self._trace = trace
        self._progress = progress
        self._output = output
        self._away: set[str] = set()
        """The needed nodes that have not been ready since a fault or an exit."""
        self._outages: dict[str, list[Outage]] = {node: [] for node in slots.members}
        """Those of each needed node that are over."""
        self._noticed_bytes: dict[str, int] = {}
        """Node -> the size of its log when it had had the time to notice its last outage."""

    def note_event(self, event: Event) -> None:
        """Begin the outages that a new event of the trace causes, if it is a fault."""
        if not isinstance(event, Fault):
            return
        has_killed_child = event.action == "kill-process"
        if has_killed_child:
            noticed_ns = time.monotonic_ns() + REACTION_NS
            self._timeline.spawn(self._mark_logs([event.target], noticed_ns))
        if (rules := self._progress.exit_rules) and rules.needs:
            for node in self._slots.members:
                loses_connections = has_killed_child and node == event.target
                if loses_connections or rules.is_disturbed(node, self._trace.events):
                    self.begin_outage(node, rules)

    def begin_outage(self, node: str, rules: ExitRules) -> None:
        """Note that a node may not serve, if another needs it."""
        is_needed = any(node in needed for needed in rules.needs.values())
        if is_needed and node not in self._away and not self._progress.is_closing:
            self._away.add(node)
            self._timeline.spawn(self._await_return(self._slots[node], rules, time.monotonic_ns()))

    def missed_by(self, slot: NodeSlot) -> list[str]:
        """Return the nodes whose outage can be why the process of `slot` has just ended. That is
        the node itself if it has just lost another process.
        """
        if _has_lost_process(slot, inf):
            return [slot.name]
        return [
            node
            for node in self._needed_by(slot)
            if self._is_away(node) or self._outages_of_incarnation(slot, node)
        ]

    def excuse(self, slot: NodeSlot, ending: Stopped, rules: ExitRules) -> bool:
        """Record that an exit with an error is excused, if it is; return whether it is."""
        missed = self.missed_by(slot)
        if not missed:
            return False
        output = self._output.read(slot)
        if self._has_got_over(slot, ending, output):
            return False
        lost_a_process = ending.node in missed
        if not rules.may_excuse(ending, output, self._trace.events, lost_a_process=lost_a_process):
            return False
        self._trace.record(
            ExitExcused(node=ending.node, incarnation=ending.incarnation, needed=missed[0])
        )
        return True

    async def _await_return(self, slot: NodeSlot, rules: ExitRules, began_ns: int) -> None:
        node, incarnation_token = slot.name, slot.incarnation_token()

        def is_calm() -> bool:
            # A node that has lost a process may seem ready, and only then restart the others.
            is_whole = self._slots.is_running(node) and not _has_lost_process(slot, REACTION_NS)
            return is_whole and not rules.is_disturbed(node, self._trace.events)

        while not self._progress.is_closing:
            # The next fault may fire while the ready check is under way.
            if is_calm() and not await readiness.not_ready(self._system, [slot]) and is_calm():
                self._away.remove(node)
                outage = Outage(
                    began_ns,
                    time.monotonic_ns(),
                    has_killed=slot.incarnation_token() != incarnation_token,
                )
                self._outages[node].append(outage)
                users = [user for user, needed in rules.needs.items() if node in needed]
                await self._mark_logs(users, outage.noticed_ns)
                return
            await asyncio.sleep(readiness.READY_INTERVAL_S)

    async def _mark_logs(self, nodes: Sequence[str], at_ns: int) -> None:
        await asyncio.sleep((at_ns - time.monotonic_ns()) / 1e9)
        self._noticed_bytes |= {node: self._slots[node].log_end() for node in nodes}

    def _needed_by(self, slot: NodeSlot) -> list[str]:
        needed = (
            self._progress.exit_rules.needs.get(slot.name, ()) if self._progress.exit_rules else ()
        )
        return [node for node in needed if not self._slots[node].is_done]

    def _is_away(self, node: str) -> bool:
        """The application may notice a kill before we hear of the end of that process."""
        slot = self._slots[node]
        return node in self._away or bool(slot.intent) or slot.host.killed_by is not None

    def _outages_of_incarnation(self, slot: NodeSlot, node: str) -> list[Outage]:
        return [outage for outage in self._outages[node] if slot.began_ns <= outage.ended_ns]

    def _has_got_over(self, slot: NodeSlot, ending: Stopped, output: str) -> bool:
        """Return whether all that the process of `slot` has missed is too long ago."""
        needed, lost_ns = self._needed_by(slot), slot.incarnations[-1].lost_process_ns
        # A wrapper passes on the signal of its child, whenever it comes to wait for that.
        if any(map(self._is_away, needed)) or ending.exit_code in _KILLED:
            return False
        outages = [outage for node in needed for outage in self._outages_of_incarnation(slot, node)]
        if lost_ns is not None:
            outages.append(Outage(lost_ns, lost_ns, has_killed=True))
        # No client talks to a worker, so only the system as a whole can serve again.
        witnesses = [slot] if has_client(type(slot.service)) else self._slots.values()
        served_ns = max(witness.succeeded_ns for witness in witnesses)
        since = self._noticed_bytes.get(ending.node, 0)
        last_output = self._output.read(slot, since).strip() or output
        return not still_excuse(outages, served_ns, last_output, of_child=lost_ns is not None)


def _has_lost_process(slot: NodeSlot, within_ns: float) -> bool:
    lost_ns = slot.incarnations[-1].lost_process_ns
    return lost_ns is not None and time.monotonic_ns() <= lost_ns + within_ns
