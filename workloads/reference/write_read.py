"""Transactions on registers, which must be strictly serializable.

Operations: ``txn`` of one to `length_max` micro-operations ``["w", key, value]`` and ``["r", key,
value]``. Every value is written once in the whole run, so a read shows which write it saw; the
order of the writes follows because single registers are linearizable. After about `writes_max`
writes a register is replaced by a new one. At the end, with all faults healed, every process reads
the last registers twice. Source: Elle's ``rw-register`` and Jepsen's ``wr``.
"""

from collections.abc import Mapping
from functools import partial
from typing import Annotated, Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.operation_mix import Mix, NumbersUsed
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.transactions import TransactionClient, logged
from reprise.workloads.transactions import last_reads, unique_writes

OPTIONS: dict[str, Any] = {
    "keys": Annotated[int, msgspec.Meta(ge=1, le=100)],
    "writes_max": Annotated[int, msgspec.Meta(ge=1, le=10_000)],
    "length_max": Annotated[int, msgspec.Meta(ge=1, le=64)],
    "read_percent": Percent,
    "insists": bool,
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "keys": 2 + draw.below(4),
        "writes_max": (8, 16, 64)[draw.below(3)],
        "length_max": (2, 4, 4)[draw.below(3)],
        "read_percent": (30, 50, 70)[draw.below(3)],
        "insists": draw.below(2) == 1,
        **options,
    }


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Options: `keys` at a time, `writes_max`, `length_max`, `read_percent`,
    `insists`.
    """
    from reprise.harness.checkers.transactions.judge import Isolation  # noqa: PLC0415 - loads numpy

    groups = options.get("groups", 1)
    keys, uses_max = max(options["keys"], groups), options["writes_max"]
    reached = NumbersUsed()

    return Workload(
        name="wr",
        client=TransactionClient(insists=options["insists"]),
        generator=Mix(unique_writes("w", options, uses_max), reached),
        final_generator=last_reads(reached, keys, uses_max, groups),
        checkers=(
            Isolation(("strict-serializable",), "realtime"),
            *shared_checkers(partial(logged, groups=groups)),
        ),
        stimuli={"acked_sync_writes": 1},
        options=options,
    )
