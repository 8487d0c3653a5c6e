"""Decide whether a failure comes from a change: repeat its run on the base of that change, and find
the guilty hunks if it does not show there.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from reprise.commands.campaign.bisect.history import last_common_commit
from reprise.commands.campaign.bisect.job import (
    BisectionOrder,
    bisect_run,
    code_of_today,
    find_program,
    try_commit,
)
from reprise.commands.campaign.guard.change import Change
from reprise.commands.campaign.nightly.bisecting import Bisections
from reprise.commands.campaign.nightly.shrinking import shrink_cause
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.commands.campaign.run.real_worlds import ignore
from reprise.harness.errors import HarnessError, UserMistake
from reprise.harness.records.bisection import Bisection, Cure
from reprise.harness.records.guard import CheckState
from reprise.harness.records.night_bisections import KeptBisection
from reprise.harness.records.night_blame import Blame, Origin
from reprise.harness.records.night_causes import (
    FAILING,
    CauseMemory,
    KnownCause,
    needed_of_reproducer,
)
from reprise.harness.records.night_evidence import Commit
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.records.shrunk import FailureRate
from reprise.reports.bisection_text import runs_phrase

_RUNS_OF_A_FIRST_LOOK: Final = 3
"""So many clean runs of the base are made before a failure is shrunk and its rate is measured."""
_NO_TIME: Final = 'the time to test the base has ended; give the plan more, such as bisect = "20m"'


class Judgement(NamedTuple):
    """``new`` stands for all that the base lacks, also if it is a bug that is back."""

    state: CheckState
    words: str = ""
    cure: Cure | None = None


class BaseJudge:
    """Tests the causes of a scratch `night` on the base of `change`, at most until `end_s`."""

    def __init__(
        self,
        plan: NightPlan,
        night: NightFolder,
        change: Change,
        past: CauseMemory,
        *,
        bisections: Bisections,
        bar: ProgressReporter,
    ) -> None:
        self._plan, self._night, self._change, self._past = plan, night, change, past
        self._bisections, self._bar = bisections, bar
        self._found: list[Bisection] = []
        self.on_the_base: set[str] = set()
        """The names of the bugs that the base was found to have, also if they count as fixed."""
        self.end_s = float("inf")

    def judge(self, cause: KnownCause, before: KnownCause | None) -> Judgement:
        """Judge a `cause` that has shown, and that the nights know as `before`."""
        base = self._change.base.id
        seen_at = before.last_seen.commit if before and before.state in FAILING else Commit()
        if (seen_at.id, seen_at.is_dirty) == (base, False):
            return Judgement("on the base", "a night has seen it there")
        try:
            order = self._order(cause)
        except (HarnessError, OSError) as error:
            return self._by_the_nights(cause, before, str(error).partition("\n")[0])
        self._bar.say(f"{cause.bug} has shown; testing whether the base has it too")
        try:
            if before and (judgement := self._with_old_rate(order, cause, before)):
                return judgement
            on_base = try_commit(order, base, _RUNS_OF_A_FIRST_LOOK)
            # If the base may have run today's code, it takes a night to confirm that.
            if on_base.mark == "bad" and (seen_at.id or not code_of_today(order)):
                return Judgement("on the base", runs_phrase(on_base))
            if cause.example_night == self._night.path.name and self._plan.shrink_s:
                self._bisections.build_today()
                shrink_cause(self._plan, cause, self._night, self._bar)
            self._bar.say(f"{cause.bug}: comparing the change with the base, and then its hunks")
            judgement = self._bisect(self._order(cause))
            if judgement.state == "unknown" and (others := self._open_blames(cause)):
                behind = self._bisect(replace(self._order(cause), without=others))
                return behind if behind.state == "new" else judgement
        except OutOfTime:
            return Judgement("unknown", _NO_TIME)
        except (HarnessError, OSError) as error:
            return Judgement("unknown", str(error).partition("\n")[0])
        return judgement

    def judge_hidden(self, cause: KnownCause, problem: str) -> Judgement:
        """Judge a fixed `cause` whose reproducer had no clean run, and no failure of its own.

        A bug of the base may end each run first, so it is repeated without these bugs.
        """
        try:
            order = replace(self._order(cause), without=self._open_blames(cause))
            on_head = try_commit(order, self._change.whole, needed_of_reproducer(cause))
            if on_head.mark == "good":
                return Judgement("still fixed", runs_phrase(on_head))
            if on_head.mark == "bad":
                return self._bisect(order)
            on_base = try_commit(order, self._change.base.id, 1)
        except OutOfTime:
            return Judgement("unknown", _NO_TIME)
        except (HarnessError, OSError) as error:
            reason = str(error).partition("\n")[0]
            return Judgement("unknown", f"{problem}, and the base cannot be tested: {reason}")
        if on_base.mark == "skip" and not on_base.runs.error:
            return Judgement("not tested", f"{problem}; it proves nothing on the base either")
        return Judgement("unknown", f"{problem}; on the base: {runs_phrase(on_base)}")

    def _with_old_rate(
        self, order: BisectionOrder, cause: KnownCause, before: KnownCause
    ) -> Judgement | None:
        """Prove that a fixed bug is back, without the many runs that would measure its rate again.

        Return None unless that has worked.
        """
        old = before.reproducer
        if before.state != "fixed" or not old.hits or cause.example.run != before.example.run:
            return None
        judgement = self._bisect(replace(order, known_rate=FailureRate(old.hits, old.runs)))
        if judgement.cure:
            judgement.cure.before = order.made[self._change.whole]  # what was really run
        return judgement if judgement.state == "new" else None

    def _bisect(self, order: BisectionOrder) -> Judgement:
        result, _ = bisect_run(replace(order, likely=self._found))
        if (result.cure or result).end == "interrupted":
            raise KeyboardInterrupt
        if result.end == "found":
            self._found.append(result)
            return Judgement("new", cure=result.cure)
        if result.end == "budget":
            return Judgement("unknown", _NO_TIME)
        last = result.tested[-1]
        if result.end == "already there":
            return Judgement("on the base", runs_phrase(last))
        if result.end == "not shown":
            return Judgement(
                "unknown",
                f"a clean checkout of the change does not show it ({runs_phrase(last)}); "
                f"it may be rare, or need a file that git does not track. See {last.log}",
            )
        reason = result.obstacle or f"{runs_phrase(last)}. See {last.log}"
        return Judgement("unknown", f"the base cannot be judged: {reason}")

    def _by_the_nights(self, cause: KnownCause, before: KnownCause | None, why: str) -> Judgement:
        """Judge a cause that cannot be run on another commit, such as that of an exploration."""
        repository, base = self._change.repository, self._change.base.id
        if before and before.state in FAILING:
            seen_at = before.last_seen.commit.id
            if seen_at and last_common_commit(repository, seen_at, base) == seen_at:
                return Judgement("on the base", f"it is open, and was last seen at {seen_at[:7]}")
        if (
            before
            and before.state == "fixed"
            and base in self._past.commits.get(cause.entry, ())[-1:]
        ):
            return Judgement("new", "the last night has tested the base, and called it fixed")
        return Judgement("unknown", f"it cannot be tested on the base: {why}")

    def _open_blames(self, cause: KnownCause) -> Sequence[Blame]:
        others = (
            bug
            for bug in self._past.bugs
            if bug.name != cause.bug and (bug.state != "fixed" or bug.name in self.on_the_base)
        )
        return [bug.blame for bug in others if bug.blame and bug.blame.hunks]

    def _order(self, cause: KnownCause) -> BisectionOrder:
        """Raises UserMistake if `cause` cannot be run on the base."""
        if time.monotonic() >= self.end_s:
            raise UserMistake("there was no time left")
        change = self._change
        in_change = replace(
            cause,
            good_commit=change.base.id,
            last_seen=replace(cause.last_seen, commit=Commit(change.whole)),
            fixed=None,
            origin=Origin(),
        )
        order = self._bisections.order_for(in_change, KeptBisection())
        if find_program(order.run, order.here)[1] != change.repository:
            raise UserMistake(f"its program is not in {change.repository}")
        return replace(order, older=None, keep=ignore, end_s=min(order.end_s, self.end_s))
