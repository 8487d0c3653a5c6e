"""``reprise run``: run a workload in one or several worlds, check and store each run.

This file has the options and the output. The steps of one test are in `run_test`, in
``commands/campaign/run/run_test.py``; `run_seed` gives a test its folder and stores its result.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import click
import msgspec
from click.core import ParameterSource

from reprise.cluster.systems.missing_library import install_command
from reprise.commands.campaign.extras import has_cipher
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.commands.campaign.run.stages import RunStage, listening
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.cli.accepting import write_accepted
from reprise.commands.cli.exit_codes import Exit, exit_for
from reprise.commands.cli.isolation import prepare_worlds, seek_mounted_disks
from reprise.commands.cli.options import (
    CommandRequest,
    accept_options,
    host_options,
    output_options,
    request_from,
    scenario_options,
    system_option,
    verbose_option,
)
from reprise.commands.cli.output import (
    finish,
    print_job_verdict,
    print_json,
    print_notice,
    print_summary,
    print_worlds,
)
from reprise.commands.cli.parameter_types import LIST
from reprise.commands.cli.progress import progress
from reprise.commands.cli.workload_list import WorkloadCommand
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.records.job import job_of, main_part, store_job
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store, open_run
from reprise.reports.wording import counted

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
@click.option(
    "--first-seed",
    type=click.IntRange(0, 2**62),
    metavar="N",
    help="Begin the seeds here instead of at 0, so that the same command tries other runs.",
)
@accept_options
@host_options
@output_options
@verbose_option
def command(**values: Any) -> int:
    """Run WORKLOAD under faults and check its history.

    A system (--system) runs once; without WORKLOAD, with the first one that its client supports.

    In simulation, the reference cluster runs up to 100 seeds and stops at the first that is not
    valid; with --seed it runs only that one.

    Without WORKLOAD and --system, test the three guarantees of our Raft cluster: first in 40
    simulated seeds, then on real processes, or on the real nodes of --world.
    """
    request = request_from(values)
    source = click.get_current_context().get_parameter_source("hosts")
    if source is ParameterSource.COMMANDLINE and "ssh" not in request.worlds:
        raise UserMistake("--hosts needs --world ssh")
    if values["first_seed"] is not None and request.seed is not None:
        raise UserMistake("--first-seed does not fit --seed or --scenario, which name the one seed")
    if request.workload is None and not request.subject.default_workload():
        request = msgspec.structs.replace(request, workload=_first_workload(request))
    return _run(request)


def _first_workload(request: CommandRequest) -> str:
    """Return the first workload that a search of the system would run, and name the others.

    Workloads may share data, which only a search tries out before it runs them together.
    """
    from reprise.commands.campaign.systems.supported_workloads import ClientProbe
    from reprise.commands.cli.scenarios import supported_scenarios

    def prepare(scenario: Scenario) -> None:
        if scenario.world == "ssh":
            raise UserMistake(
                "only a running node tells what this client supports; over SSH, name a workload"
            )
        prepare_worlds(scenario)

    world = request.worlds[0] if request.worlds else request.subject.default_world
    probe = ClientProbe(
        prepare=prepare, store=Store(request.store, request.path), start_time=start_time_now()
    )
    first, *others = (scenario.workload for scenario in supported_scenarios(request, world, probe))
    if others and not request.quiet:
        print_notice(
            f"running {first}; the client also supports {', '.join(others)}: "
            "name one, or use reprise search for all"
        )
    return first


def _run(request: CommandRequest) -> int:
    from reprise.commands.cli.world_comparison import compare

    scenarios = _scenarios(request)
    if request.workload is None and not has_cipher():
        command = install_command("reprise-harness[encryption]")
        print_notice(f"data keys are left out; they need the extra encryption: {command}")
    seek_mounted_disks(scenarios)
    prepare_worlds(*scenarios, reach=request.reach, subject=request.subject)
    summaries = _in_each_world(scenarios, request)
    if request.accept and request.accept_all:
        print_notice(write_accepted(request.accept, summaries))
    valid = job_of(summaries, [scenario.world for scenario in scenarios]).valid
    if request.json and len(scenarios) == 1:
        print_json(summaries[0].as_json())
    elif request.json:
        main = main_part(summaries)
        stored = open_run(Path(main.run)).read_results().as_json() if main.run else {}
        runs = [summary.as_json() for summary in summaries]
        of_job = {"valid": valid, "runs": runs, "comparison": compare(summaries)}
        print_json({**stored, **main.as_json(), **of_job})
    if valid is not False and any(summary.failed for summary in summaries):
        return Exit.INTERNAL
    return exit_for(valid, interrupted=any(summary.interrupted for summary in summaries))


def _scenarios(request: CommandRequest) -> list[Scenario]:
    """Return the scenario of each world. The main job begins in simulation, whatever its world."""
    from reprise.cluster.worlds.platforms import CONTROL_INSTEAD, linux_obstacle
    from reprise.commands.campaign.run.world_errors import UnsupportedByWorld
    from reprise.commands.cli.scenarios import scenarios_from

    workload = request.workload or request.subject.default_workload()
    worlds: tuple[str, ...] = (request.subject.default_world,)
    if request.workload is None and not request.worlds:
        if obstacle := linux_obstacle():
            line = f"only the simulated part runs: {obstacle}; for all, try: {CONTROL_INSTEAD}"
            click.echo(f"reprise: {line}", err=True)
        else:
            worlds += ("local",)
    scenarios = scenarios_from(request, workload=workload, worlds=worlds)
    is_main_job = request.workload is None and request.seed is None
    if is_main_job and not any(scenario.simulated for scenario in scenarios):
        simulated = msgspec.structs.replace(request, worlds=("sim",))
        try:
            return scenarios_from(simulated, workload=workload, worlds=()) + scenarios
        except UnsupportedByWorld as refusal:
            print_notice(f"only real nodes run: {refusal}")
    return scenarios


def _in_each_world(scenarios: list[Scenario], request: CommandRequest) -> list[Summary]:
    """Run the scenarios and print what they came to; after Ctrl-C, those that have ended."""
    store, start_time = Store(request.store, request.path), start_time_now()
    summaries: list[Summary] = []
    world_labels = [request.subject.describe_nodes(scenario) for scenario in scenarios]
    is_job = len(scenarios) > 1

    def keep_failure_latest() -> None:
        if any(summary.valid is False for summary in summaries):
            store_job(store, summaries, world_labels)

    try:
        for number, scenario in enumerate(scenarios):
            try:
                summary = _in_one_world(scenario, request, store, start_time, keep_failure_latest)
            except RunFailed as failure:
                if len(scenarios) == 1:
                    raise
                click.echo(f"reprise: {scenario.world}: {failure}", err=True)
                summary = Summary(world=scenario.world, valid="unknown", failed=str(failure))
            summaries.append(summary)
            if summary.is_search:
                world_labels[number] = _seeds_phrase(summary)
            # In one world too, a main job that does not pass ends with its guarantees.
            is_job |= request.workload is None and summary.valid is not True
            if summary.interrupted:
                break
            if len(summaries) < len(scenarios):
                # If this process is killed now, the parts so far must not stand as a pass.
                _write_pages(store, summaries, world_labels, is_job=True)
    finally:
        page = _write_pages(store, summaries, world_labels, is_job=is_job)
        _report(summaries, world_labels, page, request)
    return summaries


def _seeds_phrase(summary: Summary) -> str:
    """Return the seeds to which a search owes its verdict."""
    seeds = counted(summary.seed_count, "simulated seed")
    invalid = summary.not_valid_count - summary.seeds_unknown
    return f"{invalid} of {seeds}" if 0 < invalid < summary.seed_count else seeds


def _write_pages(
    store: Store, summaries: list[Summary], world_labels: list[str], *, is_job: bool
) -> str:
    """Write the report of each run. Store a job as it stands, and return the path of its page."""
    from reprise.reports.worlds_page import write_worlds_page

    if is_job:
        store_job(store, summaries, world_labels)
    for summary in summaries:
        if summary.run:
            finish(summary, quiet=True)
    return write_worlds_page(summaries, world_labels) if is_job else ""


def _report(
    summaries: list[Summary], world_labels: list[str], page: str, request: CommandRequest
) -> None:
    """Print the verdict. Only a job has a `page`."""
    from reprise.commands.cli.world_comparison import compare, print_comparison

    silent = request.json and request.quiet
    together = bool(page) and not request.verbose
    for summary in summaries:
        if summary.run and not (silent or together):
            print_summary(summary, verbose=request.verbose)
    if silent or not page:
        return
    if together:
        print_worlds(summaries, world_labels, page)
    else:
        print_comparison(compare(summaries))
        print_job_verdict(summaries, world_labels, page)


def _in_one_world(
    scenario: Scenario,
    request: CommandRequest,
    store: Store,
    start_time: str,
    on_begin: Callable[[], None],
) -> Summary:
    """Run `scenario` and return its summary: one run, or many seeds in simulation if no seed was
    given. `on_begin` is called when one run has become ``latest``.
    """
    from reprise.commands.campaign.search.choices import MAIN_JOB_SEEDS, RUN_SEEDS, is_quick
    from reprise.commands.campaign.search.job import run_seeds
    from reprise.commands.campaign.subjects.single_run import run_seed

    what = f"{scenario.workload} on {request.subject.describe_nodes(scenario)}"
    quick = is_quick(request.subject, scenario)
    if not quick or request.seed is not None:
        with _showing_stages(what, QUICK_S if quick else 0.0, quiet=request.quiet):
            return run_seed(
                scenario, store, start_time, request.reach, on_begin, subject=request.subject
            )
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
    bars: list[ProgressReporter] = []

    def show(stage: RunStage) -> None:
        if not bars and time.monotonic() >= from_s:
            bars.append(stack.enter_context(progress(what, 1, quiet=quiet)))
        for bar in bars:
            bar.at(0, stage.note)

    with ExitStack() as stack, listening(show):
        yield
        for bar in bars:
            bar.at(1, "checked")
