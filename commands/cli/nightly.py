"""``reprise nightly``: run the entries of a plan, and print the summary of the night."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.cli.exit_codes import EXIT_FOR_GRADE
from reprise.commands.cli.help_page import Command
from reprise.commands.cli.options import output_options, read_text, scheduler_option, store_option
from reprise.commands.cli.output import print_notice, print_result
from reprise.commands.cli.progress import progress
from reprise.harness.errors import UserMistake
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_plan import NightPlan
from reprise.harness.toml_locations import located

_KILLED: Final = "the night before has not finished: it was killed, or its machine has stopped"


@click.command(name="nightly", cls=Command, example="nightly night.toml")
@click.argument("plan", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option(
    "--accept",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Known causes, which do not fail the night (default: accept in the plan).",
)
@click.option("--accept-all", is_flag=True, help="Add all causes of this night to that file.")
@scheduler_option
@store_option
@output_options
def command(
    plan: Path, scheduler: str, store: Path, json: bool, quiet: bool, **accepting: Any
) -> int:
    """Run PLAN, a list of searches, runs and explorations with a time budget each. Continue it if
    it was interrupted.

    Write an index page, JUnit XML and a text summary to STORE/nights. They list every bug as
    new, open, accepted, fixed or back. The exit code is that of the worst entry.
    """
    from reprise.commands.campaign.bisect.checkout_lock import using_checkout
    from reprise.commands.campaign.nightly.announcing import announcing
    from reprise.commands.campaign.nightly.loading import build_and_load
    from reprise.commands.campaign.nightly.lock import only_night
    from reprise.commands.campaign.nightly.night import NightOutput, begin_night, run_night
    from reprise.commands.campaign.nightly.plan import name_and_build
    from reprise.commands.campaign.nightly.plan_place import note_plan_place
    from reprise.commands.campaign.run.real_worlds import ignore
    from reprise.commands.cli.nightly_entry import ENTRY_OUTPUT

    say = ignore if quiet else print_notice
    with announcing(plan, store, print_notice) as announcer:
        check_store(store)
        text = read_text(plan)
        with naming_the_line(plan, text):
            name, build = name_and_build(text)
        with (
            only_night(store, name) as was_killed,
            using_checkout(plan.parent, print_notice, builds=bool(build)),
        ):
            if was_killed:
                say(_KILLED)
                announcer.post_news(_KILLED)
            with naming_the_line(plan, text):
                loaded, built = build_and_load(plan, text, accepting, say)
            night = begin_night(loaded, store, print_notice)
            for folder in (store, night.path):  # the night may be sent alone
                note_plan_place(folder, name, plan, accepting["accept"])
            announcer.summary = night.summary
            output = NightOutput(partial(progress, quiet=quiet), print_notice, ENTRY_OUTPUT)
            run_night(loaded, built, night, scheduler, output)
            if announcer.post(night.summary.read_text(encoding="utf-8")):
                say("the summary was sent")
    return _print_result(loaded, night, json=json, quiet=quiet)


@contextmanager
def naming_the_line(plan: Path, text: str) -> Iterator[None]:
    """Let a mistake in the `text` of `plan` say where it is."""
    try:
        yield
    except UserMistake as mistake:
        raise UserMistake(located(str(mistake), plan, text)) from None


def _print_result(plan: NightPlan, night: NightFolder, *, json: bool, quiet: bool) -> int:
    """Print the summary and return the exit code."""
    from reprise.commands.cli.night_lines import night_lines
    from reprise.reports.night_page import view_of

    view = view_of(plan, night, is_portable=False)
    worst, text = next(iter(view.counts)), "\n".join(night_lines(view, night.index))
    print_result(text, msgspec.json.decode(night.results.read_bytes()), json=json, quiet=quiet)
    return EXIT_FOR_GRADE[worst]
