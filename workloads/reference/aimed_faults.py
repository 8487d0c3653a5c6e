"""The faults that the workload ``registry`` aims at its guarantees, after the load.

Random faults exercise a guarantee only by chance. That suits many simulated seeds, but not the one
run that real nodes get. Each function returns its fault, followed by the generator `then`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from cluster.reference.group_keys import key_in
from cluster.reference.machine.entries import OPCODE_REGISTRATION
from harness.checkers.run.availability import CATCH_UP, RECOVERY_LIMIT_NS
from harness.generator import SECOND_NS, Generator, clients, nemesis, once, phases
from harness.scenario import GROUPS_MAX
from workloads.reference.registry_steps import (
    ENDING_DEK,
    after_acknowledged,
    registration,
    retried,
)

AIMED_POWER_LOSS: Final = "aimed_power_loss"
"""The option that adds `aimed_power_loss`."""
AIMED_KILL: Final = "aimed_kill"
"""The option that adds `aimed_kill`."""

_KEY: Final = key_in(0, "synced", GROUPS_MAX)
"""It is in the group of the registry, however many groups there are."""


def aimed_power_loss(nodes: Sequence[str], then: Generator) -> Generator:
    """Cut the power of all nodes just after they have acknowledged a write and a registration.

    A node that kept its power could give the others what they have lost.
    """
    outage = phases(
        nemesis([{"f": "power-loss", "value": {"targets": ["all"]}}, {"f": "start"}]),
        after_acknowledged({"f": "write", "value": [_KEY, 1]}, then),
    )
    return after_acknowledged(
        {"f": "write", "value": [_KEY, 0]},
        after_acknowledged(registration("register", ENDING_DEK, nodes[0], 0), outage),
    )


def aimed_kill(nodes: Sequence[str], then: Generator) -> Generator:
    """Kill a node that has just raised a row from epoch 1 to epoch 2, and start it again.

    It replays both entries over that row: first an older epoch, and then an equal one. The load has
    ended, and the death of a follower brings no election. So the log does not grow, and no snapshot
    of the leader can spare the node from applying these entries again.
    """
    is_alone = len(nodes) == 1
    older, equal = (registration("register", ENDING_DEK, nodes[0], epoch) for epoch in (1, 2))
    order = {
        "targets": ["leader" if is_alone else "follower"],
        "point": "eng.after_apply_before_set_applied",
        "action": "kill",
        "opcode": OPCODE_REGISTRATION,
    }
    wait = {"f": "await-exit", "value": {"timeout_s": RECOVERY_LIMIT_NS / SECOND_NS}}
    kill = phases(
        # A follower that lags would be killed at the older entry.
        nemesis([{"f": CATCH_UP}, {"f": "arm", "value": order}]),
        clients(once(equal) if is_alone else retried(equal)),
        nemesis([wait, {"f": "disarm"}, {"f": "start"}, {"f": CATCH_UP}]),
        then,
    )
    return phases(
        # After this snapshot, none falls due between the two entries.
        nemesis([{"f": CATCH_UP}, {"f": "snapshot", "value": {}}]),
        after_acknowledged(older, kill),
    )
