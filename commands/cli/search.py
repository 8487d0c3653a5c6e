"""``reprise search``: run many seeds of one scenario in simulation."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from commands.cli.exit_codes import exit_for
from commands.cli.options import (
    Request,
    output_options,
    request_from,
    scenario_options,
    scheduler_option,
    system_option,
)
from commands.cli.parameter_types import DURATION
from commands.cli.timestamps import start_time_now
from commands.cli.workload_list import WorkloadCommand
from harness.errors import UserMistake

__all__ = ["command"]

USUAL_SEEDS = 1000


@click.command(name="search", cls=WorkloadCommand)
@click.argument("workload", required=False)
@click.option(
    "--seeds",
    type=click.IntRange(1),
    metavar="N",
    help="Number of seeds to run (default: 1000, or 20 with --system).",
)
@system_option
@click.option("--budget", "budget_s", type=DURATION, help="How long to search, such as 10m.")
@click.option("--keep-going", is_flag=True, help="Continue after a seed that is not valid.")
@click.option(
    "--jobs",
    type=click.IntRange(1, 256),
    default=os.cpu_count() or 1,
    metavar="N",
    help="Worker processes (default: one per core).",
)
@click.option(
    "--steer",
    "steered",
    is_flag=True,
    help="Also vary runs that reached rare states, instead of only drawing new ones.",
)
@click.option(
    "--wide",
    is_flag=True,
    help="Choose the number of nodes, timeouts, load and bursts of faults at random for every seed, "
    "unless an option sets them.",
)
@click.option(
    "--mixed",
    is_flag=True,
    help="Choose one of several profiles of faults at random for every seed, unless an option names "
    "the faults (the default).",
)
@click.option(
    "--self-check",
    "self_check_percent",
    type=click.FloatRange(0, 100),
    default=1.0,
    show_default=True,
    metavar="PERCENT",
    help="Percentage of runs repeated to check determinism.",
)
@click.option(
    "--like",
    type=click.Path(path_type=Path),
    metavar="RUN",
    help="Search for the failure of this run: replay its order of events under every seed.",
)
@scheduler_option
@scenario_options
@output_options
def command(
    *,
    seeds: int | None,
    budget_s: float | None,
    jobs: int,
    keep_going: bool,
    steered: bool,
    wide: bool,
    mixed: bool,
    self_check_percent: float,
    like: Path | None,
    scheduler: str,
    **values: Any,
) -> int:
    """Run seeds of WORKLOAD in simulation until one fails or the budget is used up.

    Failures are grouped by cause, and the first run of each cause is kept.

    Another system (--system) cannot be simulated: its runs take place one after the other, in real
    time, and those that do not pass are kept.
    """
    from commands.campaign.run.jobs import run_seeds
    from commands.campaign.search.dask_pool import dask_pool
    from commands.campaign.search.many_seeds import SearchMode
    from commands.cli.progress import progress
    from commands.cli.scenarios import scenarios_from
    from harness.scenario import OWN_SYSTEM
    from harness.store import Store

    if seeds is not None and budget_s is not None:
        raise UserMistake("give --seeds or --budget, not both")
    request = request_from({"worlds": (), **values})
    simulated = steered or wide or mixed or bool(scheduler)
    if like is not None:
        altered = simulated or keep_going
        return _search_like(like, request, seeds=seeds, budget_s=budget_s, altered=altered)
    if request.scenario("", "local", 0).system != OWN_SYSTEM:
        return _search_system(
            request, seeds=seeds, budget_s=budget_s, keep_going=keep_going, simulated=simulated
        )
    _check(request, wide=wide, mixed=mixed)
    [scenario] = scenarios_from(request, workload=None, worlds=("sim",))
    if seeds is None and budget_s is None:
        seeds = USUAL_SEEDS
    manner = SearchMode(
        steered=steered,
        wide=wide,
        profiles=not wide and request.file is None,
        said=_chosen_fields(request),
        self_check=self_check_percent / 100,
    )
    start_time = start_time_now()
    with (
        progress(f"searching {scenario.workload}", seeds or 0, quiet=request.quiet) as bar,
        dask_pool(scheduler, jobs, bar.say) as workers,
    ):
        summary = run_seeds(
            scenario,
            Store(request.store),
            start_time,
            seeds=seeds,
            budget_s=budget_s,
            jobs=jobs,
            stop_at_first=not keep_going,
            manner=manner,
            progress=lambda done, failed: bar.at(done, f"{failed} not valid" if failed else ""),
            workers=workers,
        )
    return _finish(summary, request)


def _finish(summary: Mapping[str, Any], request: Request) -> int:
    """Write the pages of a search and print its result; return the exit code."""
    from commands.cli.output import finish, print_json

    finish(summary, quiet=request.json and request.quiet)
    if request.json:
        print_json(summary)
    return exit_for(summary["valid"], interrupted=summary["interrupted"])


def _search_system(
    request: Request,
    *,
    seeds: int | None,
    budget_s: float | None,
    keep_going: bool,
    simulated: bool,
) -> int:
    """Run one seed after the other on another system than our own cluster.

    `simulated` says whether an option was given that only a search in simulation has.
    """
    from commands.campaign.run.world_factory import prepare
    from commands.campaign.systems.search import SEEDS, search_system
    from commands.cli.isolation import ensure_isolation
    from commands.cli.progress import progress
    from commands.cli.scenarios import scenarios_from
    from harness.store import Store

    if simulated:
        raise UserMistake(
            "--steer, --wide, --mixed and --scheduler work in simulation, and not with --system"
        )
    [scenario] = scenarios_from(request, workload=None, worlds=("local",))
    if scenario.world == "local":
        ensure_isolation()
    prepare(scenario, lambda line: click.echo(f"reprise: {line}", err=True))
    if seeds is None and budget_s is None:
        seeds = SEEDS
    what = f"searching {scenario.workload} on {scenario.system}"
    with progress(what, seeds or 0, quiet=request.quiet) as bar:
        summary = search_system(
            scenario,
            Store(request.store),
            start_time_now(),
            seeds=seeds,
            budget_s=budget_s,
            stop_at_first=not keep_going,
            progress=lambda done, failed: bar.at(done, f"{failed} not valid" if failed else ""),
        )
    return _finish(summary, request)


def _check(request: Request, *, wide: bool, mixed: bool) -> None:
    """Raise UserMistake if the options exclude each other."""
    if wide and mixed:
        raise UserMistake("give --wide or --mixed, not both")
    if (wide or mixed) and request.file is not None:
        flag = "--wide" if wide else "--mixed"
        raise UserMistake(f"{flag} has nothing to draw: a --scenario file sets every value")
    if request.worlds not in ((), ("sim",)):
        raise UserMistake("search works in simulation only; for other worlds use reprise run")


def _search_like(
    run: Path, request: Request, *, seeds: int | None, budget_s: float | None, altered: bool
) -> int:
    """Search for the failure of `run`, whatever its world. Return 0 if it was found, else 2.

    `altered` says whether an option was given that would change the run.
    """
    from commands.campaign.cross_world.replay import failure_for_world, search_reproduction
    from commands.cli.exit_codes import Exit
    from commands.cli.options import known_in
    from commands.cli.output import finish, print_json, print_reproduction
    from commands.cli.progress import progress
    from harness.store import Store, open_run

    if altered:
        raise UserMistake(
            "--like replays one order of events in this process, so --steer, --wide, --mixed, "
            "--keep-going and --scheduler do not apply"
        )
    if request.workload is not None or request.changes:
        raise UserMistake(
            "--like takes the scenario from its run; give no workload, --scenario or scenario "
            "option"
        )
    failure = failure_for_world(open_run(run), known_in(open_run(run)), "sim")
    start_time = start_time_now()
    if seeds is None and budget_s is None:
        seeds = USUAL_SEEDS
    with progress("searching for the failure", seeds or 0, quiet=request.quiet) as bar:
        summary = search_reproduction(
            failure,
            Store(request.store),
            start_time,
            seeds=seeds,
            budget_s=budget_s,
            progress=lambda tried: bar.at(tried, ""),
        )
    finish(summary, quiet=True)
    if not (request.json and request.quiet):
        print_reproduction(summary)
    if request.json:
        print_json(summary)
    return Exit.VALID if summary["again"] else Exit.UNKNOWN


def _chosen_fields(request: Request) -> frozenset[str]:
    """Return the fields of a scenario that the user set."""
    counted = {"concurrency"} if request.concurrency is not None else set()
    return frozenset(request.changes.keys() | counted)
