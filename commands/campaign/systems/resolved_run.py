"""`ResolvedRun`: the scenario of a system, with everything that its names stand for.

A run is resolved once in each process that it uses. The code that starts, plans and judges it gets
this value, and neither loads the system nor checks its faults again.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from reprise.cluster.systems.services import further_nodes, own_nodes
from reprise.cluster.systems.system import System, changes_members
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.fault_choice import check_faults
from reprise.commands.campaign.systems.new_nodes import why_no_new_nodes
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.restorable import why_no_restore
from reprise.harness.scenario import Scenario, workloads_in
from reprise.workloads.catalogue import WORKLOADS, WorkloadEntry


class ResolvedRun(msgspec.Struct, frozen=True, kw_only=True):
    """What one run of a system needs. Its `system` collects state, so it can run only once."""

    scenario: Scenario
    system: System
    """It has the scenario's options, versions and timeouts."""
    own_nodes: tuple[str, ...]
    service_nodes: tuple[str, ...]
    """The nodes of the system's further services."""
    workloads: Mapping[str, WorkloadEntry]
    nemeses: tuple[str, ...]
    """The random faults; none if the scenario has exact ones."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """The nodes of all services, the system's own first."""
        return (*self.own_nodes, *self.service_nodes)


def resolve(scenario: Scenario, system: System | None = None) -> ResolvedRun:
    """Check the options and faults of `scenario`. Raises UserMistake.

    `system` has the options already; without it, the scenario's system is loaded.
    """
    system = system or system_with_options(load_system(scenario.system), scenario)
    own, further = own_nodes(system, scenario.nodes), further_nodes(system)
    hooks = changes_members(type(system))
    nemeses = check_faults(
        scenario,
        system.versions,
        system.faults,
        hooks=hooks,
        why_no_restore=why_no_restore(scenario, system),
        why_no_new_nodes=why_no_new_nodes(scenario, system),
        own=own,
        further=further,
    )
    return ResolvedRun(
        scenario=scenario,
        system=system,
        own_nodes=own,
        service_nodes=further,
        workloads={name: WORKLOADS[name] for name in workloads_in(scenario.workload)},
        nemeses=tuple(nemeses),
    )
