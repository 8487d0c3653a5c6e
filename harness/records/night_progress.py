"""The state of a nightly run, computed from the lines of its journal, and the grades of its
entries. No input or output.

A nightly run that was killed continues from its journal: finished entries stay finished, and the
interrupted one is repeated or continued. An entry that was interrupted `ATTEMPTS_MAX` times is
given up, so that an entry that kills the nightly run does not prevent the others.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Literal

import msgspec

from reprise.harness.checkers.checker import Valid, verdict_word
from reprise.harness.checkers.finding_order import summary as summary_of
from reprise.harness.checkers.run.survived_errors import SURVIVED_TRACEBACKS
from reprise.harness.records.cause_groups import signature_of
from reprise.harness.records.failure_cause import signatures_of
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.run_result import Summary
from reprise.harness.version import FORMAT

ATTEMPTS_MAX = 3
"""How often an entry is started before it is given up."""

Grade = Literal["error", "failed", "unknown", "passed", "skipped"]
GRADES: tuple[Grade, ...] = ("error", "failed", "unknown", "passed", "skipped")
"""From worst to best. An error is worse than a failure: a harness that does not work hides all
failures.
"""


class RunLine(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a run, or of a search with its stored run. `words` is the first finding,
    `report` a path.
    """

    world: str
    workload: str
    seed: int
    seeds: int
    valid: Valid
    wall_s: float
    words: str
    report: str
    command: str
    operations: int = 0
    """Operations of the stored run that ended ``ok``."""
    all_operations: int = 0
    """Those of all runs of a search."""
    latency_ms: tuple[float, float] | None = None
    """Median and 99th percentile of the latencies in the stored run."""
    interrupted: bool = False
    """Whether a search was stopped before its end. If the nightly run continues, so does the
    search.
    """
    not_exercised: tuple[str, ...] = ()
    """The guarantees that a valid run says nothing about."""
    system: str = ""
    cause: str = ""
    """The signature of the main cause of an invalid run."""
    causes: tuple[str, ...] = ()
    """Those of all causes of the run or search."""
    runs: dict[str, int] = {}
    set_aside: list[dict[str, Any]] = []
    thin: dict[str, Any] = {}
    is_too_short: bool = False
    tracebacks: dict[str, int] = {}
    """Those that the program has logged and survived, with their counts."""
    traceback_runs: dict[str, str] = {}
    crash_states: dict[str, Any] = {}
    """Of a search: as in its `Summary`."""
    explored: bool = False
    """Whether it is an exploration of crash states, whose `workload` is the program."""

    def __hash__(self) -> int:
        """Pages cache the details of a line, whose tables have no hash."""
        return hash(self.report)


class EntryOutcome(msgspec.Struct, frozen=True, kw_only=True):
    """How an entry ended: ``done``, ``late`` (out of time), ``failed`` (an error of the harness),
    ``given-up`` or ``skipped`` (it is optional, and its world cannot run here).

    `words` is the reason if it is not done; there may be `runs` in any case.
    """

    state: Literal["done", "late", "failed", "given-up", "skipped"]
    wall_s: float
    runs: tuple[RunLine, ...] = ()
    words: str = ""


class NightBegan(msgspec.Struct, frozen=True, tag="began"):
    """The first line, with the start in seconds since 1970."""

    at_s: int
    inputs: str = ""
    """A hash of what the night tests and accepts."""
    seed: int = 0
    """The first seed of entries that name none."""
    format: int = FORMAT


class EntryBegun(msgspec.Struct, frozen=True, tag="begun"):
    """An entry was started."""

    number: int


class EntryStopped(msgspec.Struct, frozen=True, tag="stopped"):
    """The user stopped the nightly run during this entry, so the attempt does not count."""

    number: int


class EntryDone(msgspec.Struct, frozen=True, tag="done"):
    """An entry has ended."""

    number: int
    outcome: EntryOutcome


class NightEnded(msgspec.Struct, frozen=True, tag="ended"):
    """The last line: all entries have ended, and the study of their bugs took `study_s`."""

    study_s: float = 0.0


JournalLine = NightBegan | EntryBegun | EntryStopped | EntryDone | NightEnded


class NightProgress(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a nightly run. `attempts` maps each entry to the number of its starts."""

    began_s: int
    attempts: dict[int, int]
    outcomes: dict[int, EntryOutcome]
    ended: bool
    inputs: str = ""
    seed: int = 0
    study_s: float = 0.0


def fold(lines: Iterable[JournalLine]) -> NightProgress:
    """Return the state that the journal describes."""
    began = NightBegan(0)
    ended: NightEnded | None = None
    attempts: dict[int, int] = {}
    outcomes: dict[int, EntryOutcome] = {}
    for line in lines:
        if isinstance(line, NightBegan):
            began = line
        elif isinstance(line, EntryBegun):
            attempts[line.number] = attempts.get(line.number, 0) + 1
        elif isinstance(line, EntryStopped):
            attempts[line.number] = attempts.get(line.number, 1) - 1
        elif isinstance(line, EntryDone):
            outcomes[line.number] = line.outcome
        else:
            ended = line
    return NightProgress(
        began_s=began.at_s,
        attempts=attempts,
        outcomes=outcomes,
        ended=ended is not None,
        study_s=ended.study_s if ended else 0.0,
        inputs=began.inputs,
        seed=began.seed,
    )


def given_up(attempts: int) -> EntryOutcome | None:
    """Return the outcome of an entry that was interrupted `attempts` times, None if it may be tried
    again.
    """
    if attempts < ATTEMPTS_MAX:
        return None
    message = f"the night was interrupted {attempts} times during this entry; it is not tried again"
    return EntryOutcome(state="given-up", wall_s=0.0, words=message)


def run_line(summary: Summary, latencies_ns: Sequence[int] = ()) -> RunLine:
    """Return the line for the summary of a run or a search (`commands.campaign.search.job`).

    `latencies_ns` are those of its successful operations, in ascending order.
    """
    evidence = summary.evidence
    of_search = [signature_of(group).words for group in summary.causes if group["valid"] is False]
    causes = [*dict.fromkeys([*signatures_of(summary), *of_search])]
    count = len(latencies_ns)
    message = f"{evidence[0]['checker']}: {summary_of(evidence[0])}" if evidence else ""
    if summary.passed is not None:
        message += f"; {summary.passed.seed_count:,} of {summary.seed_count:,} seeds were valid"
    return RunLine(
        world=summary.world,
        workload=summary.workload,
        seed=summary.seed,
        seeds=summary.seed_count,
        valid=summary.valid,
        wall_s=summary.wall_s if summary.is_search else summary.duration_ns / 1e9,
        words=message,
        report=summary.report,
        command=summary.command,
        interrupted=summary.interrupted,
        not_exercised=tuple(summary.not_exercised),
        system=summary.system,
        cause=causes[0] if causes else "",
        causes=tuple(causes),
        runs=summary.runs,
        set_aside=summary.set_aside,
        thin=summary.thin,
        is_too_short=summary.is_too_short,
        tracebacks=summary.facts.get(SURVIVED_TRACEBACKS, {}),
        traceback_runs=summary.traceback_runs,
        crash_states=summary.crash_states,
        operations=count,
        all_operations=_succeeded(summary),
        latency_ms=(
            latencies_ns[(count - 1) // 2] / 1e6,
            latencies_ns[-(-count * 99 // 100) - 1] / 1e6,
        )
        if count
        else None,
    )


def _succeeded(summary: Summary) -> int:
    by_kind = summary.facts.get("operations")
    # A user's checker may have replaced that fact by any value.
    rows = by_kind.values() if isinstance(by_kind, dict) else ()
    return sum(row.get("ok", 0) for row in rows if isinstance(row, dict))


def took_s(step: PlanEntry, wall_s: float, runs: Sequence[RunLine]) -> float:
    """Return the time that an entry took; its last process took `wall_s`. A search includes the
    time before an interruption.
    """
    searched_s = sum(run.wall_s for run in runs) if step.kind == "search" else 0.0
    return max(wall_s, searched_s)


def grade(step: PlanEntry, outcome: EntryOutcome) -> Grade:
    """Return the grade of `step`: it passes if every run has the expected verdict."""
    if outcome.state in ("failed", "given-up"):
        return "error"
    if outcome.state == "skipped":
        return "skipped"
    verdicts = [verdict_word(run.valid) for run in outcome.runs]
    grades: list[Grade] = [
        "passed" if verdict == step.expect else "unknown" if verdict == "unknown" else "failed"
        for verdict in verdicts
    ]
    return worst(grades if outcome.state == "done" else [*grades, "unknown"])


def worst(grades: Sequence[Grade]) -> Grade:
    """Return the worst of `grades`, ``unknown`` if there are none."""
    return min(grades, key=GRADES.index, default="unknown")
