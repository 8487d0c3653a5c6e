"""The lines of the terminal output that say at which code the nodes of a failed simulated run stood
when they were crashed (the *crash sites*), and the ``replay --debug`` command that stops there.

A crash has a site if it was *armed*: set to fire at a file operation or message of the node. A
finding's *card* is its part of the report, with the *story* of events that have led to it.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING, Final

from reprise.cluster.command_name import CALLED
from reprise.harness.records.explanation import (
    EXPLANATION_FILE,
    CrashStack,
    StackFrame,
    read_explanation,
)
from reprise.harness.run_result import RunResult
from reprise.harness.store import RunFolder
from reprise.reports.totals import shown_kinds
from reprise.reports.wording import counted

if TYPE_CHECKING:
    from reprise.reports.findings import Card

CRASH_SITES_MAX: Final = 3
_FRAMES_MAX: Final = 3


def until_option(crash_ns: int) -> str:
    """Return the option with which ``replay --debug`` stops at the call of a crash."""
    return f"--until {(crash_ns + 999) // 1000 / 1e6:.6f}s"


def first_card(run: RunFolder, results: RunResult) -> Card | None:
    """Return the card of the first finding of an invalid run. Raises NotARunFolder."""
    from reprise.reports.findings import cards  # noqa: PLC0415 - slow to import
    from reprise.reports.loading import read_run  # noqa: PLC0415 - slow to import

    firsts = [kind.first for kind in shown_kinds(results) if not kind.first.is_accepted]
    return next(iter(cards(firsts[:1], read_run(run).context)), None)


def crash_of_story(run: RunFolder, card: Card) -> tuple[list[str], str]:
    """Return the site of one crash of the story, and the options of ``replay`` that stop at it.

    That is the crash nearest to the finding; those of other nodes would mislead the reader.
    """
    crashes = [line for line in card.lines if line.stack]
    nearest = [line for line in card.lines if line.is_nearest_fault] or crashes[-1:]
    return _crash_sites(run, [line.at_us for line in nearest])


def main_crash_lines(run: RunFolder) -> list[str]:
    """Return the site of the crash before the first finding, or else those of other crashes."""
    if not (lines := crash_lines(run)):
        return []
    results = run.read_results()
    card = first_card(run, results) if results.valid is False else None
    return (_with_command(run, *crash_of_story(run, card)) if card else []) or lines


def crash_lines(run: RunFolder, only_at_us: Collection[int] | None = None) -> list[str]:
    """Return the sites of some armed crashes, and the command that stops at the last of them."""
    return _with_command(run, *_crash_sites(run, only_at_us))


def _with_command(run: RunFolder, lines: list[str], options: str) -> list[str]:
    command = f"  debug:     {CALLED} replay {shlex.quote(str(run.path))} {options}"
    return [*lines, command] if options else lines


def _crash_sites(run: RunFolder, only_at_us: Collection[int] | None) -> tuple[list[str], str]:
    """Those in the user's own code are preferred, and then the latest."""
    stacks = sorted(read_explanation(run.path).stacks, key=_is_in_own_code)
    if only_at_us is not None:
        stacks = [stack for stack in stacks if stack.time_ns // 1000 in only_at_us]
    sites = [*dict.fromkeys(map(_site_phrase, reversed(stacks)))]
    lines = [f"  crashed:   {site}" for site in reversed(sites[:CRASH_SITES_MAX])]
    if more := len(sites[CRASH_SITES_MAX:]):
        lines.append(f"             and {counted(more, 'more crash site')} in {EXPLANATION_FILE}")
    if not (stacks and stacks[-1].frames):
        return lines, ""
    return lines, f"{until_option(stacks[-1].time_ns)} --debug {stacks[-1].node}"


def _is_in_own_code(stack: CrashStack) -> bool:
    return any(frame.is_own for frame in stack.frames)


def _site_phrase(stack: CrashStack) -> str:
    if not stack.frames:
        return f"no stack: {stack.why_missing}"
    frames = [frame for frame in stack.frames if frame.is_own] or stack.frames
    calls = ", from ".join(map(_call, frames[:_FRAMES_MAX]))
    return f"{stack.node} at {calls}" + (f" ({stack.why_missing})" if stack.why_missing else "")


def _call(frame: StackFrame) -> str:
    if not frame.line:
        return frame.function
    return f"{Path(frame.file).name}:{frame.line} in {frame.function}"
