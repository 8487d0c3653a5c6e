"""``reprise bugs``: list the seeded bugs, and measure how many of them the harness finds.

``score`` searches for every bug in simulation and stores the result under the version of the code.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.python_path import ROOT
from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.cli.exit_codes import Exit
from reprise.commands.cli.help_page import CommandGroup
from reprise.commands.cli.options import jobs_option, output_options, scheduler_option, store_option
from reprise.commands.cli.output import print_json
from reprise.commands.cli.parameter_types import DURATION, LIST, unknown_name
from reprise.commands.cli.progress import progress
from reprise.harness.errors import UserMistake
from reprise.harness.git import GitFailed, git_text
from reprise.harness.version import VERSION

if TYPE_CHECKING:
    from reprise.cluster.reference.bugs.bug import Bug
    from reprise.commands.campaign.search.reference.bug_score import BugScore, Score


@click.group(name="bugs", cls=CommandGroup, example="bugs list")
def command() -> None:
    """List the seeded bugs, or measure how many of them the harness finds."""


@command.command(name="list", example="bugs list")
@click.option("--json", is_flag=True, help="Print one line of JSON instead of a table.")
def list_bugs(json: bool) -> int:
    """Print every seeded bug.

    The list says what is broken, where the bug was seen, when it occurs, and which checker must
    find it.
    """
    from reprise.cluster.reference.bugs.catalogue import CATALOGUE, PENDING

    if json:
        print_json(
            {
                "bugs": [_row(bug) for bug in CATALOGUE.values()],
                "pending": msgspec.to_builtins(PENDING),
            }
        )
        return Exit.VALID
    width = max(len(bug_id) for bug_id in CATALOGUE)
    for bug in CATALOGUE.values():
        scenario = (
            f"workload {bug.scenario.workload}, {bug.scenario.seeds} seeds"
            if bug.scenario
            else "no scenario"
        )
        click.echo(f"{bug.id:<{width}}  {bug.title} ({bug.source})")
        click.echo(f"{'':<{width}}    occurs with: {bug.shows}")
        found_by = ", ".join(bug.caught_by) or "its test"
        click.echo(f"{'':<{width}}    found by: {found_by}; {scenario}")
    click.echo(f"\n{len(CATALOGUE)} bugs; {len(PENDING)} more need parts that do not exist yet:")
    for pending in PENDING:
        click.echo(f"{pending.id:<{width}}  {pending.title}: {pending.waits_for}")
    return Exit.VALID


@command.command(name="score", example="bugs score --only HZ-3")
@click.option("--only", type=LIST, metavar="IDS", help="Search for these bugs only.")
@click.option(
    "--budget",
    "budget_s",
    type=DURATION,
    help="Maximum CPU time per bug; the number of seeds is limited too.",
)
@jobs_option
@click.option(
    "--blind",
    is_flag=True,
    help="Do not use the scenarios made for the bugs, but up to 200 seeds of the default search.",
)
@click.option(
    "--seed", type=click.IntRange(0, 2**31), default=0, help="The first seed of a blind score."
)
@scheduler_option
@click.option("--markdown", is_flag=True, help="Print the result as a Markdown table.")
@store_option
@output_options
def score_bugs(
    *,
    markdown: bool,
    blind: bool,
    seed: int,
    only: tuple[str, ...] | None,
    budget_s: float | None,
    jobs: int,
    scheduler: str,
    store: Path,
    json: bool,
    quiet: bool,
) -> int:
    """Search for every bug in simulation; exit with 1 if one is missed."""
    from reprise.commands.campaign.search.dask_pool import dask_pool
    from reprise.commands.campaign.search.reference.bug_score import score
    from reprise.commands.campaign.subjects.reference.subject import USUAL

    if seed and not blind:
        raise UserMistake("--seed is for --blind: the scenario of a bug has seeds of its own")
    check_store(store)
    bugs = _selected(only)
    total = sum(bug.scenario is not None for bug in bugs)
    done = 0
    with (
        progress("searching for bugs", total, quiet=quiet) as bar,
        dask_pool(scheduler, jobs, bar.say) as workers,
    ):

        def report(bug: BugScore) -> None:
            nonlocal done
            done += 1
            if not bug.found:
                bar.say(f"{bug.id} was not found in {bug.seeds} seeds ({bug.cpu_s:.1f} s)")
            bar.at(done, bug.id)

        result = score(
            bugs,
            budget_s=budget_s,
            jobs=jobs,
            progress=report,
            blind={**USUAL["sim"], "seed": seed} if blind else None,
            workers=workers,
        )
    path = _save(result, store, "-blind" if blind else "")
    if markdown:
        click.echo(_table(result))
    elif not (json and quiet):
        _print(result, path)
    if json:
        print_json(msgspec.to_builtins(result))
    return Exit.VALID if result.found == result.total else Exit.INVALID


def _selected(only: tuple[str, ...] | None) -> list[Bug]:
    """Return the named bugs, or all. Raise UserMistake for an unknown name."""
    from reprise.cluster.reference.bugs.catalogue import CATALOGUE

    for bug_id in only or ():
        if bug_id not in CATALOGUE:
            raise unknown_name("bug", bug_id, CATALOGUE)
    return [CATALOGUE[bug_id] for bug_id in only or CATALOGUE]


def _row(bug: Bug) -> dict[str, Any]:
    """Return the fields of a bug without its code."""
    return {
        field.encode_name: msgspec.to_builtins(getattr(bug, field.name))
        for field in msgspec.structs.fields(bug)
        if field.name != "parts"
    }


def _table(result: Score) -> str:
    """Return the score as a Markdown table with one row for each family of bugs."""
    families: dict[str, list[BugScore]] = {}
    for bug in result.bugs:
        family = bug.id.rstrip("0123456789bc").rstrip("-")
        families.setdefault(family, []).append(bug)
    rows = ["| Bugs | Found | Seeds until found | CPU s |", "| --- | --- | --- | --- |"]
    for family, bugs in sorted(families.items()):
        found = sum(bug.found for bug in bugs)
        seeds = ", ".join(f"{bug.id} {bug.seeds if bug.found else 'missed'}" for bug in bugs)
        cpu_s = sum(bug.cpu_s for bug in bugs)
        rows.append(f"| {family} | {found} of {len(bugs)} | {seeds} | {cpu_s:.1f} |")
    rows.append(f"| all | {result.found} of {result.total} | | {result.cpu_s:.1f} |")
    return "\n".join(rows)


def _print(result: Score, path: Path) -> None:
    for bug in result.bugs:
        outcome = f"seed {bug.seed}" if bug.found else "MISSED"
        finding, _, _ = bug.what.partition("\n")
        click.echo(f"{bug.id:<8} {outcome:<9} {bug.seeds:>4} seeds {bug.cpu_s:>7.1f} s  {finding}")
    share = 100 * result.found / result.total if result.total else 0
    click.echo(f"{result.found} of {result.total} found ({share:.0f} %), {result.cpu_s:.0f} CPU s")
    if result.median_seeds is not None:
        click.echo(
            f"until found: median {result.median_seeds:g} seeds, {result.median_cpu_s:.1f} s; "
            f"worst {result.worst_seeds} seeds, {result.worst_cpu_s:.1f} s"
        )
    click.echo(f"saved to {path}")


def _save(result: Score, store: Path, suffix: str) -> Path:
    """Write the score to the store, in a file named after the version of the code."""
    folder = store / "scores"
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / f"{_code_version()}{suffix}.json"
    write_atomically(path, msgspec.json.format(msgspec.json.encode(result)) + b"\n")
    return path


def _code_version() -> str:
    """Return the commit of the code, marked if files differ from it, or the version without a
    repository.
    """
    try:
        return git_text(ROOT, "describe", "--always", "--dirty", "--abbrev=12", "--exclude=*")
    except GitFailed:
        return VERSION
