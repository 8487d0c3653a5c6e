"""The functions with which one entry of a nightly plan (a search, a run or an exploration) prints
its result. The entry runs in a process of its own, whose output goes to the entry's log.
"""

from __future__ import annotations

from typing import Final

import click

from reprise.commands.campaign.nightly import entry
from reprise.commands.cli.crash_causes import exploration_lines
from reprise.commands.cli.output import account_lines, cause_lines
from reprise.harness.records.crash_causes import Exploration
from reprise.harness.run_result import Summary


def _print_search(summary: Summary) -> None:
    for line in [*cause_lines(summary.causes), *account_lines(summary)]:
        click.echo(line)


def _print_exploration(exploration: Exploration) -> None:
    click.echo("\n".join(exploration_lines(exploration)))


ENTRY_OUTPUT: Final = entry.EntryOutput(click.echo, _print_search, _print_exploration)
