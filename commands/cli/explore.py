"""``reprise explore``: test every case up to a bound, where ``search`` draws at random.

``--run`` checks every crash state of any program, and ``--system`` those of a server. For the
reference cluster, ``images`` starts a node from every disk that a power loss could leave, and
``crashes`` runs every schedule in which two nodes crash. All say what they have covered.
"""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
import msgspec

from commands.cli.exit_codes import Exit, exit_for
from commands.cli.options import (
    Request,
    bug_option,
    check_store,
    key_value_option,
    known,
    no_zeros_option,
    output_options,
    request_from,
    scenario_options,
    store_option,
)
from commands.cli.output import print_result
from commands.cli.parameter_types import DURATION
from commands.cli.progress import progress
from commands.cli.timestamps import start_time_now
from commands.cli.workload_list import WorkloadCommand
from harness.checkers.checker import verdict_word
from harness.checkers.invariant_names import name_of
from harness.errors import UserMistake
from harness.scenario import Scenario, check_names
from harness.store import Store, open_run
from reports.wording import counted

if TYPE_CHECKING:
    from commands.campaign.reference.explore.crash_pairs import Schedules
    from commands.campaign.reference.explore.disk_images import ImageCoverage


PHASES: Final = ("start", "load", "cluster", "rejoin")
OF_A_PROGRAM: Final = (
    *("run", "check", "prepare", "depth", "errors"),
    *("only", "accept", "accept_all", "exempt"),
)
"""The options that only ``--run`` has."""
USUAL_WORKLOAD: Final = "registry"
USUAL_IMAGES: Final = 4096
USUAL_PASSES: Final = 4
USUAL_STEPS: Final = 10
PASSES_MAX: Final = 20
IMAGES_MAX: Final = 65_536
_SHOWN: Final = 3


_number_option: Final = partial(click.option, show_default=True, metavar="N")


@click.group(name="explore", invoke_without_command=True, no_args_is_help=True)
@click.option(
    "--run",
    type=click.UNPROCESSED,  # from Python it may be a function
    metavar="COMMAND",
    help="Record this program once. It keeps its files below {data}, and prints a line for each "
    "write that it acknowledges.",
)
@click.option(
    "--check",
    type=click.UNPROCESSED,  # from Python it may be a function
    metavar="COMMAND",
    help="With --run: run this on each crash state in {data}. The file {output} has what --run had "
    "printed until the crash. Any exit code but 0, a signal or a hang is a failure.",
)
@click.option(
    "--prepare",
    type=click.UNPROCESSED,  # from Python it may be a function
    metavar="COMMAND",
    help="With --run: run this first. What it leaves in {data} counts as durable.",
)
@click.option(
    "--depth",
    type=click.IntRange(1, 2),
    metavar="N",
    help="With --run: 2 starts it again on crash states, and crashes that run too.",
)
@click.option(
    "--errors",
    is_flag=True,
    help="With --run: also let each write and sync fail in turn: EIO, ENOSPC or a short write.",
)
@click.option(
    "--only",
    type=click.Choice(["kills"]),
    help="With --run: try no power losses, for a program that promises no more.",
)
@click.option(
    "--accept",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="With --run: the causes in this file are listed, but do not fail.",
)
@click.option("--accept-all", is_flag=True, help="With --accept: write today's causes to its file.")
@click.option(
    "--exempt",
    multiple=True,
    metavar="PATH",
    help="With --run: this file, folder or pattern outside {data} needs no crash test, though "
    "--run writes it and --check reads it; repeatable.",
)
@click.option(
    "--system",
    metavar="NAME|FILE",
    help="Crash a node of this server at every write, fsync and rename, and start it again.",
)
@click.option(
    "--phase",
    type=click.Choice([*PHASES]),
    default="start",
    show_default=True,
    help="With --system: when the node crashes. start: in its first start. load: alone, during "
    "writes. cluster: in a running cluster. rejoin: while it starts again there.",
)
@click.option("--power", is_flag=True, help="With --system: also drop what was not fsynced.")
@click.option(
    "--at",
    metavar="OPERATION:NUMBER",
    help="With --system: repeat one crash, such as fsync:3, instead of all.",
)
@click.option(
    "--crashes",
    "crashes_max",
    type=click.IntRange(1),
    metavar="N",
    help="With --system: crash at most this often.",
)
@click.option(
    "--budget",
    "budget_s",
    type=DURATION,
    metavar="TIME",
    help=(
        "Try no further crash after this time, such as 10m. By default 2m with --run, and 5m "
        "in a cluster."
    ),
)
@key_value_option(
    help="Set an option of the system, or names=posix for a disk without the journal of ext4; "
    "repeatable."
)
@no_zeros_option
@store_option
@output_options
@click.pass_context
def command(
    context: click.Context,
    /,
    *,
    system: str | None,
    option: tuple[tuple[str, Any], ...],
    **how: Any,
) -> int:
    """Test every crash state of a program (--run) or of a server (--system).

    The commands images and crashes do that for the reference cluster.

    \b
    reprise explore --prepare './db init {data}' --run './db load {data}' \\
        --check './db verify {data} {output}'
    """  # noqa: D301 - click reads the backspace
    of_program = {name: how.pop(name) for name in OF_A_PROGRAM}
    given = next((f"--{name.replace('_', '-')}" for name, value in of_program.items() if value), "")
    how["zeros"] = not how.pop("no_zeros")
    if context.invoked_subcommand is not None:
        if not how["zeros"]:
            raise UserMistake(f"explore: write --no-zeros after {context.invoked_subcommand}")
        if system is not None or given:
            raise UserMistake(f"explore: {given or '--system'} and a command exclude each other")
        return Exit.VALID
    if given:
        from commands.cli.explore_program import explore_program

        of_system = {"system": "--system", "phase": "--phase", "power": "--power", "at": "--at"}
        for name, flag in {**of_system, "crashes_max": "--crashes"}.items():
            if context.get_parameter_source(name) is click.core.ParameterSource.COMMANDLINE:
                raise UserMistake(f"explore: {given} and {flag} exclude each other")
            how.pop(name, None)
        return explore_program(options=dict(option), **of_program, **how)
    if system is None:
        raise UserMistake(
            "explore: name a command (images, crashes), a program with --run and --check, "
            "or a server with --system"
        )
    from commands.cli.explore_system import explore_one_system, explore_running_cluster

    phase = how.pop("phase")
    if phase in ("start", "load"):
        return explore_one_system(system, dict(option), load=phase == "load", **how)
    return explore_running_cluster(system, dict(option), restart=phase == "rejoin", **how)


@command.command(name="images", cls=WorkloadCommand)
@click.argument("workload", required=False)
@_number_option(
    "--images",
    "bound",
    type=click.IntRange(1, IMAGES_MAX),
    default=USUAL_IMAGES,
    help="Maximum number of disk states to test per pass of a crash point. Each has another "
    "combination of the unsynced sectors and directory entries.",
)
@_number_option(
    "--passes",
    type=click.IntRange(1, PASSES_MAX),
    default=USUAL_PASSES,
    help="Passes of each crash point to test on each node: the 1st, 2nd, 4th, 8th ...",
)
@scenario_options
@output_options
def images(*, bound: int, passes: int, **values: Any) -> int:
    """Test every disk state that a power loss can leave.

    Run one seed of WORKLOAD (default: registry), and start a node from every disk state that a
    power loss at a crash point could leave.
    """
    from commands.campaign.reference.explore.disk_images import explore_images

    request, scenario = _scenario_from(values)
    with progress("starting nodes", 0, quiet=request.quiet) as bar:
        covered = explore_images(
            scenario,
            bound=bound,
            passes=passes,
            progress=lambda done, of, wrong: bar.at(
                done,
                f"of {of} crash point passes" + (f", {counted(wrong, 'finding')}" if wrong else ""),
            ),
        )
    about = {"workload": scenario.workload, "seed": scenario.seed, "bug": scenario.bug}
    counts = {"bound": bound, **msgspec.to_builtins(covered), "missed": covered.missed}
    text = _describe_images(covered, scenario, bound)
    results = {"valid": covered.valid, **about, **counts}
    print_result(text, results, json=request.json, quiet=request.quiet)
    return exit_for(covered.valid)


@command.command(name="crashes", cls=WorkloadCommand)
@click.argument("workload", required=False)
@_number_option(
    "--steps",
    type=click.IntRange(1),
    default=USUAL_STEPS,
    help="Number of crash points per node, in the order in which a run without crashes passes "
    "them.",
)
@_number_option(
    "--occurrences",
    type=click.IntRange(1),
    default=1,
    help="How many passes of the same crash point to include.",
)
@_number_option("--seed", type=click.IntRange(0, 2**63 - 1), default=0, help="Seed of the run.")
@bug_option
@no_zeros_option
@store_option
@output_options
def crashes(
    *,
    workload: str | None,
    steps: int,
    occurrences: int,
    seed: int,
    bug: str | None,
    no_zeros: bool,
    store: Path,
    json: bool,
    quiet: bool,
) -> int:
    """Test every schedule of two crashes.

    Two of three nodes crash, by kill or power loss, at every pair of the first crash points in a
    short run of WORKLOAD (default: registry). Stop at the first schedule that is not valid, and
    keep its run.
    """
    from commands.campaign.reference.explore.crash_pairs import explore_crashes
    from commands.campaign.subjects.single_run import run_seed
    from reports.loading import write_report

    check_store(store)
    scenario = Scenario(
        workload=workload or USUAL_WORKLOAD, seed=seed, bug=bug or "", zeros=not no_zeros
    )
    check_names(scenario, known())
    with progress("crashing", 0, quiet=quiet) as bar:
        found = explore_crashes(
            scenario,
            steps=steps,
            occurrences=occurrences,
            progress=lambda done, of, both: bar.at(done, f"of {of}, {both} crashed both nodes"),
        )
    run = ""
    if found.failed is not None:
        run = run_seed(found.failed, Store(store), start_time_now()).run
        write_report(open_run(Path(run)))
    results = {"workload": scenario.workload, **msgspec.to_builtins(found), "run": run}
    print_result(_describe_crashes(found, scenario, run), results, json=json, quiet=quiet)
    return exit_for(found.valid)


def _describe_crashes(found: Schedules, scenario: Scenario, run: str) -> str:
    steps = ", ".join(f"{count} on {node}" for node, count in found.steps.items())
    result = "all valid" if found.valid is True else "none of them crashed both nodes"
    if run:
        result = f"schedule {found.failed_number} is not valid: {run}"
    tried = f"{found.tried:,} of {found.schedules:,} schedules"
    scope = (
        f"two of {found.nodes} nodes, kill and power loss, {len(found.points)} crash points, "
        f"up to {counted(found.occurrences, 'pass', 'passes')} of each: {steps}"
    )
    both, one, none = (found.struck[crashed] for crashed in (2, 1, 0))
    run_name = f"{scenario.workload}, seed {scenario.seed}"
    lines = [
        f"{verdict_word(found.valid).upper()}  {run_name}: {tried}, {result}",
        f"  {scope}",
        f"  both nodes crashed in {both:,} schedules, one in {one:,}, none in {none:,}",
    ]
    lines += [f"  ! {finding['checker']}: {finding['what']}" for finding in found.evidence[:_SHOWN]]
    return "\n".join(lines)


def _scenario_from(values: dict[str, Any]) -> tuple[Request, Scenario]:
    """Return the scenario to explore: in simulation, with seed 0 by default."""
    from commands.cli.scenarios import scenarios_from

    request = request_from({"worlds": (), **values})
    if request.worlds not in ((), ("sim",)):
        raise UserMistake("explore works in simulation only, where disks can be copied")
    [scenario] = scenarios_from(request, workload=USUAL_WORKLOAD, worlds=("sim",))
    return request, scenario


def _describe_images(covered: ImageCoverage, scenario: Scenario, bound: int) -> str:
    rest = covered.photographs - covered.complete
    bounded = (
        f"; {bound} combinations of each of the other {rest}: all or nothing written, all that "
        "differ "
        "from these in up to two choices, and random ones"
        if rest
        else ""
    )
    what = (
        f"{covered.images:,} different disks from {covered.combinations:,} combinations, "
        f"{covered.boots:,} starts"
    )
    where = (
        f"{len(covered.points)} crash points in {covered.photographs} passes, "
        f"up to {covered.choices_max} unsynced sectors and directory entries at once"
    )
    lines = [
        f"{verdict_word(covered.valid).upper()}  {scenario.workload}, seed {scenario.seed}: {what}",
        f"  {where}",
        f"  every combination of {covered.complete} passes{bounded}",
    ]
    if covered.missed:
        lines.append(f"  not passed in this run: {', '.join(covered.missed)}")
    lines += [
        f"  ! {name_of(found['invariant'])}: {found['what']}" for found in covered.findings[:_SHOWN]
    ]
    if covered.findings_found > _SHOWN:
        lines.append(f"  ! and {covered.findings_found - _SHOWN} more")
    return "\n".join(lines)
