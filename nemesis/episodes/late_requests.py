"""The faults of the list in which TCP delivers bytes late, or in parts. Pure.

A connection is held for longer than the usual timeouts. So its sender gives up, and goes on over a
new one, before the old bytes arrive.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from reprise.harness.checkers.run.episode_effects import ExpectedEffect, installed
from reprise.nemesis.episodes.planned_fault_steps import BACKLOG, ListedFault, PlannedFaultAuthor
from reprise.nemesis.episodes.planned_faults import OUTAGE_MIN_S, TRANSFER_S, FaultTemplate
from reprise.nemesis.episodes.schedule import Steps

SNAPSHOT_BYTES_MIN: Final = 1000
"""While no client writes, little but a snapshot has a packet of this size."""
ARRIVAL_MS: Final = 3500
"""TCP doubles the time between its tries, so bytes that were held for some seconds come within
about as many after their release.
"""
_OVERTAKEN: Final = ("await-writes 20", "release", f"sleep {ARRIVAL_MS}")


def _of_a_peer(author: PlannedFaultAuthor) -> Steps:
    """What a follower gets late is from a leader that has been replaced since."""
    steps = [f"hold-connection {author.victim} peers", f"burst {BACKLOG}", author.outage()]
    if author.victim == "follower" and "kill" in author.scope.verbs:
        steps += ["kill leader", "restore latest", *author.failover()]
    return [*steps, *_OVERTAKEN]


def _of_a_client(author: PlannedFaultAuthor) -> Steps:
    """Without the burst, a question for the leader might be the first to come."""
    return ["hold-connection all clients", f"burst {BACKLOG}", author.outage(), *_OVERTAKEN]


def _of_a_snapshot(author: PlannedFaultAuthor) -> Steps:
    """The first snapshot arrives when the node has got another, and entries after that."""
    steps = [*author.needing_snapshot("kill"), "hold-writes"]
    steps += [f"hold-connection touched peers {SNAPSHOT_BYTES_MIN}", "restore touched"]
    return [*steps, "await-ready touched", author.outage(), *_OVERTAKEN]


LATE_REQUEST: Final[ListedFault] = FaultTemplate(
    name="late request",
    applies=lambda target: target.is_cluster,
    needs=("hold-connection",),
    steps=_of_a_peer,
    effect=ExpectedEffect("hold-connection"),
    cost_s=5,
    outage_s=OUTAGE_MIN_S,
)
LATE_SNAPSHOT: Final = replace(
    LATE_REQUEST,
    name="late snapshot",
    applies=lambda target: target.is_cluster and target.scope.fails_over,
    needs=("hold-connection", "kill", "hold-writes"),
    steps=_of_a_snapshot,
    effect=ExpectedEffect("hold-connection", installed()),
    cost_s=TRANSFER_S + 4,
    roles="follower",
)
LATE_REQUEST_OF_A_CLIENT: Final = replace(
    LATE_REQUEST,
    name="late request of a client",
    applies=lambda target: target.is_main and not target.is_in_application,
    steps=_of_a_client,
    roles="none",
)
SLICED_MESSAGES: Final[ListedFault] = FaultTemplate(
    name="sliced messages",
    applies=lambda target: not target.is_dependency,
    needs=("slice-messages",),
    steps=lambda _: ["slice-messages all", "await-writes 20"],
    effect=ExpectedEffect("slice-messages"),
    cost_s=0.5,
    roles="none",
)
