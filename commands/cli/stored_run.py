"""What ``replay``, ``shrink`` and ``search --like`` share: the job for a stored run, and how its
conclusion is shown.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, Final

import click

from commands.campaign.subjects.interface import Conclusion, Job
from commands.cli.exit_codes import Exit
from commands.cli.isolation import prepare_worlds
from commands.cli.options import known_in, reach_from
from commands.cli.output import finish, print_json, print_reproduction
from commands.cli.progress import progress
from harness.run_result import Summary
from harness.store import RunFolder

_EXITS: Final = {
    "confirmed": Exit.VALID,
    "unconfirmed": Exit.UNKNOWN,
    "not deterministic": Exit.INTERNAL,
    "interrupted": Exit.INTERRUPTED,
}


def job_for(run: RunFolder, values: Mapping[str, Any], *, quiet: bool) -> Job:
    """Return the job for `run`; `values` are the options for hosts."""
    reach = reach_from(values)
    return Job(
        run=run,
        known=known_in(run),
        progress=partial(progress, quiet=quiet),
        prepare=partial(prepare_worlds, reach=reach),
        reach=reach,
    )


def conclude(conclusion: Conclusion, *, json: bool, quiet: bool) -> int:
    """Write the pages of `conclusion`, print it, and return the exit code."""
    conclusion.write_pages()
    if text := conclusion.quiet_text if json and quiet else conclusion.text:
        click.echo(text)
    if json:
        print_json(conclusion.summary)
    return _EXITS[conclusion.end]


def conclude_reproduction(summary: Summary, *, json: bool, quiet: bool) -> int:
    """Write the report of a run that should fail like another, print whether it did, and return the
    exit code.
    """
    finish(summary, quiet=True)
    if not (json and quiet):
        print_reproduction(summary)
    if json:
        print_json(summary)
    return Exit.VALID if summary["again"] else Exit.UNKNOWN
