"""The last step of a test of a user's system: run the checkers on its history and trace, and add to
the results what is known about the system and the run.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Any

import msgspec

from reprise.cluster.masking.active_masks import in_force
from reprise.cluster.masking.written import without_passwords
from reprise.cluster.systems.compose.deployment import deployment_in
from reprise.cluster.systems.secrets_around import secrets_of_system
from reprise.cluster.systems.services import named_groups, services_of, stores_of
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.hosts.docker.compose_host import limit_of_power_losses
from reprise.cluster.worlds.time_spent import SPENT
from reprise.commands.campaign.project.keeping import UsedFiles
from reprise.commands.campaign.project.systems import changed_options, name_of
from reprise.commands.campaign.run.cutting_off import for_safety
from reprise.commands.campaign.run.outcome import Finished, judge_run
from reprise.commands.campaign.systems.compose_notes import how_to_separate, limits_of
from reprise.commands.campaign.systems.exit_rules import acceptance_of
from reprise.commands.campaign.systems.observation import Observed
from reprise.commands.campaign.systems.options import name_rule
from reprise.commands.campaign.systems.plan import SystemPlan
from reprise.commands.campaign.systems.replication import with_raft_checkers
from reprise.commands.campaign.systems.resolved_run import ResolvedRun
from reprise.commands.campaign.systems.versions import running_versions
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.run.cut_off import WAITED, longest_wait
from reprise.harness.checkers.run.expired_waits import WAITED_OUT, expired_waits
from reprise.harness.checkers.run.lost_with_power import with_lost_writes
from reprise.harness.checkers.traits import Traits
from reprise.harness.records.stuck_nodes import SeenNode, with_waits
from reprise.harness.runner.timeouts import recovery_limits
from reprise.workloads.antithesis import TEST_COMMANDS


def judge_system(
    run: ResolvedRun,
    plan: SystemPlan,
    observed: Observed,
    seen: Sequence[SeenNode],
    fingerprint: str = "",
) -> Finished:
    """Judge what was `observed` and `seen` of `run`; a simulated one has a `fingerprint`."""
    with in_force(observed.secrets):
        return _judged(run, plan, observed, seen, fingerprint)


def _judged(
    run: ResolvedRun,
    plan: SystemPlan,
    observed: Observed,
    seen: Sequence[SeenNode],
    fingerprint: str,
) -> Finished:
    system = run.system
    if observed.raft_events:
        plan = msgspec.structs.replace(plan, test=with_raft_checkers(plan.test, run))
    if observed.is_cut_off:
        history = observed.journal.operations
        wait = longest_wait(history, observed.duration_ns, observed.wait)
        plan = for_safety(plan, wait, overdue=observed.overdue, spent=observed.spent_ms)
    # A search draws these too, and they may be why a run fails.
    load = {name: value for name in ("value_bytes", "slow") if (value := getattr(system, name))}
    options = changed_options(type(system), plan.scenario.options)
    finished = judge_run(
        plan=plan,
        journal=observed.journal,
        trace=observed.trace,
        raft_events=observed.raft_events,
        state=observed.state,
        raft=None,
        acceptance=acceptance_of(run),
        annotate=partial(_annotated, run=run, observed=observed, seen=seen),
        draws=observed.draws,
        fingerprint=fingerprint,
        duration_ns=observed.duration_ns,
        system=name_of(type(system)),
        system_options=without_passwords(options) | load,
        program=observed.program,
        versions=running_versions(observed.trace),
        promise=plan.promise,
        promise_source=system.source,
        disk_rule=name_rule(plan.scenario),
        zeros=plan.scenario.zeros,
        stepped_aside=list(plan.aside),
        first_start_ns=observed.first_start_ns,
        **_about_services(system, plan, observed),
    )
    if observed.spent_ms and plan.scenario.kind:
        finished.results.facts[SPENT] = observed.spent_ms
    if observed.wait and not (observed.is_cut_off or plan.scenario.simulated):
        finished.results.facts[WAITED] = round(observed.wait.duration_ns / 1e9, 1)
    if finished.results.valid is True and (waits := _waits_sat_out(run, plan, observed)):
        finished.results.facts[WAITED_OUT] = dict.fromkeys(waits, 1)
    deployment = deployment_in(system)
    if deployment and (advice := how_to_separate(system, finished.results, finished.history)):
        results = finished.results.replace(how_to_separate=advice)
        finished = msgspec.structs.replace(finished, results=results)
    used = UsedFiles(
        commands=observed.commands,
        deployment=deployment,
        secrets=secrets_of_system(system),
    )
    return msgspec.structs.replace(finished, used=used, stores=plan.stores)


def _annotated(
    verdict: Verdict,
    traits: Traits,
    *,
    run: ResolvedRun,
    observed: Observed,
    seen: Sequence[SeenNode],
) -> Verdict:
    """Return `verdict` with what the faults and the nodes tell about its findings."""
    history, trace = observed.journal.operations, observed.trace
    whole = Run(nodes=(*run.own_nodes,), history=history, trace=trace, options={}, final_state={})
    return with_lost_writes(with_waits(verdict, traits, seen=seen, trace=trace), traits, whole)


def _waits_sat_out(run: ResolvedRun, plan: SystemPlan, observed: Observed) -> list[str]:
    limit_ns = recovery_limits(run.system, observed.first_start_ns).serve_ns
    return expired_waits(observed.journal.operations, limit_ns, plan.timeouts.final_ns)


def _about_services(system: System, plan: SystemPlan, observed: Observed) -> dict[str, Any]:
    """Return the fields of the results that name the services, and what was not checked."""
    services: dict[str, Any] = (
        {"services": observed.service_programs} if services_of(system) else {}
    )
    if deployment := deployment_in(system):
        services["node_groups"] = {name: [*nodes] for name, nodes in named_groups(system).items()}
        services["images"] = {
            name: container.image_id for name, container in deployment.containers.items()
        }
        has_commands = plan.scenario.workload == TEST_COMMANDS
        asked = [] if has_commands else [*dict.fromkeys(plan.test.client_nodes)]
        if plan.stores:
            services["idle_stores"] = sorted(
                stores_of(system).keys() - {store.name for store in plan.stores}
            )
        services["not_honoured"] = [*limits_of(system, asked, observed.state), *deployment.notes]
        if plan.scenario.world == "docker":
            services["not_honoured"].append(limit_of_power_losses(deployment.containers))
    if observed.not_honoured:
        services.setdefault("not_honoured", []).extend(observed.not_honoured)
    return services
