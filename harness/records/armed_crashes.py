"""Match the aimed crashes of a run with the stack traces that were taken at them. Pure.

The nemesis can *arm* a crash, so that a node is killed exactly at a message or at an operation on
its disk. This module finds these crashes in the trace, and gives each its stack or the reason why
it has none. The report shows from that which line of the program was interrupted.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from reprise.cluster.trace import Event, Stopped
from reprise.harness.records.explanation import CrashStack
from reprise.harness.run_result import RunResult

_NOT_AT_THE_CALL: Final = (
    "the thread had already left the call, as with asynchronous I/O; replay --calls shows its calls"
)


class ArmedCrash(NamedTuple):
    """The `end` of a process. Its armed call is the first of its node after `since_ns`."""

    end: Stopped
    since_ns: int


def armed_crashes(trace: Sequence[Event]) -> Iterator[ArmedCrash]:
    """Yield them in order of time. Other kills and power losses have no message."""
    ended_ns: dict[str, int] = {}
    for event in trace:
        if isinstance(event, Stopped):
            if event.cause in ("kill", "power") and event.message:
                yield ArmedCrash(event, ended_ns.get(event.node, 0))
            ended_ns[event.node] = event.at_ns


def stacks_of_crashes(
    results: RunResult, trace: Sequence[Event], taken: Sequence[CrashStack] | None
) -> tuple[CrashStack, ...]:
    """Return a stack or a reason for each armed crash, with the time that it has in the trace.

    `taken` is None if the run has taken no stacks.
    """
    why = _why_not_taken(results) if taken is None else _NOT_AT_THE_CALL
    stacks = []
    for end, since_ns in armed_crashes(trace):
        of_node = (crash for crash in taken or () if crash.node == end.node)
        in_time = (crash for crash in of_node if since_ns < crash.time_ns <= end.at_ns)
        stack = next(in_time, CrashStack(node=end.node, time_ns=0, why_missing=why))
        stacks.append(replace(stack, time_ns=end.at_ns))
    return tuple(stacks)


def _why_not_taken(results: RunResult) -> str:
    if results.world != "sim":
        return "stacks are taken only in simulation; replay the run with --world sim"
    if results.is_cut_off:
        return "the budget ended during this run; run its scenario again to get the stack"
    return "no second run has confirmed this failure yet; replay the run to get the stack"
