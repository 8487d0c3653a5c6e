"""Records in the trace how each process of a system under test ends: by a fault, as a finished job,
or by an error.

A node that ends by itself is started again, as an init system would do.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Protocol, runtime_checkable

from reprise.cluster.backtraces import LoggedCrash
from reprise.cluster.trace import Stopped
from reprise.cluster.worlds.errors import UNKNOWN_EXIT, unknown_exit
from reprise.cluster.worlds.linux.left_running import LEFT_RUNNING
from reprise.cluster.worlds.log_tail import log_tail
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system.last_output import SIGNALLED, LastOutput
from reprise.cluster.worlds.system.node import NodeSlot, backtrace_of
from reprise.cluster.worlds.system.outages import Outages
from reprise.cluster.worlds.system.progress import RunProgress
from reprise.cluster.worlds.system.repairs import Repairs
from reprise.cluster.worlds.system.trace_recorder import TraceRecorder

RESTART_DELAY_S = 0.5
"""How long a node that ended by itself stays down."""
_AFTER_SETUP_NS = 1_000_000_000
"""How long a job may take to end after its ``setup_complete`` has let the load begin."""


@runtime_checkable
class ReportsExitsLate(Protocol):
    """A host that needs some tenths of a second to learn an exit code."""

    async def await_past_exit(self) -> None:
        """If the program has ended already, wait until that has been reported."""


async def notice_exit(slot: NodeSlot) -> None:
    """Call this before a node is stopped, or an exit of its own would be put down to that."""
    if isinstance(slot.host, ReportsExitsLate):
        await slot.host.await_past_exit()


class Exits:
    """Gets the exit of each process from its host."""

    def __init__(  # noqa: PLR0917 - their types differ, so mypy checks the order
        self,
        timeline: WallTimeline,
        trace: TraceRecorder,
        progress: RunProgress,
        output: LastOutput,
        outages: Outages,
        repairs: Repairs,
        *,
        start: Callable[..., Awaitable[None]],
    ) -> None:
        """`start` is `World.start`."""
        self._timeline = timeline
        self._trace = trace
        self._progress = progress
        self._output = output
        self._outages = outages
        self._repairs = repairs
        self._start = start
        self.late_jobs: list[str] = []
        """The nodes that have ended like a job, but under load."""
        self.unknown_at_the_end = ""
        """A node with `UNKNOWN_EXIT` while the run was closing, which must not be interrupted."""

    def record(self, slot: NodeSlot, exit_code: int, at_ns: int) -> None:
        """Record the end of the process of `slot` at `at_ns` (CLOCK_MONOTONIC)."""
        slot.running, slot.exit_code = False, exit_code
        if exit_code == UNKNOWN_EXIT:
            if self._progress.is_closing:
                self.unknown_at_the_end = slot.name
            else:
                self._timeline.fail(unknown_exit(slot.name))
            return
        may_be_job = slot.may_be_job(
            is_first_start=not self._progress.is_up
        ) and not self._outages.missed_by(slot)
        if exit_code == 0 and not slot.intent and may_be_job:
            if not (slot.service.may_exit or self._is_in_setup(slot, at_ns)):
                self.late_jobs.append(slot.name)
            slot.is_done = slot.served = True
            slot.incarnations[-1].ended_ns = (
                at_ns - self._timeline.start_ns if self._progress.is_up else 0
            )
            self._trace.events += slot.new_assertions(self._timeline.start_ns)
            return
        if slot.host.killed_by is not None:
            slot.intent = "power" if slot.host.killed_by.crash.power else "kill"
        elif slot.is_leaving or slot.is_out:  # a node that is removed may exit
            slot.intent = slot.intent or "stop"
        # A new member may give up while the others do not know it yet, but it must not crash.
        gives_up = slot.is_joining and not slot.served and 0 <= exit_code < SIGNALLED
        gives_up |= slot.container is not None and not self._progress.is_up  # see `dependencies`
        cause = slot.intent or ("stop" if gives_up else "error")
        slot.failed_starts = 0 if slot.served else slot.failed_starts + (cause == "error")
        incarnation = slot.incarnations[-1]
        incarnation.ended_ns = at_ns - self._timeline.start_ns
        tail = log_tail(slot.host.log, incarnation.log_start)
        # A clean stop may leave children. An earlier exit may be noticed only as the run closes.
        if incarnation.number == 1 and (not slot.intent or self._progress.is_closing):
            slot.went_to_background = LEFT_RUNNING in tail
        self._trace.events += slot.new_assertions(self._timeline.start_ns)
        message, crash = self._reason(slot, exit_code)
        ending = Stopped(
            at_ns=incarnation.ended_ns,
            node=slot.name,
            incarnation=incarnation.number,
            cause=cause,
            exit_code=exit_code,
            message=message,
        )
        if crash:
            self._trace.events.append(backtrace_of(ending, crash))
        self._trace.events.append(ending)
        self._after_exit(slot, ending)
        if (
            not slot.intent
            and not slot.stays_down
            and self._progress.is_up
            and not self._progress.is_closing
        ):
            self._timeline.spawn(self._restart(slot, incarnation.number))

    def _reason(self, slot: NodeSlot, exit_code: int) -> tuple[str, LoggedCrash | None]:
        """Return the message of the process that has just ended, and its backtrace."""
        if slot.intent:
            return slot.crash_point(), None
        message, crash = self._output.failure(slot, exit_code, self._outages.missed_by(slot))
        if slot.refusal:  # that need not be the line which looks like an error
            line, _ = slot.find_log_line(slot.incarnations[-1].log_start, slot.refusal)
            message = line or message
        return message, crash

    def _after_exit(self, slot: NodeSlot, ending: Stopped) -> None:
        """An exit that is excused, or that a repair follows, is no failed start."""
        self._repairs.note_exit(slot)
        if (rules := self._progress.exit_rules) is None:
            return
        self._outages.begin_outage(ending.node, rules)
        if ending.cause != "error":
            return
        if self._outages.excuse(slot, ending, rules) or self._repairs.plan_repair(slot, ending):
            slot.failed_starts = 0

    def _is_in_setup(self, slot: NodeSlot, at_ns: int) -> bool:
        """Return whether a job may end at this time. What ends later may be a server."""
        if not self._progress.has_load or at_ns < self._timeline.start_ns:
            return True
        return at_ns < self._timeline.start_ns + _AFTER_SETUP_NS and slot.has_completed_setup()

    async def _restart(self, slot: NodeSlot, incarnation: int) -> None:
        """Start a node that ended by itself, unless a fault has started or stopped it since."""
        await asyncio.sleep(RESTART_DELAY_S)
        if len(slot.incarnations) == incarnation:
            await self._start(slot.name, by_itself=True)
