"""Decides whether an earlier outage still explains why a process has exited by itself. Pure.

An application may exit because a node that it needs was down, and such an exit is *excused*: it is
no finding. A process may notice an outage late. But one that has served again has recovered, unless
its last output names something that the outage can have left behind: a dead connection or a dead
child.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from reprise.cluster.error_line import error_line_of
from reprise.cluster.systems.exit_errors import is_about_outage, uncaught_in

REACTION_NS: Final = 1_000_000_000
"""How long a program may take to notice that a process is dead. A shorter stall breaks no
connection that is idle.
"""


class Outage(NamedTuple):
    """A time, by CLOCK_MONOTONIC, in which a needed node was away, or a child was killed."""

    began_ns: int
    ended_ns: int
    has_killed: bool

    @property
    def noticed_ns(self) -> int:
        """A program that backs off waits about as long again as the outage has lasted."""
        least_ns = REACTION_NS if self.has_killed else 0
        return self.ended_ns + max(self.ended_ns - self.began_ns, least_ns)

    @property
    def leaves_traces(self) -> bool:
        return self.has_killed or self.ended_ns - self.began_ns >= REACTION_NS


def still_excuse(
    outages: Sequence[Outage], served_ns: int, last_output: str, *, of_child: bool
) -> bool:
    """Return whether `outages` explain the exit of a process. At `served_ns`, the last request
    began that succeeded.
    """
    if any(served_ns <= outage.noticed_ns for outage in outages):
        return True
    errors = [error for uncaught in uncaught_in(last_output) for error in uncaught.errors]
    tells_of_outage = is_about_outage(errors or [error_line_of(last_output)], of_child=of_child)
    return tells_of_outage and any(outage.leaves_traces for outage in outages)
