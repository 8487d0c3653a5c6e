"""The verdict of a search: valid, invalid or unknown. `judge` gets the records of all *attempts*
(the runs of the search) and its *goals* (what it must have tried). A failed attempt makes it
invalid; errors, or too little evidence, make it unknown. A valid search is *thin* if more time
would reach further goals, and then gets advice on its budget.

`judge` alone makes it. What is printed, what is stored, the exit code, and whether a night or a
bisection believes in a fix all copy it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from math import ceil
from typing import Any, Final, NamedTuple

import msgspec

from reprise.cluster.worlds.time_spent import SPENT, describe_long_wait
from reprise.commands.campaign.judge.fixes import lack_of_passed_run, lack_of_unknown_run
from reprise.commands.campaign.judge.goals import Goals
from reprise.commands.campaign.judge.run_record import (
    CONTROL,
    COUNTED,
    CRASH_STATE,
    DISK_CONTROL,
    OF_RECORDINGS,
    RECORDING,
    SEED,
    AttemptKind,
    RunRecord,
)
from reprise.commands.campaign.judge.tally import Tally
from reprise.commands.campaign.run.cutting_off import budget_for_a_run
from reprise.commands.campaign.run.outcome import fact_total
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.run.answer_counts import SEARCH_LONGER, unanswered_kinds
from reprise.harness.checkers.run.crash_facts import (
    KINDS_OF_FAULT,
    fired_kinds,
    kinds_without_effect,
)
from reprise.harness.checkers.run.cut_off import STUCK_MIN_S
from reprise.harness.fault_names import listed_faults
from reprise.harness.records.fix_evidence import UNPROVEN, Lack
from reprise.harness.scenario import CRASH_REPLAY

UNKNOWN_SHARE_MAX: Final = 0.01
"""Fraction of the seeds of a valid search that may prove nothing, and of its crash states."""
SEEDS_FOR_ALL_KINDS: Final = 13
"""A search of a system has had each kind of run and of episode after about so many seeds."""
STATES_SHARE: Final = 1 / 2
"""About this part of a search goes to recordings and crash states, while some are untried."""
_FAR_LONGER: Final = 3
"""An attempt is suspect if it has waited so many times as long as those that passed."""
_STARTS_UNTIL_MEASURED: Final = 10
"""Until `_PASSES_MIN` attempts have shown the usual waits, one may last so many first starts."""
_PASSES_MIN: Final = 3
_ADVICE_MARGIN: Final = 1.25
"""A longer search sees further crash sites and kinds of crash, and its seeds grow."""


class SearchVerdict(msgspec.Struct, frozen=True):
    """The verdict of a search. One that is not valid has a `first` attempt to blame, or `reasons`,
    or both.

    A valid one is `thin` if more time would bring further goals, see `Summary.thin`.
    """

    valid: Valid
    first: RunRecord | None = None
    reasons: Sequence[str] = ()
    thin: dict[str, Any] = {}
    lack: Lack | None = UNPROVEN
    """Why the attempts are no evidence of a fix; None if they are."""
    is_too_short: bool = False
    """Whether it is unknown, but seeds have passed, and more time can remove all its `reasons`."""


class _Reason(NamedTuple):
    """What the seeds lack for a pass."""

    words: str
    needs_only_time: bool


def judge(goals: Goals, attempts: Sequence[RunRecord], wall_s: float = 0.0) -> SearchVerdict:
    """Return the verdict on all attempts that were begun for `goals`, in `wall_s` seconds."""
    return judge_tally(goals, Tally(attempts), wall_s)


def judge_tally(goals: Goals, tally: Tally, wall_s: float) -> SearchVerdict:
    """Like `judge`, for attempts that are added up. Evidence of a fix is sought only in the seeds
    whose records the tally has kept.
    """
    attempts = tally.records
    if failure := next((attempt for attempt in attempts if attempt.is_failure), None):
        return SearchVerdict(False, failure)
    if doubt := _first_doubt(tally):
        lack = lack_of_unknown_run(doubt, goals.fix)
        return SearchVerdict("unknown", doubt, _reasons_for(doubt), lack=lack)
    if lost := [attempt for attempt in attempts if attempt.outcome == "error"]:
        return SearchVerdict("unknown", reasons=[f"seed {lost[0].seed} could not be run"])
    if not any(attempt.state in (COUNTED, CRASH_STATE) for attempt in attempts):
        reason = f"no seed has ended; search longer (--budget {budget_for_a_run(wall_s)})"
        return SearchVerdict("unknown", reasons=_unmet(goals, attempts) or [reason])
    # Enough for all kinds of fault at this pace, and at least twice as long.
    budget_s = wall_s * max(2, SEEDS_FOR_ALL_KINDS / max(1, tally.seeds - tally.masked))
    lacks = _what_seeds_lack(goals, tally, _minutes(budget_s))
    lacks += [_Reason(words, needs_only_time=False) for words in _unmet(goals, attempts)]
    if lacks:
        has_passed = tally.ended[COUNTED, "passed"] > 0
        return SearchVerdict(
            "unknown",
            reasons=[reason.words for reason in lacks],
            is_too_short=has_passed and all(reason.needs_only_time for reason in lacks),
        )
    seeds = [seed for seed in tally.telling_seeds if not seed.is_masked]
    evidence = [lack_of_passed_run(seed, goals.fix) for seed in seeds if seed.outcome == "passed"]
    lack = None if None in evidence else evidence[0] if evidence else UNPROVEN
    return SearchVerdict(True, thin=_thin(goals, tally, budget_s, wall_s), lack=lack)


def is_suspect(record: RunRecord, tally: Tally) -> bool:
    """Return whether an attempt that was cut off had waited far longer than passing ones do."""
    if not record.waited_s:
        return False
    usual = tally.waits[record.kind in OF_RECORDINGS]
    # One that was still in its first start is compared with the slowest start of the others.
    start_s = record.first_start_s or tally.slowest_start_s
    starts = _FAR_LONGER if usual.runs >= _PASSES_MIN else _STARTS_UNTIL_MEASURED
    limit_s = max(STUCK_MIN_S, starts * start_s, _FAR_LONGER * usual.longest_s)
    return bool(start_s) and record.waited_s >= limit_s


def _first_doubt(tally: Tally) -> RunRecord | None:
    """Return an attempt that keeps the others from a pass, although none has failed."""
    attempts = sorted(tally.records, key=lambda attempt: not attempt.run)
    for attempt in attempts:
        is_lost_state = attempt.outcome == "error" and attempt.kind in OF_RECORDINGS
        # A node that does not come back may lack what `setup` did. Wrong data has no such excuse.
        is_wrong = attempt.kind == CONTROL and any(
            sign.promise == "data" and not (sign.is_accepted or sign.follows)
            for sign in attempt.signs
        )
        # Not every suspect is marked: the first is recorded with no other to compare it with.
        is_stuck = (attempt.state, attempt.outcome) == (COUNTED, "unknown") and is_suspect(
            attempt, tally
        )
        is_off_disks = (attempt.state, attempt.outcome) == (DISK_CONTROL, "unknown")
        if attempt.blocks_pass or is_lost_state or is_wrong or is_stuck or is_off_disks:
            return attempt
    for state in (COUNTED, CRASH_STATE):
        ended = [attempt for attempt in attempts if attempt.state == state]
        unknown, masked, passed = (
            [attempt for attempt in ended if attempt.outcome == outcome]
            for outcome in ("unknown", "masked", "passed")
        )
        if tally.ended[state, "unknown"] > UNKNOWN_SHARE_MAX * tally.count(state):
            return unknown[0]
        if masked and not _makes_up_for(masked, passed):
            return masked[0]
    return None


def _reasons_for(doubt: RunRecord) -> list[str]:
    """The results of a seed say it all. Those of a crash state do not say what it is."""
    if doubt.kind not in OF_RECORDINGS:
        return []
    whose = "the rebuilt state of a crash that the nodes have survived"
    how = {"cut off": "was stuck", "error": "ended in an error", "failed": "fails"}
    ended = how.get(doubt.outcome, "proved nothing")
    return [f"{whose if doubt.kind == CONTROL else 'a crash state'} {ended}: {doubt.what}"]


def _unmet(goals: Goals, attempts: Sequence[RunRecord]) -> list[str]:
    """Return why needed goals keep the attempts from a pass. An accepted cause meets none."""
    clean = [
        attempt
        for attempt in attempts
        if attempt.outcome == "passed" and not attempt.accepted_causes
    ]
    passed = {name for attempt in clean for name in attempt.covered}
    missing = (goal.if_missing for goal in goals.wanted if not goal.is_in(passed))
    return [*dict.fromkeys(filter(None, missing))]


def _what_seeds_lack(goals: Goals, tally: Tally, budget: str) -> list[_Reason]:
    facts, seeds = tally.facts, tally.seeds - tally.masked
    has_no_fault = bool(_kinds_missing(goals, facts)) and not fired_kinds(facts)
    in_vain = kinds_without_effect(facts)
    reasons = []
    if workloads := ", ".join(goals.untested_workloads):
        how = " without being stopped by an accepted cause" if tally.masked else ""
        words = f"no seed of {workloads} has ended{how}; search longer (--budget {budget})"
        reasons.append(_Reason(words, needs_only_time=True))
    elif has_no_fault and in_vain:
        words = f"no fault had an effect ({', '.join(in_vain)}); choose another --nemesis"
        reasons.append(_Reason(words, needs_only_time=False))
    elif has_no_fault and not _had_other_faults(facts):
        words = f"no run with faults has ended; search longer (--budget {budget})"
        reasons.append(_Reason(words, needs_only_time=True))
    else:
        reasons += _faults_lacking(goals, tally, budget)
    too_little = f"too little happened for a pass: over all seeds ({seeds})"
    reasons += [
        _Reason(f"{too_little}, {fact} must be at least {least}", needs_only_time=False)
        for fact, least in goals.facts.items()
        if fact_total(facts.get(fact)) < least
    ]
    if gaps := [
        description for fact, description in goals.guarantees.items() if not facts.get(fact)
    ]:
        words = (
            f"not exercised by any seed: {', '.join(gaps)}; "
            f"give the search more time (--budget {budget}), or the nemesis {CRASH_REPLAY}"
        )
        reasons.append(_Reason(words, needs_only_time=True))
    if goals.all_operations:
        for unanswered in unanswered_kinds([facts]):
            was_never_called = unanswered.reason.endswith(SEARCH_LONGER)
            how_long = f" (--budget {budget})" if was_never_called else ""
            words = f"{unanswered.workload}: {unanswered.reason}{how_long}"
            reasons.append(_Reason(words, needs_only_time=was_never_called))
    return reasons


def _faults_lacking(goals: Goals, tally: Tally, budget: str) -> list[_Reason]:
    """Return why the kinds of fault that the system asks for keep the search from a pass."""
    missing = tally.kinds.missing(goals.needed_faults)
    reasons = []
    if in_vain := [kind for kind in missing if kind in tally.kinds.in_vain]:
        words = (
            f"these faults never had an effect: {listed_faults(in_vain)}; if they cannot have one "
            "on this system, leave them out of its `faults`, or of --nemesis"
        )
        reasons.append(_Reason(words, needs_only_time=False))
    if untried := [kind for kind in missing if kind not in in_vain]:
        words = (
            f"no run with these faults has passed: {listed_faults(untried)}; "
            f"search longer (--budget {budget})"
        )
        reasons.append(_Reason(words, needs_only_time=True))
    return reasons


def _kinds_missing(goals: Goals, facts: Mapping[str, Any]) -> list[str]:
    fired = fired_kinds(facts)
    return [kind for kind in KINDS_OF_FAULT if kind in goals.kinds_of_fault and kind not in fired]


def _had_other_faults(facts: Mapping[str, Any]) -> bool:
    """Return whether a fault has fired that is the kind of no nemesis."""
    faults = facts.get("faults", {})
    return any(
        (facts.get("crash_points_hit"), faults.get("clean-stop"), faults.get("kill-process"))
    )


def _thin(goals: Goals, tally: Tally, budget_s: float, wall_s: float) -> dict[str, Any]:
    """Return `Summary.thin`. The missing kinds of fault alone would need `budget_s`."""
    facts = tally.facts
    in_vain = kinds_without_effect(facts)  # more time is no remedy
    missing = [kind for kind in _kinds_missing(goals, facts) if kind not in in_vain]
    covered = {name for attempt in tally.records for name in attempt.covered}
    left = [
        goal for goal in goals.wanted if not (goal.is_in(covered) or goal.name in goals.earlier)
    ]
    if not (missing or left):
        return {}
    if left:
        budget_s = max(
            _seconds_for_all(goals, covered, wall_s), budget_s if missing else wall_s + 1
        )
    thin = {
        "crash_states": any(goal.kind != SEED for goal in left),
        "untried": [goal.name for goal in left if goal.kind == SEED],
        "time": describe_long_wait(facts.get(SPENT, {})),
    }
    return {"missing": missing, "budget": _minutes(budget_s)} | {
        name: value for name, value in thin.items() if value
    }


def _seconds_for_all(goals: Goals, covered: Collection[str], wall_s: float) -> float:
    """Return a budget for all goals, also those of earlier nights, at the pace of this search."""

    def needed_s(kind: AttemptKind, spent_s: float) -> float:
        own = [goal for goal in goals.wanted if goal.kind == kind]
        done_s = sum(goal.cost_s for goal in own if goal.is_in(covered))
        return sum(goal.cost_s for goal in own) * (spent_s / done_s if done_s else 1)

    recordings_s, crashes_s = goals.spent_s.get(RECORDING, 0.0), goals.spent_s.get(CRASH_STATE, 0.0)
    states_s = needed_s(RECORDING, recordings_s) + needed_s(CRASH_STATE, crashes_s)
    faults_s = needed_s(SEED, wall_s - recordings_s - crashes_s)
    return _ADVICE_MARGIN * max(states_s / STATES_SHARE, states_s + faults_s)


def _minutes(seconds: float) -> str:
    return f"{ceil(seconds / 60)}m"


def _makes_up_for(masked: Sequence[RunRecord], valid: Sequence[RunRecord]) -> bool:
    """Return whether a valid run has read its data back, after faults if the search had any."""

    def had_faults(records: Sequence[RunRecord]) -> bool:
        return any(fired_kinds(record.facts) for record in records)

    return had_faults(valid) if had_faults(masked) else bool(valid)
