"""Registers with few values: read, write and compare-and-set, which must be linearizable.

Operations are as in `register`, but there are only three values. So comparisons often succeed, many
writes look alike, and the checker has to search. Source: Jepsen's first test, and Knossos'
``cas-register``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any

import msgspec

from reprise.cluster.reference.group_keys import keys_over
from reprise.cluster.worlds.tape import Stream
from reprise.harness.check.run_checker import Linearizability
from reprise.harness.checkers.reference.durability.acknowledged import logged_register
from reprise.harness.generator import RandomSource, each_thread
from reprise.harness.runner.test import Workload
from reprise.harness.scenario import Percent
from reprise.workloads.operation_mix import Mix, NextOperation, NumbersUsed
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.register import RegisterClient

VALUES = 3
"""Number of different values."""

OPTIONS: dict[str, Any] = {
    "keys": Annotated[int, msgspec.Meta(ge=1, le=100)],
    "read_percent": Percent,
    "cas_percent": Percent,
    "insists": bool,
}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {
        "keys": 1 + draw.below(3),
        "read_percent": (30, 50)[draw.below(2)],
        "cas_percent": (10, 20, 40)[draw.below(3)],
        "insists": draw.below(2) == 1,
        **options,
    }


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Options: `keys` (how many), `read_percent`, `cas_percent`, `insists`;
    the others are writes.
    """
    keys = keys_over(options.get("groups", 1), "r", options["keys"])
    read_percent, cas_percent = options["read_percent"], options["cas_percent"]

    def make(random: RandomSource, _: int) -> NextOperation:
        key, percent = keys[random.below(len(keys))], random.below(100)
        if percent < read_percent:
            return NextOperation("read", [key, None])
        new = random.below(VALUES)
        if percent < read_percent + cas_percent:
            return NextOperation("cas", [key, [random.below(VALUES), new]])
        return NextOperation("write", [key, new])

    return Workload(
        name="cas-register",
        client=RegisterClient(insists=options["insists"]),
        generator=Mix(make, NumbersUsed()),
        final_generator=each_thread([{"f": "read", "value": [key, None]} for key in keys]),
        checkers=(
            Linearizability("register"),
            *shared_checkers(logged_register, may_fail=("cas",)),
        ),
        stimuli={"acked_sync_writes": 1, "operations_judged": 1},
        options=options,
    )
