"""Every system that ships serves clients again after a kill, and a power loss during
its recovery.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path

import pytest

import reprise
from commands.campaign.project.systems import load_system
from tests.real.test_every_shipped_system import LOSING, SYSTEMS

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("systems")]

STARTED = {"kind": "after", "f": "start", "type": "info", "nth": 2, "delay_s": 0.3}
CRASHES = [
    {"f": "kill", "when": {"kind": "at", "time_s": 0.3}, "targets": ["n1"]},
    {"f": "start", "when": {"kind": "at", "time_s": 0.6}},
    {"f": "power-loss", "when": STARTED, "targets": ["n1"]},
]
TIME_LIMITS_S = {"mariadb-galera": 15.0, "mysql-group-replication": 15.0}
"""Those that need longer than 5 seconds until they go on without a node, or start it again."""


@pytest.mark.parametrize(
    ("system", "world"), [(one, "local") for one in SYSTEMS] + [(one, "sim") for one in LOSING]
)
def test_nothing_acknowledged_is_lost(
    tmp_path: Path, system: str, world: str, require: Callable[[str, str], str]
) -> None:
    """With the default settings, after a node was killed and lost its power; one that never fsyncs
    is killed twice.

    What those in `LOSING` keep is judged in simulation, where the seed decides the timing.
    """
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    if load_system(system).version[0] != sys.executable:
        require(system.partition("-")[0], "is tested")
    time_limit_s = TIME_LIMITS_S.get(system, 5.0)
    workload, write = ("queue", "enqueue") if system == "rabbitmq" else ("set", "add")
    power = "power" in load_system(system).faults
    faults = CRASHES if power else [*CRASHES[:2], {**CRASHES[2], "f": "kill"}]
    if world == "local":  # a busy machine is late with the first write, and with each start
        written = {"kind": "after", "f": write, "type": "ok", "delay_s": 0.3}
        killed = {**STARTED, "f": "kill"}
        faults = [{**faults[0], "when": written}, {**faults[1], "when": killed}, faults[2]]
        time_limit_s += 10.0
    fixed_seed = {"seed": 0} if world == "sim" else {}

    result = reprise.run(
        workload,
        system=system,
        world=world,
        store=tmp_path,
        faults=faults,
        time_limit_s=time_limit_s,
        **fixed_seed,
    )

    by_chance = ("set", "nodes") if system in LOSING and world == "local" else ()
    assert [one for one in result.findings if one["checker"] not in by_chance] == []
    assert result.valid is True or (by_chance and result.valid is False), result.findings
    assert result.data["facts"]["operations"][write]["ok"] > 0
    crashes = result.data["facts"]["kills"], result.data["facts"]["power_losses"]
    assert crashes == ((1, 1) if power else (2, 0))
