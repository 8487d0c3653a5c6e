"""Decide whether the nodes of a run can come under new names and addresses, and if not, say what
the system or the scenario lacks for it.
"""

from __future__ import annotations

from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.services import further_nodes
from reprise.cluster.systems.system import System, changes_members
from reprise.commands.campaign.systems.restorable import why_no_restore
from reprise.harness.scenario import Scenario
from reprise.nemesis.episodes.steps import NEW_MEMBERS, RESTORES_TO_NEW_NODES


def why_no_new_nodes(scenario: Scenario, system: System) -> dict[str, str]:
    """Return for each ability that gives new identities what the run lacks for it, or ``""``."""
    of_both = {
        "another world than ssh": scenario.world == "ssh",
        "a system without a compose file, which fixes the names": bool(containers_of(system)),
        # They would go on with the addresses that they got at their start.
        "a system without further services": bool(further_nodes(system)),
    }
    of_joins = {
        "the method remove_member": not changes_members(type(system)),
        "three nodes or more": scenario.nodes < 3,
        **of_both,
        "joins_as_new_node": not system.joins_as_new_node,
    }
    of_restores = {**of_both, "restores_to_new_nodes": not system.restores_to_new_nodes}
    return {
        NEW_MEMBERS: _first(of_joins),
        RESTORES_TO_NEW_NODES: why_no_restore(scenario, system) or _first(of_restores),
    }


def _first(obstacles: dict[str, bool]) -> str:
    return next((f"that needs {needed}" for needed, holds in obstacles.items() if holds), "")
