"""Build a `BugRow` for each bug that the nightly runs of a plan know. These rows are the answer of
a night: its page, its summary and the message to the chat begin with them.

The causes of a bug, its *symptoms*, have the details; see `night_cause_rows`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

import msgspec

from reprise.harness.records.night_blame import Blame
from reprise.harness.records.night_causes import STATES, Bug, CauseMemory, CauseState, NightStamp
from reprise.reports.night_cause_rows import CauseRow, command_for_bug
from reprise.reports.wording import counted, start_phrase


class BugRow(msgspec.Struct, frozen=True, kw_only=True):
    """One bug. `causes` has the `CauseRow.id` of each symptom, that of its lead first."""

    name: str
    title: str
    state: CauseState
    fails_night: bool
    is_history: bool
    """Whether it was fixed in an earlier night, or its entries are gone."""
    is_expected: bool = False
    """Whether the plan expects its entry to fail."""
    first_seen: NightStamp
    fixed: NightStamp | None = None
    blame: Blame | None = None
    remark: str = ""
    """Why it has no guilty commit, or that it is fixed or may be."""
    command: str = ""
    """What to type next."""
    causes: tuple[str, ...] = ()

    @property
    def is_listed(self) -> bool:
        """Whether it has a row at the top: it needs attention, or it was fixed tonight."""
        is_news = self.state == "fixed" and not (self.is_history or self.is_expected)
        return self.fails_night or is_news

    @property
    def anchor(self) -> str:
        """The id of its card on the page."""
        return f"cause-{self.causes[0]}" if self.causes else f"bug-{self.name}"

    @property
    def origin(self) -> str:
        """The guilty commit with its subject and author, or why none is named."""
        if self.blame is None or self.state == "fixed":
            return self.remark
        author = f" ({self.blame.author})" if self.blame.author else ""
        guilty = f"guilty commit {self.blame.commit[:7]} {self.blame.subject}{author}"
        return f"{guilty}; {self.remark}" if self.remark else guilty


def bug_rows(
    memory: CauseMemory, causes: Sequence[CauseRow], night: str, store: Path
) -> list[BugRow]:
    """Return the bugs of the `night`, those first that need attention."""
    rows = [_row(bug, memory, causes, night, store) for bug in memory.bugs]
    order = [cause.bug for cause in causes]
    rows.sort(key=lambda row: order.index(row.name) if row.causes else len(order))
    return sorted(
        rows, key=lambda row: (row.is_history, not row.fails_night, STATES.index(row.state))
    )


def rows_of_cards(causes: Sequence[CauseRow]) -> list[BugRow]:
    """Return the rows for the results of a night that has stored causes, but no bugs."""
    return [
        BugRow(
            name="",
            title=lead.what,
            state=lead.state,
            fails_night=lead.fails_night,
            is_history=lead.is_history,
            first_seen=lead.first_seen,
            fixed=lead.fixed,
            remark=lead.since,
            causes=(lead.id, *(cause.id for cause in causes if cause.card == lead.id != cause.id)),
        )
        for lead in causes
        if lead.card == lead.id
    ]


def symptoms_of(bug: BugRow, causes: Sequence[CauseRow]) -> list[CauseRow]:
    """Return the `causes` that belong to `bug`, its lead first."""
    by_id = {cause.id: cause for cause in causes}
    return [by_id[symptom] for symptom in bug.causes]


def bugs_phrase(bugs: Sequence[BugRow], *, as_sentence: bool = False) -> str:
    """Count bugs by their state: ``1 new, 2 open``, or ``1 bug is new, 2 open``."""
    counts = Counter(bug.state for bug in bugs if not (bug.is_history or bug.is_expected))
    states = [state for state in STATES if counts[state]]
    parts = [f"{counts[state]} {state}" for state in states]
    if as_sentence and states:
        first = counts[states[0]]
        parts[0] = f"{counted(first, 'bug')} {'is' if first == 1 else 'are'} {states[0]}"
    if expected := sum(bug.is_expected and not bug.is_history for bug in bugs):
        parts.append(f"{expected} expected")
    history = [bug.state for bug in bugs if bug.is_history]
    if fixed := history.count("fixed"):
        parts.append(f"{fixed} fixed earlier")
    if untested := len(history) - fixed:
        parts.append(f"{untested} not fixed, but no longer in the plan")
    return ", ".join(parts)


def bug_lines(bug: BugRow) -> list[str]:
    """Return the row of a bug as text."""
    state = bug.state.upper() if bug.fails_night else bug.state
    below = [" ".join(text.splitlines()) for text in (bug.origin, bug.command) if text]
    return [f"  {state:<10}  {bug.name}: {bug.title}", *(f"{'':<14}{text}" for text in below)]


def _row(
    bug: Bug, memory: CauseMemory, causes: Sequence[CauseRow], night: str, store: Path
) -> BugRow:
    symptoms = sorted(
        (cause for cause in causes if cause.bug == bug.name),
        key=lambda cause: cause.card != cause.id,
    )
    expects = {memory.expects[cause.entry] for cause in symptoms if cause.entry in memory.expects}
    is_long_fixed = bug.state == "fixed" and bug.fixed is not None and bug.fixed.night != night
    fails_night = any(cause.fails_night for cause in symptoms)
    return BugRow(
        name=bug.name,
        title=bug.title,
        state=bug.state,
        fails_night=fails_night,
        is_history=is_long_fixed or (bool(symptoms) and not expects),
        is_expected=expects == {"invalid"},
        first_seen=bug.first_seen,
        fixed=bug.fixed,
        blame=bug.blame,
        remark=_remark(bug, symptoms),
        command=_command(bug, memory, store) if bug.state != "fixed" else "",
        causes=tuple(cause.id for cause in symptoms),
    )


def _remark(bug: Bug, symptoms: Sequence[CauseRow]) -> str:
    if bug.state == "fixed":
        commit = f" at {bug.fixed.commit.words}" if bug.fixed and bug.fixed.commit.id else ""
        if bug.is_replaced:
            return f"its guilty lines are gone{commit}; what still shows is another bug"
        count = f", with all its {len(symptoms)} symptoms" if symptoms[1:] else ""
        return f"it no longer shows{commit}{count}"
    commit = f" at {bug.first_seen.commit.words}" if bug.first_seen.commit.id else ""
    first_seen = f"first seen {start_phrase(bug.first_seen.night)[:10]}{commit}"
    remarks = [] if bug.blame else ["no commit is blamed", first_seen]
    if not any(cause.seen_tonight for cause in symptoms):
        remarks.append("not seen tonight, but no fix is proved yet")
    return "; ".join(remarks)


def _command(bug: Bug, memory: CauseMemory, store: Path) -> str:
    example = memory.symptoms_of(bug)[0].example
    if not example.run:
        return ""
    debug = ["--debug"] if example.world == "sim" else []
    return command_for_bug(["replay", bug.name, *debug], store)
