"""Decide whether a run of a user's system can have the fault that restores a backup, and if not,
say what the system or the scenario lacks for it. If it can, its checkers must know of restores.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from reprise.cluster.systems.services import further_nodes
from reprise.cluster.systems.shipped import Shipped
from reprise.cluster.systems.system import System, has_backups
from reprise.harness.checkers.run.restores import across_restores
from reprise.harness.runner.test import Test
from reprise.harness.scenario import Scenario, workloads_in
from reprise.workloads.on_systems import ON_SYSTEMS

RESTORABLE: Final = tuple(name for name in ON_SYSTEMS if name != "jobs")
"""The workloads whose checkers know what a restore may take back."""


def ready_for_restores(test: Test, system: System) -> Test:
    """Return `test` with checkers that know what a restore takes back, if the system has one."""
    if not has_backups(type(system)):
        return test
    return replace(test, checkers=tuple(map(across_restores, test.checkers)))


def why_no_restore(scenario: Scenario, system: System) -> str:
    """Return what a restore needs and the run lacks, or ``""``."""
    lacking = system.lacks_for_backups(scenario.world) if isinstance(system, Shipped) else ""
    others = [name for name in workloads_in(scenario.workload) if name not in RESTORABLE]
    obstacles = {
        "the methods save_backup and restore_backup": not has_backups(type(system)),
        lacking: bool(lacking),
        "another world than ssh": scenario.world == "ssh",
        # They are not wiped, so their data would stand in for that of the backup.
        "a system without further services": bool(further_nodes(system)),
        f"other workloads than {', '.join(others)}": bool(others),
    }
    return next(
        (f"that needs {requirement}" for requirement, holds in obstacles.items() if holds), ""
    )
