"""Carry out one *entry* of a nightly plan: a search, a run or an exploration, with a time budget.
It has a process of its own, so that its failure affects no other entry.

Its output goes to the entry's log, each finished run leaves a line in the entry's folder, and
``error.txt`` says why it failed.
"""

from __future__ import annotations

import errno
import os
import signal
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

import msgspec

from reprise.commands.campaign.judge.run_record import RunRecord, record_of
from reprise.commands.campaign.nightly.exploration import explore_entry
from reprise.commands.campaign.nightly.list_progress import list_progress
from reprise.commands.campaign.nightly.observer import NightObserver
from reprise.commands.campaign.nightly.own_files import store_of_step
from reprise.commands.campaign.nightly.processes import lead_session, restart_as_root
from reprise.commands.campaign.nightly.search_progress import forget_seeds, search_progress
from reprise.commands.campaign.project.extensions import reload
from reprise.commands.campaign.run.full_disk import (
    despite_full_disk,
    has_free_space,
    is_from_full_disk,
)
from reprise.commands.campaign.run.process_note import inherited_note, writing_note
from reprise.commands.campaign.run.real_worlds import Say, ignore
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.campaign.search.choices import RUN_SEEDS, is_quick, turns
from reprise.commands.campaign.search.dask_pool import LOCAL
from reprise.commands.campaign.search.job import run_seeds
from reprise.commands.campaign.search.many_seeds import SearchState
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.single_run import prepare, run_seed
from reprise.commands.campaign.systems.supported_workloads import ClientProbe
from reprise.harness.errors import HarnessError, UserMistake
from reprise.harness.records.crash_causes import Exploration
from reprise.harness.records.night_folder import read_runs, write_run
from reprise.harness.records.night_memory import OWN_RUNS, observation_file
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.records.night_progress import run_line
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder, Store, open_run
from reprise.harness.user_files import describe_error, mistake_in_file
from reprise.reports.loading import write_report

ERROR_FILE = "error.txt"
LOG_FILE = "log.txt"
EXIT_DISK_FULL = errno.ENOSPC
EXIT_INTERRUPTED = 128 + signal.SIGINT

_SEEDS_SHARE = 0.5
"""The part of its budget in which an entry with ``run`` begins seeds. It has no time to overrun."""


class EntryOutput(NamedTuple):
    """The functions that print an entry's log. They are pickled for its process."""

    say: Say
    search: Callable[[Summary], None]
    exploration: Callable[[Exploration], None]


def run_entry(
    step: PlanEntry,
    seed: int,
    store: Path,
    folder: Path,
    scheduler: str = "",
    *,
    output: EntryOutput,
    files: tuple[list[str], list[str], dict[str, str]] = ([], [], {}),
    note: str = "",
    began_s: float | None = None,
) -> None:
    """Run the scenarios of `step` that are not finished in `folder`. Exit with 0, with 1 and an
    ``error.txt``, or with one of the two other codes above.

    `seed` is the first seed if the step names none. A search uses the workers of `scheduler`, if
    there is one. `files` are the workloads and nemeses of `registered_files`. `note` is the
    path of a `ProcessNote`; the budget counts from `began_s` (`time.time`).
    """
    began_s = began_s or time.time()
    with _exit_on_errors(folder):
        lead_session(folder / LOG_FILE)
        if step.explore is not None:
            write_run(folder, 0, explore_entry(step, store, folder, output.exploration))
            return
        runs_here = step.kind == "run" or scheduler in ("", LOCAL)
        isolates = any(
            subject_of(scenario.system).needs_namespaces(scenario.world)
            for scenario in step.scenarios
        )
        if runs_here and isolates:
            note = inherited_note(note)
            again = partial(run_entry, step, seed, store, folder, scheduler, output=output)
            restart_as_root(partial(again, files=files, note=note, began_s=began_s))
        with writing_note(note):
            reload(*files)
            done = read_runs(folder)
            for number, scenario in enumerate(step.scenarios):
                if number in done and not done[number].interrupted:
                    continue
                seeded = msgspec.structs.replace(scenario, seed=seed) if step.fresh else scenario
                file = observation_file(folder, f"{OWN_RUNS}-{number}")
                observer = NightObserver(step, seeded, file, store)
                summary = _run_scenario(
                    step,
                    seeded,
                    store,
                    folder,
                    scheduler,
                    number=number,
                    began_s=began_s,
                    observer=observer,
                    output=output,
                )
                observer.add_program(summary.run)
                observer.write()
                stored = open_run(Path(summary.run))
                write_report(stored)
                write_run(folder, number, run_line(summary, _latencies_ns(stored)))
                if not summary.interrupted:
                    forget_seeds(folder)


@contextmanager
def _exit_on_errors(folder: Path) -> Iterator[None]:
    """Tell the parent why the block has failed. It takes any other exit for the client's."""
    try:
        yield
    except KeyboardInterrupt:
        sys.exit(EXIT_INTERRUPTED)
    except Exception as error:  # noqa: BLE001 - reported to the parent in a file
        if not is_from_full_disk(error) and has_free_space(folder):
            expected = isinstance(error, HarnessError)
            message = str(error) if expected else mistake_in_file(error) or describe_error(error)
            with suppress(OSError):
                traceback.print_exc()
                (folder / ERROR_FILE).write_text(message, encoding="utf-8")
                sys.exit(1)
        os._exit(EXIT_DISK_FULL)  # a usual exit would fail to flush the log, and change the code


def _latencies_ns(run: RunFolder) -> list[int]:
    """Return the latencies of the successful operations in ascending order."""
    invoked: dict[int, int] = {}
    latencies = []
    for operation in run.read_history().operations:
        if operation.type == "invoke":
            invoked[operation.process] = operation.time_ns
        elif operation.type == "ok" and operation.process in invoked:
            latencies.append(operation.time_ns - invoked[operation.process])
    return sorted(latencies)


def _run_scenario(
    step: PlanEntry,
    scenario: Scenario,
    store: Path,
    folder: Path,
    scheduler: str,
    *,
    number: int,
    began_s: float,
    observer: NightObserver,
    output: EntryOutput,
) -> Summary:
    prepare(scenario, output.say)
    runs = store_of_step(store, folder)
    if step.kind == "run":
        return _as_the_command_run(step, scenario, runs, observer)
    workloads = _all_workloads(step, scenario, runs, output.say) if step.all_workloads else ()
    listed, keep_list = list_progress(folder, step.name, number)
    with search_progress(folder) as (records, spent_s, write_down):

        def remember(record: RunRecord, spent_s: float) -> None:
            despite_full_disk(store, partial(write_down, record, spent_s))
            observer.add_own_run(record)

        for record in records:
            observer.add_own_run(record)
        summary = run_seeds(
            scenario,
            runs,
            start_time_now(),
            seeds=None,
            budget_s=step.budget_s,
            jobs=0,
            stop_at_first=not step.keep_going,
            progress=ignore,
            mode=SearchMode(
                profiles=step.chosen is not None,
                chosen=step.chosen or frozenset(),
                workloads=workloads,
                needs_all_guarantees=True,
            ),
            memory=SearchState(
                records, spent_s + time.time() - began_s, remember, listed, keep_list
            ),
            scheduler=scheduler,
            say=output.say,
        )
    output.search(summary)
    return summary


def _as_the_command_run(
    step: PlanEntry, scenario: Scenario, store: Store, observer: NightObserver
) -> Summary:
    """Make one run; but many quick ones if nothing fixes their seed or their faults."""
    if scenario.faults or not (step.fresh and is_quick(subject_of(scenario.system), scenario)):
        summary = run_seed(scenario, store, start_time_now())
        observer.add_own_run(record_of(summary, summary.run))
        return summary
    return run_seeds(
        scenario,
        store,
        start_time_now(),
        seeds=RUN_SEEDS,
        budget_s=_SEEDS_SHARE * step.budget_s / len(step.scenarios),
        jobs=0,
        progress=ignore,
        memory=SearchState((), 0.0, lambda record, _: observer.add_own_run(record)),
    )


def _all_workloads(step: PlanEntry, scenario: Scenario, store: Store, say: Say) -> tuple[str, ...]:
    """Return the workloads at which seeds take turns, as in ``reprise search`` without one."""
    subject = subject_of(scenario.system)
    probe = ClientProbe(prepare=prepare, store=store, start_time=start_time_now())
    names = []
    for workload in subject.searching.workloads(scenario, probe):
        try:
            subject.check(msgspec.structs.replace(scenario, workload=workload))
            names.append(workload)
        except UserMistake as mistake:  # an option may belong to another workload
            say(f"{workload} is left out: {mistake}")
    return turns(subject, scenario, names, step.chosen or frozenset())
