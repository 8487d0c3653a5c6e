"""Keep stuck runs from using up a search. Each crash state (the disks that a crash could leave) is
tested by a run that starts the nodes on it. This module tells the runs that only wait, as for a
node that is stuck, from those that work. Pure.

The first to wait get their whole timeout, and leave their worker slot to other runs meanwhile. Each
still has its nodes running, so further ones are cut off, and a later recording tries them again.
"""

from __future__ import annotations

from collections import deque
from statistics import median
from typing import Final, Literal

from reprise.commands.campaign.judge.run_record import CONTROL, RunRecord
from reprise.commands.campaign.search.attempt import Attempt
from reprise.harness.checkers.run.cut_off import STUCK_MIN_S

WaitStatus = Literal["works", "waits", "must end"]

TIMES_KEPT: Final = 1000
"""A search takes the usual time of a run from so many of the newest."""
_WAITING_MAX: Final = 3
_SLOW_MAX: Final = 12
"""So many may wait where long waits end well, and none is cut off there."""
_FAR_LONGER: Final = 3


class WaitingStates:
    """Learns from the states of one search."""

    def __init__(self) -> None:
        self._passed_s: deque[float] = deque(maxlen=TIMES_KEPT)
        self.slowest_s = 0.0
        """How long the slowest took that has passed."""
        self.may_end_well = False
        """Whether one that has waited has passed, or has had only causes that are known."""

    def learn(self, attempt: Attempt, record: RunRecord, took_s: float, was: WaitStatus) -> None:
        """Take an attempt that has ended."""
        if not (state := attempt.state):
            return
        if record.outcome == "passed":
            self._passed_s.append(took_s / state.cost)
            self.slowest_s = max(self.slowest_s, took_s)
        self.may_end_well |= was == "waits" and record.outcome in ("passed", "masked")

    def standing(self, attempt: Attempt, ran_s: float, waiting: int) -> WaitStatus:
        """Judge an attempt that has run so long, while so many others are `waiting`."""
        if not (state := attempt.state):
            return "works"
        usual_s = state.cost * median(self._passed_s) if self._passed_s else ran_s
        # One that is cut off after a shorter wait would raise no doubt.
        if ran_s < _FAR_LONGER * usual_s + STUCK_MIN_S:
            return "works"
        if self.may_end_well:
            return "waits" if waiting < _SLOW_MAX else "works"
        return "waits" if waiting < _WAITING_MAX or state.kind == CONTROL else "must end"
