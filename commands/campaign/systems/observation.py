"""`Observed`: all that the test of a user's system leaves for its checkers, such as the history,
the trace and the final state of the nodes. The functions read these off the world at the end of the
run.

In a simulation, this value is all that leaves the simulator.
"""

from __future__ import annotations

from typing import Any

import msgspec

from reprise.cluster.effects import EFFECTS
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.trace import Event, Fault, Reported
from reprise.cluster.worlds.file_tree import has_bytes
from reprise.cluster.worlds.network.packet_queue import REPORTED_GAPS
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.commands.campaign.systems.compose_notes import RESTART_PORTS, UNCHECKED
from reprise.commands.campaign.systems.fault_list import is_of_dependency
from reprise.harness.checkers.run.cut_off import OpenWait
from reprise.harness.checkers.run.disk_differences import DISK_DIFFERENCES
from reprise.harness.checkers.run.late_jobs import CLOSED_PORTS, ENDED_LATE
from reprise.harness.checkers.run.unused_disks import (
    FILES,
    OUT_OF_REACH,
    TRUSTED_FILES,
    WRITES_BESIDE_DISK,
)
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.store import RunFolder


class Observed(msgspec.Struct, frozen=True, kw_only=True):
    """A run before its verdict. `methods` and `first_start_ns` are those of its plan."""

    methods: frozenset[str]
    first_start_ns: int = 0
    journal: HistoryJournal
    trace: list[Event] = []
    raft_events: list[Reported] = []
    state: dict[str, Any] = {}
    draws: dict[str, list[int]] = {}
    began_ns: int = 0
    """CLOCK_MONOTONIC at which the load began."""
    duration_ns: int = 0
    program: str = ""
    service_programs: dict[str, str] = {}
    commands: list[tuple[str, ...]] = []
    """See `noted_commands`."""
    not_honoured: list[str] = []
    """What its faults could not do on these hosts."""
    is_cut_off: bool = False
    wait: OpenWait | None = None
    """If it was cut off: the nodes that the world was waiting for. Otherwise its longest wait."""
    overdue: str = ""
    """If it was cut off: the acknowledged work that was not done."""
    spent_ms: dict[str, int] = {}
    """In real time: see `cluster.worlds.time_spent.SPENT`."""
    secrets: Secrets = Secrets()
    """The history and the trace may have them, and what is stored of these must not."""


def limits_of_faults(world: SystemWorld) -> list[str]:
    """Return what the faults of the run could not do on its hosts."""
    had_bad_links = any(
        isinstance(event, Fault) and event.action == "degrade" for event in world.trace()
    )
    return [
        *filter(None, [world.network.why_not_silent]),
        *(REPORTED_GAPS if had_bad_links else ()),
    ]


def overdue_work(world: SystemWorld) -> str:
    """Describe the acknowledged work that should be done by now, and is not."""
    least_ns = world.settings.standstill_ns
    overdue = (backlog.overdue(least_ns) for backlog in world.signals.backlogs)
    return "; ".join(filter(None, overdue))


def final_state_of(world: SystemWorld, folder: RunFolder) -> dict[str, Any]:
    """Return node -> Raft group -> facts about its end. A system has only the group ``"0"``."""
    disks = {name: folder.path / "nodes" / name / "data" for name in world.nodes}
    state: dict[str, Any] = {name: {"0": {FILES: has_bytes(disks[name])}} for name in disks}
    for name, files in world.power_losses.out_of_reach.items():
        state[name]["0"][OUT_OF_REACH] = files
    for name in world.writers_beside_disks:
        state[name]["0"][WRITES_BESIDE_DISK] = True
    for name, files in world.power_losses.first_files.items():
        if (
            files
            and name not in world.startup.untrusted
            and not is_of_dependency(world.system, name)
        ):
            state[name]["0"][TRUSTED_FILES] = files
    for name, effects in world.effects.complete.items():
        state[name]["0"][EFFECTS] = effects
    for name, calls in world.node_disks.differences.items():
        state[name]["0"][DISK_DIFFERENCES] = calls
    for name in world.exits.late_jobs:
        state[name]["0"][ENDED_LATE] = True
    for name, slot in world.slots.items():
        if slot.is_unchecked():
            state[name]["0"][UNCHECKED] = True
        if ports := slot.ports.closed():
            state[name]["0"][CLOSED_PORTS] = ports
        if ports := slot.ports.of_restarts():
            state[name]["0"][RESTART_PORTS] = ports
    return state
