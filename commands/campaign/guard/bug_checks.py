"""Turn the causes that the runs of a guard have shown, and the fixed bugs that they have not shown,
into one `Check` for each bug.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from reprise.commands.campaign.guard.against_base import BaseJudge, Judgement
from reprise.harness.records.bisection import Cure
from reprise.harness.records.guard import GRADE_OF, Check
from reprise.harness.records.night_causes import (
    FAILING,
    Bug,
    CauseMemory,
    KnownCause,
    needed_of_reproducer,
)
from reprise.harness.records.night_evidence import Sample
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import observations_of, read_memory
from reprise.harness.records.night_plan import NightPlan
from reprise.reports.night_cause_rows import command_for_bug
from reprise.reports.wording import counted

_AFTER_A_FAILURE_S: Final = 20.0
"""The verdict stands after the first guilty bug, so the others get only this time."""


class BugChecks:
    """Judges the causes of the scratch `night`. The nights have left the memory `past`."""

    def __init__(
        self, plan: NightPlan, night: NightFolder, past: CauseMemory, judge: BaseJudge
    ) -> None:
        self._plan, self._night, self._past, self._judge = plan, night, past, judge
        self._before = {(cause.entry, cause.signature): cause for cause in past.causes}
        self._judged: dict[tuple[str, str], Judgement] = {}
        self._by_reproducer: set[tuple[str, str]] = set()
        """The fixed causes whose judgement rests on their absence. It ends when they show."""

    @property
    def has_failed(self) -> bool:
        """Whether the change is known to have brought a bug."""
        return any(judgement.state == "new" for judgement in self._judged.values())

    def judge_seen(self, *, is_plan_changed: bool) -> None:
        """Judge the causes that have shown since the last call."""
        memory = self._memory()
        seen = self._take_unjudged(memory)
        variants = {_key(cause): self._open_originals(cause, seen) for cause in seen}
        seen.sort(key=lambda cause: (bool(variants[_key(cause)]), self._urgency(cause)))
        for cause in seen:
            judgement = (
                self._that_of_its_bug(cause, memory)
                or self._that_of_originals(variants[_key(cause)])
                or self._judge_one(cause)
            )
            if judgement.state == "on the base" and self._was(cause) == "fixed" and is_plan_changed:
                words = "the base shows it too, but the change of the plan may have brought it back"
                judgement = Judgement("unknown", words)
            self._note(cause, judgement)

    def leave_unjudged(self) -> None:
        """Note the causes that have shown, and that an interruption has kept from their turn."""
        memory = self._memory()
        for cause in self._take_unjudged(memory):
            unknown = Judgement("unknown", "it shows, and was not tested on the base")
            self._note(cause, self._that_of_its_bug(cause, memory) or unknown)

    def judge_fixed(self) -> None:
        """Judge the fixed bugs that have not shown, by the clean runs of their reproducers."""
        entries = {step.name for step in self._plan.steps}
        shown = {self._before[key].bug for key in self._judged if key in self._before}
        observations = observations_of(self._night)
        for lead in self._past.causes:
            is_tried = lead.is_lead and lead.entry in entries and lead.example.can_run
            if not is_tried or lead.state != "fixed" or lead.bug in shown:
                continue
            self._by_reproducer.add(_key(lead))
            own = [part for part in observations if part.entry == lead.entry]
            clean = sum(part.reproduced.get(lead.signature, Sample()).clean for part in own)
            problem = "".join(part.problems.get(lead.signature, "") for part in own)
            problem = problem or "its reproducer had no clean run"
            if clean:
                needed = needed_of_reproducer(lead)
                thin = f"; {needed:,} are needed to be sure, so raise --budget"
                words = counted(clean, "clean run") + (thin if clean < needed else "")
                self._note(lead, Judgement("still fixed", words))
            elif self.has_failed:
                self._note(lead, Judgement("not tested", problem))
            else:
                self._note(lead, self._judge.judge_hidden(lead, problem))

    def checks(self) -> list[Check]:
        """Return the worst judgement of each bug. Those with the same guilty hunks are one."""
        memory, checks = self._memory(), []
        for bug in memory.bugs:
            judged = [
                self._check(bug, cause, self._judged[_key(cause)], self._night.store)
                for cause in memory.symptoms_of(bug)
                if _key(cause) in self._judged
            ]
            checks += sorted(judged, key=lambda check: [*GRADE_OF].index(check.state))[:1]
        return [
            check
            for number, check in enumerate(checks)
            if check.state != "new"
            or not any(_is_one_cure(check.cure, earlier.cure) for earlier in checks[:number])
        ]

    def _take_unjudged(self, memory: CauseMemory) -> list[KnownCause]:
        """Return the causes that have shown, and that no judgement has taken into account."""
        failing = filter(memory.fails_night, memory.causes)
        seen = [cause for cause in failing if cause.last_seen.night == self._night.path.name]
        for key in self._by_reproducer.intersection(map(_key, seen)):
            self._by_reproducer.remove(key)
            self._judged.pop(key, None)
        return [cause for cause in seen if _key(cause) not in self._judged]

    def _check(self, bug: Bug, cause: KnownCause, judgement: Judgement, store: Path) -> Check:
        state, words, cure = judgement
        check = Check(kind="bug", name=bug.name, title=bug.title, state=state, words=words)
        if state not in ("new", "unknown"):
            return check
        is_seen = cause.last_seen.night == self._night.path.name
        finding = cause.example.what if is_seen and state == "new" else ""
        before = self._before.get(_key(cause))
        if state == "new" and before and before.state == "fixed":
            fix = before.fixed.commit.words if before.fixed else ""
            words = words or (f"it had been fixed at {fix}" if fix else "")
            check = replace(check, state="back")
        return replace(
            check,
            words="; ".join(filter(None, [finding, words])),
            cure=cure,
            command=command_for_bug(["replay", bug.name], store) if cause.example.run else "",
        )

    def _judge_one(self, cause: KnownCause) -> Judgement:
        judgement = self._judge.judge(cause, self._known_as(cause))
        # It may be another symptom of the guilty bug, so only hunks of its own make it a second.
        is_unproved = judgement.state in ("unknown", "new") and not judgement.cure
        if is_unproved and time.monotonic() >= self._judge.end_s:
            return Judgement("not tested", "it shows too, and was not tested on the base")
        return judgement

    def _that_of_its_bug(self, cause: KnownCause, memory: CauseMemory) -> Judgement | None:
        """A guilty bug needs no further proof, and neither do the known symptoms of an open one."""
        for other in memory.causes:
            if other.bug == cause.bug and (judgement := self._judged.get(_key(other))):
                are_open = {self._was(cause), self._was(other)} <= {*FAILING}
                if judgement.state == "new" or (judgement.state == "on the base" and are_open):
                    return judgement
        return None

    def _open_originals(self, cause: KnownCause, seen: Sequence[KnownCause]) -> list[KnownCause]:
        """Return the open causes of which a `cause` that no night knows may be a variant."""
        if self._was(cause):
            return []
        return [other for other in seen if self._was(other) in FAILING and is_variant(cause, other)]

    def _that_of_originals(self, originals: Sequence[KnownCause]) -> Judgement | None:
        judgements = (self._judged[_key(other)] for other in originals)
        if any(judgement.state == "on the base" for judgement in judgements):
            return Judgement("on the base", "its run has an open bug that breaks the same check")
        return None

    def _note(self, cause: KnownCause, judgement: Judgement) -> None:
        if judgement.state == "new" and not self.has_failed:
            self._judge.end_s = time.monotonic() + _AFTER_A_FAILURE_S
        if judgement.state == "on the base":
            self._judge.on_the_base.add(cause.bug)
        self._judged[_key(cause)] = judgement

    def _urgency(self, cause: KnownCause) -> tuple[bool, bool, bool]:
        """The open bugs of the nights are the least likely to come from the change."""
        was = self._was(cause)
        return was in FAILING, was != "fixed", not cause.is_lead

    def _was(self, cause: KnownCause) -> str:
        before = self._known_as(cause)
        return before.state if before else ""

    def _known_as(self, cause: KnownCause) -> KnownCause | None:
        """Return what the nights know of `cause`.

        A bug that is back shows only some of its symptoms in a night. The others still count as
        fixed, so its lead speaks for them.
        """
        before = self._before.get(_key(cause))
        if before is None or before.state != "fixed":
            return before
        leads = (other for other in self._past.causes if other.bug == before.bug and other.is_lead)
        return next((lead for lead in leads if lead.state in FAILING), before)

    def _memory(self) -> CauseMemory:
        return read_memory(self._night.store, self._plan.name)


def is_variant(cause: KnownCause, other: KnownCause) -> bool:
    """Return whether one checker has found both in one run.

    One lost write makes a dozen kinds of anomaly, each too rare to be measured on the base. So a
    run that an open bug has broken says nothing more about the change, as far as that checker goes.
    """
    first, second = cause.example.cause, other.example.cause
    is_one_run = cause.entry == other.entry and second in cause.example.beside
    return is_one_run and first.checker == second.checker


def _key(cause: KnownCause) -> tuple[str, str]:
    return cause.entry, cause.signature


def _is_one_cure(one: Cure | None, other: Cure | None) -> bool:
    return bool(one and other and one.end == other.end == "found" and one.hunks == other.hunks)
