"""Reads at a timestamp from a store that keeps versions, with deletions and values that expire.

Operations: ``write`` [[[key, value] ...], ttl_ms] in one transaction, every value once; a value of
None deletes the key, and the others expire after ttl_ms (0: never). ``read`` returns all keys now,
``read-past`` [steps] returns them at the timestamp of the read so many before; both are completed
with [timestamp, [[key, value] ...]]. Half of the reads at past timestamps ask a single node, which
may lag. At the end, with all faults healed, one key is deleted, one expires, and every process
reads now and at a past timestamp.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Literal

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import World
from reprise.harness.checkers.reference.mvcc.timestamp_reads import TimestampReads
from reprise.harness.generator import (
    RandomSource,
    delay,
    each_thread,
    phases,
    repeat,
    reserve,
    sleep,
    until_ok,
)
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Count, Percent
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed
from reprise.workloads.reference.kv_checkers import logged_transaction, shared_checkers
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection

_MS = 1_000_000
_STEPS_BACK = (1, 3, 10, 30, 100)
_RETRY_NS = 50 * _MS


class MvccClient(KeyValueClient):
    """Writes, and reads at present and past timestamps. `seen` has those of all processes."""

    def __init__(
        self,
        connection: KeyValueConnection | None = None,
        *,
        keys: Sequence[str] = (),
        seen: list[int] | None = None,
    ) -> None:
        super().__init__(connection)
        self._keys = keys
        self._seen: list[int] = [] if seen is None else seen

    async def open(self, world: World, node: str, process: int) -> MvccClient:
        """See `Client`."""
        connection = KeyValueConnection(world, node, process)
        return MvccClient(connection, keys=self._keys, seen=self._seen)

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        if operation.f == "write":
            writes, ttl_ms = operation.value
            completed, _ = await connection.transact(operation, _steps(writes), ttl_ms=ttl_ms)
            return completed
        at, alone = 0, False
        if operation.f == "read-past":
            if not self._seen:
                return operation.completed("fail", error="no read has succeeded yet")
            steps = operation.value
            at, alone = self._seen[-min(steps, len(self._seen))], steps % 2 == 0
        completed, (at, values) = await connection.read_as_of(
            operation, self._keys, at, alone=alone
        )
        if completed.type != "ok":
            return completed
        if operation.f == "read":
            self._seen.append(at)
        pairs = [list(pair) for pair in zip(self._keys, values, strict=True)]
        return msgspec.structs.replace(completed, value=[at, pairs])


def _steps(writes: Sequence[Sequence[Any]]) -> list[list[Any]]:
    """Return the micro-operations of a write."""
    return [["delete", key, None] if value is None else ["w", key, value] for key, value in writes]


def _logged(operation: Operation) -> tuple[str, str, Any, Any] | None:
    return logged_transaction(_steps(operation.value[0])) if operation.f == "write" else None


OPTIONS: dict[str, Any] = {
    "mvcc": Literal[True],
    "forward_writes": bool,
    "clock_lease_ms": Annotated[int, msgspec.Meta(ge=1, le=3_600_000)],
    "version_retention_ms": Count,
    "keys": Annotated[int, msgspec.Meta(ge=2, le=100)],
    "read_percent": Percent,
    "past_percent": Percent,
    "delete_percent": Percent,
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "keys": 2 + draw.below(3),
        "read_percent": (20, 30, 40)[draw.below(3)],
        "past_percent": (10, 20, 30)[draw.below(3)],
        "delete_percent": (5, 20)[draw.below(2)],
        "forward_writes": draw.below(2) == 1,
        "clock_lease_ms": (500, 2000, 10_000)[draw.below(3)],
        "version_retention_ms": (0, 300, 2000)[draw.below(3)],
        **options,
        "mvcc": True,
    }


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload.

    Options: `keys` (how many), `read_percent`, `past_percent` (reads at past timestamps); the other
    operations are writes, `delete_percent` of whose keys are deleted.
    """
    keys = tuple(f"v{number}" for number in range(options["keys"]))

    def make(random: RandomSource, number: int) -> NextOperation:
        kind = random.below(100) - options["read_percent"]
        if kind < 0:
            return NextOperation("read")
        if kind < options["past_percent"]:
            steps = _STEPS_BACK[random.below(len(_STEPS_BACK))] + random.below(2)
            return NextOperation("read-past", steps)
        first, count = random.below(len(keys)), 1 + random.below(2)
        writes: list[list[Any]] = [
            [
                keys[(first + position) % len(keys)],
                None if random.below(100) < options["delete_percent"] else number + position,
            ]
            for position in range(count)
        ]
        ttl_ms = (0, 0, 100, 2000)[random.below(4)]
        return NextOperation("write", [writes, ttl_ms], count)

    last: list[tuple[list[list[Any]], int]] = [
        ([[key, f"last {key}"] for key in keys], 0),
        ([[keys[0], None]], 0),
        ([[keys[1], "gone"]], 1),
    ]
    renewals_ns = 3 * options["clock_lease_ms"] * _MS // 10
    return Workload(
        name="mvcc",
        client=MvccClient(keys=keys),
        generator=Mix(make, NumbersUsed()),
        final_generator=phases(
            *[
                reserve(
                    1, delay(_RETRY_NS, until_ok(repeat({"f": "write", "value": list(write)}, 100)))
                )
                for write in last
            ],
            sleep(renewals_ns),
            each_thread([{"f": "read"}, {"f": "read-past", "value": 1}]),
        ),
        checkers=(TimestampReads(), *shared_checkers(_logged, may_fail=("read-past",))),
        stimuli={
            "acked_sync_writes": 1,
            "deleted_values_read": 1,
            "expired_values_read": 1,
            "reads_at_past_timestamps": 1,
        },
        options=options,
    )
