"""One entry of a nightly run, in a process of its own, so that its failure does not affect other
entries.

The process leads a session, so that Ctrl-C reaches only the parent, which then stops the entry. It
exits when the parent does, even if that was killed. Its output goes to the entry's log, each
finished run leaves a line in the entry's folder, and ``error.txt`` says why it failed.
"""

from __future__ import annotations

import multiprocessing
import os
import pickle
import signal
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

import click
import msgspec

from commands.campaign.nightly.observer import Observer
from commands.campaign.nightly.reproducers import Reproducers
from commands.campaign.nightly.search_progress import search_progress
from commands.campaign.project.copies import choose_copy
from commands.campaign.project.extensions import register_named, reload
from commands.campaign.project.systems import load_system
from commands.campaign.repeating.interface import Job
from commands.campaign.run.places import ignore
from commands.campaign.run.process_note import inherited_note, writing_note
from commands.campaign.run.worker_process import end_with_parent
from commands.campaign.search.attempt import Attempt
from commands.campaign.search.dask_pool import LOCAL
from commands.campaign.search.job import run_seeds
from commands.campaign.search.joint_workloads import joined
from commands.campaign.search.many_seeds import SearchState
from commands.campaign.search.planner import SearchMode
from commands.campaign.search.run_record import RunRecord, result_of
from commands.campaign.search.runner import Runner
from commands.campaign.subjects.catalogue import subject_of, subject_of_run
from commands.campaign.subjects.single_run import prepare, run_seed
from commands.campaign.systems.supported_workloads import Probe
from commands.cli.isolation import ensure_isolation
from commands.cli.nightly_exploration import explore_entry
from commands.cli.options import known, known_in
from commands.cli.output import account_lines, cause_lines
from commands.cli.progress import progress
from commands.cli.timestamps import start_time_now
from harness.errors import HarnessError, UserMistake
from harness.records.night_causes import KnownCause
from harness.records.night_folder import read_runs, write_run
from harness.records.night_memory import OWN_RUNS, causes_of_step, observation_file
from harness.records.night_plan import Step
from harness.records.night_progress import run_line
from harness.run_result import Summary
from harness.scenario import Scenario
from harness.store import RunFolder, Store, open_run
from harness.user_files import mistake_in_file, words_of
from reports.loading import write_report

ERROR_FILE = "error.txt"
LOG_FILE = "log.txt"
REPRODUCERS_LOG = "reproducers.txt"


def run_entry(
    step: Step,
    seed: int,
    store: Path,
    folder: Path,
    scheduler: str = "",
    *,
    files: tuple[list[str], list[str], dict[str, str]] = ([], [], {}),
    note: str = "",
    began_s: float | None = None,
) -> None:
    """Run the scenarios of `step` that are not finished in `folder`. Exit with 0, or with 1 and an
    ``error.txt``.

    `seed` is the first seed if the step names none. A search uses the workers of `scheduler`, if
    there is one. `files` are the workloads and nemeses of `registered_files`. `note` is the
    path of a `ProcessNote`; the budget counts from `began_s` (`time.time`).
    """
    _lead_session(folder / LOG_FILE)
    began_s = began_s or time.time()
    try:
        if step.explore is not None:
            write_run(folder, 0, explore_entry(step, store, folder))
            return
        runs_here = step.kind == "run" or scheduler in ("", LOCAL)
        isolates = any(subject_of(one.system).needs_namespaces(one.world) for one in step.scenarios)
        if runs_here and isolates:
            note = inherited_note(note)
            again = partial(run_entry, step, seed, store, folder, scheduler)
            _again_as_root(partial(again, files=files, note=note, began_s=began_s))
        with writing_note(note):
            reload(*files)
            done = read_runs(folder)
            for number, scenario in enumerate(step.scenarios):
                if number in done and not done[number].interrupted:
                    continue
                seeded = msgspec.structs.replace(scenario, seed=seed) if step.fresh else scenario
                file = observation_file(folder, f"{OWN_RUNS}-{number}")
                observer = Observer(step, seeded, file)
                summary = _run_scenario(
                    step, seeded, store, folder, scheduler, began_s=began_s, observer=observer
                )
                observer.add_program(summary.run)
                observer.write()
                stored = open_run(Path(summary.run))
                write_report(stored)
                write_run(folder, number, run_line(summary, _latencies_ns(stored)))
    except KeyboardInterrupt:
        sys.exit(1)
    except Exception as error:  # noqa: BLE001 - reported to the parent in a file
        traceback.print_exc()
        expected = isinstance(error, HarnessError)
        message = str(error) if expected else mistake_in_file(error) or words_of(error)
        (folder / ERROR_FILE).write_text(message, encoding="utf-8")
        sys.exit(1)


def try_reproducers(
    step: Step,
    causes: Sequence[KnownCause],
    file: Path,
    *,
    places: Sequence[Path],
    end_s: float,
    are_seen: bool,
    files: tuple[list[str], list[str], dict[str, str]],
) -> None:
    """Run the reproducers of `causes` until `end_s`, and write the observation to `file`.

    They are looked for in `places`, the last of which is the store. For `are_seen`, see
    `Reproducers.try_all`.
    """
    _lead_session(file.with_name(REPRODUCERS_LOG))
    today = step.scenarios[0]
    if any(subject_of(today.system).needs_namespaces(one.example.world) for one in causes):
        again = partial(try_reproducers, step, causes, file, places=places, end_s=end_s)
        _again_as_root(partial(again, are_seen=are_seen, files=files))
    reload(*files)
    if step.all_workloads:  # the system of another entry may have a workload of the same name
        register_named(load_system(today.system), today.system)
    reproducers = Reproducers(
        today=today,
        causes=causes_of_step(step.name, file.parent),
        places=places,
        known=known(),
        runner=Runner(Store(places[-1]), start_time_now()),
        observer=Observer(step, today, file),
        end_s=end_s,
    )
    with suppress(KeyboardInterrupt):
        reproducers.try_all(causes, are_seen=are_seen)


def shrink_run(run: Path, budget_s: float, log: Path, cause: str = "") -> None:
    """Shrink the failing run in the folder `run` for `cause`, and write the page of the result."""
    _lead_session(log)
    folder = open_run(run)
    world = folder.read_results().world
    if subject_of_run(folder).needs_namespaces(world):
        _again_as_root(partial(shrink_run, run, budget_s, log, cause))
    copy = choose_copy(folder)
    # The entry has prepared the world.
    job = Job(
        run=folder,
        copy=copy,
        known=known_in(folder, copy),
        progress=partial(progress, quiet=True),
        prepare=ignore,
        cause=cause,
    )
    try:
        conclusion = subject_of_run(folder).repeating.shrink(job, budget_s, os.cpu_count() or 1)
    except HarnessError as error:
        sys.exit(str(error))
    if conclusion.end == "interrupted":
        sys.exit("interrupted")  # without the page, which says that the run is shrunk
    conclusion.write_pages()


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


def _lead_session(log: Path) -> None:
    """Lead a session of its own, exit with the parent, and write output to `log`."""
    if os.getsid(0) != os.getpid():  # it does after `_again_as_root`
        os.setsid()
    signal.signal(signal.SIGINT, signal.default_int_handler)
    end_with_parent()
    file = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    os.dup2(file, sys.stdout.fileno())
    os.dup2(file, sys.stderr.fileno())
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGINT])  # the night has held it back


def _again_as_root(call: Callable[[], None]) -> None:
    """Without root, replace this process by one that makes `call` in a user namespace.

    The night itself stays outside: it needs the machine's network for its webhook and for hosts.
    """
    parent = multiprocessing.parent_process()
    if os.geteuid() == 0 or parent is None:
        return
    with tempfile.TemporaryFile() as file:
        pickle.dump(call, file)
        file.seek(0)
        descriptors = file.fileno(), parent.sentinel
        for descriptor in descriptors:
            os.set_inheritable(descriptor, True)
        ensure_isolation(["-P", "-c", f"from {__name__} import _resume; _resume{descriptors}"])


def _resume(call_descriptor: int, parent_descriptor: int) -> None:
    """Go on after `_again_as_root`. The second descriptor ends when the parent does."""

    def exit_after_parent() -> None:
        os.read(parent_descriptor, 1)
        os._exit(1)

    threading.Thread(target=exit_after_parent, daemon=True).start()
    with os.fdopen(call_descriptor, "rb") as file:
        call = pickle.load(file)  # noqa: S301 - written by this process
    call()


def _run_scenario(
    step: Step,
    scenario: Scenario,
    store: Path,
    folder: Path,
    scheduler: str,
    *,
    began_s: float,
    observer: Observer,
) -> Summary:
    prepare(scenario, click.echo)
    if step.kind == "run":
        summary = run_seed(scenario, Store(store), start_time_now())
        observer.add_own_run(result_of(Attempt(0, scenario), summary, summary.run).record)
        return summary
    workloads = _all_workloads(step, scenario, Store(store)) if step.all_workloads else ()
    with search_progress(folder) as (records, spent_s, write_down):

        def remember(record: RunRecord, spent_s: float) -> None:
            write_down(record, spent_s)
            observer.add_own_run(record)

        for record in records:
            observer.add_own_run(record)
        summary = run_seeds(
            scenario,
            Store(store),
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
            memory=SearchState(records, spent_s + time.time() - began_s, remember),
            scheduler=scheduler,
            say=click.echo,
        )
    for line in [*cause_lines(summary.causes), *account_lines(summary)]:
        click.echo(line)
    return summary


def _all_workloads(step: Step, scenario: Scenario, store: Store) -> tuple[str, ...]:
    """Return the workloads at which seeds take turns, as in ``reprise search`` without one."""
    subject = subject_of(scenario.system)
    probe = Probe(prepare=prepare, store=store, start_time=start_time_now())
    names = []
    for workload in subject.searching.workloads(scenario, probe):
        try:
            subject.check(msgspec.structs.replace(scenario, workload=workload))
            names.append(workload)
        except UserMistake as mistake:  # an option may belong to another workload
            click.echo(f"{workload} is left out: {mistake}")
    # A joint run would have the given number of clients for each of its workloads.
    if "concurrency" in (step.chosen or ()):
        return tuple(names)
    return joined(tuple(names), subject.searching.workloads_apart(scenario))
