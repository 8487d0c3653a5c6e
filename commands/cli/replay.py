"""``reprise replay``: repeat a run and compare it byte for byte, or reproduce its failure in
another world. The failing run of a system in real time is repeated several times.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.campaign.subjects.known_names import WORLDS
from reprise.commands.cli.find_run import StoredPath, cause_option, chosen_run
from reprise.commands.cli.help_page import Command
from reprise.commands.cli.options import copy_option, host_options, output_options, store_option
from reprise.commands.cli.parameter_types import DURATION
from reprise.commands.cli.progress import progress
from reprise.harness.errors import UserMistake

if TYPE_CHECKING:
    from reprise.commands.campaign.repeating.interface import RepeatJob


@click.command(
    name="replay",
    cls=Command,
    example="replay store/latest",
    common="--cause --times --until --debug --world",
)
@click.argument("run", type=StoredPath(path_type=Path))
@click.option(
    "--world",
    type=click.Choice(WORLDS),
    help="Reproduce the failure in this world, with the same order of operations, faults and "
    "crash points.",
)
@click.option(
    "--times",
    type=click.IntRange(1, 10_000),
    metavar="N",
    help=(
        "How often to repeat the run of a system (default: 10, or 5 if all of them fail; "
        "in simulation 1, or up to 30 in a minute if the program has changed)."
    ),
)
@click.option(
    "--until",
    "until_s",
    type=DURATION,
    help="Stop a simulated run at this time of its history, and keep its disks and logs as they "
    "are.",
)
@click.option(
    "--calls",
    "calls_of",
    metavar="NODE",
    help="Write the system calls of this node of a simulated system, or of the clients, to a file.",
)
@click.option(
    "--debug",
    "debugged",
    metavar="[NODE]",
    is_flag=False,
    flag_value="",
    help="Stop a node of a simulated run: in pdb if it runs Python, else for gdb. It stops at "
    "--until, or else where the run first went wrong. A node of a system that you name stops at "
    "its last crash at a message or a step of the disk, if it has one. The commit of a bug that "
    "you name is checked out in a worktree of its own.",
)
@click.option(
    "--no-pdb",
    is_flag=True,
    help="With --debug, leave a Python node of a system stopped for gdb or py-spy.",
)
@cause_option
@copy_option
@store_option
@host_options
@output_options
def command(
    run: Path, world: str | None, times: int | None, json: bool, quiet: bool, **values: Any
) -> int:
    """Repeat the run in the folder RUN, or check the image of a cause of explore --run again.
    RUN may also be the name of a bug of the nightly runs.

    A simulated run repeats byte for byte. If your program has changed and the seed passes, further
    seeds are tried. A run in real time is repeated several times, with its faults at their recorded
    times. With --world, the failure is reproduced in another world.

    \b
    The exit code says whether it was reproduced, not whether it is valid:
      0    it was identical, or it failed again
      2    it did not fail again, failed in another way, or has another verdict
      255  a simulated run differs although nothing has changed
    """  # noqa: D301 - click needs the backspace itself
    from reprise.harness.records.crash_causes import cause_folder

    if values["no_pdb"] and values["debugged"] is None:
        raise UserMistake("--no-pdb needs --debug")
    _, run, values["cause"], bug = chosen_run(run, values["store"], values["cause"])
    if folder := cause_folder(run):
        from reprise.commands.cli.explore_program import replay_cause

        others = ("until_s", "calls_of", "debugged", "cause")
        if world or times or any(values[name] is not None for name in others):
            raise UserMistake(f"{run} is a crash state, which is only checked: give no options")
        return replay_cause(folder, json=json, quiet=quiet)
    from reprise.commands.campaign.repeating.interface import ReplayInspection
    from reprise.commands.campaign.subjects.catalogue import subject_of_run
    from reprise.commands.cli.stored_run import carry_out, job_for
    from reprise.harness.store import open_run

    if bug and values["debugged"] is not None and not (values["system"] or world or times):
        from reprise.commands.cli.bug_worktree import options_for_worktree

        values |= options_for_worktree(open_run(run), bug, values | {"json": json, "quiet": quiet})
    job = job_for(open_run(run), values, quiet=quiet)
    subject = subject_of_run(job.run)
    look = ReplayInspection(
        until_s=values["until_s"],
        calls_of=values["calls_of"],
        debugged=values["debugged"],
        no_pdb=values["no_pdb"],
    )
    if look != ReplayInspection():
        if world is not None or times is not None:
            raise UserMistake(
                "--until, --calls and --debug replay once in simulation: "
                "give neither --world nor --times"
            )
        return carry_out(
            job, "replay", lambda: subject.repeating.look_into(job, look), json=json, quiet=quiet
        )
    if world is None:
        return carry_out(
            job, "replay", lambda: subject.repeating.replay(job, times), json=json, quiet=quiet
        )
    if times is not None:
        raise UserMistake("give --times or --world, not both")
    return _reproduce_in(world, job, values["store"], json=json, quiet=quiet)


def _reproduce_in(world: str, job: RepeatJob, store: Path, *, json: bool, quiet: bool) -> int:
    from reprise.commands.campaign.cross_world.replay import failure_for_world, reproduce_failure
    from reprise.commands.campaign.subjects.catalogue import subject_of_run
    from reprise.commands.cli.output import print_notice
    from reprise.commands.cli.stored_run import conclude_reproduction
    from reprise.harness.store import Store

    check_store(store)
    failure = failure_for_world(job.run, job.known, world, job.copy, job.cause)
    if subject_of_run(job.run).needs_namespaces(world):
        job.prepare(failure.scenario)
    runs = Store(store, source=job.run.scenario)
    with progress(f"reproducing in {world}", 1, quiet=quiet) as bar:
        summary = reproduce_failure(failure, runs, start_time_now(), print_notice, job.reach)
        bar.at(1, "checked")
    return conclude_reproduction(summary, json=json, quiet=quiet, copy=job.copy)
