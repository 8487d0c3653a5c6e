"""What ``replay``, ``shrink`` and ``search --like`` share. Each works on a stored run: this module
builds their `RepeatJob` from the command's options, and then writes the pages of the result, prints
it and returns the exit code.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

import click

from reprise.commands.campaign.extras import require_encryption
from reprise.commands.campaign.project.copies import ProgramCopy, choose_copy, listed
from reprise.commands.campaign.repeating.changed_files import Replacer, saving_changed_files
from reprise.commands.campaign.repeating.interface import Conclusion, RepeatJob
from reprise.commands.campaign.run.other_code import other_commit, other_release
from reprise.commands.campaign.run.real_worlds import ignore
from reprise.commands.campaign.shrink.descent import CannotShrink
from reprise.commands.campaign.subjects.known_names import known_in
from reprise.commands.cli.debugger_wait import wait_for_user
from reprise.commands.cli.exit_codes import Exit
from reprise.commands.cli.fitting import from_here
from reprise.commands.cli.isolation import prepare_worlds
from reprise.commands.cli.options import reach_from
from reprise.commands.cli.output import (
    finish,
    print_finding,
    print_json,
    print_notice,
    print_reproduction,
)
from reprise.commands.cli.pdb_terminal import talk_to_pdb
from reprise.commands.cli.progress import progress
from reprise.harness.errors import HarnessError, RunFailed, UserMistake
from reprise.harness.run_result import Reproduction
from reprise.harness.scenario import load_scenario
from reprise.harness.store import RunFolder, open_run

_EXITS: Final = {
    "confirmed": Exit.VALID,
    "unconfirmed": Exit.UNKNOWN,
    "not deterministic": Exit.INTERNAL,
    "interrupted": Exit.INTERRUPTED,
}


def job_for(run: RunFolder, values: Mapping[str, Any], *, quiet: bool) -> RepeatJob:
    """Return the job for `run`; `values` are the options for hosts, system and cause.

    They may also have the `copy` of the program to run.
    """
    reach, copy = reach_from(values), values.get("copy") or choose_copy(run, values.get("system"))
    if words := other_commit(run, copy):
        print_notice(words)
    known = known_in(run, copy)
    require_encryption(load_scenario(run.read_scenario(), known))
    return RepeatJob(
        run=run,
        known=known,
        copy=copy,
        progress=partial(progress, quiet=quiet, unit="run"),
        prepare=partial(prepare_worlds, reach=reach),
        say=ignore if quiet else print_notice,
        reach=reach,
        cause=values.get("cause") or "",
    )


def carry_out(
    job: RepeatJob, command: Replacer, work: Callable[[], Conclusion], *, json: bool, quiet: bool
) -> int:
    """Do the `work` of `job`, and `conclude` it with the copy of the program that has run."""
    with saving_changed_files(job.run.path, command, print_notice):
        conclusion = _conclusion_of(job, work)
        code = conclude(conclusion, json=json, quiet=quiet, copy=job.copy)
    if conclusion.release is not None:
        try:
            if conclusion.pdb is None:
                wait_for_user()
            else:
                talk_to_pdb(conclusion.pdb)
        finally:
            conclusion.release()
    return code


def _conclusion_of(job: RepeatJob, work: Callable[[], Conclusion]) -> Conclusion:
    try:
        conclusion = work()
    except HarnessError as error:
        if isinstance(error, CannotShrink | RunFailed):
            _name_other_release(job.run)
        for line in job.copy.describe():
            print_notice(" ".join(line.split(maxsplit=1)))
        if job.copy.left_out and isinstance(error, RunFailed):
            raise UserMistake(f"{listed(job.copy.left_out)}, and the run failed: {error}") from None
        raise
    if conclusion.summary.get("differs") != []:  # only an identical replay has an empty list
        _name_other_release(job.run)
    return conclusion


def _name_other_release(run: RunFolder) -> None:
    if made_by := other_release(run):
        print_notice(
            f"this run was made by {made_by}, and only that version of Reprise is sure to "
            "repeat it exactly; this one repeats its faults under today's rules "
            "(docs/install.md#upgrade-reprise)"
        )


def conclude(
    conclusion: Conclusion, *, json: bool, quiet: bool, copy: ProgramCopy | None = None
) -> int:
    """Write the pages of `conclusion`, print it, and return the exit code."""
    copy = copy or ProgramCopy()
    conclusion.write_pages()
    if not (json and quiet):
        if conclusion.results is not None:
            print_finding(conclusion.results)
        lines = [conclusion.text, *copy.describe(), *conclusion.location_lines]
        click.echo(from_here("\n".join(lines)))
    elif conclusion.quiet_text:
        click.echo(conclusion.quiet_text)
    if json:
        found = {"evidence": conclusion.results.evidence} if conclusion.results else {}
        print_json({**conclusion.summary, **found, **copy.summary()})
    return _EXITS[conclusion.end]


def conclude_reproduction(
    summary: Reproduction, *, json: bool, quiet: bool, copy: ProgramCopy | None = None
) -> int:
    """Write the report of a run that should fail like another, print whether it did, and return the
    exit code.
    """
    copy = copy or ProgramCopy()
    finish(summary, quiet=True)
    if not (json and quiet):
        print_finding(open_run(Path(summary.run)).read_results())
        print_reproduction(summary)
        for line in copy.describe():
            click.echo(line)
    if json:
        print_json({**summary.as_json(), **copy.summary()})
    return Exit.VALID if summary.again else Exit.UNKNOWN
