"""A checker that only counts: what the episodes of a run achieved, and which planned faults fired.

An episode is a script of faults and waits, and its completion in the history says what happened. A
*planned fault* is an episode that a search wants to have tried. It counts as tried only if the run
shows its `ExpectedEffect`, such as a crash at the intended file operation. The search reads these
counts to decide what is left to do.
"""

import shlex
from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, get_args

from reprise.cluster.trace import Reported
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.run import episode_facts as names
from reprise.harness.checkers.run.episode_facts import COUNTS, INSTALLS, PLANNED_FAULT, SITES_SEEN
from reprise.harness.checkers.run.fired_faults import fired_faults
from reprise.harness.checkers.run.missed_faults import BegunFault, begun_faults, has_each_step_fired
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import NEMESIS
from reprise.harness.planned_fault_names import (
    IDLE,
    ChildSite,
    fault_and_site,
    is_in_install,
    target_and_fault,
)

FiredName = Literal[
    "kill",
    "power",
    "clean-stop",
    "kill-process",
    "pause",
    "cut",
    "degrade",
    "hold-connection",
    "slice-messages",
    "clock-set",
    "remove",
    "new-identity",
    "disk-old",
    "disk-empty",
    "disk-slow",
    "disk-full",
    "disk-eio",
]
"""Names in the record of `harness.checkers.run.fired_faults`."""
EvidenceTest = Callable[[Mapping[str, Any]], bool]
"""Looks at the completion of an episode."""
RoundsTest = Callable[[Mapping[str, Any], Sequence[Reported]], bool]
"""Looks at the completion of an episode, and at the Raft events that were printed during it."""


def steps_with(verb: str, done: Mapping[str, Any]) -> int:
    """Return how many steps of an episode have this verb."""
    return sum(step.partition(" ")[0] == verb for step in done.get("steps", ()))


def each_round_struck(done: Mapping[str, Any], _events: Sequence[Reported]) -> bool:
    """An episode that has waited for several crashes or errors of a disk has had them all."""
    crashes, errors = steps_with("await-crash", done), steps_with("await-error", done)
    counts = Counter(done["counts"])
    has_all = counts["crash points"] >= crashes and counts["disk errors"] >= errors
    return crashes + errors <= 1 or has_all


@dataclass(frozen=True)
class ExpectedEffect:
    """What shows that a planned fault has fired: this `fault` is among those that took effect
    during its episode, and the completion of the episode passes the test `evidence`.
    """

    fault: FiredName | None = None
    evidence: EvidenceTest | None = None
    may_find_nothing: bool = False
    """Whether an episode without its evidence had no target, so that another would not help."""
    needs_each_step: bool = False
    """Whether it is a sequence of faults, of which none may be missing."""
    in_full: RoundsTest = each_round_struck
    """Otherwise it has fired only in part."""

    def __post_init__(self) -> None:
        if self.fault not in get_args(FiredName) and (self.fault or not self.evidence):
            raise ValueError(
                f"an effect needs evidence, or one of {get_args(FiredName)}: {self.fault!r}"
            )


def counted(name: str) -> EvidenceTest:
    """Return a test for whether an episode has counted this. Raises ValueError for an unknown
    count.
    """
    if name not in COUNTS:
        raise ValueError(f"episodes do not count {name!r}, only {COUNTS}")
    return lambda done: name in done["counts"]


def installed(least_bytes: int = 0) -> EvidenceTest:
    """Return a test for whether a node has installed a snapshot of this size."""
    return lambda done: any(install["bytes"] >= least_bytes for install in done.get(INSTALLS, ()))


def crashed_at_its_site(done: Mapping[str, Any]) -> bool:
    """Other crashes of the episode only lead up to the one that was armed."""
    return bool(done.get("struck"))


def maintenance_worked(done: Mapping[str, Any]) -> bool:
    """The episode has asked for operations, and each has succeeded at some node."""
    asked = [tokens[2] for tokens in map(shlex.split, done["steps"]) if tokens[0] == "maintain"]
    return bool(asked) and all(done["counts"].get(f"maintenance {name}") for name in asked)


def ran_to_its_end(done: Mapping[str, Any]) -> bool:
    """The evidence of an episode that has only load."""
    return not done.get("is_cut_short")


class EpisodeFacts:
    """Sums the ``counts`` in the completions of episodes. Always valid."""

    name = "episodes"
    traits = Traits(promise="none", judges_part=True)

    def __init__(self, effect_of: Callable[[str], ExpectedEffect | None]) -> None:
        """`effect_of` gets the name of a planned fault."""
        self._effect_of = effect_of

    def check(self, run: Run) -> Verdict:
        """See `Checker`; the fact ``episodes`` is a table of what happened how often. The other
        facts are named in `harness.checkers.run.episode_facts`.
        """
        counts: Counter[str] = Counter()
        steps: defaultdict[str, dict[str, Any]] = defaultdict(dict)
        began_ns = last_began_ns = 0
        for operation in run.history:
            if operation.process != NEMESIS:
                continue
            if "counts" in (operation.value or ()):
                counts.update({"episodes": 1, **operation.value["counts"]})
                for name in operation.value.keys() & {names.UNTIL_CRASH, names.IN_PLACE_OF_CRASH}:
                    steps[name] |= operation.value[name]
                last_began_ns = began_ns
            began_ns = operation.time_ns
        facts = {"episodes": dict(sorted(counts.items())), names.LAST_EPISODE: last_began_ns}
        facts |= sorted(steps.items())
        return Verdict(valid=True, facts=facts | _of_planned_faults(run, self._effect_of))


def _of_planned_faults(
    run: Run, effect_of: Callable[[str], ExpectedEffect | None]
) -> dict[str, Any]:
    facts: defaultdict[str, dict[str, Any]] = defaultdict(dict)
    if not any(
        operation.process == NEMESIS and PLANNED_FAULT in (operation.value or ())
        for operation in run.history
    ):
        return facts
    for begun in begun_faults(run.history, fired_faults(run)):
        value = (begun.completion and begun.completion.value) or {}
        for target, sites in value.get(SITES_SEEN, {}).items():
            facts[SITES_SEEN].setdefault(target, Counter()).update(sites)
        if PLANNED_FAULT not in value or "counts" not in value:
            continue
        if value.get("messages"):
            tried = facts[names.MESSAGES_TRIED].setdefault(value[PLANNED_FAULT], {})
            tried.update(dict.fromkeys(value["messages"], 1))
        for fact in _facts_of_planned_fault(value, effect_of(value[PLANNED_FAULT]), begun, run):
            facts[fact][value[PLANNED_FAULT]] = 1
    for target, sites in facts.get(SITES_SEEN, {}).items():
        facts[SITES_SEEN][target] = dict(sites)
    return facts


def _events_during(begun: BegunFault, run: Run) -> list[Reported]:
    began_ns, ended_ns = begun.invocation.time_ns, (begun.completion or begun.invocation).time_ns
    return [event for event in run.raft_events if began_ns <= event.at_ns <= ended_ns]


def _facts_of_planned_fault(
    done: Mapping[str, Any], effect: ExpectedEffect | None, begun: BegunFault, run: Run
) -> list[str]:
    """Return the facts that count a planned fault, which has `begun` in `run`."""
    if effect is None:  # no fault of the list has this name
        return []
    fired = begun.fired
    site = fault_and_site(target_and_fault(done[PLANNED_FAULT])[1])[1]
    has_evidence = effect.evidence is None or effect.evidence(done)
    is_at_site = not is_in_install(site) or installed()(done)
    has_fault = effect.fault is None or any(fault.fault == effect.fault for fault in fired)
    is_whole = not effect.needs_each_step or has_each_step_fired(done, fired)
    has_fired = has_evidence and is_at_site and has_fault and is_whole
    facts = [names.PLANNED_BEGUN, *[names.PLANNED_FIRED] * has_fired]
    if done.get("is_cut_short") or done.get("messages_left"):
        return facts
    if has_fired:
        is_in_part = not effect.in_full(done, _events_during(begun, run))
        return [*facts, names.PLANNED_DONE, *[names.PLANNED_IN_PART] * is_in_part]
    void = [*facts, names.PLANNED_DONE, names.PLANNED_WITHOUT_TARGET]
    if done.get("messages"):  # its last kinds did not recur, and no kind gets a second turn
        return [*void, names.PLANNED_MISSED]
    # A crash site was seen, so it is there. Only a child may live for no longer than its job.
    may_be_void = not site or (isinstance(site, ChildSite) and site.moment == IDLE)
    is_void = (effect.may_find_nothing and not has_evidence) or not done["nodes"]
    return void if may_be_void and is_void else [*facts, names.PLANNED_MISSED]
