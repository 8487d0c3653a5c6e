"""Summarise all runs that a search began, for its result: how many ended in which way, and which
causes of failure they showed. Pure.

Each seed has one run that gives it its verdict. The other runs are counted in groups, by their
state and their causes. Crash states have counts of their own, and are here only if they are kept.
So are disk controls.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from reprise.commands.campaign.judge.run_record import (
    CONTROL,
    COUNTED,
    CRASH_STATE,
    CUT_OFF,
    DISK_CONTROL,
    FAULT_ROUND,
    LATE,
    NOT_STARTED,
    OF_RECORDINGS,
    TRIAL,
    UNCHECKED,
    RunRecord,
)
from reprise.commands.campaign.judge.tally import Alike, Tally
from reprise.harness.checkers.acceptance import Sighting
from reprise.harness.checkers.checker import verdict_word
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cause_groups import CauseGroup, group_of_one, merged, with_entries

OUTCOMES: Final = ("valid", "invalid", "unknown", "not_started", "cut_off")
_WITHOUT_VERDICT: Final = {CUT_OFF: "cut_off", UNCHECKED: "cut_off", NOT_STARTED: "not_started"}


class RunGroup(msgspec.Struct, frozen=True):
    """Other runs that have one state, `why`, and one `outcome` and `cause`; with the
    seed and the folder of the first that was kept, and what it says.
    """

    why: str
    outcome: str
    cause: str
    runs: int
    seed: int
    run: str
    what: str
    signature: Cause | None
    """What `cause` is the text of."""


def outcome_of(record: RunRecord) -> str:
    """Return one of `OUTCOMES`."""
    return _WITHOUT_VERDICT.get(record.state) or verdict_word(record.valid)


def accounts_of(tally: Tally) -> dict[str, Any]:
    """Return the fields of a `harness.run_result.Summary` that account for these runs."""
    others = [
        alike
        for alike in tally.others
        if alike.first.run or alike.first.kind not in (*OF_RECORDINGS, DISK_CONTROL, FAULT_ROUND)
    ]
    valid, invalid = tally.ended[COUNTED, "passed"], tally.ended[COUNTED, "failed"]
    counts = Counter(valid=valid, invalid=invalid, unknown=tally.not_valid - invalid)
    for alike in others:
        counts[outcome_of(alike.first)] += alike.runs
    return {
        "runs": {"begun": counts.total(), **{outcome: counts[outcome] for outcome in OUTCOMES}},
        "set_aside": msgspec.to_builtins(_groups(others)),
        "cut_off": counts["cut_off"],
    }


def causes_in(tally: Tally) -> list[CauseGroup]:
    """Return every cause of every seed, and of the findings among the other runs."""
    findings = [
        alike for alike in tally.others if alike.first.is_finding and alike.first.speaks_of_program
    ]
    # A late run adds to no count of the seeds, which would then depend on the number of workers.
    late: Counter[Cause] = Counter()
    for alike in findings:
        late.update({cause: alike.runs for cause in alike.first.causes if not tally.causes[cause]})
    stored_first = sorted((alike.first for alike in findings), key=lambda record: not record.run)
    groups = [
        *_with_runs(_by_cause(tally.telling_seeds), tally.causes),
        *_with_runs(_by_cause(stored_first), late),
    ]
    return with_entries(groups, _sightings(tally.records, accepted=False))


def violations_of(records: Iterable[RunRecord]) -> list[dict[str, Any]]:
    """Return `harness.run_result.Summary.violations`."""
    found: dict[tuple[Cause, str, bool], dict[str, Any]] = {}
    counted = (record for record in records if record.state != LATE and record.speaks_of_program)
    for record in sorted(counted, key=lambda record: not record.run):
        for sign in record.signs:
            violation = {
                "checker": sign.signature.checker,
                "invariant": sign.signature.anomaly,
                "meaning": sign.meaning,
                "guarantee": sign.guarantee,
                "is_accepted": sign.is_accepted,
                "is_consequence": bool(sign.follows),
                "seed": record.seed,
                "run": record.run,
            }
            found.setdefault((sign.signature, sign.guarantee, bool(sign.follows)), violation)
    return [*found.values()]


def accepted_in(tally: Tally) -> list[CauseGroup]:
    """Return the accepted causes of these runs, each with a run that was kept."""
    runs = tally.accepted.copy()
    for alike in tally.others:
        if alike.first.state != LATE:
            runs.update(dict.fromkeys(alike.first.accepted_causes, alike.runs))
    records = [record for record in tally.records if record.state != LATE]
    examples = (
        group_of_one(cause, record.seed, record.run)
        for record in sorted(records, key=lambda record: not record.run)
        for cause in record.accepted_causes
    )
    return with_entries(_with_runs(examples, runs), _sightings(records, accepted=True))


def _sightings(records: Iterable[RunRecord], *, accepted: bool) -> list[Sighting]:
    every = dict.fromkeys(sighting for record in records for sighting in record.sightings)
    return [sighting for sighting in every if sighting.is_accepted == accepted]


def _by_cause(records: Iterable[RunRecord]) -> list[CauseGroup]:
    return [
        group_of_one(cause, record.seed, record.run, valid=record.valid)
        for record in records
        for cause in record.causes
    ]


def _with_runs(examples: Iterable[CauseGroup], runs: Mapping[Cause, int]) -> list[CauseGroup]:
    """Return the first example of each cause in `runs` with its count, the most frequent first."""
    first: dict[Cause, CauseGroup] = {}
    for group in examples:
        if group.signature in runs:
            first.setdefault(group.signature, replace(group, runs=runs[group.signature]))
    return merged(first.values())


def group_of(record: RunRecord) -> tuple[str | Cause, ...]:
    """Return what runs besides the seeds must share to be one group."""
    what = record.what if record.state in (TRIAL, CUT_OFF) else ""
    is_control = (record.kind, record.state) == (CONTROL, CRASH_STATE)
    return CONTROL if is_control else record.state, outcome_of(record), what, *record.causes


def _groups(others: Iterable[Alike]) -> list[RunGroup]:
    """Return the groups of these runs, in the order in which they came."""
    groups: dict[tuple[str | Cause, ...], list[Alike]] = {}
    for alike in others:
        groups.setdefault(group_of(alike.first), []).append(alike)
    found = []
    for (why, *_), members in groups.items():
        example = next((alike.first for alike in members if alike.first.run), members[0].first)
        outcome, cause = outcome_of(example), next(iter(example.causes), None)
        found.append(
            RunGroup(
                str(why),
                outcome,
                example.cause,
                sum(alike.runs for alike in members),
                example.seed,
                example.run,
                example.what,
                cause,
            )
        )
    return found
