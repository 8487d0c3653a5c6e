"""``reprise run``: run a workload in one or several worlds, check and store each run."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

import click
import msgspec
from click.core import ParameterSource

from commands.campaign.run.progress import Progress
from commands.campaign.run.stages import Stage, listening
from commands.campaign.run.timestamps import start_time_now
from commands.cli.accepting import write_accepted
from commands.cli.exit_codes import Exit, exit_for
from commands.cli.isolation import prepare_worlds, seek_mounted_disks
from commands.cli.options import (
    Request,
    accept_options,
    host_options,
    output_options,
    request_from,
    scenario_options,
    system_option,
    verbose_option,
)
from commands.cli.output import finish, print_json, print_notice, print_worlds
from commands.cli.parameter_types import LIST
from commands.cli.progress import progress
from commands.cli.workload_list import WorkloadCommand
from harness.checkers.checker import merge_valid
from harness.errors import RunFailed, UserMistake
from harness.run_result import Summary
from harness.scenario import Scenario
from harness.store import Store
from reports.wording import counted

QUICK_S = 1.0
"""A simulated run of the reference cluster shows progress only when it takes longer."""


@click.command(
    name="run",
    cls=WorkloadCommand,
    example="run --system ./mydb.py --nemesis kill,partition",
    common="--system --world --nemesis --nodes --time-limit --seed --scenario -o",
    sibling=("search", "to look for bugs with many seeds and all kinds of fault"),
)
@click.argument("workload", required=False)
@click.option(
    "--world",
    "worlds",
    type=LIST,
    metavar="LIST",
    default=(),
    help="Worlds to run in, one after the other: sim,local,docker,ssh.",
)
@system_option
@scenario_options
@accept_options
@host_options
@output_options
@verbose_option
def command(**values: Any) -> int:
    """Run WORKLOAD under faults and check its history.

    A system (--system) runs once; without WORKLOAD, with the first one that its client supports.

    In simulation, the reference cluster runs up to 100 seeds and stops at the first that is not
    valid; with --seed it runs only that one.

    Without WORKLOAD and --system, test the three guarantees of the reference cluster: first in 40
    simulated seeds, then on real processes.
    """
    request = request_from(values)
    source = click.get_current_context().get_parameter_source("hosts")
    if source is ParameterSource.COMMANDLINE and "ssh" not in request.worlds:
        raise UserMistake("--hosts needs --world ssh")
    if request.workload is None and not request.subject.default_workload():
        request = msgspec.structs.replace(request, workload=_first_workload(request))
    return _run(request)


def _first_workload(request: Request) -> str:
    """Return the first workload that a search of the system would run, and name the others.

    Workloads may share data, which only a search tries out before it runs them together.
    """
    from commands.campaign.systems.supported_workloads import Probe
    from commands.cli.scenarios import supported_scenarios

    def prepare(scenario: Scenario) -> None:
        if scenario.world == "ssh":
            raise UserMistake(
                "only a running node tells what this client supports; over SSH, name a workload"
            )
        prepare_worlds(scenario)

    world = request.worlds[0] if request.worlds else request.subject.default_world
    probe = Probe(prepare=prepare, store=Store(request.store), start_time=start_time_now())
    first, *others = (scenario.workload for scenario in supported_scenarios(request, world, probe))
    if others and not request.quiet:
        print_notice(
            f"running {first}; the client also supports {', '.join(others)}: "
            "name one, or use reprise search for all"
        )
    return first


def _run(request: Request) -> int:
    from cluster.worlds.platforms import CONTROL_INSTEAD, linux_obstacle
    from commands.cli.scenarios import scenarios_from
    from commands.cli.world_comparison import compare, print_comparison

    workload = request.workload or request.subject.default_workload()
    worlds: tuple[str, ...] = (request.subject.default_world,)
    if request.workload is None and not request.worlds:
        if obstacle := linux_obstacle():
            line = f"only the simulated part runs: {obstacle}; for all, try: {CONTROL_INSTEAD}"
            click.echo(f"reprise: {line}", err=True)
        else:
            worlds += ("local",)
    scenarios = scenarios_from(request, workload=workload, worlds=worlds)
    seek_mounted_disks(scenarios)
    prepare_worlds(*scenarios, reach=request.reach, subject=request.subject)
    summaries = _in_each_world(scenarios, request)
    if request.accept and request.accept_all:
        print_notice(write_accepted(request.accept, summaries))
    valid = merge_valid([summary.valid for summary in summaries])
    result: dict[str, Any] = summaries[0]
    if len(scenarios) > 1:
        result = {"valid": valid, "runs": summaries, "comparison": compare(summaries)}
        if request.verbose and not (request.json and request.quiet):
            print_comparison(result["comparison"])
    if request.json:
        print_json(result)
    if any("failed" in summary for summary in summaries):
        return Exit.INTERNAL
    return exit_for(valid, interrupted=any(summary.interrupted for summary in summaries))


def _in_each_world(scenarios: list[Scenario], request: Request) -> list[Summary]:
    """Run the scenarios and print what they came to; after Ctrl-C, those that have ended."""
    from reports.worlds_page import write_worlds_page

    store, start_time = Store(request.store), start_time_now()
    silent = request.json and request.quiet
    together = len(scenarios) > 1 and not request.verbose
    summaries: list[Summary] = []
    places = [request.subject.describe_nodes(scenario) for scenario in scenarios]
    try:
        for number, scenario in enumerate(scenarios):
            try:
                summary = _in_one_world(scenario, request, store, start_time)
            except RunFailed as failure:
                if len(scenarios) == 1:
                    raise
                click.echo(f"reprise: {scenario.world}: {failure}", err=True)
                unknown = Summary(world=scenario.world, valid="unknown")
                summaries.append(unknown.replace(failed=str(failure)))
                continue
            summaries.append(summary)
            if summary.is_search:
                places[number] = counted(summary.seeds, "simulated seed")
            finish(summary, quiet=silent or together, verbose=request.verbose)
            if summary.interrupted:
                break
    finally:
        page = write_worlds_page(summaries, places) if len(scenarios) > 1 else ""
        if together and not silent:
            print_worlds(summaries, places, page)
        elif page and not silent:
            click.echo(f"report of all worlds: {page}")
    return summaries


def _in_one_world(scenario: Scenario, request: Request, store: Store, start_time: str) -> Summary:
    """Run `scenario` and return its summary: one run, or many seeds in simulation if no seed was
    given.
    """
    from commands.campaign.search.choices import MAIN_JOB_SEEDS, RUN_SEEDS, is_quick
    from commands.campaign.search.job import run_seeds
    from commands.campaign.subjects.single_run import run_seed

    what = f"{scenario.workload} on {request.subject.describe_nodes(scenario)}"
    quick = is_quick(request.subject, scenario)
    if not quick or request.seed is not None:
        with _showing_stages(what, QUICK_S if quick else 0.0, quiet=request.quiet):
            return run_seed(scenario, store, start_time, request.reach, subject=request.subject)
    seeds = RUN_SEEDS if request.workload else MAIN_JOB_SEEDS
    with progress(what, seeds, quiet=request.quiet, unit="seed") as bar:
        return run_seeds(
            scenario,
            store,
            start_time,
            seeds=seeds,
            jobs=os.cpu_count() or 1,
            progress=lambda done, failed: bar.at(done, f"{failed} not valid" if failed else ""),
        )


@contextmanager
def _showing_stages(what: str, after_s: float, *, quiet: bool) -> Iterator[None]:
    """Show the stages of one run, from `after_s` seconds on."""
    from_s = time.monotonic() + after_s
    bars: list[Progress] = []

    def show(stage: Stage) -> None:
        if not bars and time.monotonic() >= from_s:
            bars.append(stack.enter_context(progress(what, 1, quiet=quiet)))
        for bar in bars:
            bar.at(0, stage.note)

    with ExitStack() as stack, listening(show):
        yield
        for bar in bars:
            bar.at(1, "checked")
