"""The bisections of a nightly run, which find the commit and the hunks that introduced a cause of
failure. They share one budget. One that does not finish in its time goes on in the next night.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from reprise.cluster.masking.mask import Mask
from reprise.commands.campaign.bisect.job import (
    BisectionOrder,
    bisect_run,
    look_at_commit,
    note_guilty_hunks,
    try_commit,
    try_known_cures,
)
from reprise.commands.campaign.bisect.known_cures import is_gone, is_reverted
from reprise.commands.campaign.bisect.todays_build import build, secrets_of_build
from reprise.commands.campaign.nightly.bisection_start import (
    begin_or_resume,
    budget_s,
    earlier_commits,
    is_quick,
    setting_of,
)
from reprise.commands.campaign.nightly.origins import (
    blame_for,
    note_lost_blame,
    note_origin,
    repository_of,
)
from reprise.commands.campaign.nightly.passwords import supply_passwords
from reprise.commands.campaign.nightly.project import BUILD_LOG
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.commands.campaign.run.real_worlds import Say, ignore, reach_from_environment
from reprise.harness.errors import HarnessError, UserMistake
from reprise.harness.history.shown import printable
from reprise.harness.records.bisection import Bisection, Runs
from reprise.harness.records.night_bisections import KeptBisection, read_bisection, write_bisection
from reprise.harness.records.night_blame import Blame
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import read_memory
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.shrunk import steadiest_run
from reprise.harness.store import RunFolder, open_run


class Bisections:
    """Bisects the causes of one `night`. Its budget counts from `began_s`."""

    def __init__(
        self, plan: NightPlan, night: NightFolder, bar: ProgressReporter, notice: Say
    ) -> None:
        self._plan, self._night, self._bar, self._notice = plan, night, bar, notice
        self._steps = {step.name: step for step in plan.steps}
        self._earlier_turns: dict[tuple[str, str], int] = {}
        self._has_setting: dict[tuple[str, str], bool] = {}
        self._gone: dict[tuple[Blame, str], bool] = {}
        self.began_s = time.monotonic()
        self._is_old_build_last = False
        """Whether the build of an old commit may have left something outside an overlay."""

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Let the block run today's program, and keep its time out of the budget."""
        paused_s = time.monotonic()
        self.build_today()
        yield
        self.began_s += time.monotonic() - paused_s

    def urgency(self, cause: KnownCause) -> tuple[bool, int]:
        """Return what puts quick reproducers first, and then those that have had fewest nights."""
        key = (cause.entry, cause.signature)
        if key not in self._earlier_turns:
            self._earlier_turns[key] = self._kept(cause).turns
        return not is_quick(cause, self._steps[cause.entry]), self._earlier_turns[key]

    def is_possible(self, cause: KnownCause) -> bool:
        """Return whether `cause` can be run on other commits, and there is time left for that."""
        key = (cause.entry, cause.signature)
        if key not in self._has_setting:  # it asks git, and does not change during a night
            self._has_setting[key] = False
            with suppress(HarnessError, OSError):
                setting_of(self._plan, self._steps[cause.entry], cause, self._run_of(cause))
                self._has_setting[key] = True
        return self._has_setting[key] and time.monotonic() < self._end_s

    def bisect(self, cause: KnownCause, others: Sequence[KnownCause]) -> None:
        """Bisect `cause` or go on with that, and note its origin. Raises KeyboardInterrupt.

        The guilty commits of the `others` are tested first.
        """
        step, own = self._steps[cause.entry], self._kept(cause)
        is_bisected = cause.origin.is_bisected or not cause.origin.blame
        try:
            if own.result and _is_final(own.result, own.made):  # its run may be a new copy
                note_guilty_hunks(self._run_of(cause), cause.example.cause, own.result)
            else:
                results = (self._kept(other).result for other in others if other is not cause)
                order = replace(
                    self.order_for(cause, own),
                    likely=[*filter(None, results)],
                    without=self._bugs_in_the_way(cause),
                )
                shown = printable(cause.signature)
                self._bar.say(f"{cause.entry}: looking for the commit of {shown}")
                own.turns += time.monotonic() < order.end_s
                own.result, own.reason = bisect_run(order)[0], ""
            repository = repository_of(cause, step, self._night)
            blame = blame_for(cause, own.result, repository, self._mask(step))
            if blame and blame not in (cause.origin.blame, *cause.origin.hidden_by):
                origin = replace(cause.origin, blame=blame, is_bisected=is_bisected)
                note_origin(self._night, cause, origin)
                if self._has_outlived(cause, blame, own.bad, repository):
                    note_lost_blame(self._night, cause, blame)
        except (HarnessError, OSError) as error:
            own.reason = self._mask(step).text(str(error)).partition("\n")[0]
        write_bisection(self._night.store, self._plan.name, cause, own)
        if own.result and not own.reason and (own.result.cure or own.result).end == "interrupted":
            raise KeyboardInterrupt

    def possible_cures(self, cause: KnownCause, others: Sequence[KnownCause]) -> list[KnownCause]:
        """Return one of the `others` for each bug whose hunks may cure `cause`, in their order."""
        by_cure = {
            other.origin.blame: other
            for other in reversed(others)
            if other.origin.is_bisected and other.origin.blame and other.origin.blame.hunks
        }
        with suppress(HarnessError, OSError):  # its own bisection says what is in the way
            present = [other for blame, other in by_cure.items() if not self._is_gone(cause, blame)]
            return sorted(present, key=others.index)
        return []

    def try_cures(self, cause: KnownCause, others: Sequence[KnownCause], share: float) -> bool:
        """Test whether the hunks of one of the `others` cure `cause` in the commit that has last
        shown it, and note what that proves. Return whether this `share` of the time was enough.
        """
        own, commit = self._kept(cause), cause.last_seen.commit.id
        known = {other.origin.blame: self._kept(other) for other in others if other.origin.blame}
        names = ", ".join(other.bug for other in others)
        self._bar.say(f"{cause.entry}: trying the cure of {names} on {printable(cause.signature)}")
        try:
            order = self._within(share, self.order_for(cause, own))
            tried = try_known_cures(order, commit, [*known])
        except OutOfTime:
            return False
        except (HarnessError, OSError):
            return True
        result = known[tried.guilty].result if tried.guilty else None
        if result and result.cure:
            cure = replace(
                result.cure, before=tried.before, reverted=tried.reverted, tested_at=commit
            )
            own.result, own.reason = replace(result, cure=cure, tested=[], confidence=None), ""
            note_origin(self._night, cause, replace(cause.origin, blame=tried.guilty))
        write_bisection(self._night.store, self._plan.name, cause, own)
        if tried.innocent:
            self._note_innocent(cause, tried.innocent)
        return True

    def with_same_reproducer(
        self, cause: KnownCause, others: Sequence[KnownCause]
    ) -> list[KnownCause]:
        """Return those of the `others` that are shown by the run that stands for `cause`."""

        def reproducer(of: KnownCause) -> Path:
            run = RunFolder(self._night.store / of.example.run)
            return steadiest_run(run, of.example.cause).path

        return [
            other
            for other in others
            if other.example.run == cause.example.run and reproducer(other) == reproducer(cause)
        ]

    def look_behind(
        self, causes: Sequence[KnownCause], known: Sequence[Blame], count: int, share: float
    ) -> None:
        """Repeat the reproducer that all `causes` share `count` times without the `known` bugs, for
        at most this `share` of the time. Note which of them still show, or that it has passed.
        """
        first = causes[0]
        self._bar.say(f"{first.entry}: repeating {first.example.run} without the known bugs")
        try:
            order = self._within(share, self.order_for(first, KeptBisection()))
            order = replace(order, without=known, keep=ignore)
            runs = look_at_commit(order, first.last_seen.commit.id, count)
        except (HarnessError, OSError, OutOfTime):
            return
        cures = tuple(sorted(blame.cure for blame in known))
        for cause in causes:
            if runs.hits if cause is first else cause.example.cause in runs.other_causes:
                self._note_innocent(cause, known)
            elif runs.have_passed:
                note_origin(self._night, cause, replace(cause.origin, passes_without=cures))

    def passes_without(self, cause: KnownCause, others: Sequence[Blame], clean_needed: int) -> bool:
        """Return whether the reproducer of `cause` has so many clean runs on tonight's commit, once
        the hunks of the `others` are reverted there.
        """
        with suppress(HarnessError, OSError, OutOfTime):
            order = self.order_for(cause, KeptBisection())
            order = replace(order, without=others, keep=ignore)
            tonight = self._steps[cause.entry].commit.id
            return try_commit(order, tonight, clean_needed).mark == "good"
        return False

    def build_today(self) -> None:
        """Run the plan's build in the user's folder, if an old one has come after it."""
        if not self._is_old_build_last:
            return
        step = self._plan.steps[0]
        built = build(self._plan.build, Path(step.folder)).masked(self._mask(step))
        self._is_old_build_last = False
        log = self._night.path / BUILD_LOG
        with log.open("a", encoding="utf-8") as file:
            file.write(f"\nreprise: the build after the bisection\n{built.output}")
        if built.ending:
            advice = f"see {log}, and run it again"
            self._notice(f"after the bisection, the plan's build {built.ending}; {advice}")

    def order_for(self, cause: KnownCause, own: KeptBisection) -> BisectionOrder:
        """Return the bisection of `cause`. Raises UserMistake with the reason for none."""
        plan, step, run = self._plan, self._steps[cause.entry], self._run_of(cause)
        supply_passwords(step)
        setting = setting_of(plan, step, cause, run)
        begin_or_resume(own, cause, run, setting)
        return BisectionOrder(
            run=run,
            cause=cause.example.cause,
            revisions=(own.good, own.bad),
            here=Path(step.folder).resolve(),
            build=setting.build,
            with_overlay=setting.with_overlay,
            with_hunks=True,
            end_s=self._end_s,
            jobs=os.cpu_count() or 1,
            reach=reach_from_environment(os.environ),
            say=ignore,
            older=earlier_commits(plan, self._night.store, cause),
            without=self._bugs_before(cause),
            made=own.made,
            keep=partial(write_bisection, self._night.store, plan.name, cause, own),
            on_exposure=self._note_old_build,
        )

    def _note_old_build(self) -> None:
        self._is_old_build_last = True

    def _within(self, share: float, order: BisectionOrder) -> BisectionOrder:
        end_s = time.monotonic() + share * budget_s(self._plan)
        return replace(order, end_s=min(order.end_s, end_s))

    def _note_innocent(self, cause: KnownCause, bugs: Sequence[Blame]) -> None:
        """Note that `cause` still shows without these `bugs`."""
        refuted = {*cause.origin.not_cured_by, *(blame.cure for blame in bugs)}
        note_origin(self._night, cause, replace(cause.origin, not_cured_by=(*sorted(refuted),)))
        own = self._kept(cause)
        # In an older commit, one of these bugs may have had this symptom.
        if own.basis and own.bad != cause.last_seen.commit.id:
            own.basis = ""
            write_bisection(self._night.store, self._plan.name, cause, own)

    def _bugs_before(self, cause: KnownCause) -> list[Blame]:
        """Return the earlier bugs with its signature, but none whose lines have come back."""
        earlier = cause.origin.hidden_by
        return [blame for blame in earlier if blame.rewritten_by or self._is_gone(cause, blame)]

    def _bugs_in_the_way(self, cause: KnownCause) -> list[Blame]:
        """Return the other bugs that the commits of a bisection may have, and that are known not to
        be behind `cause`. They could end its runs first, or show the same symptom.
        """
        recent = [
            bug.blame
            for bug in read_memory(self._night.store, self._plan.name).bugs
            if bug.blame and bug.blame.hunks and bug.name != cause.bug
            if bug.state != "fixed" or (bug.fixed and bug.fixed.night >= cause.first_seen.night)
        ]
        innocent = [
            blame
            for blame in recent
            if blame.cure in cause.origin.not_cured_by or self._is_gone(cause, blame)
        ]
        return [*dict.fromkeys([*self._bugs_before(cause), *innocent])]

    def _has_outlived(self, cause: KnownCause, blame: Blame, bad: str, repository: Path) -> bool:
        """Return whether `blame` belongs to an older bug with the symptom of `cause`, which has
        shown tonight. The bisection has begun at the commit `bad`. Raises UserMistake.

        Changed lines count only if they came after `bad`, where they may be a fix. Before it, they
        are more likely an ordinary edit of the same day.
        """
        tonight = cause.last_seen.commit.id
        if cause.last_seen.night != self._night.path.name or not self._is_gone(cause, blame):
            return False
        return bad != tonight or is_reverted(repository, blame, tonight)

    def _is_gone(self, cause: KnownCause, blame: Blame) -> bool:
        """Return whether `cause` has last shown without these hunks. Raises UserMistake."""
        key = (blame, cause.last_seen.commit.id)
        if key not in self._gone:
            repository = repository_of(cause, self._steps[cause.entry], self._night)
            self._gone[key] = not blame.rewritten_by and is_gone(repository, *key)
        return self._gone[key]

    @property
    def _end_s(self) -> float:
        return self.began_s + budget_s(self._plan)

    def _kept(self, cause: KnownCause) -> KeptBisection:
        return read_bisection(self._night.store, self._plan.name, cause)

    def _run_of(self, cause: KnownCause) -> RunFolder:
        if not cause.example.can_run:
            raise UserMistake("it has no scenario that could be run on other commits")
        return open_run(self._night.store / cause.example.run)

    def _mask(self, step: PlanEntry) -> Mask:
        plan = self._plan
        return secrets_of_build(plan.build, Path(step.folder), plan.keep_variables).mask()


@contextmanager
def bisecting(
    plan: NightPlan, night: NightFolder, bar: ProgressReporter, notice: Say
) -> Iterator[Bisections]:
    """Yield the bisections of `night`.

    They may leave an old program on a server, or installed, so no budget or Ctrl-C skips the build
    after them.
    """
    bisections = Bisections(plan, night, bar, notice)
    try:
        yield bisections
    finally:
        bisections.build_today()


def _is_final(result: Bisection, made: Mapping[str, Runs]) -> bool:
    """Another result may be due to the night, for example to a server that a build needs."""
    if result.cure and result.cure.end == "none":
        return not any(runs.error for runs in made.values())
    return result.end == "already there" or bool(result.guilty_hunks)
