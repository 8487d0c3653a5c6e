"""``reprise bisect``: find the commit that brought the cause of a failing run."""

from __future__ import annotations

import math
import time
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from reprise.commands.cli.exit_codes import Exit
from reprise.commands.cli.find_run import StoredPath, cause_option, chosen_run
from reprise.commands.cli.help_page import Command
from reprise.commands.cli.options import (
    host_options,
    jobs_option,
    output_options,
    reach_from,
    store_option,
)
from reprise.commands.cli.parameter_types import DURATION
from reprise.harness.errors import UserMistake

if TYPE_CHECKING:
    from reprise.harness.records.bisection import Bisection

_CANDIDATES_SHOWN: Final = 10
_HEADLINES: Final = {
    "found": "this commit brought it:",
    "skipped": "some commits could not be tested, so it may have come with any of these:",
    "not shown": "the bad commit does not show it; check --bad and --build, commit your changes, "
    "or shrink the run so that more seeds fail",
    "already there": "the good commit shows it too; give an older one with --good, and check that "
    "--build renews the program that the system starts",
    "budget": "the budget is used up; give a longer --budget, or go on with what is known",
    "interrupted": "interrupted",
}
_OF_REFERENCE_CLUSTER: Final = {
    "not shown": "the bad commit does not show it; check --bad, and commit your changes",
    "already there": "the good commit shows it too; give an older one with --good. A seeded bug, "
    "and a bug outside of the cluster's own folder, show in every commit",
}


@click.command(
    name="bisect",
    cls=Command,
    example='bisect store/latest --good v1.4 --build "make -j4"',
    common="--good --bad --build --hunks --budget",
)
@click.argument("run", type=StoredPath(path_type=Path))
@click.option("--good", metavar="REV", required=True, help="A commit without the bug.")
@click.option("--bad", metavar="REV", default="HEAD", help="A commit with it (default: HEAD).")
@click.option(
    "--build",
    metavar="COMMAND",
    default="",
    help="The shell command that builds your program in a clean checkout, as you would type it in "
    "the current folder.",
)
@click.option(
    "--hunks", is_flag=True, help="Also find the hunks of that commit, by reverting parts of it."
)
@click.option(
    "--no-overlay",
    is_flag=True,
    help="Let builds change this machine, for one that needs Docker or sudo.",
)
@click.option("--budget", "budget_s", type=DURATION, help="Stop after this time (default: never).")
@cause_option
@jobs_option
@store_option
@host_options
@output_options
def command(run: Path, budget_s: float | None, json: bool, quiet: bool, **values: Any) -> int:
    """Find the commit that brought the failure of the run in the folder RUN.

    It builds and runs each commit in an overlay. If a build reaches a server, your checkout is
    built at the end. Shrink the run first: a small scenario is faster, and fails with more seeds.
    For the reference cluster, the commits are those of Reprise's own checkout.

    \b
    The exit code says whether a commit was found:
      0    one commit; with --hunks, also its hunks
      2    several or none
    """  # noqa: D301 - click needs the backspace itself
    import msgspec

    from reprise.commands.campaign.bisect.by_hand import bisect_by_hand
    from reprise.commands.campaign.bisect.job import BisectionOrder, why_no_overlay
    from reprise.commands.campaign.run.real_worlds import ignore
    from reprise.commands.campaign.run.replay import failure_of
    from reprise.commands.campaign.subjects.catalogue import subject_of_run
    from reprise.commands.cli.output import print_json, print_notice
    from reprise.harness.store import open_run

    run, _, values["cause"], _ = chosen_run(run, values["store"], values["cause"])
    folder = open_run(run)
    cause = failure_of(folder, "bisect", UserMistake, values["cause"] or "")
    is_ours = bool(subject_of_run(folder).own_code)
    obstacle = (
        "you gave --no-overlay" if values["no_overlay"] or is_ours else why_no_overlay(folder)
    )
    if obstacle and values["build"] and not is_ours:
        print_notice(
            f"{obstacle}, so the builds of old commits can change this machine; "
            "your own build follows at the end"
        )
    order = BisectionOrder(
        run=folder,
        cause=cause,
        revisions=(values["good"], values["bad"]),
        here=Path.cwd(),
        build=values["build"],
        with_overlay=not obstacle,
        with_hunks=values["hunks"],
        end_s=time.monotonic() + (budget_s or math.inf),
        jobs=values["jobs"],
        reach=reach_from(values),
        say=ignore if quiet else partial(click.echo, err=True),
    )
    result, logs = bisect_by_hand(order, print_notice)
    headlines = _HEADLINES | (_OF_REFERENCE_CLUSTER if is_ours else {})
    if not (json and quiet):
        click.echo(
            "\n".join([cause.signature.words, *_lines(result, headlines), f"  logs: {logs}"])
        )
    if json:
        print_json({**msgspec.to_builtins(result), "cause": msgspec.to_builtins(cause)})
    end = (result.cure or result).end
    return {"found": Exit.VALID, "interrupted": Exit.INTERRUPTED}.get(end, Exit.UNKNOWN)


def _lines(result: Bisection, headlines: dict[str, str]) -> list[str]:
    from reprise.reports.bisection_text import cure_lines, runs_phrase

    lines = [f"  {step.mark:4} {step.commit[:12]}  {runs_phrase(step)}" for step in result.tested]
    if result.end == "not shown" and result.tested[0].runs.error:
        lines.append("the bad commit could not be tested; see its log")
    else:
        lines.append(result.obstacle or headlines[result.end])
    candidates = [f"  {commit[:12]} {subject}" for commit, subject in result.candidates.items()]
    if candidates and result.end in ("budget", "interrupted"):
        lines.append("it came with one of these:")
    lines += candidates[:_CANDIDATES_SHOWN]
    if len(candidates) > _CANDIDATES_SHOWN:
        lines.append(f"  showing {_CANDIDATES_SHOWN} of {len(candidates)}")
    if result.confidence is not None:
        percent = min(99, math.floor(100 * result.confidence))
        lines.append(
            f"  {percent} % sure, if it showed as often in older commits as in the bad one"
        )
    elif candidates:
        lines.append("  not sure: no commit was shown to be good, so it may be older")
    return [*lines, *(cure_lines(result.cure, with_code=True) if result.cure else ())]
