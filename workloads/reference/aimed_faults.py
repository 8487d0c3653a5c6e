"""Three scripted faults that the workload ``registry`` of the reference cluster adds after its
load: a power loss, a snapshot and a kill, each at the moment at which it tests one guarantee.

That workload *registers* writers of encrypted data with rising epochs, through the Raft log. Random
faults exercise a guarantee only by chance. That suits many simulated seeds, but not the one run
that real nodes get. Each function returns a generator of its fault, followed by the generator
`then`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from reprise.cluster.reference.group_keys import key_in
from reprise.cluster.reference.machine.entries import OPCODE_REGISTRATION
from reprise.harness.checkers.run.availability import CATCH_UP, RECOVERY_LIMIT_NS
from reprise.harness.generator import SECOND_NS, Generator, clients, delay, nemesis, once, phases
from reprise.harness.scenario import GROUPS_MAX
from reprise.workloads.reference.registry_steps import (
    ENDING_DEK,
    FILLER,
    after_acknowledged,
    registration,
    retried,
)

AIMED_POWER_LOSS: Final = "aimed_power_loss"
"""The option that adds `aimed_power_loss`."""
AIMED_KILL: Final = "aimed_kill"
"""The option that adds `aimed_kill`."""
AIMED_SNAPSHOT: Final = "aimed_snapshot"
"""The option that adds `aimed_snapshot`."""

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


def aimed_snapshot(then: Generator) -> Generator:
    """Let a restarted node shorten its log below entries that it has synced but not applied.

    The leader is cut off, and writes entries that cannot be committed into several segments. It is
    killed, starts again, takes a snapshot, and loses power as soon as it has removed old segments.
    Its next start shows whether it has removed too much.
    """
    # Of the fsyncs of two entries and of the segments that they begin, the third comes after one
    # entry is in a closed segment.
    kill = {"targets": ["leader"], "point": "wal.after_fsync", "nth": 3, "action": "kill"}
    power_loss = {"targets": ["down"], "point": "snap.purged", "action": "power"}
    wait = {"f": "await-exit", "value": {"timeout_s": 0.5}}
    cut_off = {"f": "partition", "value": {"targets": ["leader"]}}
    outage = phases(
        nemesis([cut_off, {"f": "arm", "value": kill}]),
        clients(delay(SECOND_NS // 50, [{"f": "write", "value": [_KEY, FILLER]}] * 2)),
        nemesis([wait, {"f": "arm", "value": power_loss}, {"f": "start"}]),
        nemesis([{"f": "snapshot", "value": {}}, wait]),
        nemesis([{"f": "disarm"}, {"f": "heal"}, {"f": "start"}]),
        after_acknowledged({"f": "write", "value": [_KEY, 3]}, then),
    )
    return after_acknowledged({"f": "write", "value": [_KEY, 2]}, outage)


def aimed_kill(
    nodes: Sequence[str], then: Generator, rows: Sequence[tuple[int, str]] = ()
) -> Generator:
    """Kill a node that has just raised rows from epoch 1 to epoch 2, and start it again.

    It replays both entries of each row: first an older epoch, and then an equal one. The load has
    ended, and the death of a follower brings no election. So the log does not grow, and no snapshot
    of the leader can spare the node from applying these entries again.

    `rows` are data keys with their writers; by default there is one.
    """
    is_alone = len(nodes) == 1
    *earlier, last = [
        registration("register", dek_id, writer, epoch)
        for dek_id, writer in rows or [(ENDING_DEK, nodes[0])]
        for epoch in (1, 2)
    ]
    order = {
        "targets": ["leader" if is_alone else "follower"],
        "point": "eng.after_apply_before_set_applied",
        "action": "kill",
        "opcode": OPCODE_REGISTRATION,
    }
    wait = {"f": "await-exit", "value": {"timeout_s": RECOVERY_LIMIT_NS / SECOND_NS}}
    steps = phases(
        # A follower that lags would be killed at an earlier entry.
        nemesis([{"f": CATCH_UP}, {"f": "arm", "value": order}]),
        clients(once(last) if is_alone else retried(last)),
        nemesis([wait, {"f": "disarm"}, {"f": "start"}, {"f": CATCH_UP}]),
        then,
    )
    for operation in reversed(earlier):
        steps = after_acknowledged(operation, steps)
    # After this snapshot, none falls due between the entries.
    return phases(nemesis([{"f": CATCH_UP}, {"f": "snapshot", "value": {}}]), steps)
