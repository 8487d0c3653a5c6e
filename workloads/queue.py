"""A queue: every element is dequeued once, in the order of the enqueues.

Operations: ``enqueue`` x, every x once; ``dequeue``, completed with the element, or with None if
the queue was empty. At the end, with all faults healed, every process dequeues until the queue is
empty. Sources: Jepsen's ``queue`` and its ``total-queue`` checker.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.checkers.run.availability import RECOVERY_LIMIT_NS
from reprise.harness.generator import (
    PENDING,
    Answer,
    Context,
    Generator,
    RandomSource,
    each_thread,
    time_limit,
)
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed


class _Drain(msgspec.Struct, frozen=True):
    """Dequeues until the queue is empty."""

    empty: bool = False

    def operation(self, context: Context) -> Answer:
        if self.empty:
            return None
        process = context.some_free_process()
        if process is None:
            return PENDING
        return Operation(time_ns=context.time_ns, process=process, f="dequeue"), self

    def update(self, context: Context, event: Operation) -> Generator:
        found_nothing = event.type == "ok" and event.f == "dequeue" and event.value is None
        return _Drain(empty=True) if found_nothing else self


OPTIONS: dict[str, Any] = {"enqueue_percent": Percent}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {"enqueue_percent": (40, 50, 60)[draw.below(3)], **options}


def operations(options: Mapping[str, Any]) -> Workload:
    """Return the workload without client and checkers.

    Option: `enqueue_percent`; the other operations are dequeues.
    """

    def make(random: RandomSource, number: int) -> NextOperation:
        if random.below(100) < options["enqueue_percent"]:
            return NextOperation("enqueue", number, 1)
        return NextOperation("dequeue")

    return Workload(
        name="queue",
        generator=Mix(make, NumbersUsed()),
        final_generator=time_limit(RECOVERY_LIMIT_NS, each_thread(_Drain())),
        options=options,
    )
