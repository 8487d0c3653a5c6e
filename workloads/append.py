"""Transactions that append to lists, which must be strictly serializable.

Operations: ``txn`` of one to `length_max` micro-operations ``["append", key, element]`` and ``["r",
key, list]``. Every element is appended once in the whole run, so a read shows which appends came
before it, and in which order. After about `elements_max` elements a list is replaced by a new one,
which keeps reads short. At the end, with all faults healed, every process reads the last lists
twice. Source: Elle (Kingsbury & Alvaro 2020) and Jepsen's ``append``.
"""

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.operation_mix import Mix, NumbersUsed
from reprise.workloads.transactions import last_reads, unique_writes

OPTIONS: dict[str, Any] = {
    "keys": Annotated[int, msgspec.Meta(ge=1, le=100)],
    "elements_max": Annotated[int, msgspec.Meta(ge=1, le=10_000)],
    "length_max": Annotated[int, msgspec.Meta(ge=1, le=64)],
    "read_percent": Percent,
    "insists": bool,
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "keys": 1 + draw.below(4),
        "elements_max": (8, 16, 32)[draw.below(3)],
        "length_max": (2, 4, 4)[draw.below(3)],
        "read_percent": (30, 50, 70)[draw.below(3)],
        "insists": draw.below(2) == 1,
        **options,
    }


def operations(options: Mapping[str, Any]) -> Workload:
    """Return the workload without client and checkers.

    Options: `keys` lists at a time, `elements_max`, `length_max`, `read_percent`, `insists`.
    """
    groups = options.get("groups", 1)
    keys, uses_max = max(options["keys"], groups), options["elements_max"]
    reached = NumbersUsed()

    return Workload(
        name="append",
        generator=Mix(unique_writes("append", options, uses_max), reached),
        final_generator=last_reads(reached, keys, uses_max, groups),
        options=options,
    )
