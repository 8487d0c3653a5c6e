"""Check before a run of the reference cluster that its options exist and that its world supports
its faults.

A scenario that cannot run as written is refused; it is never weakened silently.
"""

from __future__ import annotations

import msgspec

from reprise.cluster.worlds.disks.mounted.power_disk import require_mount
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.extras import require_encryption
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.world_abilities import (
    CAPABILITIES,
    ON_THIS_MACHINE,
    supported_faults,
)
from reprise.commands.campaign.run.options import check_options
from reprise.commands.campaign.run.world_errors import UnsupportedByWorld, world_errors
from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import listed_needs
from reprise.harness.scenario import Scenario, workloads_in
from reprise.workloads.antithesis import TEST_COMMANDS
from reprise.workloads.catalogue import WORKLOADS
from reprise.workloads.listed_values import check_listed_values


def check_requirements(scenario: Scenario) -> None:
    """Raise UserMistake if `scenario` cannot be planned or its world does not support what it
    needs.
    """
    if len(workloads_in(scenario.workload)) > 1:
        raise UserMistake(
            f"{scenario.workload}: the reference cluster runs one workload at a time; "
            "name one, or give --system"
        )
    if WORKLOADS[scenario.workload].systems_only:
        example = "./compose.yaml" if scenario.workload == TEST_COMMANDS else "etcd"
        raise UserMistake(
            f"the reference cluster does not have the workload {scenario.workload}: "
            f"name a system that does, such as --system {example}"
        )
    check_options(scenario.options, scenario.workload, WORKLOADS[scenario.workload].options)
    check_listed_values(scenario.workload, scenario.options)
    require_encryption(scenario)
    plan = make_plan(scenario, Tape(scenario.seed))
    # Simulated disks need nothing; remote hosts are checked when they are reached.
    if scenario.options.get("disk") == "mounted" and scenario.world in ON_THIS_MACHINE:
        with world_errors("option disk: "):
            require_mount()
    missing = sorted(plan.needs - supported_faults(scenario))
    if {"hold-writes", "moments"} & {*missing}:
        raise UnsupportedByWorld("holding writes or messages, and timed faults, need --system")
    if missing:
        able = sorted(world for world, abilities in CAPABILITIES.items() if plan.needs <= abilities)
        raise UnsupportedByWorld(
            f"the world {scenario.world!r} does not support {listed_needs(missing)}, "
            "which the nemeses need; "
            "worlds that do: "
            f"{', '.join(able) or 'none'}{_with_mounted_disks(scenario, plan.needs)}"
        )


def _with_mounted_disks(scenario: Scenario, needs: frozenset[str]) -> str:
    """Return a hint if the world of `scenario` would support `needs` with mounted disks."""
    options = {**scenario.options, "disk": "mounted"}
    mounted = msgspec.structs.replace(scenario, options=options)
    able = needs <= supported_faults(mounted)
    return "; this one too with -o disk=mounted" if able else ""
