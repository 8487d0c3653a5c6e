"""Long fork: all readers see independent writes in the same order.

Operations: ``txn`` [["w", key, 1]], every key once; ``txn`` [["r", key, value] ...] of the
`group_size` keys of one group. Groups are filled one after the other, and mostly the newest is
read. Under parallel snapshot isolation two reads of a group could disagree about which of two
writes came first; this store must not allow that. At the end, with all faults healed, one key of a
new group is written and every process reads that group, so every run has a read that sees one write
and misses another. Source: Jepsen's ``long-fork``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.checkers.objects.long_fork import LongFork
from reprise.harness.generator import Generatorish, RandomSource, each_thread, limit, phases
from reprise.harness.runner.test import Workload
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.transactions import TransactionClient, logged

GROUPS_READ = 2
"""Reads choose among this many groups: the current one and those before it."""

OPTIONS: dict[str, Any] = {
    "group_size": Annotated[int, msgspec.Meta(ge=2, le=64)],
    "read_percent": Annotated[int, msgspec.Meta(ge=1, le=99)],
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "group_size": (2, 3, 5)[draw.below(3)],
        "read_percent": (50, 60, 70)[draw.below(3)],
        **options,
    }


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Options: `group_size`, `read_percent`; the other operations
    are writes.
    """
    from reprise.harness.checkers.transactions.judge import Isolation  # noqa: PLC0415 - loads numpy

    size: int = options["group_size"]
    reached = NumbersUsed()

    def reading(group: int) -> list[list[Any]]:
        return [["r", key, None] for key in range(group * size, (group + 1) * size)]

    def make(random: RandomSource, number: int) -> NextOperation:
        if random.below(100) >= options["read_percent"]:
            return NextOperation("txn", [["w", number, 1]], 1)
        return NextOperation("txn", reading(max(0, number // size - random.below(GROUPS_READ))))

    def last_group() -> int:
        return reached.number // size + 1

    def last_write() -> Generatorish:
        return {"f": "txn", "value": [["w", last_group() * size, 1]]}

    def last_read() -> Generatorish:
        return {"f": "txn", "value": reading(last_group())}

    return Workload(
        name="long-fork",
        client=TransactionClient(),
        generator=Mix(make, reached),
        final_generator=phases(limit(1, last_write), each_thread(limit(1, last_read))),
        checkers=(
            LongFork(size),
            Isolation(("strict-serializable",), "realtime"),
            *shared_checkers(logged),
        ),
        stimuli={"acked_sync_writes": 1, "fork_reads": 1},
        options=options,
    )
