"""The workloads of each seed: those whose data cannot collide run together. Pure.

The names of a client's methods do not tell: ``elements`` may list a table that ``write`` fills too.
So the first joint run of a search is a short *trial* without faults. Such a client then fails its
checker at once. Its workload gets seeds of its own, and so does one that fails for a real bug,
which the next seed then reports.

A trial that did not pass is kept, because a bug may need the workloads together. What shared keys
cannot excuse, such as a panic, is a finding of the search.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from cluster.systems.catalogue import SHIPPED
from commands.campaign.search.run_brief import AttemptResult
from commands.campaign.seeds.seed_plan import in_turns, turn_of
from harness.checkers.run.joint import WORKLOAD
from harness.history.joint import JOINABLE, workload_of
from harness.scenario import workloads_in

_ANY_PROGRAM: Final = ("maelstrom",)
"""Shipped systems whose program is the user's. The clients of all others keep workloads apart."""


def joined(names: Sequence[str]) -> tuple[str, ...]:
    """Return the workloads `names`, with one joint run in place of all that can be part of one."""
    joint = "+".join(sorted({*names} & {*JOINABLE}))
    return tuple(dict.fromkeys(joint if name in JOINABLE else name for name in names))


class WorkloadTurns:
    """Seeds take turns at `workloads`; a joint run has as many turns as it has parts."""

    def __init__(self, workloads: Sequence[str], system: str) -> None:
        self._workloads = [*workloads]
        self._due: dict[int, str] = {}
        """By the number of a seed: a workload that has just failed a trial."""
        self.suspects: set[str] = set()
        """The workloads that were invalid in a trial. No search passes unless they pass alone."""
        is_known = system not in _ANY_PROGRAM and any(system == one.name for one in SHIPPED)
        self.untried = "" if is_known else next((one for one in workloads if "+" in one), "")
        """The joint run that needs a trial before any seed may have it."""

    def workload(self, number: int) -> str:
        """Return the workload of the seed with this number; ``""`` if there are no turns."""
        order = in_turns({name: len(workloads_in(name)) for name in self._workloads}) or [""]
        return self._due.get(number) or turn_of(order, number, "workloads")

    def learn(self, trial: AttemptResult, next_number: int) -> Sequence[str]:
        """Take the result of a trial, and return the workloads that run alone from now on."""
        joint, self.untried = self.untried, ""
        if trial.brief.valid is True:
            return ()
        names, failed = workloads_in(joint), _failed(trial.checkers)
        apart = [name for name in names if name in failed] or names
        if trial.brief.valid is False:
            self.suspects.update(apart)
        rest = "+".join(name for name in names if name not in apart)
        self._workloads.remove(joint)
        self._workloads[:0] = filter(None, [rest, *apart])
        self._due |= enumerate(apart, next_number)
        self.untried = rest if "+" in rest else ""
        return apart


def _failed(checkers: Mapping[str, Any]) -> set[str]:
    """Return the workloads that a finding names, and those with an operation that never worked."""
    named = {found.get(WORKLOAD, "") for one in checkers.values() for found in one["evidence"]}
    stats = checkers.get("stats")
    if stats is not None and stats["valid"] is not True:
        never = stats["evidence"][0]["what"].partition(";")[0].replace(",", "").split()
        named |= {*map(workload_of, never)}
    return named
