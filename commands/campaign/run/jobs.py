"""Jobs that store a run: one seed, many seeds, or one run on real nodes. Each returns a summary.

The summary is what ``--json`` prints: the results of one run, or the totals over many seeds with
the folder of the most interesting run (the first that is not valid, else the one that replayed
most).
"""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec

from cluster.command_name import REPRISE
from cluster.worlds.ssh.addresses import SshAccess
from commands.campaign.run.differing_rows import with_differing_rows
from commands.campaign.run.guarantees import needed_replays, not_exercised, standing_alone
from commands.campaign.run.outcome import Finished, store_run
from commands.campaign.run.real_nodes import execute
from commands.campaign.run.simulation import simulate
from commands.campaign.search.attempt import Attempt, finish
from commands.campaign.search.many_seeds import (
    NOTHING_YET,
    PLAIN,
    Search,
    SearchMode,
    SearchState,
    fact_total,
    fresh_attempt,
    search,
)
from commands.campaign.search.worker_process import Workers
from commands.campaign.systems.execution import execute_system
from harness.records.coverage_files import Coverage, coverage_file, page_file
from harness.run_result import Summary
from harness.scenario import OWN_SYSTEM, Scenario
from harness.store import RunFolder, Store, folder_name, open_run
from workloads.catalogue import WORKLOADS

__all__ = ["command_of", "run_real", "run_seed", "run_seeds", "store_finished"]

MANY_SEEDS = 20
"""From this number of seeds on, a search must have seen the facts that its workload needs
(`Offer.over_many`).
"""


_OF_ALL_SEEDS = (
    "valid", "seeds", "seeds_unknown", "seeds_not_valid", "causes", "facts", "seeds_with", "wall_s"
)  # fmt: skip
"""Parts of a search's summary that the results of its most interesting run keep as ``search``."""


def run_seed(scenario: Scenario, store: Store, start_time: str) -> Summary:
    """Simulate the scenario with its own seed and store the run."""
    finished = _with_gaps(simulate(standing_alone(scenario)))
    return store_finished(finished, store.create(_name_of(scenario), start_time))


def run_real(
    scenario: Scenario, store: Store, start_time: str, reach: SshAccess | None = None
) -> Summary:
    """Run on real nodes and store the run. Raises RunFailed.

    `commands.campaign.run.world_factory.prepare` must have been called before.
    """
    if scenario.system != OWN_SYSTEM:
        files = f"{Path(scenario.workload).stem}-{Path(scenario.system).stem}"
        with store.new_run(scenario.name or folder_name(files), start_time) as folder:
            return store_finished(execute_system(scenario, folder, reach), folder, reach)
    with store.new_run(_name_of(scenario), start_time) as folder:
        finished = _with_gaps(execute(standing_alone(scenario), folder, reach))
        return store_finished(finished, folder, reach)


def _with_gaps(finished: Finished) -> Finished:
    """Return the run with the guarantees that it did not exercise, if there are any."""
    gaps = not_exercised(finished.results)
    results = finished.results.replace(not_exercised=gaps) if gaps else finished.results
    return msgspec.structs.replace(finished, results=results)


def run_seeds(
    scenario: Scenario,
    store: Store,
    start_time: str,
    *,
    seeds: int | None,
    jobs: int,
    progress: Callable[[int, int], None],
    budget_s: float | None = None,
    stop_at_first: bool = True,
    manner: SearchMode = PLAIN,
    memory: SearchState = NOTHING_YET,
    workers: Workers | None = None,
) -> Summary:
    """Search many seeds, store the interesting runs, and return the totals, also of an interrupted
    search. `workers` may be on other machines; runs are stored here.

    Stored are the first run of each cause, or, if no run failed, the fresh one that replayed most.
    """

    def keep_run(attempt: Attempt) -> str:
        folder = store.create(_name_of(scenario), start_time)
        return str(store_finished(finish(attempt), folder)["run"])

    found = search(
        scenario,
        seeds=seeds,
        budget_s=budget_s,
        jobs=jobs,
        stop_at_first=stop_at_first,
        progress=progress,
        keep=keep_run,
        manner=manner,
        memory=memory,
        workers=workers,
    )
    run = found.first.run if found.first else keep_run(_most_replayed(scenario, found, manner))
    return _summary(scenario, found, open_run(Path(run)), _missing_facts(scenario, found))


def _name_of(scenario: Scenario) -> str:
    """Return the name of the scenario's runs in the store; a workload may be a file."""
    return scenario.name or Path(scenario.workload).stem


def _most_replayed(scenario: Scenario, found: Search, manner: SearchMode) -> Attempt:
    """Return the fresh attempt with the most replayed registrations, a valid one if there is any."""
    number, _ = max(
        ((number, brief) for number, brief in enumerate(found.briefs) if brief.how == "fresh"),
        key=lambda numbered: (
            numbered[1].valid is True,
            numbered[1].facts.get("replayed_registrations", 0),
        ),
    )
    return fresh_attempt(scenario, number, manner)


def _missing_facts(scenario: Scenario, found: Search) -> list[dict[str, Any]]:
    """Return one finding for each fact that the workload needs over many seeds and the search did
    not see.

    Few seeds, and a scenario that chooses its own faults, need only what a single run needs.
    """
    seeds = len(found.briefs)
    needed = needed_replays(scenario)
    if seeds >= MANY_SEEDS and not scenario.nemesis and not scenario.faults:
        needed |= WORKLOADS[scenario.workload].over_many
    return [
        {
            "checker": "stimuli",
            "what": f"too little happened for a pass: over all seeds ({seeds}), {fact} must be at "
            f"least {least}",
        }
        for fact, least in needed.items()
        if fact_total(found.facts.get(fact, 0)) < least
    ]


def _summary(
    scenario: Scenario, found: Search, folder: RunFolder, missing: list[dict[str, Any]]
) -> Summary:
    """Return the summary of a search whose most interesting run is in `folder`."""
    kept = folder.read_results()
    write_coverage(folder, found)
    summary = {
        "valid": "unknown" if missing and found.valid is True else found.valid,
        "workload": scenario.workload,
        "world": scenario.world,
        "seeds": len(found.briefs),
        "seeds_unknown": sum(brief.valid == "unknown" for brief in found.briefs),
        "seeds_not_valid": [brief.seed for brief in found.briefs if brief.valid is not True],
        "causes": msgspec.to_builtins(found.causes),
        "cells": dict(Counter(str(cell[0]) for cell in found.cells)),
        "ways": dict(Counter(brief.how for brief in found.briefs)),
        "checked_twice": sum(brief.checked for brief in found.briefs),
        "seed": kept["seed"],
        "fingerprint": kept["fingerprint"],
        "facts": found.facts,
        "seeds_with": found.seeds_with,
        "wall_s": round(found.wall_s, 3),
        "cpu_s": round(found.cpu_s, 3),
        "interrupted": found.interrupted,
        "evidence": [*kept["evidence"], *missing],
        "checkers": kept["checkers"],
        "command": kept["command"],
        "run": str(folder.path),
        "report": str(folder.report),
        "coverage": str(page_file(folder)),
    }
    folder.write_results({**kept, "search": {name: summary[name] for name in _OF_ALL_SEEDS}})
    return Summary.of(summary)


def command_of(
    scenario: Scenario,
    folder: RunFolder,
    reach: SshAccess | None = None,
    *,
    failed_system: bool = False,
) -> str:
    """Return the command that repeats the run.

    A simulated run is replayed byte for byte, and the failing run of another system several times;
    any other runs its scenario file again, on the same hosts.
    """
    command = [REPRISE, "run", "--scenario", str(folder.scenario)]
    if scenario.world == "sim" or failed_system:
        command = [REPRISE, "replay", str(folder.path)]
    if scenario.world == "ssh" and reach is not None:
        options = {
            "--hosts": ",".join(reach.hosts),
            "--ssh-key": reach.key,
            "--known-hosts": reach.known_hosts,
            "--node-port": str(reach.node_port or ""),
        }
        command += [word for option, value in options.items() if value for word in (option, value)]
    return shlex.join(command)


def store_finished(
    finished: Finished, folder: RunFolder, reach: SshAccess | None = None
) -> Summary:
    """Write the run to `folder`, with the command that repeats it, and return its summary."""
    finished = with_differing_rows(finished)
    failed = finished.scenario.system != OWN_SYSTEM and finished.results["valid"] is False
    command = command_of(finished.scenario, folder, reach, failed_system=failed)
    results = finished.results.replace(command=command, started=folder.start_time)
    store_run(msgspec.structs.replace(finished, results=results), folder)
    return Summary.of(results).replace(run=str(folder.path), report=str(folder.report))


def write_coverage(folder: RunFolder, found: Search) -> None:
    """Store the coverage of the search `found`."""
    coverage = Coverage(
        runs=len(found.briefs),
        cells=sorted(found.cells.items(), key=lambda cell: tuple(map(str, cell[0]))),
        opened=[len(brief.opened) for brief in found.briefs],
        ways=[brief.how for brief in found.briefs],
        causes=found.causes,
    )
    coverage_file(folder).write_bytes(msgspec.json.encode(coverage))
