"""The workloads of each seed: those whose data cannot collide run together. Pure.

The names of a client's methods do not tell: ``elements`` may list a table that ``write`` fills too.
So the first joint run of a search is a short *trial* without faults. Such a client then fails its
checker at once, and its workload gets seeds of its own.

But a bug may also need the workloads together, and would never show in those seeds. So a trial
that fails is a failure of the search, unless its history shows the shared data.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final

from reprise.cluster.systems.catalogue import is_known_program
from reprise.commands.campaign.seeds.seed_plan import in_turns, turn_of
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.run.shared_data import DISTURBED, READ_BY_OTHERS
from reprise.harness.checkers.run.stats import NEVER_SUCCEEDED
from reprise.harness.history.joint import JOINABLE, workload_of
from reprise.harness.run_result import RunResult
from reprise.harness.scenario import workloads_in

_MISSING: Final = frozenset({"lost", "stale"})
"""The anomalies of a workload that misses its own values."""


def joined(names: Sequence[str], apart: Collection[str] = ()) -> tuple[str, ...]:
    """Return the workloads `names`, with one joint run in place of all that can be part of one.

    The system has declared that those `apart` share data with others.
    """
    joinable = {*names} & {*JOINABLE} - {*apart}
    joint = "+".join(sorted(joinable))
    return tuple(dict.fromkeys(joint if name in joinable else name for name in names))


class WorkloadTurns:
    """Seeds take turns at `workloads`; a joint run has as many turns as it has parts."""

    def __init__(self, workloads: Sequence[str], system: str) -> None:
        self._workloads = [*workloads]
        self._due: dict[int, str] = {}
        """By the number of a seed: a part of the joint run whose trial has just failed."""
        self.suspects: set[str] = set()
        """The workloads that were invalid in a trial. No search passes unless they pass alone."""
        is_known = is_known_program(system)  # its client keeps the workloads apart
        self.untried = (
            "" if is_known else next((workload for workload in workloads if "+" in workload), "")
        )
        """The joint run that needs a trial before any seed may have it."""

    def workload(self, number: int) -> str:
        """Return the workload of the seed with this number; ``""`` if there are no turns."""
        order = in_turns({name: len(workloads_in(name)) for name in self._workloads}) or [""]
        return self._due.get(number) or turn_of(order, number, "workloads")

    @property
    def tried(self) -> list[str]:
        """The workloads that take turns, without a joint run that still needs its trial."""
        return [workload for workload in self._workloads if workload != self.untried]

    def learn(
        self, valid: Valid, checkers: Mapping[str, CheckerResult], next_number: int
    ) -> Sequence[str]:
        """Take the result of a trial, and return the workloads that run alone from now on."""
        joint, self.untried = self.untried, ""
        if valid is True:
            return ()
        names, failed = workloads_in(joint), _failed(checkers)
        apart = [name for name in names if name in failed] or names
        if valid is False:
            self.suspects.update(apart)
        rest = "+".join(name for name in names if name not in apart)
        self._workloads.remove(joint)
        self._workloads[:0] = filter(None, [rest, *apart])
        self._due |= enumerate(filter(None, [*apart, rest]), next_number)
        self.untried = rest if "+" in rest else ""
        return apart


def is_excused(results: RunResult) -> bool:
    """Return whether shared data explains all that kept a trial from passing."""
    disturbed = {*results.facts.get(DISTURBED, ())}
    failed = {
        name: checker
        for name, checker in results.checkers.items()
        if checker.valid == results.valid
    }
    named = _failed(failed)
    if results.valid is not False:
        # A client that fails on foreign data is counted for the whole run. A violation
        # without a workload, such as a panic, is never excused.
        named.discard("")
    # To read foreign values explains too many values, but not too few.
    losing = {
        finding.workload
        for finding in _findings(failed)
        if {finding.invariant, finding.message} & _MISSING
    }
    read_by_others = {*results.facts.get(READ_BY_OTHERS, ())}
    return bool(disturbed) and named <= disturbed and losing <= read_by_others


def _findings(checkers: Mapping[str, CheckerResult]) -> list[Finding]:
    return [Finding.of(found) for checker in checkers.values() for found in checker.evidence]


def _failed(checkers: Mapping[str, CheckerResult]) -> set[str]:
    """Return the workloads that a finding names, and those with an operation that never worked.

    A finding about the whole run names ``""``.
    """
    findings = _findings(checkers)
    never = [f for found in findings for f in found.get(NEVER_SUCCEEDED, ())]
    return {found.workload for found in findings} | {*map(workload_of, never)}
