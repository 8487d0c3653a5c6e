"""The faults of the list that outlast a store's timeouts, or stay through other faults. Pure."""

from __future__ import annotations

from typing import Final

from reprise.harness.checkers.run.episode_effects import ExpectedEffect, counted
from reprise.harness.checkers.run.episode_facts import UPGRADED
from reprise.nemesis.episodes.planned_fault_steps import (
    MISSED_OPERATIONS,
    ListedFault,
    PlannedFaultAuthor,
    maintenance_steps,
)
from reprise.nemesis.episodes.planned_faults import LONG_OUTAGE_S, OUTAGE_MIN_S, FaultTemplate
from reprise.nemesis.episodes.schedule import Steps
from reprise.nemesis.episodes.steps import NUMBER_MAX


def _hung_disk(author: PlannedFaultAuthor) -> Steps:
    """No sync ends, while threads that need no disk go on, as those of heartbeats may."""
    steps = [f"slow-disk {author.victim} {NUMBER_MAX}", author.outage()]
    promised = ["await-majority"] if author.planned.target.is_majority_promised else []
    return [*steps, *promised, "heal-disk latest", "await-writes 20"]


def _mixed_versions(author: PlannedFaultAuthor) -> Steps:
    """The nodes get the next version in turn. In each mix, the newest node leads, and an old node
    misses a snapshot; then the newest one does, and all restart.
    """
    *early, last = author.scope.nodes
    missed = [*author.failover(), f"burst {MISSED_OPERATIONS}"]
    missed += [*maintenance_steps("others", author.scope.maintenance), "await-calm"]
    steps: Steps = []
    for node in early:
        steps += [f"upgrade {node}", *author.made_leader(node), author.outage()]
        steps += [f"kill {last}", *missed, f"kill {node}", *missed, "kill all", "await-calm"]
    return [*steps, f"upgrade {last}"]


HUNG_DISK: Final[ListedFault] = FaultTemplate(
    name="hung disk",
    applies=lambda target: target.is_cluster,
    needs=("slow-disk", "pause"),  # a program that cannot bear a pause cannot bear this either
    steps=_hung_disk,
    effect=ExpectedEffect("disk-slow"),
    cost_s=2,
    outage_s=LONG_OUTAGE_S,
)
MIXED_VERSIONS: Final[ListedFault] = FaultTemplate(
    name="faults with mixed versions",
    applies=lambda target: target.is_cluster,
    needs=("upgrade", "kill", "hold-writes"),
    steps=_mixed_versions,
    effect=ExpectedEffect("kill", counted(UPGRADED)),
    cost_s=20,
    outage_s=OUTAGE_MIN_S,
    turns=2,
    roles="none",
)
