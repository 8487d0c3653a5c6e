"""``reprise explore images`` and ``reprise explore crashes``.

``images`` starts a node from every disk that a power loss could leave, and ``crashes`` runs every
schedule in which two nodes crash.
"""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click
import msgspec

from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.campaign.subjects.known_names import known
from reprise.commands.cli.exit_codes import exit_for
from reprise.commands.cli.headline import headline
from reprise.commands.cli.options import (
    CommandRequest,
    bug_option,
    no_zeros_option,
    output_options,
    request_from,
    scenario_options,
    store_option,
)
from reprise.commands.cli.output import print_result
from reprise.commands.cli.progress import progress
from reprise.commands.cli.workload_list import WorkloadCommand
from reprise.harness.checkers.invariant_names import name_of
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario, check_names
from reprise.harness.store import Store, open_run
from reprise.reports.wording import counted

if TYPE_CHECKING:
    from reprise.commands.campaign.reference.explore.crash_pairs import Schedules
    from reprise.commands.campaign.reference.explore.disk_images import ImageCoverage


USUAL_WORKLOAD: Final = "registry"
USUAL_IMAGES: Final = 4096
USUAL_PASSES: Final = 4
USUAL_STEPS: Final = 10
PASSES_MAX: Final = 20
IMAGES_MAX: Final = 65_536
_SHOWN: Final = 3

_number_option: Final = partial(click.option, show_default=True, metavar="N")


@click.command(
    name="images",
    cls=WorkloadCommand,
    example="explore images set --nodes 3 --time-limit 1",
    common="--nodes --time-limit --bug",
)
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
    from reprise.commands.campaign.reference.explore.disk_images import explore_images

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


@click.command(
    name="crashes",
    cls=WorkloadCommand,
    example="explore crashes set --steps 4",
    common="--steps --bug",
)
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
    from reprise.commands.campaign.reference.explore.crash_pairs import explore_crashes
    from reprise.commands.campaign.subjects.single_run import run_seed
    from reprise.reports.loading import write_report

    check_store(store)
    scenario = Scenario(
        workload=workload or USUAL_WORKLOAD, seed=seed, bug=bug or "", zeros=not no_zeros
    )
    check_names(scenario, known())
    with progress("crashing", 0, quiet=quiet) as bar:
        explored = explore_crashes(
            scenario,
            steps=steps,
            occurrences=occurrences,
            progress=lambda done, of, both: bar.at(done, f"of {of}, {both} crashed both nodes"),
        )
    run = ""
    if explored.failed is not None:
        run = run_seed(explored.failed, Store(store), start_time_now()).run
        write_report(open_run(Path(run)))
    results = {"workload": scenario.workload, **msgspec.to_builtins(explored), "run": run}
    print_result(_describe_crashes(explored, scenario, run), results, json=json, quiet=quiet)
    return exit_for(explored.valid)


def _describe_crashes(explored: Schedules, scenario: Scenario, run: str) -> str:
    steps = ", ".join(f"{count} on {node}" for node, count in explored.steps.items())
    result = "all valid" if explored.valid is True else "none of them crashed both nodes"
    if run:
        result = f"schedule {explored.failed_number} is not valid: {run}"
    tried = f"{explored.tried:,} of {explored.schedules:,} schedules"
    scope = (
        f"two of {explored.nodes} nodes, kill and power loss, {len(explored.points)} crash points, "
        f"up to {counted(explored.occurrences, 'pass', 'passes')} of each: {steps}"
    )
    both, one, none = (explored.struck[crashed] for crashed in (2, 1, 0))
    lines = [
        headline(explored.valid, f"{scenario.workload}, seed {scenario.seed}", tried, result),
        f"  {scope}",
        f"  both nodes crashed in {both:,} schedules, one in {one:,}, none in {none:,}",
    ]
    lines += [
        f"  ! {finding['checker']}: {finding['what']}" for finding in explored.evidence[:_SHOWN]
    ]
    return "\n".join(lines)


def _scenario_from(values: dict[str, Any]) -> tuple[CommandRequest, Scenario]:
    """Return the scenario to explore: in simulation, with seed 0 by default."""
    from reprise.commands.cli.scenarios import scenarios_from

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
        headline(covered.valid, f"{scenario.workload}, seed {scenario.seed}", what),
        f"  {where}",
        f"  every combination of {covered.complete} passes{bounded}",
    ]
    if covered.missed:
        lines.append(f"  not passed in this run: {', '.join(covered.missed)}")
    lines += [
        f"  ! {name_of(finding['invariant'])}: {finding['what']}"
        for finding in covered.findings[:_SHOWN]
    ]
    if covered.findings_found > _SHOWN:
        lines.append(f"  ! and {covered.findings_found - _SHOWN} more")
    return "\n".join(lines)
