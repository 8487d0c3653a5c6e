"""Group runs that are not valid by their cause: a search that finds one bug forty times has found
one bug.

The cause of an invalid run is the one that shrinking preserves
(`harness.records.failure_cause`). Runs whose verdict is unknown are grouped by the checkers
that returned unknown.
"""

from collections.abc import Collection, Iterable, Mapping
from typing import Any, Protocol

import msgspec

from harness.checkers.acceptance import MASKED, Sighting
from harness.checkers.checker import Valid, verdict_word
from harness.checkers.entries import without_covered
from harness.records.failure_cause import causes_of, main_cause
from harness.run_result import RunResult

CAUSES_KEPT_MAX = 200
"""How many causes of each verdict get a run folder; for further causes only the seeds
are reported.
"""


class FailedRun(Protocol):
    """What grouping needs to know of a run."""

    @property
    def seed(self) -> int:
        """Its seed."""

    @property
    def cause(self) -> str:
        """Why the run is not valid; empty if it is."""

    @property
    def run(self) -> str:
        """The run's folder; empty if it was not stored."""


class Group(msgspec.Struct, frozen=True):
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


def cause_of(results: Mapping[str, Any]) -> str:
    """Return why a run with these results is not valid, "" if it is. Runs that fail alike have the
    same text; `harness.checkers.invariant_names.named_cause` makes it readable.
    """
    run = RunResult.of(results)
    if run.valid is True:
        return ""
    if cause := main_cause(run):
        return cause.stored
    names = [name for name, checker in run.checkers.items() if checker.valid == run.valid]
    if run.is_masked:
        names = [MASKED]
    return f"{', '.join(names)}: {verdict_word(run.valid)}"


def cause_texts(results: Mapping[str, Any]) -> list[str]:
    """Return what a search groups a run by: the signature of each cause, the main one first. Unlike
    `cause_of`, these texts name no crash point.
    """
    if results["valid"] is True:
        return []
    return [cause.signature.stored for cause in causes_of(results)] or [cause_of(results)]


def grouped(briefs: Iterable[FailedRun]) -> list[Group]:
    """Return the causes of these runs, the most frequent first, equally frequent ones in the order
    of the search.
    """
    groups: dict[str, Group] = {}
    for brief in briefs:
        if not brief.cause:
            continue
        group = groups.get(brief.cause)
        if group is None:
            valid = getattr(brief, "valid", False)  # the first release did not ask for it
            groups[brief.cause] = Group(brief.cause, 1, brief.seed, brief.run, valid)
        else:
            groups[brief.cause] = msgspec.structs.replace(group, runs=group.runs + 1)
    return sorted(groups.values(), key=lambda group: -group.runs)


def with_entries(groups: Iterable[Group], sightings: Collection[Sighting]) -> list[Group]:
    """Return `groups` with what the `sightings` of their causes tell."""
    completed = []
    for group in groups:
        own = [one for one in sightings if one.cause == group.cause]
        entries = without_covered(one.entry for one in own if not one.of_dependency)
        known = max((one.known for one in own), default="")
        checker = own[0].checker if own else ""
        rough = max((one.rough_entry for one in own), default="")
        completed.append(
            msgspec.structs.replace(
                group, entries=entries, known=known, checker=checker, rough_entry=rough
            )
        )
    return completed


def groups_of_run(results: RunResult, *, accepted: bool) -> list[dict[str, Any]]:
    """Return the causes of one run that are `accepted`, or the others, as results store groups."""
    sightings = [one for one in results.sightings if one.is_accepted == accepted]
    causes = dict.fromkeys(one.cause for one in sightings)
    groups = [Group(cause, 1, results.seed, "") for cause in causes]
    return [msgspec.to_builtins(group) for group in with_entries(groups, sightings)]
