"""``reprise guard``: test a change, such as a pull request, with the plan of the nightly runs."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import click

from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.cli.exit_codes import EXIT_FOR_GRADE, Exit
from reprise.commands.cli.help_page import Command
from reprise.commands.cli.options import output_options, read_text, store_option
from reprise.commands.cli.parameter_types import DURATION
from reprise.commands.cli.progress import progress


@click.command(name="guard", cls=Command, example="guard night.toml --base origin/main")
@click.argument("plan", type=click.Path(exists=True, dir_okay=False, path_type=Path))
@click.option(
    "--base", metavar="REV", required=True, help="The branch into which the change is to be merged."
)
@click.option(
    "--budget",
    "budget_s",
    type=DURATION,
    default="40s",
    show_default=True,
    help="The time for the reproducers of past bugs, and as much again for the searches.",
)
@click.option(
    "--accept",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Known causes, which do not count (default: accept in the plan).",
)
@store_option
@output_options
def command(
    plan: Path, base: str, budget_s: float, accept: Path | None, store: Path, **printing: bool
) -> int:
    """Test what the checkout has beyond --base, committed or not: with the reproducers of all bugs
    that the nights of PLAN know, and then with a short search.

    It fails only for what the base does not have, and names the guilty hunk. It reads the memory of
    the nights, and writes JUnit XML and a summary in Markdown to STORE/guards.
    """
    import msgspec

    from reprise.commands.campaign.bisect.checkout_lock import using_checkout
    from reprise.commands.campaign.guard.change import change_since
    from reprise.commands.campaign.guard.job import GuardOrder, guard
    from reprise.commands.campaign.nightly.loading import build_and_load
    from reprise.commands.campaign.nightly.night import NightOutput
    from reprise.commands.campaign.nightly.plan import name_and_build
    from reprise.commands.campaign.run.real_worlds import ignore
    from reprise.commands.cli.fitting import from_here
    from reprise.commands.cli.nightly import naming_the_line
    from reprise.commands.cli.nightly_entry import ENTRY_OUTPUT
    from reprise.commands.cli.output import print_notice, print_result
    from reprise.harness.records.guard import INTERRUPTION
    from reprise.reports.guard_summary import SUMMARY, guard_lines

    check_store(store)
    text, say = read_text(plan), ignore if printing["quiet"] else print_notice
    with naming_the_line(plan, text):
        _, build = name_and_build(text)
    output = NightOutput(partial(progress, quiet=printing["quiet"]), print_notice, ENTRY_OUTPUT)
    with using_checkout(plan.parent, print_notice, builds=bool(build)):
        change = change_since(base, plan)
        with naming_the_line(plan, text):
            loaded, built = build_and_load(plan, text, {"accept": accept}, say)
        result, folder = guard(GuardOrder(loaded, plan, built, change, store, budget_s), output)
    lines = [*guard_lines(result), from_here(f"  summary: {folder / SUMMARY}")]
    data = {**msgspec.to_builtins(result), "folder": str(folder)}
    print_result("\n".join(lines), data, **printing)
    return Exit.INTERRUPTED if INTERRUPTION in result.checks else EXIT_FOR_GRADE[result.grade]
