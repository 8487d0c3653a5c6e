"""``reprise search``: run many seeds of one scenario."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from commands.cli.exit_codes import exit_for
from commands.cli.isolation import prepare_worlds
from commands.cli.options import (
    Request,
    jobs_option,
    known_in,
    output_options,
    request_from,
    scenario_options,
    scheduler_option,
    system_option,
    verbose_option,
)
from commands.cli.output import finish, print_json
from commands.cli.parameter_types import DURATION
from commands.cli.progress import progress
from commands.cli.timestamps import start_time_now
from commands.cli.workload_list import WorkloadCommand
from harness.errors import UserMistake
from harness.scenario import Scenario
from harness.store import Store, open_run

__all__ = ["command"]

USUAL_SEEDS = 1000
REAL_TIME_SEEDS = 20
"""Each of these takes as long as its load."""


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
@jobs_option
@click.option("--steer", "steered", is_flag=True, hidden=True)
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
@verbose_option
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

    A system (--system) cannot be simulated: its runs take place one after the other, in real
    time, and those that do not pass are kept. A seed that is unknown runs once more.
    """
    from commands.campaign.run.jobs import run_seeds, runner_of
    from commands.campaign.search.many_seeds import SearchMode

    typed = click.get_current_context().get_parameter_source("seeds") is ParameterSource.COMMANDLINE
    if typed and budget_s is not None:  # `reprise.search` may give both
        raise UserMistake("give --seeds or --budget, not both")
    request = request_from({"worlds": (), **values})
    varied = steered or wide or mixed
    if like is not None:
        altered = varied or keep_going or bool(scheduler)
        return _search_like(like, request, seeds=seeds, budget_s=budget_s, altered=altered)
    mode = SearchMode(
        steered=steered,
        wide=wide,
        profiles=not wide and request.file is None,
        chosen=frozenset([*request.changes, *(["concurrency"] if request.concurrency else [])]),
        self_check=self_check_percent / 100,
    )
    scenario = _scenario(request, wide=wide, mixed=mixed)
    store, start_time = Store(request.store), start_time_now()
    side_by_side = runner_of(scenario, store, start_time).side_by_side
    if (varied and not scenario.simulated) or (scheduler and not side_by_side):
        raise UserMistake(
            "--wide, --mixed and --scheduler work in simulation, and not with --system"
        )
    prepare_worlds(scenario)
    usual, what = USUAL_SEEDS, f"searching {scenario.workload}"
    if not scenario.simulated:
        usual, what = REAL_TIME_SEEDS, f"{what} on {request.subject.describe_nodes(scenario)}"
    seeds = seeds or (usual if budget_s is None else None)
    with progress(what, seeds or 0, quiet=request.quiet) as bar:
        summary = run_seeds(
            scenario,
            store,
            start_time,
            seeds=seeds,
            budget_s=budget_s,
            jobs=jobs,
            stop_at_first=not keep_going,
            mode=mode,
            progress=lambda done, failed: bar.at(done, f"{failed} not valid" if failed else ""),
            scheduler=scheduler,
            say=bar.say,
        )
    finish(summary, quiet=request.json and request.quiet, verbose=request.verbose)
    if request.json:
        print_json(summary)
    return exit_for(summary.valid, interrupted=summary.interrupted)


def _scenario(request: Request, *, wide: bool, mixed: bool) -> Scenario:
    """Return the scenario to search. Raise UserMistake if the options exclude each other."""
    from commands.cli.scenarios import scenarios_from

    if wide and mixed:
        raise UserMistake("give --wide or --mixed, not both")
    if (wide or mixed) and request.file is not None:
        flag = "--wide" if wide else "--mixed"
        raise UserMistake(f"{flag} has nothing to draw: a --scenario file sets every value")
    if not all(map(request.subject.can_search, request.worlds)):
        raise UserMistake("search works in simulation only; for other worlds use reprise run")
    return scenarios_from(request, workload=None, worlds=(request.subject.default_world,))[0]


def _search_like(
    run: Path, request: Request, *, seeds: int | None, budget_s: float | None, altered: bool
) -> int:
    """Search for the failure of `run`, whatever its world. Return 0 if it was found, else 2.

    `altered` says whether an option was given that would change the run.
    """
    from commands.campaign.cross_world.replay import failure_for_world, search_reproduction
    from commands.cli.stored_run import conclude_reproduction

    if altered:
        raise UserMistake(
            "--like replays one order of events in this process, so --wide, --mixed, "
            "--keep-going and --scheduler do not apply"
        )
    if request.workload is not None or request.changes:
        raise UserMistake(
            "--like takes the scenario from its run; give no workload, --scenario or scenario "
            "option"
        )
    failure = failure_for_world(open_run(run), known_in(open_run(run)), "sim")
    seeds = seeds or (USUAL_SEEDS if budget_s is None else None)
    with progress("searching for the failure", seeds or 0, quiet=request.quiet) as bar:
        summary = search_reproduction(
            failure,
            Store(request.store),
            start_time_now(),
            seeds=seeds,
            budget_s=budget_s,
            progress=lambda tried: bar.at(tried, ""),
        )
    return conclude_reproduction(summary, json=request.json, quiet=request.quiet)
