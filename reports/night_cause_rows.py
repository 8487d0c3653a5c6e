"""Build a `CauseRow` for each cause of failure that the nightly runs of a plan know: its state,
such as new, open or fixed, its reproducer, the guilty commit, and the commands to repeat it. A
cause is a symptom of a bug (`night_bug_rows`). The night's page, summary, JUnit and JSON show them.

A row holds all that is shown, so ``reprise serve`` needs only the results of the newest night.
"""

from __future__ import annotations

import os
import shlex
import tomllib
from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.command_name import REPRISE, as_called
from reprise.cluster.crash_points import point_phrase
from reprise.cluster.masking.written import with_stand_ins
from reprise.cluster.python_path import IN_CHECKOUT
from reprise.harness.checkers.accept_entries import without_covered
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import after_meaning, summary
from reprise.harness.checkers.signature import Cause
from reprise.harness.errors import HarnessError
from reprise.harness.fault_names import (
    fault_name,
    shown_step,
)
from reprise.harness.records.accept_file import ticket_in
from reprise.harness.records.bisection import Bisection
from reprise.harness.records.changes import CodeChanges
from reprise.harness.records.crash_causes import OperationSource, read_cause
from reprise.harness.records.explanation import read_explanation
from reprise.harness.records.failure_cause import signatures_of
from reprise.harness.records.night_bisections import read_bisection
from reprise.harness.records.night_bugs import order_of_study
from reprise.harness.records.night_causes import (
    FAILING,
    MARKS_KEPT,
    STATES,
    CauseMemory,
    CauseState,
    KnownCause,
    NightStamp,
    has_enough_clean_runs,
    needed_of_reproducer,
    needed_of_search,
)
from reprise.harness.records.night_evidence import Sample, digest
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.project import read_project
from reprise.harness.records.shrunk import TEST_FILE, shrunk_for
from reprise.harness.store import RunFolder
from reprise.reports.bisection_text import cure_lines, without_commit
from reprise.reports.findings import CardLine
from reprise.reports.key_steps import key_steps
from reprise.reports.loading import read_run, write_report
from reprise.reports.term_explanations import explained
from reprise.reports.verdicts import planted_bug, portable_command, shrink_command
from reprise.reports.wording import counted, start_phrase

FAULTS_SHOWN: Final = 12
_COMMITS_SHOWN: Final = 5


class Story(msgspec.Struct, frozen=True):
    """The `faults` of a reproducer, and its timeline as in `reports.key_steps.KeySteps`."""

    faults: list[str] = []
    steps: list[CardLine] = []
    states: dict[str, list[str]] = {}
    operations: list[OperationSource] = []
    advice: str = ""
    """Of an exploration: the file operations around the crash, and how to mend them."""

    @property
    def lines_of_crash(self) -> list[str]:
        """These two as text."""
        lines = [
            f"{line.label} {line.operation}  {line.named_line}".rstrip() for line in self.operations
        ]
        return [*lines, self.advice] if self.advice else lines


class CauseRow(msgspec.Struct, frozen=True, kw_only=True):
    """One cause. Its runs, reports and `test` are relative to the store, or empty."""

    id: str
    cause: Cause
    signature: str
    """`cause` in words."""
    entry: str
    state: CauseState
    fails_night: bool
    seen_tonight: bool
    is_history: bool
    """Whether it was fixed in an earlier night, or its entry is gone."""
    what: str
    status: str
    """Sentences that explain its state."""
    consequences: tuple[Cause, ...] = ()
    """The other signatures of the same bug."""
    first_seen: NightStamp
    last_seen: NightStamp
    fixed: NightStamp | None
    search: Sample
    reproducer: Sample
    nights: dict[str, str]
    """The last nights with their marks, oldest first; ``before`` until it was first seen."""
    good_commit: str = ""
    """The last commit that its entry tested before it came, or came back."""
    changes: CodeChanges | None = None
    planted: str = ""
    accept_lines: tuple[str, ...] = ()
    accept_file: str = ""
    accept_command: str = ""
    """It accepts the whole bug. Empty if its entry has no file for that."""
    ticket: str = ""
    """That of its bug, from the file of accepted causes."""
    run: str = ""
    report: str = ""
    last_report: str = ""
    """That of the newest run with this cause, unless that is the reproducer."""
    shrunk: str = ""
    test: str = ""
    commands: dict[str, str] = {}
    story: Story = Story()
    bisection: Bisection | None = None
    not_bisected: str = ""
    """Why a cause that fails the night has no `bisection`."""
    bug: str = ""
    """The name of the bug whose symptom it is."""
    card: str = ""
    """The `id` of the cause that leads that bug."""

    @property
    def why_no_commit(self) -> str:
        """Sentences that say why no commit is blamed; empty if one is, or nobody has looked."""
        if self.bisection and self.bisection.commit:
            return ""
        if self.not_bisected:
            return f"Not bisected: {self.not_bisected}"  # it may end in a command
        if self.bisection is None:
            return ""
        is_dirty = self.last_seen.commit.is_dirty
        return without_commit(self.bisection, is_dirty=is_dirty)

    @property
    def explained(self) -> str:
        """What a reader of `what` must know."""
        return explained(self.what) if self.cause.checker == "registry" else ""

    @staticmethod
    def day(night: str) -> str:
        """Return the date of a night."""
        return start_phrase(night)[:10]

    @property
    def since(self) -> str:
        """When it came or went, in a few words."""
        label, moment = "first seen", self.first_seen
        if self.fixed and self.state in ("fixed", "back"):
            label = "fixed" if self.state == "fixed" else "had been fixed"
            moment = self.fixed
        commit = f" at {moment.commit.words}" if moment.commit.id else ""
        missed = "" if self.seen_tonight or self.state == "fixed" else "; not seen tonight"
        return f"{label} {self.day(moment.night)}{commit}{missed}"

    @property
    def rates(self) -> list[str]:
        """How often runs with fresh seeds had it."""
        own = "exploration" if self.search.is_exhaustive else "seed"
        samples = [(self.search, own, ""), (self.reproducer, "run", " of its reproducer")]
        return [
            f"{sample.hits:,} of {counted(sample.runs, noun)}{whose}"
            for sample, noun, whose in samples
            if sample.runs
        ] or ["not measured"]


def cause_rows(
    plan: NightPlan, night: NightFolder, memory: CauseMemory, *, is_portable: bool
) -> list[CauseRow]:
    """Return all causes of `plan`, those first that need attention. Missing reports are written."""
    steps = {step.name: step for step in plan.steps}
    leads = {cause.bug: _id_of(cause) for cause in memory.causes if cause.is_lead}
    names = {bug.name: (bug.name, *bug.other_names) for bug in memory.bugs}
    rows = []
    for cause in sorted(memory.causes, key=order_of_study):
        row = _row(cause, memory, night.path.name, steps.get(cause.entry))
        row = replace(row, card=leads[cause.bug])
        if (step := steps.get(cause.entry)) and step.accept:
            row = replace(
                row,
                accept_command=command_for_bug(["accept", cause.bug], night.store),
                ticket=ticket_in(Path(step.accept), names[cause.bug]),
            )
        kept = read_bisection(night.store, plan.name, cause)
        if row.fails_night or (kept.result and kept.result.commit):
            row = replace(row, bisection=kept.result, not_bisected=kept.reason)
        if cause.example.run and not row.is_history:
            # Of a run that is gone or damaged, the row shows what the memory has.
            with suppress(HarnessError, OSError):
                good = (kept.result and kept.result.good) or kept.good
                row = _with_reproducer(row, cause, night.store, _build_from_here(plan), good)
        worded = portable_command if is_portable else as_called
        row = replace(
            row, commands={name: worded(command) for name, command in row.commands.items()}
        )
        if row.report and not is_portable:
            row = replace(row, report=str(night.store / row.report))
        rows.append(row)
    rows.sort(key=lambda row: (row.is_history, not row.fails_night, STATES.index(row.state)))
    bugs = [*dict.fromkeys(row.bug for row in rows)]
    return sorted(rows, key=lambda row: (bugs.index(row.bug), row.card != row.id))


def cause_lines(cause: CauseRow, others: Sequence[CauseRow] = ()) -> list[str]:
    """Return the text below the signatures of a cause and of the `others` of its bug."""
    lines = [cause.what, f"in {cause.entry}; {cause.since}; rate: {', '.join(cause.rates)}"]
    lines += [cause.status] if cause.status else []
    lines += [f"last good commit: {cause.good_commit[:7]}"] if cause.good_commit else []
    if cause.state != "fixed":
        lines += [*cause.story.lines_of_crash, *commit_lines(cause)]
        lines += [f"it leads to: {consequence.words}" for consequence in cause.consequences]
        lines += [f"{name}: {command}" for name, command in cause.commands.items()]
        lines += [f"report: {cause.report}"] if cause.report else []
    lines += [f"ticket: {cause.ticket}"] if cause.ticket else []
    for member in (cause, *others) if cause.fails_night else ():
        if member.accept_command:
            lines.append(f"to accept it: {member.accept_command}")
        else:
            file = member.accept_file
            lines += [f"to accept it, add to {file}: {line}" for line in member.accept_lines]
    return [" ".join(line.splitlines()) for line in lines]


def command_for_bug(words: Sequence[str], store: Path) -> str:
    """Return the command with these `words`, which name a bug of `store`, as it is typed here."""
    near = store.relative_to(Path.cwd()) if store.is_relative_to(Path.cwd()) else store
    option = [] if near == Path("store") else ["--store", str(near)]
    return as_called(shlex.join([REPRISE, *words, *option]))


def commit_lines(cause: CauseRow) -> list[str]:
    """Return the guilty hunks, or else the commits that may have them."""
    result = cause.bisection
    if result and result.commit:
        return cure_lines(result.cure) if result.cure else []
    lines = [cause.why_no_commit] if cause.why_no_commit else []
    commits = [*result.candidates.items()] if result else []
    is_older = result is not None and (result.end == "already there" or bool(result.oldest_bad))
    if cause.changes and cause.state != "open" and not (commits or is_older):
        commits = [(commit.id or "edits,", commit.subject) for commit in cause.changes.commits]
    lines += [
        f"  since then: {commit_id[:7]} {subject}"
        for commit_id, subject in commits[:_COMMITS_SHOWN]
    ]
    lines += ["  and more commits on the page"] if commits[_COMMITS_SHOWN:] else []
    return [*lines, cause.changes.remark] if cause.changes and cause.changes.remark else lines


def _id_of(cause: KnownCause) -> str:
    return digest([cause.entry, cause.signature])


def _row(cause: KnownCause, memory: CauseMemory, night: str, step: PlanEntry | None) -> CauseRow:
    nights = memory.nights[-MARKS_KEPT:]
    marks = ["before"] * (len(nights) - len(cause.marks)) + [*cause.marks]
    is_long_fixed = (
        cause.state == "fixed" and cause.fixed is not None and cause.fixed.night != night
    )
    is_seen = cause.last_seen.night == night
    lines = cause.example.accept_lines
    scenarios = step.scenarios if step else ()
    return CauseRow(
        id=_id_of(cause),
        bug=cause.bug,
        cause=cause.example.cause,
        signature=cause.signature,
        entry=cause.entry,
        state=cause.state,
        fails_night=memory.fails_night(cause),
        seen_tonight=is_seen,
        is_history=is_long_fixed or step is None,
        what=cause.example.what or cause.signature,
        status=" ".join(_status(cause, step, is_seen=is_seen)),
        consequences=cause.example.consequences,
        first_seen=cause.first_seen,
        last_seen=cause.last_seen,
        fixed=cause.fixed,
        search=cause.search,
        reproducer=cause.reproducer,
        nights=dict(zip(nights, marks, strict=True)),
        good_commit="" if cause.state == "fixed" or cause.origin.hidden_by else cause.good_commit,
        planted=next((planted_bug(scenario.bug, scenario.compat) for scenario in scenarios), ""),
        accept_lines=tuple(without_covered(lines)) if cause.example.world else lines,
        accept_file=Path(step.accept).name
        if step and step.accept
        else "a file that you give as --accept",
        run=cause.example.run,
    )


def _status(cause: KnownCause, step: PlanEntry | None, *, is_seen: bool) -> list[str]:
    if step is None:
        return [f"“{cause.entry}” is no longer in the plan."]
    if cause.state == "fixed":
        changes = f" ({cause.changes})" if cause.changes else ""
        proof = _clean_runs(cause) if has_enough_clean_runs(cause) else "It has gone with its bug."
        sentences = [f"The program has changed{changes}. {proof}"]
        if step.accept and any(
            cause.is_accepted_by(scenario.accept) for scenario in step.scenarios
        ):
            file = Path(step.accept).name
            sentences.append(f"Remove it from {file}, or no night will fail if it comes back.")
        return sentences
    sentences = []
    if step.expect == "invalid" and cause.state in FAILING:
        sentences.append(f"The plan expects “{cause.entry}” to fail.")
    if cause.state == "new" and cause.first_seen.night != cause.last_seen.night:
        sentences.append(
            "It was accepted, but has now shown in a way that no line covers."
            if "accepted" in cause.marks[-2:]
            else "It counted as a symptom of another bug, but has outlived the fix of that one."
        )
    if not is_seen and not cause.is_lead:
        sentences.append("It was not seen tonight. It is fixed when its bug is.")
    elif not is_seen and cause.has_changed:
        sentences.append(f"It was not seen tonight, but is not yet fixed. {_clean_runs(cause)}")
        if cause.example.can_run and not cause.trusts_reproducer:
            sentences.append(
                "Its reproducer has not failed since Reprise was upgraded, so its clean runs do "
                "not count. A night on a commit with the bug measures it again."
            )
        elif cause.example.can_run and not (cause.reproducer.clean or cause.problem):
            sentences.append("A longer budget gives its reproducer more time.")
    elif not is_seen:
        sentences.append("It was not seen tonight, but the program last tested is one that had it.")
    is_as_before = not is_seen or cause.first_seen.program == cause.last_seen.program
    if cause.state == "open" and is_as_before and not cause.has_changed:
        sentences.append(f"Compared, and unchanged: {cause.program.words}.")
    if (blame := cause.origin.blame) and blame.rewritten_by:
        sentences.append(f"{blame.rewritten_by[:7]} has rewritten its guilty lines, and it stays.")
    if cause.origin.hidden_by and not (blame and blame.rewritten_by):
        earlier = cause.origin.hidden_by[-1].commit[:7]
        sentences.append(f"It was hidden by a bug of {earlier}, whose guilty lines are gone.")
    if cause.problem and not is_seen:
        sentences.append(f"Its reproducer gave no result: {cause.problem}")
    return sentences


def _clean_runs(cause: KnownCause) -> str:
    if cause.search.is_exhaustive:
        if cause.search.clean:
            return "A complete exploration did not have it."
        return "That needs a complete exploration with the same faults, and time for all losses."
    counts = []
    if cause.trusts_reproducer:
        counts.append((cause.reproducer.clean, needed_of_reproducer(cause), "its reproducer"))
    if of_search := needed_of_search(cause):
        counts.append((cause.search.clean, of_search, f"“{cause.entry}”"))
    if not counts:
        return f"No rate is known for the runs of “{cause.entry}”."
    parts = [
        f"{counted(clean, 'clean run')} of {whose} ({needed:,} needed)"
        for clean, needed, whose in counts
        if clean >= needed or cause.state != "fixed"
    ]
    either = "; either is enough" if len(parts) > 1 else ""
    return f"It has had {' and '.join(parts)}{either}."


def _with_reproducer(
    row: CauseRow, cause: KnownCause, store: Path, build: str, good: str
) -> CauseRow:
    run = RunFolder(store / row.run)
    changes = read_explanation(run.path).changes
    if changes and changes.since == row.good_commit:
        row = replace(row, changes=changes)

    def in_store(*files: Path) -> str:
        return next((str(file.relative_to(store)) for file in files if file.exists()), "")

    if not cause.example.world:
        crash = read_cause(run.path).cause
        faults = [f"{line.label} {line.operation}" for line in crash.story]
        return replace(
            row,
            report=in_store(run.path.with_name("report.html")),
            commands={"reproduce": shlex.join([REPRISE, "replay", str(run.path)])},
            story=Story(faults, operations=crash.story, advice=crash.advice),
        )
    last = RunFolder(store / (cause.last_run or row.run))
    for stored in (run, last):
        if stored.results.exists() and not stored.report.exists():
            write_report(stored)
    shrunk = shrunk_for(run, row.cause)
    what, story = _story((shrunk or run).path, row.cause, is_shrunk=shrunk is not None)
    return replace(
        row,
        what=what or row.what,
        story=story,
        report=in_store(run.report),
        last_report=in_store(last.report) if last.path != run.path else "",
        shrunk=in_store(shrunk.path / "shrink.html", shrunk.report) if shrunk else "",
        test=in_store(shrunk.path / TEST_FILE) if shrunk else "",
        commands=_commands(cause, shrunk or run, build, good, is_shrunk=shrunk is not None),
    )


def _build_from_here(plan: NightPlan) -> str:
    """A night builds beside its plan, and ``bisect`` in the current folder."""
    way = os.path.relpath(plan.steps[0].folder or ".")
    build = with_stand_ins(plan.build, "build.sh")
    return f"cd {shlex.quote(way)} && {build}" if build and way != "." else build


def _commands(
    cause: KnownCause, run: RunFolder, build: str, good: str, *, is_shrunk: bool
) -> dict[str, str]:
    """After a rebase or a reset, the `good` commit of a bisection is not that of `cause`."""
    results = run.read_results()
    signatures = signatures_of(results)
    if cause.signature not in signatures or not shrink_command(results):
        # An accepted cause is no failure to replay, and some runs cannot be replayed at all.
        return {"reproduce": shlex.join([REPRISE, "run", "--scenario", str(run.scenario)])}
    which = [str(run.path)]
    if cause.signature != signatures[0]:
        which += ["--cause", cause.signature]
    commands = {"reproduce": ["replay", *which]}
    if not is_shrunk:
        commands["shrink"] = ["shrink", *which]
    project = read_project(run.path) if results.system else None
    if not results.system and results.world == "sim":
        commands["debug"] = ["replay", *which, "--debug"]
    is_ours = not results.system and IN_CHECKOUT  # its commits are those of the checkout
    # The command would find the earlier bug, whose hunks only a night leaves out.
    is_open = cause.state in FAILING and not cause.origin.hidden_by
    if is_open and cause.last_seen.commit.id and (project or is_ours):
        good, bad = (good or cause.good_commit)[:12] or "REV", cause.last_seen.commit.id[:12]
        commands["bisect"] = ["bisect", *which, "--good", good, "--bad", bad]
        if project and (build or project.executable):  # scripts alone need no build
            commands["bisect"] += ["--build", build or "COMMAND"]
    return {name: shlex.join([REPRISE, *arguments]) for name, arguments in commands.items()}


@lru_cache(maxsize=1024)  # the pages are written again after every entry
def _story(folder: Path, cause: Cause, *, is_shrunk: bool) -> tuple[str, Story]:
    """Return the finding of `cause` in a sentence, and how the run came to it."""
    run = RunFolder(folder)
    findings = filter(cause.is_shown_by, map(Finding.of, run.read_results().evidence))
    found = min(findings, key=lambda finding: finding.is_accepted, default=None)
    if found is None:
        return "", Story()
    key = key_steps(found, read_run(run))
    story = Story(_faults(run) if is_shrunk else [], key.steps, key.states)
    return after_meaning(summary(found), found.meaning), story


def _faults(run: RunFolder) -> list[str]:
    faults: list[str] = []
    for fault in tomllib.loads(run.read_scenario()).get("faults", ()):
        value = fault.get("value", {})
        point = f"at {point_phrase(value['point'])}" if "point" in value else ""
        parts = [fault_name(fault["f"]), *fault.get("targets", ()), point]
        faults += [*map(shown_step, value.get("steps", ()))] or [" ".join(parts).strip()]
    if more := len(faults[FAULTS_SHOWN:]):
        return [*faults[:FAULTS_SHOWN], f"and {more} more"]
    return faults
