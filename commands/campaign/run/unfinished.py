"""Complete the folder of a run that never reached its checkers, for example because it was killed
when the budget of its search ended. Its verdict is unknown, and its results say why.
"""

from __future__ import annotations

from contextlib import suppress

from reprise.cluster.systems.catalogue import registered_systems
from reprise.cluster.systems.compose.deployment import deployment_in
from reprise.cluster.systems.secrets_around import secrets_of_system
from reprise.cluster.systems.services import own_nodes
from reprise.cluster.worlds.masked_folder import mask_abandoned
from reprise.commands.campaign.project.keeping import UsedFiles
from reprise.commands.campaign.project.systems import is_file, load_system, name_of
from reprise.commands.campaign.run.cutting_off import budget_for_a_run, cut_off_message
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.shared_plan import node_names
from reprise.commands.campaign.run.storing import store_finished
from reprise.harness.checkers.checker import Checker, Run
from reprise.harness.checkers.run.cut_off import Unfinished, pending_operations
from reprise.harness.errors import HarnessError
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder
from reprise.harness.verdict import judge, results


def store_unfinished(
    scenario: Scenario, folder: RunFolder, times: str, took_s: float, *, is_first: bool = True
) -> Summary:
    """Complete `folder`, which may have logs and a part of a history. `times` says what the run
    spent `took_s` on, `is_first` whether it is the first of its search.
    """
    spent = "; ".join(filter(None, [times, _waiting_for(folder)]))
    what = cut_off_message(spent, is_first=is_first, budget=budget_for_a_run(took_s))
    return store_finished(without_verdict(scenario, folder, Unfinished(what)), folder)


def without_verdict(
    scenario: Scenario, folder: RunFolder, *checkers: Checker, error: str = ""
) -> Finished:
    """Mask what a run has left in `folder`, and return it as unknown: by `checkers`, or `error`."""
    is_named = is_file(scenario.system) or scenario.system in registered_systems()
    kind = load_system(scenario.system) if is_named else None
    secrets = secrets_of_system(kind)
    mask_abandoned(folder.path, secrets)
    system = name_of(kind) if kind else ""
    nodes = own_nodes(kind, scenario.nodes) if kind else node_names(scenario.nodes)
    run = Run(nodes=nodes, history=[], trace=[], options={}, final_state={})
    facts = {"harness_errors": 1} if error else {}
    found = results(
        judge(checkers, run, stimuli={}, harness_facts=facts, harness_error=error),
        name=folder.test_name,
        workload=scenario.workload,
        world=scenario.world,
        seed=scenario.seed,
        nodes=list(nodes),
        fingerprint="",
        duration_ns=0,
        system=system,
    )
    used = UsedFiles(deployment=deployment_in(kind), secrets=secrets)
    return Finished(scenario=scenario, results=found, history=[], trace=[], draws={}, used=used)


def _waiting_for(folder: RunFolder) -> str:
    """Return the oldest operation of the history that has no completion, or ``""``."""
    with suppress(OSError, HarnessError):
        for operation in pending_operations(folder.read_history().operations):
            return f"{operation.f}, begun at {operation.time_ns / 1e9:.1f} s, had not ended"
    return ""
