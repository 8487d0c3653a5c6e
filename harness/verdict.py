"""Combine the verdicts of all checkers into the verdict of a run, and into ``results.json``.

`judge` runs the checkers (one that raises an exception gives ``unknown``), merges their facts and
takes the worst verdict. A pass must be earned: where a required *stimulus* did not happen, or the
harness itself failed, a valid run becomes ``unknown``. An invalid run stays invalid, unless all its
causes are accepted.

Each fact belongs to one checker, because no rule (sum, maximum, last value) would merge every fact
correctly. A user's fact whose name is taken gets a number. A stimulus names a fact and its
smallest value; a fact that is a table (``crash_points_hit``) counts as its sum, and
``crash_points_hit/reg.after_set`` selects one entry.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import msgspec

from reprise.cluster.trace import Event
from reprise.harness.checkers.acceptance import (
    MASKED,
    MASKED_TRAITS,
    NOTHING_ACCEPTED,
    Acceptance,
    Sighting,
    is_excused,
    masking,
    was_read_back,
)
from reprise.harness.checkers.checker import Checker, Run, Valid, Verdict, check_safely, merge_valid
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.composition import (
    HARNESS,
    OWN,
    STIMULI,
    Added,
    compose_checkers,
    free_name,
    is_user_defined,
)
from reprise.harness.checkers.consequences import mark_consequences
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import finding_kinds, signed_causes
from reprise.harness.checkers.run.circumstances import with_earlier_losses
from reprise.harness.checkers.run.disk_differences import differences_in, doubted
from reprise.harness.checkers.run.first_answers import FirstAnswers
from reprise.harness.checkers.run.message_crashes import with_message_crashes
from reprise.harness.checkers.run.repeated_errors import with_repeated_error
from reprise.harness.checkers.signature import cause_in
from reprise.harness.checkers.stored_traits import as_stored
from reprise.harness.checkers.traits import DEFAULT_TRAITS, PROMISES, PromiseKind, Traits, traits_of
from reprise.harness.errors import HarnessError
from reprise.harness.run_result import RunResult

__all__ = [
    "HARNESS",
    "OWN",
    "STIMULI",
    "FactCollision",
    "RunJudgement",
    "Stimulus",
    "judge",
    "results",
    "safety_checkers",
]


Explain = Callable[[Mapping[str, Verdict], Mapping[str, Traits], Sequence[Event]], None]
"""Adds to the findings of a failed run what only its kind of program can tell from the trace."""
Annotate = Callable[[Verdict, Traits], Verdict]
"""Adds to the findings of a checker before they are signed."""


class FactCollision(HarnessError):
    """Two checkers have the same name or report the same fact; one of them must be renamed."""


class Stimulus(msgspec.Struct, frozen=True, kw_only=True):
    """A fact that the run needed, its smallest value, and the value seen."""

    fact: str
    needed: int
    seen: int

    @property
    def met(self) -> bool:
        """Whether the fact reached the needed value."""
        return self.seen >= self.needed


class RunJudgement(msgspec.Struct, frozen=True, kw_only=True):
    """The verdict of a run; `verdicts` are by checker, in the order in which the checkers were
    given. `user_defined` names those from files or packages of users.
    """

    valid: Valid
    verdicts: dict[str, Verdict]
    facts: dict[str, Any]
    stimuli: tuple[Stimulus, ...]
    user_defined: frozenset[str] = frozenset()
    traits: dict[str, Traits] = {}
    sightings: list[Sighting] = []
    is_read_back: bool = True


def judge(
    checkers: Sequence[Checker],
    run: Run,
    *,
    stimuli: Mapping[str, int],
    harness_facts: Mapping[str, Any],
    harness_error: str = "",
    acceptance: Acceptance = NOTHING_ACCEPTED,
    explain: Explain | None = None,
    annotate: Annotate | None = None,
) -> RunJudgement:
    """Check `run` and return its judgement. Raises FactCollision, unless the `checkers` come from
    `harness.checkers.composition.compose_checkers`.

    `harness_facts` and `harness_error` (the first error) come from the journal.
    """
    verdicts: dict[str, Verdict] = {HARNESS: _harness_verdict(harness_facts, harness_error)}
    differences = differences_in(run.final_state)
    for checker in checkers:
        if checker.name in verdicts or checker.name in OWN:
            raise FactCollision(f"two checkers are called {checker.name!r}")
        verdict = with_earlier_losses(check_safely(checker, run), run.trace)
        verdict = with_repeated_error(verdict, traits_of(checker), run.trace)
        verdict = doubted(checker.name, verdict, differences)
        verdict = annotate(verdict, traits_of(checker)) if annotate else verdict
        verdicts[checker.name] = with_message_crashes(verdict, run.history)
    if run.options.get("groups", 1) > 1:
        _name_groups(verdicts.values())
    traits = {checker.name: traits_of(checker) for checker in checkers}
    _doubt_recovery(verdicts, traits)
    _mark_consequences(verdicts, traits, run)
    _keep_facts_apart(
        verdicts, [checker.name for checker in checkers if isinstance(checker, Added)]
    )
    facts = _merged_facts(verdicts)
    seen = tuple(
        [
            Stimulus(fact=fact, needed=needed, seen=_count(facts, fact))
            for fact, needed in sorted(stimuli.items())
        ]
    )
    verdicts[STIMULI] = _stimuli_verdict(seen)
    sightings = acceptance.mark(verdicts, traits, run)
    is_read_back = not sightings or was_read_back(verdicts, traits, run)
    if explain and sightings:
        explain(verdicts, traits, run.trace)
        sightings = _without_consequences(sightings, verdicts, traits)
    is_accepted = any(sighting.is_accepted for sighting in sightings)
    valid = _merged_checkers(verdicts, excusing=is_accepted)
    masked = masking(verdicts, run, is_read_back=is_read_back) if is_accepted else None
    if masked is not None and valid is not False:
        valid = "unknown"
        verdicts[MASKED] = masked
        traits[MASKED] = MASKED_TRAITS
    user_defined = frozenset(checker.name for checker in checkers if is_user_defined(checker))
    return RunJudgement(
        valid=valid,
        verdicts=verdicts,
        facts=facts,
        stimuli=seen,
        user_defined=user_defined,
        traits=traits,
        sightings=sightings,
        is_read_back=is_read_back,
    )


def _without_consequences(
    sightings: Sequence[Sighting], verdicts: Mapping[str, Verdict], traits: Mapping[str, Traits]
) -> list[Sighting]:
    """Return the sightings of the findings that are still causes."""
    left = {
        (cause_in(signed).signature, signed.is_accepted)
        for name, verdict in verdicts.items()
        if verdict.valid is False
        for _, signed in signed_causes(name, verdict.evidence, traits[name])
    }
    return [seen for seen in sightings if (seen.signature, seen.is_accepted) in left]


def safety_checkers(checkers: Iterable[Checker]) -> list[Checker]:
    """Return the checkers that need no end of the run."""
    return [checker for checker in checkers if traits_of(checker).judges_part]


def fails_so_far(checkers: Sequence[Checker], run: Run, acceptance: Acceptance) -> bool:
    """Return whether the beginning of a run has a cause that is not accepted."""
    if not acceptance.entries and not acceptance.dependencies:
        return any(check_safely(checker, run).valid is False for checker in checkers)
    composed = compose_checkers(checkers)
    return judge(composed, run, stimuli={}, harness_facts={}, acceptance=acceptance).valid is False


def _keep_facts_apart(verdicts: dict[str, Verdict], added: Sequence[str]) -> None:
    """Number each fact of the `added` checkers whose name another checker has used."""
    taken = {
        fact for name, verdict in verdicts.items() if name not in added for fact in verdict.facts
    }
    for name in added:
        facts = {}
        for fact, value in verdicts[name].facts.items():
            free = free_name(fact, taken)
            taken.add(free)
            facts[free] = value
        verdicts[name] = msgspec.structs.replace(verdicts[name], facts=facts)


def _doubt_recovery(verdicts: dict[str, Verdict], traits: Mapping[str, Traits]) -> None:
    """A system that has never worked had no fault, and so nothing to recover from. What other
    checkers miss in its run only follows from that.
    """
    if FirstAnswers.name not in verdicts or verdicts[FirstAnswers.name].valid is True:
        return
    for name, own in traits.items():
        verdict = verdicts[name]
        is_of_recovery = verdict.valid is False and own.promise in ("progress", "recovery")
        if is_of_recovery or (verdict.valid == "unknown" and not own.explains_unknown):
            kept = [finding for finding in verdict.evidence if finding.get("blocks_pass")]
            evidence = [] if is_of_recovery else kept
            verdicts[name] = Verdict(valid="unknown", facts=verdict.facts, evidence=evidence)


def _mark_consequences(
    verdicts: dict[str, Verdict], traits: Mapping[str, Traits], run: Run
) -> None:
    by_promise: dict[PromiseKind, list[Finding]] = {promise: [] for promise in PROMISES}
    for name, verdict in verdicts.items():
        if verdict.valid is False:
            findings = [Finding.of(found) for found in verdict.evidence]
            verdicts[name] = msgspec.structs.replace(verdict, evidence=findings)
            by_promise[traits[name].promise] += findings
    mark_consequences(by_promise, run.trace)


def _name_groups(verdicts: Iterable[Verdict]) -> None:
    """Let each finding about a replica begin with its Raft group, where nodes have several."""
    for verdict in verdicts:
        for found in verdict.evidence:
            if "group" in found:
                found["what"] = f"group {found['group']}: {found['what']}"


def results(judgement: RunJudgement, **about_the_run: Any) -> RunResult:
    """Return the content of ``results.json``.

    `about_the_run` are further fields of `RunResult`: at least workload, world, seed and
    fingerprint. Evidence is listed with its checker, and again in one list for readers who want the
    findings only: the first of each kind, with the number of others ``alike``, then these.
    """
    checkers = {
        name: CheckerResult(
            valid=verdict.valid,
            facts=verdict.facts,
            evidence=verdict.evidence,
            user_defined=name in judgement.user_defined,
            traits=_stored(judgement.traits.get(name, DEFAULT_TRAITS)),
        )
        for name, verdict in judgement.verdicts.items()
    }
    return RunResult(
        valid=judgement.valid,
        facts=judgement.facts,
        stimuli=[
            {**msgspec.structs.asdict(stimulus), "met": stimulus.met}
            for stimulus in judgement.stimuli
        ],
        checkers=checkers,
        evidence=_in_order(checkers),
        sightings=[*judgement.sightings],
        is_read_back=judgement.is_read_back or not judgement.sightings,
        **about_the_run,
    )


def _stored(traits: Traits) -> dict[str, Any]:
    return {} if traits is DEFAULT_TRAITS else as_stored(traits)


def _in_order(checkers: Mapping[str, CheckerResult]) -> list[dict[str, Any]]:
    """Return the findings of all checkers, the first of each kind before the others."""
    kinds = finding_kinds(checkers)
    first = [
        {**kind.first, "alike": len(kind.others)} if kind.others else kind.first for kind in kinds
    ]
    return _merged_findings([*first, *(found for kind in kinds for found in kind.others)])


def _merged_findings(evidence: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    """Merge findings that have one signature and are about one entry; ``times`` counts them."""
    found: dict[tuple[Any, ...], dict[str, Any]] = {}
    for finding in evidence:
        if "index" not in finding:
            found[len(found), "alone"] = finding
            continue
        same = (cause_in(finding).signature, *map(finding.get, ("node", "group", "index")))
        first = found.setdefault(same, {**finding, "times": 0})
        first["times"] += 1
    return list(found.values())


def _merged_checkers(verdicts: Mapping[str, Verdict], *, excusing: bool) -> Valid:
    of_checkers = [
        True if excusing and is_excused(verdict) else verdict.valid
        for name, verdict in verdicts.items()
        if name not in OWN
    ]
    return merge_valid([merge_valid(of_checkers), *[verdicts[name].valid for name in OWN]])


def _harness_verdict(facts: Mapping[str, Any], first: str) -> Verdict:
    errors = facts.get("harness_errors", 0)
    if not errors:
        return Verdict(valid=True, facts=dict(facts))
    what = f"{errors} errors in the harness or the workload itself; the first: {first}"
    return Verdict(
        valid="unknown", facts=dict(facts), evidence=[{"checker": HARNESS, "what": what}]
    )


def _stimuli_verdict(stimuli: Sequence[Stimulus]) -> Verdict:
    missing = [
        {
            "checker": STIMULI,
            "what": f"too little happened for a pass: {stimulus.fact} is {stimulus.seen}, and "
            f"must be at least {stimulus.needed}",
            "stimulus": stimulus.fact,
            "needed": stimulus.needed,
            "seen": stimulus.seen,
        }
        for stimulus in stimuli
        if not stimulus.met
    ]
    return Verdict(valid="unknown" if missing else True, evidence=missing)


def _merged_facts(verdicts: Mapping[str, Verdict]) -> dict[str, Any]:
    facts: dict[str, Any] = {}
    owners: dict[str, str] = {}
    for name, verdict in verdicts.items():
        for fact, value in verdict.facts.items():
            if fact in owners:
                raise FactCollision(
                    f"the fact {fact!r} is reported by {owners[fact]!r} and by {name!r}"
                )
            owners[fact] = name
            facts[fact] = value
    return facts


def _count(facts: Mapping[str, Any], fact: str) -> int:
    """Return the value of a stimulus in `facts`, 0 if no checker reported it."""
    found: Any = facts
    for name in fact.split("/"):
        found = found.get(name, 0) if isinstance(found, Mapping) else 0
    return _total(found)


def _total(value: Any) -> int:
    if isinstance(value, Mapping):
        return sum([_total(entry) for entry in value.values()])
    return int(value) if isinstance(value, int | float) else 0
