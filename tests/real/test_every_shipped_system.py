"""Every system that ships serves clients, and serves them again after a node has crashed."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

import reprise
from reprise.cluster.systems.catalogue import SHIPPED
from reprise.commands.campaign.project.systems import load_system
from reprise.commands.campaign.systems.disk_control import control_of
from reprise.commands.cli.call_arguments import checked_scenario
from reprise.harness.scenario import dump_scenario

pytestmark = [pytest.mark.real, pytest.mark.slow]

SYSTEMS = [entry.name for entry in SHIPPED if load_system(entry.name).version]
"""Those that bring a program; `maelstrom` runs the user's."""
LOSING = ("nats", "pysyncobj", "redis-sentinel", "zookeeper")
"""Clusters that lose writes with safe settings if the timing is bad; examples/systems/README.md has
how.
"""
OPTIONS = {name: {"innodb_flush_method": "fsync"} for name in SYSTEMS if name.startswith("mysql")}
"""By default MySQL does not sync its doublewrite file, so a torn page may keep it from starting."""
FIRST_START = Path(__file__).parents[2] / "examples/systems/first-start.toml"
FIRST_FILES = {"rabbitmq": "rabbit@n1-feature_flags", "zookeeper": "version-2/snapshot.0"}
"""These systems never sync that file, and do not start without it."""


@pytest.mark.long("systems", gate=["etcd-local"])
@pytest.mark.parametrize(
    ("system", "world"), [(name, "local") for name in SYSTEMS] + [(name, "sim") for name in LOSING]
)
def test_a_system_serves_after_a_crash_and_loses_writes_only_where_that_is_known(
    tmp_path: Path, system: str, world: str, require: Callable[[str, str], str]
) -> None:
    """With safe settings, a node loses its power under load. Later it is killed, and loses
    its power during the recovery. A system that never fsyncs is killed each time.

    What those in `LOSING` keep is judged in simulation, where the seed decides the timing.
    """
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    if load_system(system).version[0] != sys.executable:
        require(system.partition("-")[0], "is tested")
    workload, write = ("queue", "enqueue") if system == "rabbitmq" else ("set", "add")
    power = "power" in load_system(system).faults
    crash = "power n1" if power else "kill n1"
    steps = ["await-writes 50", crash]
    if system.startswith("mysql"):
        # Every second power loss tears writes, which MySQL survives only by chance (see
        # examples/systems/README.md). So that one comes now, when nothing is left to tear.
        steps.append(crash)
    steps += ["restore n1", "await-calm"]
    steps += ["await-writes 10", "kill n1", "restore n1", "sleep 300", crash]
    at_once = {"kind": "at", "time_s": 0.0}

    result = reprise.run(
        workload,
        system=system,
        world=world,
        seed=0,
        store=tmp_path,
        faults=[{"f": "episode", "when": at_once, "value": {"steps": steps}}],
        time_limit_s=2.0,  # the load goes on until the episode has ended
        rate=50,
        options=OPTIONS.get(system, {}),
    )

    by_chance = ("set", "nodes") if system in LOSING and world == "local" else ()
    assert [finding for finding in result.findings if finding["checker"] not in by_chance] == []
    assert result.valid is True or (by_chance and result.valid is False), result.findings
    assert result.data["facts"]["operations"][write]["ok"] > 0
    crashes = result.data["facts"]["kills"], result.data["facts"]["power_losses"]
    assert crashes == ((1, 2) if power else (3, 0))


@pytest.mark.long("systems")
@pytest.mark.parametrize(
    "system", [name for name in SYSTEMS if "power" in load_system(name).faults]
)
def test_a_system_survives_the_loss_of_its_first_files_unless_that_is_a_known_weakness(
    tmp_path, system, require
):
    """All nodes lose their power after the first acknowledged write."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require(system.partition("-")[0], "is tested")
    # One node starts so quickly that its files are young on a busy machine too.
    failing = {"nodes": 1, "options": {"recovery_timeout_s": 25}} if system in FIRST_FILES else {}
    scenario = FIRST_START.read_text()
    if system == "rabbitmq":
        scenario = scenario.replace('workload = "set"', 'workload = "queue"')

    result = reprise.run(scenario=scenario, system=system, store=tmp_path, **failing)

    assert result.valid is (system not in FIRST_FILES), result.findings
    assert result.data["facts"]["power_losses"] >= 1
    if failing:
        found, weakness = result.findings[0], load_system(system).known_weaknesses[0]
        assert re.search(weakness.pattern, found["message"])
        assert FIRST_FILES[system] in found["unsynced"]


@pytest.mark.long("systems")
@pytest.mark.parametrize(
    ("system", "workload"), [("rabbitmq", "queue"), ("mysql-group-replication", "set")]
)
def test_a_cluster_of_one_node_comes_back_without_a_peer(tmp_path, system, workload, require):
    """It has nobody to join, at its first start and after a power loss."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    require(system.partition("-")[0], "is tested")
    steps = ["await-writes 20", "power n1"]
    episode = {"f": "episode", "when": {"kind": "at", "time_s": 0.0}, "value": {"steps": steps}}

    result = reprise.run(
        workload,
        system=system,
        nodes=1,
        store=tmp_path,
        faults=[episode],
        time_limit_s=1.0,
        options=OPTIONS.get(system, {}),
    )

    assert result.valid is True, result.findings
    assert result.data["facts"]["power_losses"] == 1


@pytest.mark.long("systems")
def test_a_replica_of_redis_rejoins_after_a_power_loss_during_its_handshake(tmp_path, require):
    """Nothing closes its connection, so its own timeout must end before that of the recovery."""
    require("namespaces", "makes the network of the nodes")
    require("redis", "is tested")
    # Without n2 there is no failover, which would end the handshake too.
    steps = ["await-writes 20", "kill n2", "kill n3", "pause n1", "restore n3"]
    steps += ["await-log n3 'Non blocking connect for SYNC'", "sleep 300", "power n1"]
    steps += ["restore n1", "sleep 3000"]
    episode = {"f": "episode", "when": {"kind": "at", "time_s": 0.0}, "value": {"steps": steps}}

    result = reprise.run(
        "set",
        system="redis-sentinel",
        world="sim",
        store=tmp_path,
        faults=[episode],
        time_limit_s=1.0,
    )

    assert result.valid is True, result.findings
    log = (result.folder / "nodes/n3/node.log").read_text()
    assert "Timeout connecting to the MASTER" in log


@pytest.mark.long("systems")
def test_a_replica_of_postgresql_rejoins_after_a_power_loss_during_its_handshake(tmp_path, require):
    """The primary takes no write without it."""
    require("namespaces", "makes the network of the nodes")
    require("postgresql", "is tested")
    steps = ["await-writes 20", "kill n2", "pause n1", "restore n2", "await-ready n2"]
    steps += ["sleep 2000", "power n1"]
    episode = {"f": "episode", "when": {"kind": "at", "time_s": 0.0}, "value": {"steps": steps}}

    result = reprise.run(
        "set",
        system="postgresql-replica",
        world="sim",
        store=tmp_path,
        faults=[episode],
        time_limit_s=1.0,
        options={"synchronous_standby_names": "*"},
    )

    assert result.valid is True, result.findings
    log = (result.folder / "nodes/n2/node.log").read_text()
    assert "could not connect to the primary server" in log


@pytest.mark.long("systems", gate=["redis"])
@pytest.mark.parametrize("system", SYSTEMS)
def test_a_system_keeps_its_data_on_its_disks(tmp_path, system, require):
    """Its searches rely on this test, and make no disk control of their own."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    if load_system(system).version[0] != sys.executable:
        require(system.partition("-")[0], "is tested")
    control = control_of(checked_scenario("queue" if system == "rabbitmq" else "set", system))

    result = reprise.run(scenario=dump_scenario(control), store=tmp_path)

    assert result.data["checkers"]["disk control"]["valid"] is True, result.findings
