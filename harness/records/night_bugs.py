"""Join the causes that nightly runs track into *bugs*, and part them again. Pure.

One mistake shows as many causes, in many entries of a plan. These are its *symptoms*. They are
joined only by evidence:

* the revert of the same hunks cures them;
* one run shows both, and passes without the hunks of the known one; or
* they came in the same night, and one run shows both. A bisection may refute that.

One symptom *leads* its bug. Only that one is shrunk and measured, and its clean runs prove the fix
of all. A symptom that outlives the fix becomes a bug of its own. So does one that stays when its
guilty hunks are gone.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from reprise.harness.checkers.traits import PROMISES
from reprise.harness.records.bug_names import name_for, title_of
from reprise.harness.records.night_blame import TracedCause, Tracing
from reprise.harness.records.night_causes import (
    FAILING,
    Bug,
    CauseMemory,
    CauseState,
    KnownCause,
    NightStamp,
    after_night,
)
from reprise.harness.records.night_evidence import Commit, Observation

_Group = list[int]
"""The positions of a bug's symptoms among all causes."""


def bugs_after_night(
    memory: CauseMemory,
    night: str,
    expects: Mapping[str, str],
    observations: Sequence[Observation],
    tracing: Tracing,
) -> CauseMemory:
    """Return the memory after one more night: `after_night`, with its causes joined into bugs."""
    traced = {(cause.entry, cause.signature): cause for cause in tracing.causes}
    lost = {key for key, cause in traced.items() if cause.has_lost_blame}
    kept = [cause for cause in memory.causes if (cause.entry, cause.signature) not in lost]
    later = after_night(replace(memory, causes=tuple(kept)), night, expects, observations)
    causes = [
        _with_origin(cause, tonight)
        if (tonight := traced.get((cause.entry, cause.signature)))
        else cause
        for cause in later.causes
    ]
    without_lead = {cause.bug for cause in memory.causes if cause.is_lead and cause not in kept}
    tested = {part.entry: part for part in observations if part.program.parts}
    bugs = [
        replace(bug, is_replaced=True)
        if bug.name in without_lead and not any(_goes_on(bug, cause) for cause in causes)
        else bug
        for bug in memory.bugs
    ]
    for bug in bugs:
        causes = _after_fix(bug, causes, night, tested)
    commit = next((part.commit for part in observations if part.commit.id), Commit())
    later = replace(later, causes=tuple(causes), bugs=tuple(bugs))
    return _with_bugs(later, NightStamp(night, commit))


def with_bugs(memory: CauseMemory) -> CauseMemory:
    """Return a stored `memory` in which each cause has a bug, also if it was stored without."""
    is_complete = all(cause.bug for cause in memory.causes)
    return memory if is_complete else _with_bugs(memory, NightStamp("".join(memory.nights[-1:])))


def order_of_study(cause: KnownCause) -> tuple[int, float]:
    """Return what puts the gravest causes first, and among these the most frequent."""
    return PROMISES.index(cause.example.promise), -cause.search.hits / (cause.search.runs + 1)


def _with_origin(cause: KnownCause, traced: TracedCause) -> KnownCause:
    cause = replace(cause, origin=traced.origin)
    if not traced.has_lost_blame:
        return cause
    # The bug behind an earlier one cannot be older than that, or no revert would have cured it.
    return replace(cause, good_commit=traced.origin.hidden_by[-1].commit)


def _goes_on(bug: Bug, cause: KnownCause) -> bool:
    """Return whether the guilty lines of `bug` were only rewritten, and `cause` is still that."""
    blame = cause.origin.blame
    return bool(blame and blame.rewritten_by and bug.blame and not bug.blame.differs_from(blame))


def _after_fix(
    bug: Bug, causes: Sequence[KnownCause], night: str, tested: Mapping[str, Observation]
) -> list[KnownCause]:
    """If `bug` is gone, return `causes` with each of its symptoms fixed, or without a bug."""
    lead = next((cause for cause in causes if cause.bug == bug.name and cause.is_lead), None)
    if not (lead.state == "fixed" if lead else bug.is_replaced):
        return [*causes]

    def settled(cause: KnownCause) -> KnownCause:
        if cause.bug != bug.name or cause.state == "fixed" or cause.entry not in tested:
            return cause
        if cause.has_changed and not (lead and _is_seen_after(cause, lead)):
            part = tested[cause.entry]
            fixed = NightStamp(night, part.commit, part.program.hash)
            return replace(cause, state="fixed", fixed=fixed, marks=(*cause.marks[:-1], "fixed"))
        is_news = cause.state in FAILING and cause.last_seen.night == night
        return replace(cause, bug="", state="new" if is_news else cause.state)

    return [*map(settled, causes)]


def _is_seen_after(cause: KnownCause, lead: KnownCause) -> bool:
    """Return whether `cause` has shown in a program in which the lead had no failure any more."""
    later, earlier = cause.last_seen, lead.last_seen
    is_one_commit = later.commit == earlier.commit and later.commit.id and not later.commit.is_dirty
    return later.night > earlier.night and not is_one_commit


def _with_bugs(memory: CauseMemory, tonight: NightStamp) -> CauseMemory:
    memory = _with_rewritten_rejoined(memory)
    causes = _without_refuted(memory.causes)
    earlier = {bug.name: bug for bug in memory.bugs}
    taken = {name for bug in memory.bugs for name in (bug.name, *bug.other_names)}
    bugs: list[Bug] = []
    for group in _groups(causes):
        symptoms = [causes[position] for position in group]
        names = {cause.bug for cause in symptoms}
        records = [earlier.pop(name) for name in [*earlier] if name in names]
        lead = min(symptoms, key=lambda cause: _order_of_leads(cause, memory.expects))
        current = [cause for cause in symptoms if cause.entry in memory.expects] or symptoms
        bug = _bug_of(lead, current, records, taken, tonight)
        taken.add(bug.name)
        bugs.append(bug)
        for position, cause in zip(group, symptoms, strict=True):
            causes[position] = replace(cause, bug=bug.name, is_lead=cause is lead)
    bugs += [_without_symptoms(bug, tonight) for bug in earlier.values()]
    bugs.sort(key=lambda bug: bug.first_seen.night)
    return replace(memory, causes=tuple(causes), bugs=tuple(bugs))


def _with_rewritten_rejoined(memory: CauseMemory) -> CauseMemory:
    """Give a bug back the cause that had left it, if its guilty lines were only rewritten.

    The bisection that shows this may end in a later night, when the cause has another bug.
    """
    causes, bugs = [*memory.causes], {bug.name: bug for bug in memory.bugs}
    for cause in memory.causes:
        for bug in [bug for bug in bugs.values() if bug.name != cause.bug and _goes_on(bug, cause)]:
            has_lead = any(other.bug == bug.name and other.is_lead for other in causes)
            if has_lead and not bug.is_replaced:  # it was fixed, and the cause has outlived that
                continue
            if between := bugs.pop(cause.bug, None):
                names = (*bug.other_names, between.name, *between.other_names)
                bugs[bug.name] = replace(bug, other_names=names)
            causes = [
                replace(other, bug=bug.name)
                if other is cause or (between and other.bug == between.name)
                else other
                for other in causes
            ]
    return replace(memory, causes=tuple(causes), bugs=tuple(bugs.values()))


def _without_refuted(causes: Sequence[KnownCause]) -> list[KnownCause]:
    leads = {cause.bug: cause for cause in causes if cause.is_lead and cause.bug}
    return [
        replace(cause, bug="")
        if cause.bug in leads and cause.state != "fixed" and _are_apart(cause, leads[cause.bug])
        else cause
        for cause in causes
    ]


def _groups(causes: Sequence[KnownCause]) -> list[_Group]:
    """Return the symptoms of each bug. The stronger evidence is used first.

    A symptom that has joined a bug by a run brings that bug's cure to the others beside it.
    """
    groups: list[_Group] = [[position] for position in range(len(causes))]

    def are_apart(one: _Group, other: _Group) -> bool:
        return any(_are_apart(causes[first], causes[second]) for first in one for second in other)

    def pass_together(one: KnownCause, other: KnownCause) -> bool:
        return passes_with(one, other) or passes_with(other, one)

    def passes_with(cause: KnownCause, known: KnownCause) -> bool:
        if not (cause.origin.passes_without and _is_in_run_of(known, cause)):
            return False
        blames = (causes[member].origin.blame for member in _group_of(causes.index(known), groups))
        return any(blame and blame.cure in cause.origin.passes_without for blame in blames)

    proofs = (_have_one_bug, _have_one_cure)
    for is_evidence in (*proofs, pass_together, _share_a_run, pass_together):
        for position, cause in enumerate(causes):
            for earlier in range(position):
                if not is_evidence(causes[earlier], cause):
                    continue
                one, other = (_group_of(member, groups) for member in (earlier, position))
                if one is other or (is_evidence not in proofs and are_apart(one, other)):
                    continue
                groups.remove(other)
                one += other
    return [sorted(group) for group in groups]


def _group_of(position: int, groups: Sequence[_Group]) -> _Group:
    return next(group for group in groups if position in group)


def _have_one_bug(one: KnownCause, other: KnownCause) -> bool:
    return bool(one.bug) and one.bug == other.bug


def _have_one_cure(one: KnownCause, other: KnownCause) -> bool:
    first, second = one.origin.blame, other.origin.blame
    are_open = "fixed" not in (one.state, other.state)
    return are_open and bool(first and second and first.cure and first.cure == second.cure)


def _is_in_run_of(known: KnownCause, cause: KnownCause) -> bool:
    are_open = cause.state in FAILING and known.state in FAILING and cause.entry == known.entry
    return are_open and known.example.cause in cause.example.beside


def _share_a_run(one: KnownCause, other: KnownCause) -> bool:
    """A frequent old bug shows in the runs of every new one, so they must have come together.

    A symptom that has outlived the fix of its bug comes anew in that night.
    """
    is_one_night = one.first_seen.night == other.first_seen.night
    are_new = one.state == other.state == "new"
    came_together = one.entry == other.entry and (is_one_night or are_new)
    are_alike = one.state == other.state or {one.state, other.state} <= {*FAILING}
    if not (came_together and are_alike) or (one.bug and other.bug):
        return False
    first, second = one.example, other.example
    is_one_run = bool(first.run) and first.run == second.run
    return is_one_run or first.cause in second.beside or second.cause in first.beside


def _are_apart(one: KnownCause, other: KnownCause) -> bool:
    """Return whether runs of other commits have shown that these are two bugs."""
    first, second = one.origin.blame, other.origin.blame
    if first and second:
        return first.differs_from(second)
    is_not_cured = first and first.cure in other.origin.not_cured_by
    return bool(is_not_cured or (second and second.cure in one.origin.not_cured_by))


def _order_of_leads(cause: KnownCause, entries: Collection[str]) -> tuple[object, ...]:
    """A lead stays, because its rate is what proves the fix."""
    is_lead, is_fixed = cause.is_lead and bool(cause.bug), cause.state == "fixed"
    is_unfit = (
        cause.entry not in entries,
        is_fixed and not is_lead,  # it would fix the others
        cause.state == "accepted",
        not cause.example.can_run,
    )
    is_unstudied = (not cause.origin.is_bisected, not cause.origin.not_cured_by)
    return is_unfit, not is_lead, is_fixed, is_unstudied, order_of_study(cause)


def _bug_of(
    lead: KnownCause,
    symptoms: Sequence[KnownCause],
    records: Sequence[Bug],
    taken: Collection[str],
    tonight: NightStamp,
) -> Bug:
    """`records` are those that the `symptoms` had before this night, the oldest first."""
    states = {cause.state for cause in symptoms}
    if records:
        oldest, *others = records
        merged = [name for bug in others for name in (bug.name, *bug.other_names)]
        bug = replace(oldest, other_names=(*oldest.other_names, *merged))
    else:
        # A symptom that has left another bug is older than its own.
        first_seen = lead.last_seen if lead.state == "new" else lead.first_seen
        name = name_for([lead.entry, lead.signature, first_seen.night], taken)
        bug = Bug(name=name, title=title_of(lead.example), state=lead.state, first_seen=first_seen)
    state = _state(lead, states, bug if records else None)
    is_fixed_now = state == "fixed" and (bug.state != "fixed" or not records)
    fixed = (tonight if records else lead.fixed) if is_fixed_now else bug.fixed
    if state == "fixed":
        return replace(bug, state=state, fixed=fixed, blame=bug.blame or lead.origin.blame)
    blames = [cause.origin.blame for cause in (lead, *symptoms) if cause.state != "fixed"]
    return replace(bug, state=state, blame=next(filter(None, blames), None), is_replaced=False)


def _state(lead: KnownCause, states: Collection[CauseState], earlier: Bug | None) -> CauseState:
    """A further symptom does not make a known bug new."""
    if not any(state in FAILING for state in states):
        return "accepted" if "accepted" in states else "fixed"
    if earlier is None:
        return lead.state if lead.state in FAILING else "open"
    if earlier.state == "fixed" and not _goes_on(earlier, lead):
        return "back"
    return "new" if earlier.state == "accepted" and lead.state == "new" else "open"


def _without_symptoms(bug: Bug, tonight: NightStamp) -> Bug:
    """Its last symptom now belongs to the bug that it had hidden."""
    if bug.state == "fixed":
        return bug
    return replace(bug, state="fixed", fixed=tonight, is_replaced=True)
