"""A set that only grows: at the end it contains every added element and nothing else.

Operations: ``add`` x, an append to the list that represents the set; ``read``, completed with the
list. Elements are numbers, each added by one operation only. Reads go to any node; at the end, with
all faults healed, every process reads twice. Source: Jepsen's ``set`` and its ``set-full`` checker.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from reprise.cluster.worlds.tape import Stream
from reprise.harness.generator import RandomSource, each_thread
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed

OPTIONS: dict[str, Any] = {"read_percent": Percent}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {"read_percent": (5, 10, 30)[draw.below(3)], **options}


def operations(options: Mapping[str, Any]) -> Workload:
    """Return the workload without client and checkers.

    Option: `read_percent`; the other operations are additions.
    """

    def make(random: RandomSource, number: int) -> NextOperation:
        if random.below(100) < options["read_percent"]:
            return NextOperation("read")
        return NextOperation("add", number, 1)

    return Workload(
        name="set",
        generator=Mix(make, NumbersUsed(), 0),
        final_generator=each_thread([{"f": "read"}, {"f": "read"}]),
        options=options,
    )
