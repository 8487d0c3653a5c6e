"""An exploration of crash states as an entry of a night."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

import click
import msgspec

from cluster.command_name import REPRISE
from commands.campaign.explore.program.exploration import Request
from commands.cli.crash_causes import exploration_lines
from commands.cli.explore_program import explored, request_for
from harness.errors import UserMistake
from harness.records.night_plan import Step
from harness.records.night_progress import RunLine
from reports.crash_page import exploration_headline, main_finding

_MESSAGES_SHOWN = 5


def request_of(step: Step) -> Request:
    """Return what an entry with `explore` asks for. Raises UserMistake."""
    assert step.explore is not None
    given = msgspec.structs.asdict(step.explore)
    given["options"] = {"names": given.pop("names")}
    given["accept"] = Path(step.folder, given["accept"]) if given["accept"] else None
    try:
        return request_for(**given, accept_all=False, budget_s=step.budget_s)
    except UserMistake as mistake:
        raise UserMistake(f"entry {step.name!r}: {mistake}") from None


def explore_entry(step: Step, store: Path) -> RunLine:
    """Explore in the folder of the plan, print the result, and return its line."""
    os.chdir(step.folder)
    found = explored(request_of(step), store, quiet=True)
    click.echo("\n".join(exploration_lines(found)))
    failing = [cause for cause in found.causes if not cause.accepted]
    words = main_finding(found) or "; ".join(found.unknown) or exploration_headline(found)
    if messages := [*dict.fromkeys(f'"{cause.message}"' for cause in failing)]:
        more = len(messages[_MESSAGES_SHOWN:])
        words += f"; messages: {', '.join(messages[:_MESSAGES_SHOWN])}"
        words += f" and {more} more" if more else ""
    return RunLine(
        world="local",
        workload=found.name,
        seed=0,
        seeds=0,
        valid=found.valid,
        wall_s=found.wall_s,
        words="; ".join([words, *(f"no longer occurs: {entry}" for entry in found.stale)]),
        report=found.report,
        command=shlex.join([REPRISE, "replay", failing[0].image]) if failing else found.command,
        interrupted=found.interrupted,
        cause="; ".join(sorted({cause.entry for cause in failing})),
        explored=True,
    )
