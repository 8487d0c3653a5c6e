"""What a search learns from one run, and what it remembers of it."""

from __future__ import annotations

from typing import Any, Final, Literal

import msgspec

from commands.campaign.search.attempt import Attempt, How
from harness.checkers.checker import Valid
from harness.checkers.finding_order import summary
from harness.checkers.run.cut_off import BUDGET, WAITED
from harness.generator import SECOND_NS
from harness.records.cause_groups import cause_of
from harness.records.coverage import Cell
from harness.run_result import RunResult
from harness.verdict import HARNESS

Aside = Literal["", "trial", "replaced", "late", "not started", "cut off", "unchecked"]
"""Why a run does not give its seed a verdict; ``""``: it does."""
TRIAL: Final = "trial"
"""It tried whether workloads collide."""
REPLACED: Final = "replaced"
"""It proved nothing, and a second run of its seed has a verdict."""
LATE: Final = "late"
"""It was simulated ahead of a seed at which the search stopped."""
NOT_STARTED: Final = "not started"
CUT_OFF: Final = "cut off"
"""The search ended first; its history so far has no violation."""
UNCHECKED: Final = "unchecked"
"""The search ended first, and had no time to check its history."""

_CUT_CAUSE: Final = f"{BUDGET}: unknown"
_NO_MATTER_OF_TIME: Final = (HARNESS, "assertions", "simulation", "jobs", "disks")
"""If these checkers return unknown, something has gone wrong that a second run would only hide."""
_OF_THE_PROGRAM: Final = ("errors", "log", "assertions")
"""The checkers whose findings do not depend on what clients take keys for."""


class RunBrief(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a search remembers of a run.

    `cause` is empty if the run was valid, `run` (its folder) if it was not stored.
    """

    seed: int
    valid: Valid
    fingerprint: str
    facts: dict[str, Any]
    cpu_s: float
    how: How = "fresh"
    cause: str = ""
    opened: tuple[Cell, ...] = ()
    """Cells that no earlier run reached."""
    run: str = ""
    checked: bool = False
    """Whether the run was carried out twice."""
    longer: bool = False
    """Whether it replaced a shorter one, see `Attempt.longer`."""
    cpu_parts: dict[str, float] = {}
    """See `Finished.cpu_parts`."""
    aside: Aside = ""
    what: str = ""
    """Of a run that did not start: why. Of a trial: what it tried and found."""
    is_trial: bool = False
    """Whether it was a trial, whose scenario is not the one that its seed draws."""
    first_start_s: float = 0.0
    waited_s: float = 0.0
    """If it was cut off: see `harness.checkers.run.cut_off.WAITED`."""

    @property
    def is_failure(self) -> bool:
        """Whether it makes its search invalid."""
        return self.valid is False and not self.aside


class AttemptResult(msgspec.Struct, frozen=True):
    """The result of an attempt, with the cells that it reached and the draws of its plan."""

    attempt: Attempt
    brief: RunBrief
    cells: list[Cell]
    plan: dict[str, list[int]]
    checkers: dict[str, Any] = {}
    held: str = ""
    """A temporary folder with the run, see `commands.campaign.search.simulated_runs`."""
    took_s: float = 0.0
    spent: str = ""
    """Of a run that is `UNCHECKED`: what it spent its time on, if that is known."""
    confirmed: bool = False
    """Whether a second run was made, and was the same."""
    losses: str | None = None
    """For a failure, see `Searching.losses_that_matter`; None: they were not looked for."""
    other_try: AttemptResult | None = None
    """The run of the same seed that is set aside, if a simulation has made two."""

    def with_brief(self, **changes: Any) -> AttemptResult:
        """Return a copy whose brief has these `changes`."""
        return msgspec.structs.replace(self, brief=msgspec.structs.replace(self.brief, **changes))

    def wants_second_try(self) -> bool:
        """Return whether the run proved nothing, perhaps for lack of time or on a busy machine."""
        is_defect = any(
            self.checkers[name]["valid"] is not True
            for name in _NO_MATTER_OF_TIME
            if name in self.checkers
        )
        return self.brief.valid == "unknown" and self.brief.aside in ("", TRIAL) and not is_defect


def result_of(attempt: Attempt, results: RunResult) -> AttemptResult:
    """Return the result of a run that was judged. One that was cut off counts if it is invalid."""
    is_aside = results.is_cut_off and results.valid is not False
    brief = RunBrief(
        seed=attempt.scenario.seed,
        valid=results.valid,
        fingerprint="" if results.is_cut_off else results.fingerprint,
        facts=results.facts,
        cpu_s=0.0,
        how=attempt.how,
        cause=_CUT_CAUSE if is_aside else cause_of(results),
        aside=CUT_OFF if is_aside else "",
        first_start_s=results.first_start_ns / SECOND_NS,
        waited_s=results.facts.get(WAITED, 0.0),
    )
    result = AttemptResult(attempt, brief, [], {}, checkers=results.checkers)
    return _as_trial(result, results) if attempt.is_trial else result


def _as_trial(result: AttemptResult, results: RunResult) -> AttemptResult:
    """Set a trial aside, unless it has a finding that shared keys cannot excuse."""
    checkers, what = results.checkers, f"{results.workload} without faults"
    result = result.with_brief(is_trial=True, fingerprint="")
    is_finding = any(checkers[name].valid is False for name in _OF_THE_PROGRAM if name in checkers)
    if is_finding or result.brief.aside == CUT_OFF:
        return result
    if results.valid is not True:
        found = "".join(f": {summary(one)}" for one in results.evidence[:1])
        what += (
            f"{found}. Check whether these workloads share keys or a table; if they do not, the "
            "system fails when they run together"
        )
    return result.with_brief(aside=TRIAL, what=what)


def not_started(attempt: Attempt, error: Exception) -> AttemptResult:
    """Return the result of a run whose nodes did not start."""
    seed, what = attempt.scenario.seed, str(error)
    brief = RunBrief(seed, "unknown", "", {}, 0.0, aside=NOT_STARTED, what=what)
    return AttemptResult(attempt, brief, [], {})


def unchecked(attempt: Attempt, spent: str = "", folder: str = "") -> AttemptResult:
    """Return the result of a run that was ended by force; `folder` has what it left."""
    seed = attempt.scenario.seed
    brief = RunBrief(seed, "unknown", "", {}, 0.0, cause=_CUT_CAUSE, run=folder, aside=UNCHECKED)
    return AttemptResult(attempt, brief, [], {}, spent=spent)


def with_second_try(first: AttemptResult, second: AttemptResult) -> list[AttemptResult]:
    """Return both runs of a seed; the `second` replaces the `first` only if it has a verdict."""
    return [
        first.with_brief(aside=REPLACED) if second.brief.aside in ("", TRIAL) else first,
        second,
    ]
