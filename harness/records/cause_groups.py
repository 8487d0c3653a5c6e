"""Group runs that did not pass by their cause: a search that finds one bug forty times has found
one bug.

A *cause* is identified by its signature: checker, broken rule and message. That of an invalid run
is the one that shrinking preserves (`harness.records.failure_cause`). Runs whose verdict is unknown
are grouped by the checkers that returned unknown. The summary of a search stores one `CauseGroup`
for each.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any

import msgspec

from reprise.harness.checkers.accept_entries import without_covered
from reprise.harness.checkers.acceptance import MASKED, Sighting
from reprise.harness.checkers.checker import Valid, verdict_word
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.crash_windows import CrashWindow
from reprise.harness.records.failure_cause import causes_of, main_cause
from reprise.harness.run_result import RunResult

CAUSES_KEPT_MAX = 200
"""How many causes of each verdict get a run folder; for further causes only the seeds
are reported.
"""


class CauseGroup(msgspec.Struct, frozen=True, kw_only=True):
    """One cause: its number of runs, and the seed and folder of the first (empty if it was not
    stored).
    """

    cause: str
    runs: int
    seed: int
    run: str
    valid: Valid = False
    """The verdict of its runs."""
    entries: list[str] = []
    """The lines that accept it; none for a weakness of a dependency."""
    known: str = ""
    checker: str = ""
    rough_entry: str = ""
    """See `Sighting`."""
    signature: Cause
    """What `cause` is the text of."""
    windows: list[CrashWindow] = []
    """Where its crash states have failed."""


def signature_of(group: Mapping[str, Any]) -> Cause:
    """Return the cause of a group among the attributes of a `RunResult`."""
    return Cause(**group["signature"])


def windows_in(group: Mapping[str, Any]) -> list[CrashWindow]:
    """Return the windows of a group among the attributes of a `RunResult`."""
    return [CrashWindow(**window) for window in group.get("windows", ())]


def cause_of(run: RunResult) -> str:
    """Return why a run is not valid, as it is stored; "" if it is valid."""
    return "" if run.valid is True else (main_cause(run) or _undecided(run)).stored


def signatures_in(run: RunResult) -> list[Cause]:
    """Return what a search groups a run by: the signature of each cause, the main one first."""
    if run.valid is True:
        return []
    return [cause.signature for cause in causes_of(run)] or [_undecided(run)]


def _undecided(run: RunResult) -> Cause:
    names = [name for name, checker in run.checkers.items() if checker.valid == run.valid]
    return Cause(MASKED if run.is_masked else ", ".join(names), verdict_word(run.valid))


def group_of_one(signature: Cause, seed: int, run: str, *, valid: Valid = False) -> CauseGroup:
    """Return the group of a single run."""
    return CauseGroup(
        cause=signature.stored, runs=1, seed=seed, run=run, valid=valid, signature=signature
    )


def merged(groups: Iterable[CauseGroup]) -> list[CauseGroup]:
    """Return one group for each cause, the most frequent first, equally frequent ones in the order
    of the search.
    """
    totals: dict[Cause, CauseGroup] = {}
    for group in groups:
        if first := totals.get(group.signature):
            totals[group.signature] = msgspec.structs.replace(first, runs=first.runs + group.runs)
        else:
            totals[group.signature] = group
    return sorted(totals.values(), key=lambda group: -group.runs)


def with_entries(groups: Iterable[CauseGroup], sightings: Collection[Sighting]) -> list[CauseGroup]:
    """Return `groups` with what the `sightings` of their causes tell."""
    completed = []
    for group in groups:
        own = [sighting for sighting in sightings if sighting.signature == group.signature]
        entries = without_covered(sighting.entry for sighting in own if not sighting.of_dependency)
        known = max((sighting.known for sighting in own), default="")
        checker = own[0].checker if own else ""
        rough = max((sighting.rough_entry for sighting in own), default="")
        completed.append(
            msgspec.structs.replace(
                group, entries=entries, known=known, checker=checker, rough_entry=rough
            )
        )
    return completed


def groups_of_run(results: RunResult, *, accepted: bool) -> list[dict[str, Any]]:
    """Return the causes of one run that are `accepted`, or the others, as results store groups."""
    sightings = [sighting for sighting in results.sightings if sighting.is_accepted == accepted]
    causes = dict.fromkeys(sighting.signature for sighting in sightings)
    groups = [group_of_one(cause, results.seed, "") for cause in causes]
    return [msgspec.to_builtins(group) for group in with_entries(groups, sightings)]
