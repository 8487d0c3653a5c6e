"""Summarise all runs that a search began, for its result: how many ended in which way, and which
causes of failure they showed. Pure.

Each seed has one run that gives it its verdict. The other runs are counted in groups, by their
state and their causes. Crash states have counts of their own, and are here only if they are kept.
So are disk controls.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Any, Final

import msgspec

from reprise.commands.campaign.judge.run_record import (
    CONTROL,
    CRASH_STATE,
    CUT_OFF,
    DISK_CONTROL,
    LATE,
    NOT_STARTED,
    OF_RECORDINGS,
    TRIAL,
    UNCHECKED,
    RunRecord,
)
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


def accounts_of(seeds: Sequence[RunRecord], others: Sequence[RunRecord]) -> dict[str, Any]:
    """Return the fields of a `harness.run_result.Summary` that account for these runs."""
    others = [
        record
        for record in others
        if record.run or record.kind not in (*OF_RECORDINGS, DISK_CONTROL)
    ]
    counts = Counter(map(outcome_of, [*seeds, *others]))
    return {
        "runs": {"begun": counts.total(), **{outcome: counts[outcome] for outcome in OUTCOMES}},
        "set_aside": msgspec.to_builtins(_groups(others)),
        "cut_off": counts["cut_off"],
    }


def causes_in(seeds: Sequence[RunRecord], others: Sequence[RunRecord]) -> list[CauseGroup]:
    """Return every cause of every seed, and of the findings among the other runs."""
    of_seeds = _by_cause(seeds)
    known = {group.signature for group in of_seeds}
    # A late run adds to no count, which would then depend on the number of workers.
    findings = [record for record in others if record.is_finding and record.speaks_of_program]
    late = _by_cause(sorted(findings, key=lambda record: not record.run))
    groups = [*of_seeds, *(group for group in late if group.signature not in known)]
    return with_entries(groups, _sightings([*seeds, *others], accepted=False))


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


def accepted_in(records: Sequence[RunRecord]) -> list[CauseGroup]:
    """Return the accepted causes of these runs, each with a run that was kept."""
    records = [record for record in records if record.state != LATE]
    groups = merged(
        group_of_one(cause, record.seed, record.run)
        for record in sorted(records, key=lambda record: not record.run)
        for cause in record.accepted_causes
    )
    return with_entries(groups, _sightings(records, accepted=True))


def _sightings(records: Iterable[RunRecord], *, accepted: bool) -> list[Sighting]:
    every = dict.fromkeys(sighting for record in records for sighting in record.sightings)
    return [sighting for sighting in every if sighting.is_accepted == accepted]


def _by_cause(records: Iterable[RunRecord]) -> list[CauseGroup]:
    return merged(
        group_of_one(cause, record.seed, record.run, valid=record.valid)
        for record in records
        for cause in record.causes
    )


def group_of(record: RunRecord) -> tuple[str | Cause, ...]:
    """Return what runs besides the seeds must share to be one group."""
    what = record.what if record.state in (TRIAL, CUT_OFF) else ""
    is_control = (record.kind, record.state) == (CONTROL, CRASH_STATE)
    return CONTROL if is_control else record.state, outcome_of(record), what, *record.causes


def _groups(records: Iterable[RunRecord]) -> list[RunGroup]:
    """Return the groups of these runs, in the order in which they came."""
    groups: dict[tuple[str | Cause, ...], list[RunRecord]] = {}
    for record in records:
        groups.setdefault(group_of(record), []).append(record)
    found = []
    for (why, *_), runs in groups.items():
        example = next((record for record in runs if record.run), runs[0])
        outcome, cause = outcome_of(example), next(iter(example.causes), None)
        found.append(
            RunGroup(
                str(why),
                outcome,
                example.cause,
                len(runs),
                example.seed,
                example.run,
                example.what,
                cause,
            )
        )
    return found
