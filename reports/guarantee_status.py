"""For runs that did not all pass, decide for each guarantee whether it held, was broken, or is
undecided, and link each broken one to its evidence. Reports and the terminal show one line for
each. Pure.

A cause that breaks no listed guarantee gets a line of its own, so a failure always has a ✗. It
leaves the others undecided: a node that cannot start may well have lost synced writes.

One finding can break several guarantees. If a power loss has taken an acknowledged write, both the
workload's guarantee and "synced writes survived" get a ✗.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Final, NamedTuple
from urllib.parse import quote

from reprise.harness.checkers.finding import STIMULUS, Finding
from reprise.harness.checkers.invariant_names import name_of
from reprise.harness.checkers.run.node_agreement import AGREED, REPLAYS
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.checkers.traits import Tick, Traits
from reprise.harness.records.run_names import INCLUDED, name_in_store
from reprise.harness.run_result import (
    BrokenGuarantee,
    Guarantee,
    RunResult,
    Summary,
    UndecidedGuarantee,
)
from reprise.reports.failure_words import OF_PROMISES, failure_of
from reprise.reports.guarantees import checkers_of, tick_lines
from reprise.reports.shared_lines import one_line_each, without_needs

_BROKEN_BY: Final = {
    "the total of all accounts stayed the same": ("wrong-total",),
    "the last balances followed from the transfers": ("wrong-balances", "different-balances"),
    "fencing tokens only grew": ("duplicated", "order"),
    "writes with old tokens were refused": ("stale-write",),
}
"""The rules of each guarantee whose checker has several, and gives one verdict for all."""


class GuaranteeBreach(NamedTuple):
    """A violation, the `link` to its evidence, and `where` it was, as in ``with seed 7``."""

    found: Finding
    link: str = ""
    where: str = ""
    is_old: bool = False
    """Whether none of the runs has shown it, so that it casts no doubt on them."""


class GuaranteeStatus(NamedTuple):
    """The `lines` of the guarantees. By the text of each broken line: `links` to its evidence, and
    what went wrong where.
    """

    lines: Sequence[Guarantee] = ()
    links: Mapping[str, str] = {}
    failures: Mapping[str, str] = {}


def violations_in(run: RunResult) -> list[Finding]:
    """Return the findings of the checkers that have failed."""
    return [
        Finding.of({**found, "checker": name})
        for name, checker in checkers_of([run]).items()
        if checker.valid is False
        for found in checker.evidence or [{}]
        if found.get("invariant") != STIMULUS
    ]


def finding_of(cause: Cause, *, is_accepted: bool = False) -> Finding:
    """Return what stands for a cause of which only the signature is known."""
    rule = f"{cause.checker}: {name_of(cause.anomaly)}"
    return Finding(
        checker=cause.checker, invariant=cause.anomaly, meaning=rule, is_accepted=is_accepted
    )


def link_to_run(run: str, included: Collection[str]) -> str:
    """Return the address of the findings of a folder's own run, or of an `included` one."""
    name = name_in_store(run)
    folder = f"{INCLUDED}/{quote(name)}/" if name in included else ""
    return f"{folder}report.html#findings"


def breaches_of_search(shown: RunResult, link: Callable[[str], str]) -> Iterator[GuaranteeBreach]:
    """Yield the breaches of the search that a run stands for. `link` gets the folder of a run, or
    ``""`` if none was kept.
    """
    search = shown.search or Summary()
    for violation in search.violations:
        yield GuaranteeBreach(
            Finding.of(violation), link(violation["run"]), f"with seed {violation['seed']}"
        )


def standing_of(runs: Sequence[RunResult], breaches: Sequence[GuaranteeBreach]) -> GuaranteeStatus:
    """Return the lines of `runs`. Without a breach, a run that is unknown decides nothing."""
    has_failed = breaches or any(run.valid is False for run in runs)
    judged = [run for run in runs if has_failed and run.valid in (True, False)]
    checkers = checkers_of(judged or runs)
    traits = {name: stored_traits(name, checker) for name, checker in checkers.items()}
    ticks = tick_lines(judged or runs, checkers)
    # The checkers that cannot vouch for their other lines.
    doubted = {
        name
        for run in judged
        for name, checker in run.checkers.items()
        if checker.valid == "unknown"
    }
    if not judged and any(run.valid is not True for run in runs):
        doubted.update(traits)
    broken: dict[tuple[str, str], list[GuaranteeBreach]] = {}
    for breach in breaches:
        found, own = breach.found, traits.get(breach.found.checker, Traits())
        hit = [
            (words := without_needs(line.words), failure_of(words, name))
            for name, tick, line in ticks
            if _breaks(found, name, tick, traits[name])
        ]
        doubts = {found.checker} if own.is_main or (found.is_accepted and not hit) else set()
        if not (hit or found.is_accepted or found.is_consequence):
            doubts.update(traits)
            hit = [_own_line(found, own)]
        if own.promise == "data":
            doubts |= {name for name in traits if traits[name].rests_on_data}
        doubted |= set() if breach.is_old else doubts
        for key in dict.fromkeys(hit):
            broken.setdefault(key, []).append(breach)
    links, failures, decided = {}, {}, []
    owners = {(name, without_needs(line.words)) for name, _, line in ticks}
    for name, _, line in ticks:
        only_counts = traits[name].promise == "none" and not traits[name].rests_on_data
        is_open = line.evidence and name in doubted and not (only_counts and judged)
        decided.append((name, UndecidedGuarantee(line.words, "not decided") if is_open else line))
    lines = {without_needs(line.words): line for line in one_line_each(decided)}
    for (statement, failure), found_in in broken.items():
        # A write that was really lost shows more than the rule which would have kept it.
        best = next(
            (breach for breach in found_in if (breach.found.checker, statement) in owners),
            found_in[0],
        )
        where = f" ({best.where})" if best.where else ""
        lines[statement] = BrokenGuarantee(statement, f"broken: {failure}" if failure else "broken")
        links[statement] = best.link
        failures[statement] = (failure or f"broken rule: {statement}") + where
    return GuaranteeStatus([*lines.values()], links, failures)


def _own_line(found: Finding, traits: Traits) -> tuple[str, str]:
    """Return the rule of a finding that breaks no listed guarantee, and what went wrong."""
    if found.meaning:
        return found.meaning, ""
    plain = (f"the rules of {found.checker} must hold", failure_of("", found.checker))
    return OF_PROMISES.get(traits.promise, plain)


def _breaks(found: Finding, checker: str, tick: Tick, traits: Traits) -> bool:
    """Return whether a finding is about this tick of a `checker`."""
    words = without_needs(tick.words)
    # A replica that a replay has changed no longer agrees.
    if words == found.guarantee or (words, found.guarantee) == (AGREED, REPLAYS):
        return True
    if checker != found.checker:
        return False
    if words in _BROKEN_BY:
        return found.invariant in _BROKEN_BY[words]
    return tick.invariant == found.invariant if tick.invariant else len(traits.ticks) == 1
