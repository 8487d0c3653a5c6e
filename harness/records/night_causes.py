"""The state machine by which nightly runs track each *cause* of failure from night to night. Pure.

    new ──► open ──► fixed ──► back ──► open
             ▲ ▼       ▲
           accepted ───┘

A night that misses a cause proves little, since most runs miss most bugs. So a cause is fixed only
if the program has changed since it was last seen, and so many runs were clean that the cause would
have shown with a chance of 95 %. Clean runs are compared with the rate of the same kind of run: a
*reproducer*, the stored scenario of a failure, may fail every time, and a search once in a thousand
seeds.

Another release of Reprise may turn a reproducer into other runs, which miss the bug. So after an
upgrade its clean runs count only once it has failed again.

Causes belong to one *entry* of the nightly plan, because two entries may test different programs.
`night_bugs` joins those that are symptoms of one mistake.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from reprise.harness.checkers.accept_entries import is_covered
from reprise.harness.checkers.signature import Cause
from reprise.harness.records.cause_matching import (
    has_lines,
    is_less_precise,
    is_unmasked_name,
    lines_without_place,
    stands_for,
)
from reprise.harness.records.confidence import clean_runs_needed
from reprise.harness.records.night_blame import Blame, Origin
from reprise.harness.records.night_contents import some_names
from reprise.harness.records.night_evidence import (
    Commit,
    Observation,
    Sample,
    SeenCause,
    TestedProgram,
)
from reprise.harness.version import FORMAT

CauseState = Literal["new", "back", "open", "accepted", "fixed"]
STATES: Final[tuple[CauseState, ...]] = ("new", "back", "open", "accepted", "fixed")
"""In the order in which they need attention."""
FAILING: Final = ("new", "back", "open")

Mark = Literal["seen", "accepted", "not seen", "fixed"]
MARKS_KEPT: Final = 30
_HITS_OF_A_SHORTER_SEARCH: Final = 5
"""A shorter search needs so many hits to replace the rate that longer ones have measured. One lucky
seed would make a rare cause look frequent, and a few clean runs would then fix it.
"""


class NightStamp(msgspec.Struct, frozen=True):
    """A night, with the commit and the hash of the program that it tested."""

    night: str
    commit: Commit = Commit()
    program: str = ""


class KnownCause(msgspec.Struct, frozen=True, kw_only=True):
    """All that is remembered of one cause of one entry."""

    entry: str
    state: CauseState
    example: SeenCause
    """Its run is the reproducer."""
    example_night: str
    example_options: dict[str, object]
    first_seen: NightStamp
    last_seen: NightStamp
    last_run: str = ""
    """The newest stored run that has shown it."""
    fixed: NightStamp | None = None
    """When it was last declared fixed."""
    good_commit: str = ""
    """A commit of an earlier night that did not show it."""
    program: TestedProgram
    """The program in which it was last seen."""
    bad_programs: tuple[str, ...] = ()
    """The hashes of all programs in which it was seen."""
    has_changed: bool = False
    """Whether the program that was tested last is none of `bad_programs`."""
    changes: str = ""
    """If the program `has_changed`: the parts in which it differs from `program`."""
    reproducer: Sample = Sample()
    search: Sample = Sample()
    """Each sample has `hits` and `runs` of programs with the cause, and `clean` runs of others."""
    release: str = ""
    """The release of Reprise that has made the runs of `reproducer`."""
    is_example_outdated: bool = False
    """Whether the run of `example` is from before that release."""
    problem: str = ""
    """Why the reproducer gave no result in the last night."""
    marks: tuple[Mark, ...] = ()
    """One for each of the last nights, the newest last."""
    bug: str = ""
    """The name of the bug whose symptom it is."""
    is_lead: bool = False
    """Whether its runs stand for all symptoms of that bug."""
    origin: Origin = Origin()

    @property
    def signature(self) -> str:
        """The signature as text."""
        return self.example.signature

    @property
    def trusts_reproducer(self) -> bool:
        """Whether its reproducer is known to show it with this `release`."""
        return not self.is_example_outdated or self.reproducer.hits > 0

    def with_release(self, release: str) -> KnownCause:
        """Return it without the runs of its reproducer, if another release has made them.

        A fixed cause keeps them, because they are the evidence of its fix.
        """
        if release == self.release or self.state == "fixed":
            return self
        return replace(self, release=release, is_example_outdated=True, reproducer=Sample())

    def is_accepted_by(self, accept: Sequence[str] | None) -> bool:
        """Return whether these lines accept it. Without lines to compare, it keeps its state."""
        lines = self.example.accept_lines
        if accept is None or not lines:
            return self.state == "accepted"
        if not self.example.world:  # the lines of an exploration have another form
            return {*lines} <= {*accept} or {*lines_without_place(self.example)} <= {*accept}
        both = zip(lines, lines_without_place(self.example), strict=True)
        return all(is_covered(line, accept) or is_covered(wider, accept) for line, wider in both)

    def is_shown_by(self, seen: SeenCause, accept: Sequence[str] | None) -> bool:
        """Return whether `seen` is this cause. An accepted loss after a power loss is not the open
        loss without one, although both have one signature.
        """
        if not stands_for(self.example, seen):
            return False
        if not seen.is_accepted or self.state == "fixed":
            return True
        return has_lines(seen, self.example.accept_lines) or self.is_accepted_by(accept)


class Bug(msgspec.Struct, frozen=True, kw_only=True):
    """One mistake in the program, across entries and nights. Its symptoms have its `name`."""

    name: str
    title: str
    state: CauseState
    first_seen: NightStamp
    fixed: NightStamp | None = None
    """When it was last declared fixed."""
    blame: Blame | None = None
    other_names: tuple[str, ...] = ()
    """Those of the bugs that have turned out to be this one."""
    is_replaced: bool = False
    """Whether it has ended with its guilty hunks, and what still shows is another bug."""


class CauseMemory(msgspec.Struct, frozen=True, kw_only=True):
    """What the `nights` of one plan have shown."""

    nights: tuple[str, ...] = ()
    causes: tuple[KnownCause, ...] = ()
    bugs: tuple[Bug, ...] = ()
    """The oldest first."""
    expects: dict[str, str] = {}
    """The entries of the last night, with the verdicts that they expect."""
    commits: dict[str, tuple[str, ...]] = {}
    """Entry -> the last two commits that it has tested."""
    format: int = FORMAT

    def of_entry(self, entry: str) -> list[KnownCause]:
        """Return the causes of one entry."""
        return [cause for cause in self.causes if cause.entry == entry]

    def symptoms_of(self, bug: Bug) -> list[KnownCause]:
        """Return the causes of `bug`, its lead first."""
        symptoms = [cause for cause in self.causes if cause.bug == bug.name]
        return sorted(symptoms, key=lambda cause: not cause.is_lead)

    def fails_night(self, cause: KnownCause) -> bool:
        """Return whether `cause` is open, in an entry that still exists and expects no failure."""
        return cause.state in FAILING and self.expects.get(cause.entry, "invalid") != "invalid"


def after_night(
    memory: CauseMemory, night: str, expects: Mapping[str, str], observations: Sequence[Observation]
) -> CauseMemory:
    """Return the memory after one more night, whose entries `expects` these verdicts."""
    causes: list[KnownCause] = []
    commits = dict(memory.commits)
    entries = [
        *(cause.entry for cause in memory.causes),
        *(observation.entry for observation in observations),
    ]
    for entry in dict.fromkeys(entries):
        own = [observation for observation in observations if observation.entry == entry]
        earlier = memory.of_entry(entry)
        tonight = _EntryNight(night, own, commits.get(entry, ()), earlier)
        known: dict[Cause, KnownCause] = {}
        for cause in map(tonight.updated, earlier):
            known.setdefault(
                cause.example.cause, cause
            )  # two imprecise ones may turn out to be one
        explained = _only_consequences([seen for part in own for seen in part.seen])
        for observation in own:
            for seen in observation.seen:
                is_listed = any(cause.example.has(seen.cause) for cause in known.values())
                if not is_listed and (seen.is_accepted or seen.cause not in explained):
                    first = tonight.first_sighting(seen, observation)
                    known[seen.cause] = tonight.updated(first)
        causes += known.values()
        if own and own[-1].commit.id:
            commits[entry] = (tonight.good_commit, own[-1].commit.id)
    nights = (*memory.nights, night)
    return replace(
        memory, nights=nights, causes=tuple(causes), expects={**expects}, commits=commits
    )


def _only_consequences(sightings: Sequence[SeenCause]) -> set[Cause]:
    """Return the signatures that follow from a cause, and lead to nothing in any other world."""
    leading = {seen.cause for seen in sightings if seen.consequences}
    return {cause for seen in sightings for cause in seen.consequences} - leading


def needed_of_reproducer(cause: KnownCause) -> int:
    """Return how many clean runs of its reproducer show that `cause` is fixed."""
    own, search = cause.reproducer, cause.search
    if own.hits:
        return clean_runs_needed(own.hits, own.runs)
    # It has failed with its own seed only, so take the lowest rate that anything suggests.
    rates = [(0, 0), (1, own.runs + 1), (search.hits, search.runs)]
    return max(clean_runs_needed(hits, runs) for hits, runs in rates)


def needed_of_search(cause: KnownCause) -> int | None:
    """Return how many clean runs of its entry show that `cause` is fixed; None if none had it."""
    search = cause.search
    if not search.hits:
        return None
    return 1 if search.is_exhaustive else clean_runs_needed(search.hits, search.runs)


def has_enough_clean_runs(cause: KnownCause) -> bool:
    """Return whether its own runs on a changed program show that `cause` is fixed."""
    of_search = needed_of_search(cause)
    if of_search is not None and cause.search.clean >= of_search:
        return True
    return cause.trusts_reproducer and cause.reproducer.clean >= needed_of_reproducer(cause)


class _EntryNight:
    """The observations of one entry in one night."""

    def __init__(
        self,
        night: str,
        observations: Sequence[Observation],
        commits: Sequence[str],
        earlier: Sequence[KnownCause],
    ) -> None:
        self._earlier = earlier
        self._night = night
        self._observations = observations
        self._accept = observations[-1].accept if observations else None
        today = {observation.commit.id for observation in observations}
        self.good_commit = next((commit for commit in reversed(commits) if commit not in today), "")

    def first_sighting(self, seen: SeenCause, observation: Observation) -> KnownCause:
        """Return a cause that has no history, unless it was a part of an earlier one."""
        cause = KnownCause(
            entry=observation.entry,
            state="accepted" if seen.is_accepted else "new",
            example=seen,
            example_night=self._night,
            example_options=observation.program.options,
            first_seen=self._moment(observation),
            last_seen=self._moment(observation),
            program=observation.program,
            release=observation.release,
        )
        for whole in self._earlier:
            if is_less_precise(whole.example, seen):
                state: CauseState = "fixed" if whole.state == "fixed" else "open"
                return replace(cause, state=state, first_seen=whole.first_seen, fixed=whole.fixed)
        return cause

    def updated(self, cause: KnownCause) -> KnownCause:
        """Return `cause` after this night."""
        if self._observations:
            cause = cause.with_release(self._observations[-1].release)
        sightings = [
            (seen, observation)
            for observation in self._observations
            for seen in observation.seen
            if cause.is_shown_by(seen, self._accept) and not self._is_known_beside(cause, seen)
        ]
        sightings = [pair for pair in sightings if cause.example.has(pair[0].cause)] or sightings
        sightings = [pair for pair in sightings if not pair[0].is_accepted] or sightings
        # An imprecise signature becomes the first precise one. Any other is a cause of its own.
        sightings = [pair for pair in sightings if pair[0].cause == sightings[0][0].cause]
        problems = [part.problems.get(cause.signature, "") for part in self._observations]
        mark: Mark
        if sightings:
            cause = self._seen(cause, sightings)
            mark = "accepted" if cause.state == "accepted" else "seen"
        else:
            cause = self._not_seen(cause)
            mark = "fixed" if cause.state == "fixed" else "not seen"
        marks = (*cause.marks, mark)[-MARKS_KEPT:]
        return replace(cause, marks=marks, problem=next(filter(None, problems), ""))

    def _is_known_beside(self, cause: KnownCause, seen: SeenCause) -> bool:
        """Return whether `seen` is another known cause, although its stars would fit `cause`.

        ``no user ***`` may have been ``no user bob1``. If both were known before tonight, they have
        shown side by side, and each keeps its history.
        """
        is_known = any(other.example.has(seen.cause) for other in self._earlier)
        return is_known and is_unmasked_name(cause.example, seen)

    def _seen(
        self, cause: KnownCause, sightings: Sequence[tuple[SeenCause, Observation]]
    ) -> KnownCause:
        state = self._state_when_seen(cause, sightings[0][0])
        lines = [line for seen, _ in sightings for line in seen.accept_lines]
        is_renamed = is_less_precise(cause.example, sightings[0][0])
        if state in ("new", "back"):
            cause = replace(cause, search=Sample(), good_commit=self.good_commit, origin=Origin())
        elif cause.state != "fixed" and not is_renamed:
            lines += cause.example.accept_lines
        stored = [(seen, observation) for seen, observation in sightings if seen.run]
        if stored and (is_renamed or self._needs_another_example(cause, state)):
            seen, observation = stored[0]
            cause = replace(
                cause,
                example=seen,
                example_night=self._night,
                example_options=observation.program.options,
                reproducer=Sample(),
                release=observation.release,
                is_example_outdated=False,
            )
        seen, last = sightings[-1]
        hashes = [observation.program.hash for _, observation in sightings]
        if not {*hashes} <= {*cause.bad_programs}:  # a new bug may have this symptom too
            cause = replace(cause, origin=replace(cause.origin, passes_without=()))
        consequences = [signature for seen, _ in sightings for signature in seen.consequences]
        cause = replace(
            cause,
            state=state,
            example=replace(
                cause.example,
                cause=seen.cause,
                is_partial=seen.is_partial,
                accept_lines=_distinct(lines),
                consequences=tuple(dict.fromkeys(consequences)),
            ),
            last_seen=self._moment(last),
            last_run=stored[0][0].run if stored else cause.last_run,
            program=last.program,
            bad_programs=_distinct([*cause.bad_programs, *hashes]),
            has_changed=False,
            reproducer=_with_clean_runs_as_misses(cause.reproducer),
            search=_with_clean_runs_as_misses(cause.search),
        )
        for observation in self._observations:
            hits = sum(seen.hits for seen, where in sightings if where is observation)
            cause = _counted(cause, observation, hits)
        return cause

    def _state_when_seen(self, cause: KnownCause, seen: SeenCause) -> CauseState:
        if seen.is_accepted:
            return "accepted"
        if cause.state == "fixed":
            return "back"
        is_beyond_its_lines = cause.state == "accepted" and cause.is_accepted_by(self._accept)
        return "new" if is_beyond_its_lines or cause.first_seen.night == self._night else "open"

    def _needs_another_example(self, cause: KnownCause, state: CauseState) -> bool:
        """Return whether the reproducer no longer stands for a cause that was seen tonight."""
        if not cause.example.run or cause.example.is_partial or cause.state == "fixed":
            return True
        if state == "new" or (cause.example.is_accepted and state != "accepted"):
            return True
        tries = [part for part in self._observations if _runs_of_reproducer(cause, part)]
        if not tries:
            return True
        first = tries[0]
        has_missed = not any(stands_for(cause.example, seen) for seen in first.seen)
        is_outdated = first.program.differs_from(cause.program) or cause.signature in first.problems
        return has_missed and (is_outdated or not cause.trusts_reproducer)

    def _not_seen(self, cause: KnownCause) -> KnownCause:
        tested = [part for part in self._observations if part.program.parts]
        for observation in tested:
            program = observation.program
            if not cause.program.parts:  # its run is gone, so changes count from now on
                cause = replace(cause, program=program)
            changes = some_names(program.changes_from(cause.program))
            changed = bool(changes) and program.hash not in cause.bad_programs
            if program.contents and not changes:  # it is the same one, and more may be known of it
                contents = program.contents.joined(cause.program.contents or program.contents)
                cause = replace(cause, program=replace(cause.program, contents=contents))
            cause = replace(cause, has_changed=changed, changes=changes)
            cause = _counted(cause, observation, hits=0)
        if cause.state == "fixed" and cause.has_changed:
            return cause
        if tested and cause.has_changed and has_enough_clean_runs(cause):
            return replace(cause, state="fixed", fixed=self._moment(tested[-1]))
        if cause.is_accepted_by(self._accept):
            return replace(cause, state="accepted")
        if cause.state == "fixed":  # the fix was reverted
            return replace(cause, state="back", good_commit=self.good_commit, origin=Origin())
        return replace(cause, state="open")

    def _moment(self, observation: Observation) -> NightStamp:
        return NightStamp(self._night, observation.commit, observation.program.hash)


def _runs_of_reproducer(cause: KnownCause, observation: Observation) -> Sample | None:
    """Runs of a reproducer that was replaced tonight say nothing about its successor."""
    if observation.release != cause.release and cause.state != "fixed":
        return None  # the night was continued after an upgrade
    tried = observation.reproduced.get(cause.signature)
    return tried if tried and tried.source == cause.example.run else None


def _counted(cause: KnownCause, observation: Observation, hits: int) -> KnownCause:
    """Add the runs of `observation`, whose search had the cause in `hits` of them."""
    reproducer, search = cause.reproducer, cause.search
    if tried := _runs_of_reproducer(cause, observation):
        reproducer = _added(reproducer, tried, has_changed=cause.has_changed)
    if own := observation.search:
        has_own_rate = own.budget_s < search.budget_s and hits >= _HITS_OF_A_SHORTER_SEARCH
        if has_own_rate or (hits and own.source != search.source):
            search = Sample()
        is_same_search = search.source == own.source
        is_comparable = is_same_search and own.budget_s >= search.budget_s
        if hits or (search.hits and is_comparable):
            # An accepted cause with the same signature can hide this one in a run that passes.
            hidden = sum(seen.hits for seen in observation.seen if stands_for(cause.example, seen))
            hidden += observation.without_evidence.get(cause.signature, 0)
            own = replace(own, hits=hits, clean=max(0, own.clean - hidden))
            search = _added(search, own, has_changed=cause.has_changed)
    if not cause.has_changed:
        reproducer = replace(reproducer, clean=0)
        search = replace(search, clean=0)
    return replace(cause, reproducer=reproducer, search=search)


def _added(total: Sample, more: Sample, *, has_changed: bool) -> Sample:
    """Count runs of a changed program towards a fix, and all others towards the rate."""
    is_repeated = more.first_seed <= total.last_seed and not more.is_exhaustive
    if is_repeated or not more.runs:
        return total
    total = replace(
        total, source=more.source, last_seed=more.last_seed, is_exhaustive=more.is_exhaustive
    )
    if has_changed:
        return replace(total, clean=total.clean + more.clean)
    budget_s = max(total.budget_s, more.budget_s)
    return replace(
        total, runs=total.runs + more.runs, hits=total.hits + more.hits, budget_s=budget_s
    )


def _with_clean_runs_as_misses(sample: Sample) -> Sample:
    """Count the clean runs as misses: the cause is still there, and rarer than was thought."""
    return replace(sample, runs=sample.runs + sample.clean, clean=0)


def _distinct(texts: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(filter(None, texts)))
