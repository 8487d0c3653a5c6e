"""The lines that the terminal shows about *accepted* causes, which are known bugs that the user has
listed so that they do not fail a run. Also those about exits and repairs that the verdict has
allowed, and the advice on how to accept a new cause.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from reprise.commands.cli.fitting import Verbatim
from reprise.commands.cli.wrapping import wrapped
from reprise.harness.checkers.run.rejoin import REPAIRS
from reprise.harness.checkers.run.survived_errors import SURVIVED_TRACEBACKS
from reprise.harness.checkers.run.unexpected_exits import EXCUSED_MESSAGES, EXITS_EXCUSED
from reprise.harness.records.cause_groups import groups_of_run, signature_of
from reprise.harness.run_result import Summary
from reprise.reports.incidents import accepted_phrase
from reprise.reports.services import service_label
from reprise.reports.tracebacks import traceback_phrases
from reprise.reports.wording import counted

CAUSES_SHOWN = 10
"""Further causes are shown only if they have a kept run."""
EXCUSED: Final = "  excused:   "
"""The label of the only lines that a terminal shows in grey."""


def accepted_in_short(summaries: Sequence[Summary]) -> list[str]:
    """Count the accepted causes, name the weaknesses of dependencies, and give advice for entries
    that may hide other bugs.
    """
    groups = [group for summary in summaries for group in summary.accepted]
    if not groups:
        return []
    repairs = sum(summary.facts.get(REPAIRS, 0) for summary in summaries)
    repaired = (
        f", with {counted(repairs, 'repair')} that production would need too" if repairs else ""
    )
    lines = [f"{EXCUSED}{accepted_phrase(groups)}{repaired} (see the report, or --verbose)"]
    for known in dict.fromkeys(group["known"] for group in groups if not group["entries"]):
        lines += wrapped(" " * len(EXCUSED), known)
    for group in groups:
        if group.get("rough_entry"):
            lines += _entry_lines(group)
    return lines


def _entry_lines(group: Mapping[str, Any]) -> list[str]:
    lines: list[str] = [Verbatim(f"  accepted:  {entry}") for entry in group["entries"]]
    if rough := group.get("rough_entry"):
        lines.append(Verbatim(f"    to hide no other bug, write that in place of: {rough}"))
    return lines or [f"  weakness:  {signature_of(group).words}, of a dependency"]


def accepted_lines(summary: Summary) -> list[str]:
    """Return each accepted cause, and how many repairs the verdict has allowed."""
    lines = []
    for group in summary.accepted:
        lines += _entry_lines(group)
        lines += wrapped("    known:   ", group["known"])
        if summary.is_search:
            kept = f"; kept: {group['run']}" if group["run"] else ""
            lines.append(f"    in {counted(group['runs'], 'run')}{kept}")
    if repairs := summary.facts.get(REPAIRS):
        lines.append(f"  repaired:  {counted(repairs, 'refusal')} to start")
    return lines


def allowed_lines(summary: Summary) -> list[str]:
    """Return the exits that the verdict has allowed."""
    lines = []
    if exits := summary.facts.get(EXITS_EXCUSED):
        when = "during or after the outage of a needed node"
        if summary.facts.get("faults", {}).get("kill-process"):
            when += ", or after the kill of one process"
        lines.append(f"  allowed:   {counted(exits, 'exit')} {when}")
    for message, count in sorted(summary.facts.get(EXCUSED_MESSAGES, {}).items()):
        service, colon, text = message.partition(": ")
        lines += wrapped(f"    {count:,} of ", f"{service_label(summary, service)}{colon}{text}")
    return lines


def traceback_lines(summary: Summary) -> list[str]:
    """Return the tracebacks that the program has logged and survived in a pass."""
    counts = summary.facts.get(SURVIVED_TRACEBACKS, {}) if summary.valid is True else {}
    phrases = traceback_phrases(counts)
    lines = ["  survived:  the program logged these tracebacks, and went on:"] if phrases else []
    for traceback, phrase in phrases.items():
        lines += wrapped("    ", phrase)
        if run := summary.traceback_runs.get(traceback):
            lines.append(Verbatim(f"      kept: {run}"))
    return lines


def how_to_accept(summary: Summary) -> list[str]:
    """Return the entries for the causes of a failure. None is wrapped, so that it can be copied."""
    groups = summary.causes or groups_of_run(summary, accepted=False)
    known = dict.fromkeys(group["known"] for group in groups)
    lines = [line for text in known for line in wrapped("  known:     ", text)]
    entries = [entry for group in groups for entry in group["entries"]]
    if entries:
        lines.append(
            "  accept:    to search past this bug, put this line into FILE, and add --accept FILE:"
        )
        lines += [Verbatim(f"    {entry}") for entry in entries[:CAUSES_SHOWN]]
    if more := len(entries[CAUSES_SHOWN:]):
        lines.append(f"    # and {more:,} more")
    return lines
