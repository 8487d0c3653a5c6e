"""Start the child process in which a nightly run tries *reproducers*: the stored runs that show the
known bugs of one entry of its plan. They get a share of that entry's time budget, and show whether
each bug is still there.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

from reprise.commands.campaign.nightly.observer import NightObserver, reproducer_of
from reprise.commands.campaign.nightly.own_files import store_of_step
from reprise.commands.campaign.nightly.processes import (
    lead_session,
    restart_as_root,
    succeeds_in_process,
)
from reprise.commands.campaign.nightly.reproducers import Reproducers
from reprise.commands.campaign.nightly.shrinking import SHRUNK_MAX
from reprise.commands.campaign.project.extensions import register_named, registered_files, reload
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.run.real_worlds import Say
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.campaign.search.budget import slack_of
from reprise.commands.campaign.search.runner import AttemptRunner
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.subjects.known_names import known
from reprise.harness.errors import HarnessError
from reprise.harness.records.night_causes import FAILING, KnownCause
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_memory import (
    RATES,
    causes_of_step,
    memory_folder,
    observation_file,
)
from reprise.harness.records.night_plan import NightPlan, PlanEntry

REPRODUCERS_LOG = "reproducers.txt"
REPRODUCERS_SHARE: Final = 1 / 3
"""The share of an entry's budget that its reproducers may take."""
REPRODUCERS_MIN_S: Final = 10.0
"""They get this time even if the budget is shorter, because a run that is cut off is useless."""
RUNS_IN_REAL_TIME: Final = 10
"""A slow reproducer gets the time for so many runs, since fewer show neither a rate nor a fix."""


def run_reproducers(
    plan: NightPlan,
    number: int,
    night: NightFolder,
    causes: Sequence[KnownCause],
    part: str,
    *,
    notice: Say,
    time_s: float = 0.0,
) -> None:
    """Try the reproducers of `causes`, as this `part` of the work of the entry `number`.

    Without `time_s` they get their share of its budget.
    """
    step, folder = plan.steps[number], night.step(number)
    # The memory's copy comes first: the user may shrink the other, which changes its rate.
    stores = [memory_folder(night.store, plan.name) / "runs", night.store]
    least_s = max(REPRODUCERS_MIN_S, RUNS_IN_REAL_TIME * _one_run_each_s(causes, stores))
    share_s = time_s or max(REPRODUCERS_SHARE * step.budget_s, least_s)
    call = partial(
        try_reproducers,
        step,
        causes,
        observation_file(folder, part),
        stores=stores,
        end_s=time.time() + share_s,
        are_seen=part == RATES,
        files=registered_files(),
    )
    if not succeeds_in_process(call, share_s + slack_of(share_s)):
        notice(f"{step.name}: its reproducers did not end; see {folder / REPRODUCERS_LOG}")


def _one_run_each_s(causes: Sequence[KnownCause], stores: Sequence[Path]) -> float:
    """Return how long the reproducers in real time took, of the first causes that fail a night."""
    total_s = 0.0
    for cause in [cause for cause in causes if cause.state in FAILING][:SHRUNK_MAX]:
        with suppress(HarnessError, OSError):  # its own process says what is wrong with it
            results = reproducer_of(cause, stores).read_results()
            total_s += results.duration_ns / 1e9 if results.world != "sim" else 0.0
    return total_s


def try_reproducers(
    step: PlanEntry,
    causes: Sequence[KnownCause],
    file: Path,
    *,
    stores: Sequence[Path],
    end_s: float,
    are_seen: bool,
    files: tuple[list[str], list[str], dict[str, str]],
) -> None:
    """Run the reproducers of `causes` until `end_s`, and write the observation to `file`.

    They are looked for in `stores`, the last of which is the store. For `are_seen`, see
    `Reproducers.try_all`.
    """
    lead_session(file.with_name(REPRODUCERS_LOG))
    today = step.scenarios[0]
    if any(subject_of(today.system).needs_namespaces(cause.example.world) for cause in causes):
        again = partial(try_reproducers, step, causes, file, stores=stores, end_s=end_s)
        restart_as_root(partial(again, are_seen=are_seen, files=files))
    reload(*files)
    if step.all_workloads:  # the system of another entry may have a workload of the same name
        register_named(load_system(today.system), today.system)
    reproducers = Reproducers(
        today=today,
        causes=causes_of_step(step.name, file.parent),
        stores=stores,
        known=known(),
        runner=AttemptRunner(store_of_step(stores[-1], file.parent), start_time_now()),
        observer=NightObserver(step, today, file, stores[-1]),
        end_s=end_s,
    )
    with suppress(KeyboardInterrupt):
        reproducers.try_all(causes, are_seen=are_seen)
