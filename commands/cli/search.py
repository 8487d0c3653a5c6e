"""``reprise search``: run many seeds of one scenario."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import msgspec
from click.core import ParameterSource

from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.campaign.subjects.known_names import known_in
from reprise.commands.cli.accepting import write_accepted
from reprise.commands.cli.exit_codes import exit_for
from reprise.commands.cli.isolation import prepare_first_start, prepare_worlds
from reprise.commands.cli.options import (
    CommandRequest,
    accept_options,
    jobs_option,
    output_options,
    request_from,
    scenario_options,
    scheduler_option,
    system_option,
    verbose_option,
)
from reprise.commands.cli.output import account_lines, finish, print_json, print_notice
from reprise.commands.cli.parameter_types import DURATION
from reprise.commands.cli.progress import progress, ticking
from reprise.commands.cli.workload_list import WorkloadCommand
from reprise.harness.errors import UserMistake
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store, open_run

if TYPE_CHECKING:
    from reprise.commands.campaign.search.choices import SearchWishes
    from reprise.commands.campaign.systems.supported_workloads import ClientProbe


class _World(click.Choice[str]):
    """One world of a search. Those that only ``run`` takes are refused with its name."""

    def get_invalid_choice_message(self, value: Any, ctx: click.Context | None) -> str:
        message = super().get_invalid_choice_message(value, ctx)
        if value == "ssh" or "," in str(value):
            return f"{message} For ssh, or for several worlds, use reprise run."
        return message


@click.command(
    name="search",
    cls=WorkloadCommand,
    example="search --system ./mydb.py --budget 10m",
    common="--system --budget --seeds --world --nemesis --keep-going --accept -o",
    sibling=("run", "to try a new system, to run one seed or scenario, or to run over SSH"),
)
@click.argument("workload", required=False)
@click.option(
    "--seeds",
    type=click.IntRange(1),
    metavar="N",
    help="Number of seeds to run (default without --budget: 1000, or 20 with --system).",
)
@system_option
@click.option(
    "--world",
    type=_World(("sim", "local", "docker")),
    help="Where a system runs: in simulation, as processes (the default), or in containers.",
)
@click.option("--budget", "budget_s", type=DURATION, help="How long to search, such as 10m.")
@click.option("--keep-going", is_flag=True, help="Continue after an invalid seed.")
@jobs_option
@click.option(
    "--wide",
    is_flag=True,
    help="Reference cluster: draw the number of nodes, timeouts, load and bursts of faults for "
    "every seed, unless an option sets them.",
)
@click.option(
    "--mixed",
    is_flag=True,
    help="Reference cluster: draw a profile of faults for every seed, unless an option names the "
    "faults (the default).",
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
@accept_options
@output_options
@verbose_option
def command(
    *,
    seeds: int | None,
    budget_s: float | None,
    jobs: int,
    keep_going: bool,
    wide: bool,
    mixed: bool,
    self_check_percent: float,
    like: Path | None,
    scheduler: str,
    **values: Any,
) -> int:
    """Run seeds of WORKLOAD until one fails, or --seeds or --budget is used up.

    A system (--system) runs in real time, several seeds side by side, unless you give --world sim.
    Without WORKLOAD its seeds run all that the client supports, most of them at once. The reference
    cluster runs in simulation.

    Failures are grouped by cause, and the first run of each cause is kept.
    """
    from reprise.commands.campaign.search.choices import SearchWishes
    from reprise.commands.campaign.systems.supported_workloads import ProbeTooSlow

    began_s = time.monotonic()
    request = request_from({"worlds": (values["world"],) if values["world"] else (), **values})
    varied = wide or mixed
    if like is not None:
        altered = varied or keep_going or bool(scheduler)
        return _search_like(like, request, seeds=seeds, budget_s=budget_s, altered=altered)
    if request.workload is None and (usual := request.subject.default_workload()):
        request = msgspec.structs.replace(request, workload=usual)
    if varied and not request.subject.quick_seeds:
        raise UserMistake("--wide and --mixed work in simulation, and not with --system")
    probe = _probe(request, budget_s, scheduler)
    try:
        scenarios = _scenarios(request, probe, wide=wide, mixed=mixed)
    except ProbeTooSlow as late:
        return _conclude(late.summary, request)
    if scheduler in ("", "local"):  # other workers have worlds of their own
        prepare_worlds(scenarios[0], subject=request.subject)
    wishes = SearchWishes(
        seeds=seeds,
        first_seed=request.seed,
        budget_s=budget_s,
        chosen=frozenset([*request.changes, *(["concurrency"] if request.concurrency else [])]),
        names_workload=request.workload is not None,
        has_scenario_file=request.file is not None,
        wide=wide,
        self_check=self_check_percent / 100,
    )
    jobs = jobs if _is_given("jobs") else 0
    how = {"jobs": jobs, "stop_at_first": not keep_going, "scheduler": scheduler}
    return _conclude(_search(request, scenarios, wishes, probe, began_s, **how), request)


def _search(
    request: CommandRequest,
    scenarios: list[Scenario],
    wishes: SearchWishes,
    probe: ClientProbe,
    began_s: float,
    **how: Any,
) -> Summary:
    """Search and show the progress. `how` are further arguments of `run_seeds`."""
    from reprise.commands.campaign.run.real_worlds import ignore
    from reprise.commands.campaign.search.choices import choose_search, is_quick
    from reprise.commands.campaign.search.job import run_seeds
    from reprise.commands.campaign.search.many_seeds import SearchState

    scenario, seeds, mode = choose_search(request.subject, scenarios, wishes)
    what = f"searching {', '.join(mode.workloads) or scenario.workload}"
    if not (request.quiet or is_quick(request.subject, scenario)):
        nodes = request.subject.describe_nodes(scenario)
        print_notice(f"{what} on {nodes}, from --seed {scenario.seed} on")
    with (
        _accounting_for_a_failed_start(request),
        progress(what, seeds or 0, quiet=request.quiet, unit="seed") as bar,
        ticking(bar, wishes.budget_s) as count,
    ):
        return run_seeds(
            scenario,
            probe.store,
            probe.start_time,
            seeds=seeds,
            budget_s=wishes.budget_s,
            mode=mode,
            progress=lambda done, failed: count(done, f"{failed} not valid" if failed else ""),
            memory=SearchState((), time.monotonic() - began_s, ignore),
            say=bar.say,
            subject=request.subject,
            **how,
        )


def _probe(request: CommandRequest, budget_s: float | None, scheduler: str) -> ClientProbe:
    from reprise.commands.campaign.search.budget import budget_from
    from reprise.commands.campaign.systems.supported_workloads import ClientProbe

    return ClientProbe(
        prepare=partial(prepare_first_start, scheduler),
        store=Store(request.store, request.path),
        start_time=start_time_now(),
        until=budget_from(time.time(), budget_s).first_end_s,
    )


def _is_given(option: str) -> bool:
    return click.get_current_context().get_parameter_source(option) is not ParameterSource.DEFAULT


def _conclude(summary: Summary, request: CommandRequest) -> int:
    from reprise.commands.campaign.run.interrupts import deferring_interrupts

    if summary.run:
        quiet = request.json and request.quiet
        with deferring_interrupts():  # the search is over, and its result must not be lost now
            finish(summary, quiet=quiet, verbose=request.verbose, all_runs=True)
    elif not summary.runs["not_started"]:
        lines = ["the budget ended before any seed; give a larger one", *account_lines(summary)]
        print_notice("\n".join(lines))
    if request.accept and request.accept_all:
        print_notice(write_accepted(request.accept, [summary]))
    if request.json:
        print_json(summary.as_json())
    return exit_for(summary.valid, interrupted=summary.interrupted)


@contextmanager
def _accounting_for_a_failed_start(request: CommandRequest) -> Iterator[None]:
    """Print what a search has come to before the error that its nodes did not start."""
    from reprise.commands.campaign.search.job import DidNotStart

    try:
        yield
    except DidNotStart as failure:
        _conclude(failure.summary, request)
        raise


def _scenarios(
    request: CommandRequest, probe: ClientProbe, *, wide: bool, mixed: bool
) -> list[Scenario]:
    """Return the scenario to search, or one for each workload if the request names none. Raise
    UserMistake if the options exclude each other.
    """
    from reprise.commands.cli.scenarios import scenarios_from, supported_scenarios

    if wide and mixed:
        raise UserMistake("give --wide or --mixed, not both")
    if (wide or mixed) and request.file is not None:
        flag = "--wide" if wide else "--mixed"
        raise UserMistake(f"{flag} has nothing to draw: a --scenario file sets every value")
    if not all(map(request.subject.searching.can_search, request.worlds)):
        raise UserMistake(
            "the reference cluster is searched in simulation only; for other worlds use reprise run"
        )
    subject = request.subject
    worlds = request.worlds or (subject.default_world,)
    if request.workload is not None:
        return scenarios_from(request, workload=None, worlds=worlds)[:1]
    return supported_scenarios(request, worlds[0], probe)


def _search_like(
    run: Path, request: CommandRequest, *, seeds: int | None, budget_s: float | None, altered: bool
) -> int:
    """Search for the failure of `run`, whatever its world. Return 0 if it was found, else 2.

    `altered` says whether an option was given that would change the run.
    """
    from reprise.commands.campaign.cross_world.replay import failure_for_world, search_reproduction
    from reprise.commands.campaign.search.choices import USUAL_SEEDS
    from reprise.commands.cli.stored_run import conclude_reproduction

    if altered:
        raise UserMistake(
            "--like replays one order of events in this process, so --wide, --mixed, "
            "--keep-going and --scheduler do not apply"
        )
    if request.workload is not None or request.changes or request.accept:
        raise UserMistake(
            "--like takes the scenario from its run; give no workload, --scenario or scenario "
            "option"
        )
    failure = failure_for_world(open_run(run), known_in(open_run(run)), "sim")
    seeds = seeds or (USUAL_SEEDS if budget_s is None else None)
    with progress("searching for the failure", seeds or 0, quiet=request.quiet, unit="seed") as bar:
        summary = search_reproduction(
            failure,
            Store(request.store, open_run(run).scenario),
            start_time_now(),
            seeds=seeds,
            budget_s=budget_s,
            progress=lambda tried: bar.at(tried, ""),
        )
    return conclude_reproduction(summary, json=request.json, quiet=request.quiet)
