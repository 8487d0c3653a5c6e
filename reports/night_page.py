"""Write the pages of a nightly run into its folder: index.html, junit.xml, summary.txt,
results.json.

`night_summary`, `night_bug_rows` and `night_cause_rows` compute the content.

Texts name files relative to the store, so that they are true for every copy of it;
results.json has absolute paths too, for programs on this machine.
"""

import os
import shlex
import textwrap
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.command_name import REPRISE, as_called
from reprise.harness import code_version
from reprise.harness.errors import UserMistake
from reprise.harness.history.shown import printable
from reprise.harness.own_release import describe_release
from reprise.harness.records.night_folder import NightFolder, nights_of
from reprise.harness.records.night_memory import read_memory
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.records.night_progress import RunLine
from reprise.harness.run_result import Guarantee, RunResult
from reprise.harness.version import FORMAT
from reprise.reports.guarantee_status import GuaranteeStatus
from reprise.reports.guarantees import guarantee_table, guarantees
from reprise.reports.night_bug_rows import bug_lines, bug_rows, bugs_phrase, symptoms_of
from reprise.reports.night_cause_rows import cause_lines, cause_rows
from reprise.reports.night_details import details, shrunk_page
from reprise.reports.night_guarantees import further_evidence, night_standing
from reprise.reports.night_junit import render_junit
from reprise.reports.night_summary import (
    PAST_SHOWN,
    NightRow,
    NightView,
    PastNight,
    account_of,
    folder_in_store,
    night_view,
    past_of,
    verdict_of,
)
from reprise.reports.page import render_template
from reprise.reports.verdicts import badge_of, portable_command, shrink_command
from reprise.reports.wording import start_phrase

__all__ = [
    "can_shrink",
    "render_night",
    "render_summary",
    "shrunk_page",
    "view_of",
    "write_pages",
]

_DETAILED_MAX = 8
"""The summary must fit into a chat, so further bugs have only their rows."""

_TONES = {
    "error": "invalid",
    "failed": "invalid",
    "unknown": "unknown",
    "unfinished": "unfinished",
    "passed": "valid",
    "skipped": "unfinished",
}
"""Grade -> class in the style sheet that gives its colours."""


def write_pages(plan: NightPlan, night: NightFolder) -> None:
    """Write all pages with the entries finished so far. Each file is replaced atomically."""
    view = view_of(plan, night)
    reports = [run.report for row in view.rows for run in row.runs]
    reports += [path for cause in view.causes for path in (cause.report, cause.last_report) if path]
    reports += map(str, further_evidence(view))
    for report in dict.fromkeys(night.store / path for path in reports):
        night.include(report.parent)
    index = night.index.relative_to(night.path.parents[2])
    pages = {
        night.results: msgspec.json.format(msgspec.json.encode(_results(view, night)), indent=2),
        night.junit: render_junit(view).encode(),
        night.summary: render_summary(view, index).encode(),
        night.index: render_night(view, night.path).encode(),
    }
    for path, content in pages.items():
        write_atomically(path, content)


def render_night(view: NightView, folder: Path) -> str:
    """Return the index page, with links relative to `folder`."""
    has_passed = view.counts.keys() - {"skipped"} == {"passed"}
    return render_template(
        "night.html",
        view=view,
        started=start_phrase(view.started),
        tones=_TONES,
        time=_time,
        code=code_version.environment()["code"],
        proved=_proved(view, *view.rows) if has_passed else [],
        standing=GuaranteeStatus()
        if has_passed
        else night_standing(view, partial(_link, folder=folder)),
        guarantees=partial(_proved, view),
        verdict_of=verdict_of,
        unexpected=_unexpected,
        unexplained=partial(_unexplained, view),
        bugs_phrase=bugs_phrase,
        in_store=lambda name: _link(folder.parents[2] / name, folder),
        details=details,
        account_of=account_of,
        shrunk_page=shrunk_page,
        shrink_command=_shrink_command,
        trends=(folder / "trends.png").exists(),
        start=start_phrase,
        link=lambda path: _link(Path(path), folder),
    )


def _link(path: Path, folder: Path) -> str:
    """Return the address of a file of the store for the page in `folder`: that of its copy there,
    if it belongs to a run that the night included.
    """
    address = os.path.relpath(path, folder)
    within = Path("runs", os.path.relpath(path, folder.parents[2]))
    return str(within) if (folder / within).exists() else address


def _proved(view: NightView, *rows: NightRow) -> list[Guarantee]:
    entries = {row.name for row in rows if row.expect != "invalid"}
    unfixed = [cause for cause in view.causes if cause.entry in entries and cause.state != "fixed"]
    causes = [signature for row in unfixed for signature in (row.cause, *row.consequences)]
    valid = [details(run).results for row in rows for run in row.runs if run.valid is True]
    return guarantees(valid, causes)


def _unexpected(row: NightRow) -> list[RunLine]:
    return [run for run in row.runs if verdict_of(run) != row.expect]


def _unexplained(view: NightView, row: NightRow) -> list[RunLine]:
    """Return the unexpected runs whose failure is not in the list of causes."""
    has_causes = any(cause.entry == row.name and cause.fails_night for cause in view.causes)
    return [run for run in _unexpected(row) if run.valid is not False or not has_causes]


def can_shrink(run: RunLine) -> bool:
    """Return whether `run` failed and can be shrunk."""
    return bool(_shrink_command(run))


def _shrink_command(run: RunLine) -> str:
    """Return the command that shrinks a run, or goes on doing so; an empty string if none does."""
    if run.explored:
        return ""
    if run.valid is False and run.world == "sim":
        return portable_command(shlex.join([REPRISE, "shrink", str(Path(run.report).parent)]))
    return shrink_command(RunResult(valid=run.valid, command=run.command))


def view_of(plan: NightPlan, night: NightFolder, *, is_portable: bool = True) -> NightView:
    """Return the content of the pages; if it `is_portable`, for any copy of the store."""
    expects: dict[str, str] = {step.name: step.expect for step in plan.steps}
    memory = msgspec.structs.replace(read_memory(night.store, plan.name), expects=expects)
    causes = cause_rows(plan, night, memory, is_portable=is_portable)
    return night_view(
        plan,
        night.progress(),
        started=night.path.name,
        past=_past(plan, night),
        bugs=bug_rows(memory, causes, night.path.name, night.store),
        causes=causes,
    )


def render_summary(view: NightView, index: Path, *, is_portable: bool = True) -> str:
    """Return the run as a few lines of text; if it `is_portable`, for any copy of its store.

    A chat may cut it, so the answer comes first.
    """
    lines = [heading_of(view), *answer_lines(view), *_details_of_bugs(view)]
    lines += ["entries:"] if lines[1:] else []
    for row in view.rows:
        lines += entry_lines(view, row, is_portable=is_portable)
    return printable("\n".join([*lines, *tested_code_lines(view), f"  index: {index}", ""]))


def answer_lines(view: NightView) -> list[str]:
    """Return a row for each bug that is open or was fixed tonight, and what was tested less."""
    lines = [f"bugs: {bugs_phrase(view.bugs)}"] if view.bugs else []
    lines += [line for bug in view.bugs if bug.is_listed for line in bug_lines(bug)]
    return [*lines, *(row.tested_less for row in view.rows if row.tested_less)]


def heading_of(view: NightView) -> str:
    """Return the first line of the summary."""
    counts = ", ".join(f"{count} {grade}" for grade, count in view.counts.items())
    return f"{view.name}, started {start_phrase(view.started)}: {counts}"


def entry_lines(view: NightView, row: NightRow, *, is_portable: bool) -> list[str]:
    """Return the line of an entry, and below it what it has proved, or found beyond the causes."""
    width = max(len(" ".join(row.name.splitlines())) for row in view.rows)
    first, *others = row.words.splitlines()
    logs = [line for line in others[-1:] if line.startswith("  logs of all nodes: ")]
    message = "".join([first.removesuffix(" Its log ends:"), *logs])
    for run in _unexpected(row):
        message = message.replace(f"; {run.words}", "", 1) if run.words else message
    marks = "  [new]" if row.new else ""
    marks += f"  [{badge_of(row.planted)}]" if row.planted else ""
    line = (
        f"  {row.grade.upper() if row.grade != 'passed' else 'passed':<10}  "
        f"{' '.join(row.name.splitlines()):<{width}}  {_time(row.wall_s):>8}  {message}{marks}"
    )
    below = guarantee_table(_proved(view, row)) if row.grade == "passed" else []
    for run in _unexplained(view, row):
        below += textwrap.wrap(details(run).finding, 86, break_on_hyphens=False)
        here = as_called(details(run).results.command or run.command)
        command = details(run).command if is_portable else here
        report = f"{folder_in_store(run)}/report.html" if is_portable else run.report
        below += [f"reproduce: {command}", f"report: {report}"]
    return [line, *(f"{'':<14}{text}" for text in below)]


def tested_code_lines(view: NightView) -> list[str]:
    """Return the commits that the night has tested, and the version of Reprise."""
    return [
        *(f"  commit: {commit.words} {commit.subject}" for commit in view.commits),
        *(f"  no commit: {reason}" for reason in view.why_no_commits),
        f"  code:  {code_version.environment()['code']}",
    ]


def _details_of_bugs(view: NightView) -> list[str]:
    listed = [bug for bug in view.bugs if bug.is_listed and bug.causes]
    lines = ["causes:"] if listed else []
    for bug in listed[:_DETAILED_MAX]:
        lead, *others = symptoms = symptoms_of(bug, view.causes)
        signatures = dict.fromkeys(cause.signature for cause in symptoms)
        lines += [f"  {bug.name}: {signature}" for signature in signatures]
        lines += [f"{'':<14}{line}" for line in dict.fromkeys(cause_lines(lead, others))]
    return [*lines, "  the page has those of the other bugs"] if listed[_DETAILED_MAX:] else lines


def _results(view: NightView, night: NightFolder) -> dict[str, Any]:
    return {
        "format": FORMAT,
        "code": code_version.environment()["code"],
        "release": describe_release(),
        "night": str(night.path),
        "name": view.name,
        "started": view.started,
        "ended": view.ended,
        "counts": view.counts,
        "index": str(night.index),
        "junit": str(night.junit),
        "entries": [_entry(row) for row in view.rows],
        "commits": view.commits,
        "why_no_commits": view.why_no_commits,
        "bugs": view.bugs,
        "causes": view.causes,
    }


def _entry(row: NightRow) -> dict[str, Any]:
    entry: dict[str, Any] = msgspec.to_builtins(row)
    del entry["past"], entry["since"]
    entry["runs"] = [{**msgspec.to_builtins(run), "run": folder_in_store(run)} for run in row.runs]
    return entry


def _past(plan: NightPlan, night: NightFolder) -> list[PastNight]:
    """Return the earlier nightly runs of this plan that have results. Raise UserMistake if they are
    damaged.
    """
    store = night.path.parents[2]
    found: list[PastNight] = []
    for other in nights_of(store, plan.name):
        if len(found) == PAST_SHOWN:
            break
        if other.path.name < night.path.name and other.results.exists():
            try:
                found.append(past_of(other.read_results()))
            except (msgspec.MsgspecError, KeyError) as error:
                raise UserMistake(f"{other.results} is damaged: {error}; remove it") from None
    return found


def _time(seconds: float) -> str:
    """Return ``12.3 s`` or ``4 min 10 s``."""
    if seconds < 60:
        return f"{seconds:.1f} s"
    return f"{int(seconds) // 60} min {int(seconds) % 60:02} s"
