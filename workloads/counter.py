"""A counter: every increment counts once, and reads return the number of increments.

Operations: ``add`` 1, a transaction with one addition; ``read``, completed with the number. Reads
go to any node; at the end, with all faults healed, every process reads twice. An increment that is
retried and counted twice makes a read too large. Source: Jepsen's ``counter``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, ClassVar

import msgspec

from cluster.worlds.tape import Stream
from harness.check.run_checker import LinearizableObject
from harness.checkers.objects.counter_bounds import CounterBounds
from harness.generator import RandomSource, each_thread
from harness.history.operation import Operation
from harness.runner.test import Workload
from harness.scenario import Percent
from workloads.operation_mix import Mix, NextOperation, NumbersUsed
from workloads.reference.kv_checkers import logged_transaction, shared_checkers
from workloads.reference.kv_client import KeyValueClient, KeyValueConnection

KEY = "counter"
"""The key of the counter."""


class CounterClient(KeyValueClient):
    """Adds and reads."""

    values: ClassVar[Mapping[str, Any]] = {"read": int}

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        if operation.f == "add":
            completed, _ = await connection.transact(operation, _addition(operation.value))
            return completed
        completed, seen = await connection.read(operation, KEY)
        if completed.type != "ok":
            return completed
        return msgspec.structs.replace(completed, value=seen or 0)


def _addition(amount: int) -> list[list[Any]]:
    return [["add", KEY, amount]]


def _logged(operation: Operation) -> tuple[str, str, Any, Any] | None:
    return logged_transaction(_addition(operation.value)) if operation.f == "add" else None


OPTIONS: dict[str, Any] = {"read_percent": Percent, "insists": bool}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {"read_percent": (10, 30, 50)[draw.below(3)], "insists": draw.below(3) > 0, **options}


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Options: `read_percent`, `insists`; the other operations
    are increments.
    """

    def make(random: RandomSource, _: int) -> NextOperation:
        return (
            NextOperation("read")
            if random.below(100) < options["read_percent"]
            else NextOperation("add", 1)
        )

    return Workload(
        name="counter",
        client=CounterClient(insists=options["insists"]),
        generator=Mix(make, NumbersUsed()),
        final_generator=each_thread([{"f": "read"}] * 2),
        checkers=(CounterBounds(), LinearizableObject("counter"), *shared_checkers(_logged)),
        stimuli={"acked_sync_writes": 1, "counter_reads": 1},
        options=options,
    )
