"""Wrappers for the checkers of a *joint* run, in which several workloads run at once on one
cluster.

Each wrapper gives a checker only the operations of one workload, marks its findings with that
workload, and merges the verdicts: the worst one counts.
"""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from reprise.harness.checkers.checker import Checker, Run, Verdict, check_safely, merge_valid
from reprise.harness.checkers.traits import traits_of
from reprise.harness.history.joint import part_of

WORKLOAD = "workload"
"""The field of a finding that names its workload."""


def _judged(checker: Checker, run: Run, workload: str, *, places: bool) -> Verdict:
    own_run = replace(run, history=part_of(run.history, workload, places=places))
    verdict = check_safely(checker, own_run)
    return replace(
        verdict, evidence=[{**finding, WORKLOAD: workload} for finding in verdict.evidence]
    )


class OfWorkloads:
    """Checkers of one name, by workload. They keep that name, so that a failure has the same cause
    when shrinking has left only its workload.

    `renamed` has, by workload, other names for those facts that a second workload has too.
    """

    def __init__(
        self, checkers: Mapping[str, Checker], renamed: Mapping[str, Mapping[str, str]]
    ) -> None:
        [self.name] = {checker.name for checker in checkers.values()}
        self.traits = traits_of(next(iter(checkers.values())))
        self._checkers, self._renamed = checkers, renamed

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        verdicts = {
            workload: _judged(checker, run, workload, places=True)
            for workload, checker in self._checkers.items()
        }
        facts: dict[str, Any] = {
            self._renamed.get(workload, {}).get(fact, fact): value
            for workload, verdict in verdicts.items()
            for fact, value in verdict.facts.items()
        }
        valid = merge_valid([verdict.valid for verdict in verdicts.values()])
        evidence = [
            found
            for verdict in verdicts.values()
            if verdict.valid == valid
            for found in verdict.evidence
        ]
        return Verdict(valid=valid, facts=facts, evidence=evidence)


class ForEachWorkload:
    """One checker that every workload must pass by itself; the worst verdict counts.

    A system has not recovered if it serves registers again, but no transaction.
    """

    def __init__(self, checker: Checker, workloads: tuple[str, ...]) -> None:
        self.name, self.traits = checker.name, traits_of(checker)
        self._checker, self._workloads = checker, workloads

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        verdicts = [
            _judged(self._checker, run, workload, places=False) for workload in self._workloads
        ]
        valid = merge_valid([verdict.valid for verdict in verdicts])
        worst = [verdict for verdict in verdicts if verdict.valid == valid]
        return replace(
            worst[0], evidence=[found for verdict in worst for found in verdict.evidence]
        )
