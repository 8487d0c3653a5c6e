"""Sessions that read at any node: a process never misses a write that it has seen or made.

Operations: ``write`` [key, value], every value once; ``read`` [key, None], completed with [key,
value]. Writes go to the leader. A single node answers a read from its own state, a different node
each time. The state may be old, but the client sends the log index that its process has seen, and
the node waits until it has applied that index. So the reads of a process see growing prefixes of
one order of writes, which gives causal consistency and all four session guarantees. At the end,
with all faults healed, every process reads every key. Sources: Terry et al. (PDIS 1994), Bouajjani
et al. (POPL 2017).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.checkers.causal.guarantees import SessionGuarantees
from reprise.harness.checkers.reference.durability.acknowledged import logged_register
from reprise.harness.generator import RandomSource, each_thread
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection


class SessionClient(KeyValueClient):
    """Writes, and reads from a different node each time."""

    def __init__(
        self, connection: KeyValueConnection | None = None, *, insists: bool = False
    ) -> None:
        super().__init__(connection, insists=insists)
        self._reads = 0

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        key, value = operation.value
        if operation.f == "write":
            return await connection.change(operation, op="put", key=key, value=value)
        self._reads += 1
        node = connection.nodes[(operation.process + self._reads) % len(connection.nodes)]
        completed, seen = await connection.read_at(operation, key, node)
        return msgspec.structs.replace(completed, value=[key, seen])


OPTIONS: dict[str, Any] = {
    "keys": Annotated[int, msgspec.Meta(ge=1, le=100)],
    "read_percent": Annotated[int, msgspec.Meta(ge=1, le=99)],
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {"keys": 1 + draw.below(3), "read_percent": (50, 70, 80)[draw.below(3)], **options}


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Options: `keys` (how many), `read_percent`; the other operations are
    writes.
    """
    from reprise.harness.checkers.causal.consistency import CausalConsistency  # noqa: PLC0415 - loads numpy

    keys = [f"s{number}" for number in range(options["keys"])]

    def make(random: RandomSource, number: int) -> NextOperation:
        key = keys[random.below(len(keys))]
        if random.below(100) < options["read_percent"]:
            return NextOperation("read", [key, None])
        return NextOperation("write", [key, number], 1)

    return Workload(
        name="session",
        client=SessionClient(),
        generator=Mix(make, NumbersUsed()),
        final_generator=each_thread([{"f": "read", "value": [key, None]} for key in keys]),
        checkers=(
            SessionGuarantees(keyed=True),
            CausalConsistency("convergence", keyed=True),
            *shared_checkers(logged_register),
        ),
        stimuli={"acked_sync_writes": 1, "session_accesses": 1},
        options=options,
    )
