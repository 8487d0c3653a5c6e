"""A counter: every increment counts once, and reads return the number of increments.

Operations: ``add`` 1, a transaction with one addition; ``read``, completed with the number. Reads
go to any node; at the end, with all faults healed, every process reads twice. An increment that is
retried and counted twice makes a read too large. Source: Jepsen's ``counter``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from reprise.cluster.worlds.tape import Stream
from reprise.harness.generator import RandomSource, each_thread
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed

OPTIONS: dict[str, Any] = {"read_percent": Percent, "insists": bool}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {"read_percent": (10, 30, 50)[draw.below(3)], "insists": draw.below(3) > 0, **options}


def operations(options: Mapping[str, Any]) -> Workload:
    """Return the workload without client and checkers.

    Options: `read_percent`, `insists`; the other operations are increments.
    """

    def make(random: RandomSource, _: int) -> NextOperation:
        return (
            NextOperation("read")
            if random.below(100) < options["read_percent"]
            else NextOperation("add", 1)
        )

    return Workload(
        name="counter",
        generator=Mix(make, NumbersUsed()),
        final_generator=each_thread([{"f": "read"}] * 2),
        options=options,
    )
