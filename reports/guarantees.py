"""What passing runs have proved: one line for each guarantee, with its evidence, such as the number
of operations that were checked. Such a line is a *tick*.

The console, the page of a run and the page of a night show these lines. Each checker words its own,
as the ticks of its `harness.checkers.traits.Traits`.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.run.answer_counts import unanswered_kinds, used_up_kinds
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.checkers.traits import Tick
from reprise.harness.records.cause_groups import signature_of
from reprise.harness.run_result import (
    Guarantee,
    RunResult,
    Summary,
    UndecidedGuarantee,
)
from reprise.reports.fault_counts import crashes_phrase
from reprise.reports.shared_lines import SHARED, one_line_each, without_needs
from reprise.reports.wording import counted, fact_amount, fact_name

_USER_FACTS: Final = 3
_FACT: Final = re.compile(r"\{(\w+)(?::([^{}]*))?\}")


def guarantees(results: Iterable[RunResult], causes: Sequence[Cause] = ()) -> list[Guarantee]:
    """Return what the valid ones among runs or searches proved together; nothing if one
    is invalid. A rule that an accepted cause has broken is left out, and so is that of any of
    `causes`: the signatures of bugs that these runs may have missed.
    """
    runs = list(results)
    if any(run.valid is False for run in runs):
        return []
    broken = [*causes, *(cause for run in runs for cause in _violated(run))]
    runs = [run for run in runs if run.valid is True]
    checkers = checkers_of(runs)
    traits = {name: stored_traits(name, checker) for name, checker in checkers.items()}
    broken_rules = {(cause.checker, cause.anomaly) for cause in broken}
    ticked = {
        (name, tick.invariant) for name in traits for tick in traits[name].ticks if tick.invariant
    }
    taken_away = {words for run in runs for words in _named_as_broken(run)}
    for name, _ in broken_rules - ticked:  # this may concern any tick of its checker
        if checkers.pop(name, None):
            taken_away.update(tick.words for tick in traits[name].ticks if tick.words in SHARED)
    if any(traits[name].promise == "data" for name, _ in broken_rules if name in traits):
        checkers = {
            name: checker for name, checker in checkers.items() if not traits[name].rests_on_data
        }
    totals = _totals(runs)
    found = one_line_each(
        [
            (name, line)
            for name, tick, line in tick_lines(runs, checkers)
            if (name, tick.invariant) not in broken_rules
            and without_needs(line.words) not in taken_away
        ]
    )
    for name, checker in checkers.items():
        if checker.user_defined and not traits[name].ticks:
            numbers = [fact for fact, value in checker.facts.items() if type(value) is int]
            shown = ", ".join(
                f"{fact_amount(fact, totals[fact])} {fact_name(fact)}"
                for fact in numbers[:_USER_FACTS]
            )
            found.append(Guarantee(f"{name} found no violation", shown or "no numbers reported"))
    for used_up in used_up_kinds(run.facts for run in runs):
        why = f"it was refused for good before them: {used_up.reason}"
        found.append(Guarantee(f"{used_up.workload}: {used_up.kind} after the faults ({why})", ""))
    missing = unanswered_kinds(run.facts for run in runs)
    return found + [
        Guarantee(f"{unanswered.workload}: the operation {unanswered.kind}", "")
        for unanswered in missing
    ]


def checkers_of(runs: Sequence[RunResult]) -> dict[str, CheckerResult]:
    """Return the checkers of `runs` by name."""
    return {name: checker for run in runs for name, checker in run.checkers.items()}


def tick_lines(
    runs: Sequence[RunResult], checkers: Mapping[str, CheckerResult]
) -> list[tuple[str, Tick, Guarantee]]:
    """Return the checker's name, the tick and its line for all that `checkers` have promised.

    The lines have the sums of `runs`, whatever their verdicts.
    """
    traits = {name: stored_traits(name, checker) for name, checker in checkers.items()}
    names = sorted(checkers, key=lambda name: not traits[name].is_main)
    totals = _totals(runs)
    # The crashes are named once, in the last line that is about them. The line of the reference
    # cluster says itself which writes came before a crash.
    crashes = "" if "acked_before_crash" in totals else crashes_phrase(runs)
    of_crashes = [name for name in names if traits[name].is_about_crashes][-1:]
    tables = {
        fact: value
        for run in runs
        for fact, value in run.facts.items()
        if isinstance(value, Mapping) and value
    }
    lines = []
    for name in names:
        own_facts = checkers[name].facts
        for tick in traits[name].ticks:
            facts = {fact for fact, _ in _FACT.findall(tick.evidence)}
            if not tick.is_optional or facts <= {*totals, *own_facts}:
                through = crashes if name in of_crashes else ""
                lines.append((name, tick, _line(tick, totals, {**own_facts, **tables}, through)))
    return lines


def _line(tick: Tick, totals: Counter[str], facts: Mapping[str, Any], crashes: str) -> Guarantee:
    def has_happened(text: str) -> bool:
        return all(totals[fact] > 0 for fact, _ in _FACT.findall(text)[:1])

    statement = _filled(tick.words, totals, facts)
    if doubts := [_filled(doubt, totals, facts) for doubt in tick.doubts if has_happened(doubt)]:
        return UndecidedGuarantee(statement, "; ".join(doubts))
    if not has_happened(tick.evidence):
        needs = ", and ".join(what for fact, what in tick.needs if totals[fact])
        return Guarantee(f"{statement} (needs {needs})" if needs else statement, "")
    evidence = _filled(tick.evidence, totals, facts)
    evidence += f", through {crashes}" if crashes else ""
    if any(totals[fact] for fact, _ in _FACT.findall(tick.caveat)):
        evidence += f"; {_filled(tick.caveat, totals, facts)}"
    return Guarantee(statement, evidence)


def _violated(run: RunResult) -> Iterator[Cause]:
    """Yield the causes that a run or search has met without failing."""
    yield from map(signature_of, run.accepted)
    for name, checker in run.checkers.items():
        if checker.valid is False:
            rules = {found.get("invariant", "") for found in checker.evidence}
            yield from (Cause(name, rule) for rule in rules or {""})


def _named_as_broken(run: RunResult) -> Iterator[str]:
    """Yield the guarantees that accepted findings name, which may be those of other checkers."""
    for checker in run.checkers.values():
        yield from (found.get("guarantee", "") for found in checker.evidence)
    if isinstance(run, Summary):
        yield from (violation.get("guarantee", "") for violation in run.violations)


def _filled(text: str, totals: Counter[str], facts: Mapping[str, Any]) -> str:
    """Return the text of a tick with its numbers, and with the names in a fact that is a list."""

    def value(placeholder: re.Match[str]) -> str:
        fact, noun = placeholder.groups()
        if noun == "*":
            return str(next(iter(facts.get(fact, ())), ""))
        if isinstance(facts.get(fact), list | tuple):
            return " and ".join(map(str, facts[fact]))
        return counted(totals[fact], *noun.split("/")) if noun else f"{totals[fact]:,}"

    return _FACT.sub(value, text)


def of_all_seeds(results: RunResult) -> RunResult:
    """Return the results of a run with the facts of its search, if it stands for a valid one."""
    search = results.search
    if search and search.valid is True:
        return results.replace(facts=search.facts, accepted=search.accepted)
    return results


def guarantee_table(found: Sequence[Guarantee]) -> list[str]:
    """Return guarantees as lines of text, with their evidence in a column."""
    width = max((len(without_needs(statement)) for statement, _ in found), default=0)
    return [
        f"{line.mark} {line.words:<{width}}   {line.evidence or 'not exercised'}" for line in found
    ]


def _totals(runs: Sequence[RunResult]) -> Counter[str]:
    """Return the sum of each fact; a table counts as its sum."""
    totals: Counter[str] = Counter()
    for name, value in (fact for run in runs for fact in run.facts.items()):
        for amount in value.values() if isinstance(value, Mapping) else [value]:
            if type(amount) is int:
                totals[name] += amount
    return totals
