"""The *rollback* at the end of the workload ``registry``: a log entry that lowers the epoch of a
writer in the reference cluster's registry of encryption writers. Every replica must halt at it.

It is drawn from the rows that the load has made. A rollback halts the cluster, so a run has only
one. The seeds differ in its row, its epoch, and in the faults that the replicas get between the
row's last change and the rollback.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec

from reprise.cluster.reference.encryption.registry_rows import (
    RegistryKeyMalformed,
    RegistryRow,
    RegistryValueMalformed,
    decode_key,
    decode_row,
)
from reprise.cluster.reference.group_keys import key_in
from reprise.harness.generator import (
    NOTHING,
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    clients,
    nemesis,
    phases,
    sleep,
)
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import GROUPS_MAX
from reprise.workloads.reference.registry_steps import ENDING_DEK, FILLER

_ALL: Final = {"targets": ["all"]}
_SNAPSHOT: Final = ({"f": "snapshot", "value": {}}, sleep(SECOND_NS // 2))
_RESTORE: Final = {"f": "reconfigure", "value": {**_ALL, "durability": "snapshot"}}
_KEY: Final = key_in(0, "filler", GROUPS_MAX)
"""It is in the group of the registry, however many groups there are."""


def _crash_in_new_segment(action: str, fault: str) -> Generator:
    """Crash all nodes while they begin a segment of their logs, and start them again.

    The `fault` crashes those that have not come so far.
    """
    orders = [
        {"targets": ["follower"], "point": "segment.created", "action": action},
        {**_ALL, "point": "segment.written", "action": action},
    ]
    return phases(
        clients({"f": "write", "value": [_KEY, FILLER]}),
        nemesis([{"f": "arm", "value": order} for order in orders]),
        clients({"f": "write", "value": [_KEY, 0]}),
        nemesis(
            [sleep(SECOND_NS // 10), {"f": "disarm"}, {"f": fault, "value": _ALL}, {"f": "start"}]
        ),
    )


FAULTS_BEFORE: Final = {
    "at-once": NOTHING,
    "after-kill": _crash_in_new_segment("kill", "kill"),
    "after-power-loss": _crash_in_new_segment("power", "power-loss"),
    "after-snapshot": nemesis(_SNAPSHOT),
    "after-restore": nemesis([*_SNAPSHOT, _RESTORE]),
}
"""Value of the option ``rollback`` -> what happens to all nodes before it.

With the durability ``snapshot`` a node rebuilds its store from its snapshot when it starts.
"""


def draw_rollback(
    states: Mapping[str, Any], below: Callable[[int], int], keys: Collection[int] = ()
) -> dict[str, int] | None:
    """Return a registration below the epoch of a row of the load; None if none is above 0.

    `states` is the result of ``read-rows``. `below(n)` draws a number in [0, n). With `keys`, the
    row is under one of these data keys.
    """
    rows = [
        (dek_id, row)
        for dek_id, row in _newest_rows(states)
        if row.last_seen_epoch and (dek_id in keys if keys else dek_id != ENDING_DEK)
    ]
    if not rows:
        return None
    dek_id, row = rows[below(len(rows))]
    first, last = row.first_seen_epoch, row.last_seen_epoch
    # Wrong comparisons show at the edges, which get half of the draws.
    edges = sorted({epoch for epoch in (0, first - 1, first, last - 1) if 0 <= epoch < last})
    epoch = edges[below(len(edges))] if below(2) else below(last)
    return {"dek_id": dek_id, "full_node_id": row.full_node_id, "epoch": epoch}


def _newest_rows(states: Mapping[str, Any]) -> list[tuple[int, RegistryRow]]:
    """Return the data keys and rows of the node that has applied most."""
    if not states:
        return []
    newest = max(states.values(), key=lambda state: state["applied"])
    rows = []
    for key, value in sorted(newest["rows"].items()):
        # A fault may have damaged a row on purpose; the checkers judge that.
        with suppress(RegistryKeyMalformed, RegistryValueMalformed):
            dek_id, _ = decode_key(bytes.fromhex(key))
            rows.append((dek_id, decode_row(bytes.fromhex(value))))
    return rows


class WithRollback(msgspec.Struct, frozen=True):
    """A generator: `read` reads the rows, and `then` goes on with the result of `draw_rollback`."""

    read: Generator
    then: Callable[[dict[str, int] | None], Generator]
    keys: Collection[int] = ()
    has_asked: bool = False
    """Until then, a read that completes is that of the phase before."""

    def operation(self, context: Context) -> Answer:
        answer = self.read.operation(context)
        if answer is None or answer is PENDING:
            return PENDING
        item, rest = answer
        return item, WithRollback(rest, self.then, self.keys, has_asked=True)

    def update(self, context: Context, event: Operation) -> Generator:
        if not self.has_asked or event.type == "invoke":
            return self
        return self.then(draw_rollback(event.value or {}, context.random.below, self.keys))
