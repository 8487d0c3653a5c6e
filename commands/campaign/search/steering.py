"""Choose what a search tries next: a fresh run, or a variation of a run that reached a rare
situation. Pure functions of data.

For each cell (`harness.records.coverage`) the archive counts the runs that reached it; for
a rare cell it also has the first such run, with its scenario and the draws of its plan. An attempt
is one of:

* *fresh*: everything is drawn;
* *again*: scenario and plan of a run that reached a rare cell; everything else (timing, lost
  messages) is drawn anew;
* *altered*: as *again*, but one group of settings (size, load, timing, faults) is that of the fresh
  attempt.

Rare cells that were seldom tried come first. The share of each kind follows the number of cells
that its recent runs opened, with a minimum for each: fresh runs open most cells at first, the
others later. Repeating a run exactly up to its rare cell and drawing from there was worse: such a
run pays for its whole beginning and has only the rest of its time for something new.

Steering reaches more cells, but found the seeded bugs no earlier than independent seeds do. So it
is not the default.

A result is recorded `LAG` attempts after the attempt was chosen, so the attempts depend on the
search's seed and not on the number of processes.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import accumulate
from typing import Final

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.judge.run_record import How
from reprise.commands.campaign.search.attempt import Attempt
from reprise.harness.records.coverage import Cell
from reprise.harness.scenario import Scenario

LAG: Final = 16
"""How many attempts may be in progress before the result of the first is recorded."""
ARCHIVE_MAX: Final = 1000
"""How many runs the archive holds; the oldest is removed first."""
PLAN_STREAMS: Final = ("plan", "swarm")
"""The streams from which a run's plan is drawn, before anything happens in the run."""

_RARE_RUNS: Final = 3
"""A cell is rare if at most this many runs reached it; each attempt to reach it again allows one
more.
"""
_KINDS: Final[tuple[How, ...]] = ("fresh", "again", "altered")
_FLOOR: Final = 0.2
"""The minimum share of each kind of attempt."""
_MEMORY: Final = 0.05
"""The weight of the latest run in the average of newly opened cells."""

_GROUPS: Final[tuple[tuple[tuple[str, ...], tuple[str, ...]], ...]] = (
    (("nodes",), ()),
    (("concurrency", "rate"), ()),
    ((), ("election_timeout_ms", "heartbeat_ms", "loss_percent")),
    (("nemesis",), ("interval_s",)),
)
"""Groups of settings that are replaced together: fields and options of a scenario."""


class _Kept(msgspec.Struct, frozen=True):
    """A run in the archive."""

    scenario: Scenario
    plan: dict[str, list[int]]


class _Seen(msgspec.Struct):
    """What is known of a cell: the number of runs that reached it, the first of them, and how often
    that one was varied.
    """

    first: int
    runs: int = 1
    tried: int = 0


class Steering:
    """The archive, and the choice of the next attempt. All randomness comes from `draw`."""

    def __init__(self, draw: Stream) -> None:
        self._draw = draw
        self._seen: dict[Cell, _Seen] = {}
        self._kept: dict[int, _Kept] = {}
        self._opened_per_run = dict.fromkeys(_KINDS, 1.0)

    def attempt(self, fresh: Attempt) -> Attempt:
        """Return `fresh`, or another attempt with its number and seed."""
        kind, fraction = self._kind(self._draw.fraction()), self._draw.fraction()
        side = self._draw.below(len(_GROUPS))
        chosen = None if kind == "fresh" else self._rare(fraction)
        if chosen is None:
            return fresh
        chosen.tried += 1
        kept = self._kept[chosen.first]
        scenario = msgspec.structs.replace(kept.scenario, seed=fresh.scenario.seed)
        if kind == "altered":
            scenario = altered(scenario, fresh.scenario, side)
        return Attempt(fresh.number, scenario, kind, chosen.first, kept.plan)

    def took(
        self, attempt: Attempt, cells: Iterable[Cell], plan: Mapping[str, list[int]] | None
    ) -> list[Cell]:
        """Record the cells that a run reached and return the new ones.

        `plan` are the draws of the run's plan, None if no attempt may be based on this run.
        """
        opened = []
        for cell in cells:
            seen = self._seen.get(cell)
            if seen is None:
                self._seen[cell] = _Seen(attempt.number)
                opened.append(cell)
            else:
                seen.runs += 1
        average = self._opened_per_run[attempt.how]
        self._opened_per_run[attempt.how] = average + _MEMORY * (len(opened) - average)
        if opened and plan is not None:
            self._kept[attempt.number] = _Kept(attempt.scenario, dict(plan))
            if len(self._kept) > ARCHIVE_MAX:
                del self._kept[next(iter(self._kept))]
        return opened

    def remember(self, number: int, opened: Iterable[Cell]) -> None:
        """Record the cells that a run of an earlier process opened. Without its plan no attempt can
        be based on it.
        """
        for cell in opened:
            self._seen[cell] = _Seen(number)

    def runs_by_cell(self) -> dict[Cell, int]:
        """Return how many runs reached each cell."""
        return {cell: seen.runs for cell, seen in self._seen.items()}

    def _kind(self, fraction: float) -> How:
        """Return the kind of the next attempt: each has a minimum share, and more in proportion to
        the cells that it opens.
        """
        rest = (1 - _FLOOR * len(_KINDS)) / (sum(self._opened_per_run.values()) or 1.0)
        sums = accumulate(_FLOOR + rest * self._opened_per_run[kind] for kind in _KINDS)
        return next(
            (kind for kind, total in zip(_KINDS, sums, strict=True) if total > fraction), "fresh"
        )

    def _rare(self, fraction: float) -> _Seen | None:
        """Return a rare cell, or None; cells that were tried less often are more likely."""
        rare = [
            cell
            for cell in self._seen.values()
            if cell.runs <= _RARE_RUNS + cell.tried and cell.first in self._kept
        ]
        if not rare:
            return None
        sums = list(accumulate(1 / (1 + cell.tried) ** 2 for cell in rare))
        mark = fraction * sums[-1]
        return next(cell for cell, total in zip(rare, sums, strict=True) if total > mark)


def altered(scenario: Scenario, other: Scenario, side: int) -> Scenario:
    """Return `scenario` with the settings of `other` in the group number `side`."""
    fields, names = _GROUPS[side]
    options = {name: value for name, value in scenario.options.items() if name not in names}
    options |= {name: other.options[name] for name in names if name in other.options}
    return msgspec.structs.replace(
        scenario, **{name: getattr(other, name) for name in fields}, options=options
    )
