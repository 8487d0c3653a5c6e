"""What the terminal and the page say alike about a job: its guarantees, and its rollbacks.

A failed job keeps the line of each guarantee. One that any part has broken has no tick, however
often it has held in the others.
"""

from collections.abc import Sequence
from pathlib import Path

from harness.checkers.finding import STIMULUS, Finding
from harness.checkers.stored_traits import stored_traits
from harness.checkers.traits import Tick, Traits
from harness.run_result import BrokenGuarantee, Guarantee, RunResult, Summary, UndecidedGuarantee
from harness.store import open_run
from reports.guarantees import checkers_of, guarantees, tick_lines
from reports.wording import counted


def job_guarantees(summaries: Sequence[Summary], places: Sequence[str]) -> list[Guarantee]:
    """Return the lines of a job. `places` say what ran in each part.

    A cause that breaks no listed guarantee gets a line of its own, so a failure always has a ✗.
    It leaves the others undecided: a node that cannot start may well have lost synced writes.
    """
    if all(summary.valid is not False for summary in summaries):
        return guarantees(summaries)
    judged = [summary for summary in summaries if summary.valid in (True, False)]
    traits = {name: stored_traits(name, checker) for name, checker in checkers_of(judged).items()}
    ticks = tick_lines(judged, checkers_of(judged))
    broken: dict[str, list[str]] = {}
    """The words of a line -> the places at which it broke."""
    doubted: set[str] = set()
    """The checkers that cannot vouch for their other lines."""
    for summary, place in zip(summaries, places, strict=False):
        for found in _violations(summary):
            own = traits.get(found.checker, Traits())
            hit = [
                line.words
                for checker, tick, line in ticks
                if tick.words == found.guarantee
                or (checker == found.checker and _breaks(found, tick, own))
            ]
            if not hit and found.is_accepted:
                doubted.add(found.checker)
            elif not hit and not found.is_consequence:
                doubted.update(traits)
                hit = [found.meaning or f"{found.checker} found no violation"]
            if own.promise == "data":
                doubted |= {name for name in traits if traits[name].rests_on_data}
            for words in hit:
                broken.setdefault(words, []).append(place)
    doubted |= {
        name for run in judged for name in run.checkers if run.checkers[name].valid == "unknown"
    }
    lines = {
        line.words: UndecidedGuarantee(line.words, "not decided")
        if line.evidence and checker in doubted and traits[checker].promise != "none"
        else line
        for checker, _, line in ticks
    }
    for words, where in broken.items():
        lines[words] = BrokenGuarantee(words, f"broken with {' and '.join(dict.fromkeys(where))}")
    return [*lines.values()]


def _violations(summary: Summary) -> list[Finding]:
    """Return the findings of a part, with those of the other runs that its search has kept."""
    others = {group["run"] for group in (*summary.causes, *summary.accepted)} - {"", summary.run}
    runs: list[RunResult] = [
        summary,
        *(open_run(Path(run)).read_results() for run in sorted(others)),
    ]
    return [
        Finding.of({**found, "checker": name})
        for run in runs
        for name, checker in checkers_of([run]).items()
        if checker.valid is False
        for found in checker.evidence or [{}]
        if found.get("invariant") != STIMULUS
    ]


def _breaks(found: Finding, tick: Tick, traits: Traits) -> bool:
    """Return whether a finding is about this one of its checker's ticks."""
    if tick.invariant:
        return tick.invariant == found.invariant
    return len(traits.ticks) == 1


def rollbacks_phrase(runs: Sequence[RunResult]) -> str:
    """Return which kinds of rollback real nodes got, beside the number of simulated kinds.

    A rollback ends its run, so real nodes get only one kind. Without one this is ``""``.
    """
    real = [
        kind
        for run in runs
        if run.world != "sim" and run.facts.get("rollbacks_committed")
        for kind in run.facts.get("rollbacks_by_kind") or [run.plan.get("rollback", "listed")]
    ]
    if not real:
        return ""
    simulated = {
        kind
        for run in runs
        if run.world == "sim"
        for kind in run.facts.get("rollbacks_by_kind", ())
    }
    phrase = f"{' and '.join(dict.fromkeys(real))} on real nodes"
    if simulated and all(run.valid is True for run in runs):
        phrase += f", and {counted(len(simulated), 'kind')} in simulation"
    return f"{phrase}; to choose: -o rollback=KIND"
