"""The summary of a nightly run: a row per entry, failed ones first, and the results of earlier
runs.

It is computed from the plan and the journal. `night_page` writes it as HTML, JUnit XML, text and
JSON. Paths are absolute.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from statistics import median_low
from typing import Any, Final

import msgspec

from reprise.harness.checkers.checker import verdict_word
from reprise.harness.records.night_evidence import Commit
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.night_progress import EntryOutcome, NightProgress, RunLine, grade
from reprise.harness.run_result import Summary
from reprise.reports.accounts import runs_phrase, thin_phrase
from reprise.reports.night_bug_rows import BugRow
from reprise.reports.night_cause_rows import CauseRow
from reprise.reports.tested import states_phrase
from reprise.reports.tracebacks import survived_phrase
from reprise.reports.verdicts import planted_bug
from reprise.reports.wording import counted

GRADES: Final = ("error", "failed", "unknown", "unfinished", "passed", "skipped")
"""The possible results of an entry, in the order in which rows are shown."""
PAST_SHOWN: Final = 14
_FAR_LESS: Final = 1 / 4
"""An entry says so if it has made less than this share of its usual operations. Other seeds and a
busy machine easily cost a half.
"""


class NightRow(msgspec.Struct, frozen=True, kw_only=True):
    """One entry. `words` explain its grade; `past` holds its grades in earlier nightly runs, oldest
    first.
    """

    name: str
    kind: str
    grade: str
    expect: str
    words: str
    wall_s: float
    budget_s: float
    runs: tuple[RunLine, ...]
    past: tuple[str, ...] = ()
    new: bool = False
    """Whether it has a bug that is new or back, or did not pass for another reason and had
    another grade the night before. Never in a plan's first night.
    """
    since: str = ""
    """How it did the night before, as a sentence."""
    number: int = 0
    planted: str = ""
    """The bug that the plan planted in the nodes."""
    flaky: str = ""
    """How often it did not pass, if it passed at other times."""
    tested_less: str = ""
    """A sentence, if it has passed with far fewer operations than in the nights before."""


class PastNight(msgspec.Struct, frozen=True, kw_only=True):
    """An earlier nightly run: its start time, number of entries by grade, and grade of each."""

    started: str
    counts: dict[str, int]
    grades: dict[str, str]
    code: str = ""
    operations: dict[str, int] = {}
    """Entry -> how many operations have succeeded, if all its runs were valid."""


class NightView(msgspec.Struct, frozen=True, kw_only=True):
    """The content of the pages. `rows` begin with failed entries; `counts` holds the number of
    entries by grade.
    """

    name: str
    started: str
    seed: int
    ended: bool
    study_s: float = 0.0
    """The time for shrinking, bisecting and measuring, after the entries."""
    rows: tuple[NightRow, ...]
    counts: dict[str, int]
    past: tuple[PastNight, ...]
    is_first: bool = False
    """Whether the plan has had no earlier night."""
    bugs: tuple[BugRow, ...] = ()
    causes: tuple[CauseRow, ...] = ()
    commits: tuple[Commit, ...] = ()
    """Those of the user's project; entries may test several repositories."""
    why_no_commits: tuple[str, ...] = ()
    """Of the entries that have none."""


def night_view(
    plan: NightPlan,
    progress: NightProgress,
    *,
    started: str,
    past: Sequence[PastNight],
    bugs: Sequence[BugRow] = (),
    causes: Sequence[CauseRow] = (),
) -> NightView:
    """Return the summary. `started` is in the notation of the store; `past` holds earlier nightly
    runs, newest first.
    """
    shown = tuple(past[:PAST_SHOWN])
    # The memory also knows the nights whose folders are gone.
    is_first = not past and all(len(cause.nights) <= 1 for cause in causes)
    rows = [
        _row(
            at,
            step,
            progress.outcomes.get(at),
            shown,
            _failing(step, bugs, causes),
            is_first=is_first,
        )
        for at, step in enumerate(plan.steps)
    ]
    counts = Counter(row.grade for row in rows)
    return NightView(
        name=plan.name,
        started=started,
        seed=progress.seed,
        ended=progress.ended,
        study_s=progress.study_s,
        rows=tuple(sorted(rows, key=lambda row: (not row.new, GRADES.index(row.grade)))),
        counts={grade: counts[grade] for grade in GRADES if counts[grade]},
        past=shown,
        is_first=is_first,
        bugs=tuple(bugs),
        causes=tuple(causes),
        commits=tuple(dict.fromkeys(step.commit for step in plan.steps if step.commit.id)),
        why_no_commits=tuple(
            dict.fromkeys(filter(None, (step.why_no_commit for step in plan.steps)))
        ),
    )


def past_of(results: Mapping[str, Any]) -> PastNight:
    """Return an earlier nightly run from its results.json."""
    return PastNight(
        started=results["started"],
        counts=results["counts"],
        grades={entry["name"]: entry["grade"] for entry in results["entries"]},
        code=results["code"],
        operations={
            entry["name"]: sum(run.get("all_operations", 0) for run in entry["runs"])
            for entry in results["entries"]
            if all(run["valid"] is True for run in entry["runs"])
        },
    )


def folder_in_store(run: RunLine) -> str:
    """Return the run's folder relative to the store."""
    return "/".join(Path(run.report).parts[-3:-1])


def verdict_of(run: RunLine) -> str:
    """Return the verdict of a run as text."""
    return verdict_word(run.valid)


def _failing(step: PlanEntry, bugs: Sequence[BugRow], causes: Sequence[CauseRow]) -> list[BugRow]:
    names = {cause.bug for cause in causes if cause.entry == step.name and cause.fails_night}
    return [bug for bug in bugs if bug.name in names]


def _row(
    number: int,
    step: PlanEntry,
    outcome: EntryOutcome | None,
    past: Sequence[PastNight],
    failing: Sequence[BugRow],
    *,
    is_first: bool,
) -> NightRow:
    now = "unfinished" if outcome is None else grade(step, outcome)
    message = outcome_phrase(step, outcome)
    if failing and now in ("passed", "unknown", "skipped"):
        own = "it was skipped" if now == "skipped" else "its own runs"
        now, message = "failed", f"{counted(len(failing), 'bug')} still open; {own}: {message}"
    before = past[0].grades.get(step.name) if past else now
    is_new = now not in {"passed", "unfinished", "skipped", before}
    if failing and now == "failed":
        is_new = not is_first and any(bug.state != "open" for bug in failing)
    grades = [night.grades[step.name] for night in past if step.name in night.grades]
    runs = outcome.runs if outcome else ()
    since = f"The night before: {before or 'not in the plan'}" if past else "No earlier night"
    return NightRow(
        number=number,
        since=since,
        planted=next(
            (planted_bug(scenario.bug, scenario.compat) for scenario in step.scenarios), ""
        ),
        name=step.name,
        kind=step.kind,
        grade=now,
        new=is_new,
        flaky=_flaky([now, *grades]),
        tested_less=_tested_less(step.name, runs, past),
        expect=step.expect,
        words=message,
        wall_s=0.0 if outcome is None else outcome.wall_s,
        budget_s=step.budget_s,
        runs=runs,
        past=tuple(
            night.grades[step.name] for night in reversed(past) if step.name in night.grades
        ),
    )


def _tested_less(entry: str, runs: Sequence[RunLine], past: Sequence[PastNight]) -> str:
    """A run that has failed may have ended early, so only valid ones are compared."""
    earlier = [count for night in past if (count := night.operations.get(entry))]
    if not earlier or not runs or any(run.valid is not True for run in runs):
        return ""
    tonight, usual = sum(run.all_operations for run in runs), median_low(earlier)
    if tonight >= _FAR_LESS * usual:
        return ""
    return (
        f"“{entry}” has tested far less than before: its successful operations fell "
        f"from {usual:,} to {tonight:,}."
    )


def _flaky(grades: Sequence[str]) -> str:
    """Return the rate of the grades that are not ``passed``, if some are and some are not."""
    finished = [grade for grade in grades if grade not in ("unfinished", "skipped")]
    failed = sum(grade != "passed" for grade in finished)
    if failed in (0, len(finished)):
        return ""
    return f"not passed in {failed} of {len(finished)} ({failed / len(finished):.0%})"


def outcome_phrase(step: PlanEntry, outcome: EntryOutcome | None) -> str:
    """Return why the entry did not finish, or the run with an unexpected verdict, or that all is as
    expected.
    """
    if outcome is None:
        return "not finished"
    if outcome.words:
        return outcome.words
    for run in sorted(outcome.runs, key=lambda run: run.valid is True):
        verdict = verdict_of(run)
        if verdict != step.expect:
            finding = f"; {run.words}" if run.words else ""
            return f"{verdict} on {run.world}, expected {step.expect}{finding}{account_of(run)}"
    seeds = sum(run.seeds for run in outcome.runs)
    scope = ", ".join(run.world for run in outcome.runs)
    if step.kind == "search":
        scope = counted(seeds, "seed")
    elif step.kind == "explore":
        scope = outcome.runs[0].words
    gaps = [
        f"; not exercised on {run.world}: {', '.join(run.not_exercised)}"
        for run in outcome.runs
        if run.not_exercised
    ]
    return f"{step.expect} as expected: {scope}{''.join([*gaps, *map(account_of, outcome.runs)])}"


def account_of(run: RunLine) -> str:
    """Return the end of a sentence about a search that is thin or had more runs than seeds, or
    about a pass with tracebacks.
    """
    states = states_phrase(Summary(crash_states=run.crash_states))
    thin = thin_phrase(run.thin, 'budget = "{}"')
    parts = [thin, states, runs_phrase(run.runs) if run.set_aside else ""]
    if run.valid is True:
        parts.append(survived_phrase(run.tracebacks, run.traceback_runs))
    return "".join(f"; {part}" for part in parts if part)
