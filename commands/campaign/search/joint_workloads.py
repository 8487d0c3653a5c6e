"""Find out which workloads of a system may run in one seed, because their data cannot collide.

The names of a client's methods do not tell: ``elements`` may list a table that ``write`` fills too.
So all workloads first run together, briefly and without faults. Such a client then fails its
checker at once. Its workload keeps seeds of its own, and so does one that fails for a real bug,
which these seeds then report.

A trial that did not pass is kept, because a bug may need the workloads together. What shared keys
cannot excuse, such as a panic, is a finding of the search.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from math import inf
from pathlib import Path
from typing import Final

import msgspec

from cluster.systems.catalogue import SHIPPED
from commands.campaign.run.places import Say, ignore
from commands.campaign.search.job import run_seeds
from commands.campaign.search.many_seeds import SearchMode, SearchState
from commands.campaign.search.run_brief import TRIAL, RunBrief
from commands.campaign.seeds.kinds_of_run import as_trial
from commands.campaign.systems.joint_scenarios import joint_of, with_workloads
from commands.campaign.systems.supported_workloads import Probe
from harness.checkers.finding_order import summary as summary_of
from harness.checkers.run.joint import WORKLOAD
from harness.history.joint import workload_of
from harness.run_result import RunResult
from harness.scenario import Scenario, workloads_in
from harness.store import RunFolder

_ANY_PROGRAM: Final = ("maelstrom",)
"""Shipped systems whose program is the user's. The clients of all others keep workloads apart."""

_OF_THE_PROGRAM: Final = ("errors", "log", "assertions")
"""The checkers whose findings do not depend on what clients take keys for."""

Trial = Callable[[Scenario], RunResult | None]
"""Runs a scenario; None if it says nothing about which workloads collide."""


def turns_of(scenarios: Sequence[Scenario], trial: Trial, say: Say) -> tuple[str, ...]:
    """Return the workloads at which the seeds of a search take turns. `scenarios` has one for each
    that the client supports; a joint run has as many turns as workloads.
    """
    names = [one.workload for one in scenarios]
    joint = joint_of(scenarios)
    if joint is None:
        return tuple(names)
    together: Sequence[str] = workloads_in(joint.workload)
    if joint.system in _ANY_PROGRAM or all(joint.system != one.name for one in SHIPPED):
        together = _passing(joint, trial)
        if apart := [name for name in workloads_in(joint.workload) if name not in together]:
            say(
                f"seeds of their own for {', '.join(apart)}: a trial of {joint.workload} without "
                "faults did not pass; perhaps they share keys or a table, or need more time"
            )
    return tuple("+".join(together) if name in together else name for name in names)


def _passing(joint: Scenario, trial: Trial) -> Sequence[str]:
    """Return the workloads of `joint` that pass a trial together; none if fewer than two do."""
    names: Sequence[str] = workloads_in(joint.workload)
    while len(names) > 1 and (results := trial(as_trial(with_workloads(joint, names)))):
        if results.valid is True:
            return names
        failed = _failed(results)
        names = [name for name in names if name not in failed] if failed & {*names} else ()
    return ()


def _failed(results: RunResult) -> set[str]:
    """Return the workloads that a finding names, and those with an operation that never worked."""
    named = {found.get(WORKLOAD, "") for one in results.checkers.values() for found in one.evidence}
    stats = results.checkers.get("stats")
    if stats is not None and stats.valid is not True:
        never = stats.evidence[0]["what"].partition(";")[0].replace(",", "").split()
        named |= {*map(workload_of, never)}
    return named


class Trials:
    """Makes trials where the seeds of the search will run. `briefs` has all their runs."""

    def __init__(self, probe: Probe, scheduler: str) -> None:
        self._probe, self._scheduler = probe, scheduler
        self.briefs: list[RunBrief] = []

    @property
    def have_finding(self) -> bool:
        """Whether a trial is invalid, and counts as a seed."""
        return any(not brief.aside for brief in self.briefs)

    def run(self, scenario: Scenario) -> RunResult | None:
        """See `Trial`. Raises what a search raises whose first seed does not start."""
        probe, briefs = self._probe, list[RunBrief]()
        summary = run_seeds(
            scenario,
            probe.store,
            probe.start_time,
            seeds=1,
            jobs=1,
            progress=ignore,
            budget_s=None if probe.until == inf else max(0.1, probe.until - time.time()),
            mode=SearchMode(self_check=0.0),
            memory=SearchState((), 0.0, lambda brief, _: briefs.append(brief)),
            scheduler=self._scheduler,
        )
        if summary.interrupted:
            raise KeyboardInterrupt
        folder = RunFolder(Path(summary.run))
        results = folder.read_results()
        if results.valid is True:
            probe.store.remove(folder)
        self.briefs += [one if one.aside else _as_trial(one, results) for one in briefs]
        return None if self.have_finding else results


def _as_trial(brief: RunBrief, results: RunResult) -> RunBrief:
    """Return the brief of a trial with these `results` as its search remembers it."""
    checkers = results.checkers
    is_finding = any(checkers[name].valid is False for name in _OF_THE_PROGRAM if name in checkers)
    what = f"{results.workload} without faults"
    if results.valid is not True:
        found = "".join(f": {summary_of(one)}" for one in results.evidence[:1])
        what += (
            f"{found}. Check whether these workloads share keys or a table; if they do not, the "
            "system fails when they run together"
        )
    return msgspec.structs.replace(
        brief,
        fingerprint="",
        run="" if results.valid is True else brief.run,
        aside="" if is_finding else TRIAL,
        what=what,
        is_trial=True,
    )
