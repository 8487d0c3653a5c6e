"""Counts the acknowledged writes that a crash has put at risk.

A write has survived only the crashes that came after its acknowledgement. A crash counts once its
node has started again, because only that shows what the disk has kept.
"""

from collections.abc import Sequence
from typing import Final

from reprise.cluster.trace import Started, Stopped
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.memberships import TracedMembers, members_at
from reprise.harness.checkers.run.fired_faults import CRASHES
from reprise.harness.checkers.trace_views import rare_events

BEFORE_CRASH: Final = "acked_before_crash"
BEFORE_MAJORITY_LOSS: Final = "acked_before_majority_power_loss"
"""Only while a majority is without power at once can no other node make up for a missing fsync."""

_NEVER: Final = -1


def survived_crashes(run: Run, acknowledged_ns: Sequence[int]) -> dict[str, int]:
    """Return the two facts above for writes that were acknowledged at these times."""
    crash_ns = majority_ns = _NEVER
    down: list[Stopped] = []  # a node may crash again before its start is complete
    for event in rare_events(run.trace):
        if type(event) is Stopped and event.cause in CRASHES:
            down.append(event)
        elif type(event) is Started and any(crash.node == event.node for crash in down):
            members = members_at(run.trace, event.group, event.commit, run.nodes)
            majority_ns = max(majority_ns, _majority_loss_ns(down, members))
            crash_ns = max(crash_ns, *(crash.at_ns for crash in down if crash.node == event.node))
            down = [crash for crash in down if crash.node != event.node]
    return {
        BEFORE_CRASH: sum(at_ns <= crash_ns for at_ns in acknowledged_ns),
        BEFORE_MAJORITY_LOSS: sum(at_ns <= min(crash_ns, majority_ns) for at_ns in acknowledged_ns),
    }


def _majority_loss_ns(down: Sequence[Stopped], members: TracedMembers) -> int:
    """Return the last moment from which on a majority lost power. `down` is in order of time."""
    without_power: list[str] = []
    for crash in reversed(down):
        if crash.cause == "power":
            without_power.append(crash.node)
            if members.has(without_power):
                return crash.at_ns
    return _NEVER
