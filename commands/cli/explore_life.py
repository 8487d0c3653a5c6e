"""``reprise explore --system --phase life``: a search of only the crash states of a cluster. It
records the file operations of a run, builds the disks that a crash of all nodes could leave at its
moments, and checks that the cluster recovers from each.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from math import inf
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from reprise.cluster.systems.compose.deployment import containers_of
from reprise.commands.campaign.run.interrupts import deferring_interrupts
from reprise.commands.campaign.run.isolation import ensure_isolation
from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.campaign.search.choices import FRESH_SEEDS
from reprise.commands.campaign.search.job import run_seeds
from reprise.commands.campaign.search.mode import OnlyStates, SearchMode
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.systems.supported_workloads import ClientProbe
from reprise.commands.campaign.systems.validation import found_system
from reprise.commands.cli.exit_codes import exit_for
from reprise.commands.cli.explore_system import explorable_cluster
from reprise.commands.cli.isolation import prepare_worlds
from reprise.commands.cli.output import finish, print_json
from reprise.commands.cli.progress import progress, ticking
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store


def explore_life(
    name: str,
    options: Mapping[str, Any],
    *,
    world: str,
    power: bool,
    zeros: bool,
    at: str | None,
    crashes_max: int | None,
    budget_s: float | None,
    store: Path,
    json: bool,
    quiet: bool,
) -> int:
    """Record the system `name`, try its states and print the verdict; return the exit code."""
    kind = explorable_cluster(name, at, with_containers=True)
    subject, start_time = subject_of(name), start_time_now()
    scenario = Scenario(
        workload="",
        system=found_system(name, Path.cwd()),
        world=world,
        seed=secrets.randbelow(FRESH_SEEDS),
        zeros=zeros,
        options=subject.with_whole_paths(dict(options), Path.cwd()),
        **subject.usual_size(world),
    )
    check_store(store)
    if subject.needs_namespaces(world):
        ensure_isolation()
    probe = ClientProbe(
        prepare=prepare_worlds, store=Store(store), start_time=start_time, until=inf
    )
    workloads = subject.searching.workloads(scenario, probe)
    scenario = replace(scenario, workload=workloads[0])
    subject.check(scenario)
    plan = subject.searching.recording_plan(scenario, workloads)
    if plan is None or plan.obstacle:
        reason = plan.obstacle if plan else "they need one version, and kill among its faults"
        other = "search" if containers_of(kind) else "--phase cluster"
        raise UserMistake(f"{name} has no crash states: {reason}; use {other}")
    prepare_worlds(scenario)
    only = OnlyStates(power=power, states_max=crashes_max or inf)
    with (
        progress("trying crash states", 0, quiet=quiet, unit="recording") as bar,
        ticking(bar, budget_s) as count,
    ):
        summary = run_seeds(
            scenario,
            Store(store),
            start_time,
            seeds=None,
            jobs=0,
            budget_s=budget_s,
            stop_at_first=False,
            mode=SearchMode(workloads=tuple(plan.workloads), only_states=only),
            progress=lambda done, _: count(done, ""),
            say=bar.say,
            subject=subject,
        )
    with deferring_interrupts():  # the search is over, and its result must not be lost now
        finish(summary, quiet=json and quiet, all_runs=True)
    if json:
        print_json(summary.as_json())
    return exit_for(summary.valid, interrupted=summary.interrupted)
