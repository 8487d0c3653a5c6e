"""A set that only grows: at the end it contains every added element and nothing else.

Operations: ``add`` x, an append to the list that represents the set; ``read``, completed with the
list. Elements are numbers, each added by one operation only. Reads go to any node; at the end, with
all faults healed, every process reads twice. With several Raft groups each has a part of the set:
an element belongs to one, and a read asks all. Source: Jepsen's ``set`` and its ``set-full``
checker.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, ClassVar

import msgspec

from cluster.reference.group_keys import key_in
from cluster.worlds.tape import Stream
from harness.checkers.objects.set_full import SetFull
from harness.generator import RandomSource, each_thread
from harness.history.operation import Operation
from harness.runner.test import Workload
from harness.scenario import Percent
from workloads.operation_mix import Mix, NextOperation, NumbersUsed
from workloads.reference.kv_checkers import shared_checkers
from workloads.reference.kv_client import KeyValueClient, KeyValueConnection

KEY = "set"
"""The key of the set, a list; the part of another group is `KEY.1` or the like."""


def _part(element: int, groups: int) -> str:
    """Return the key of the list that holds `element`."""
    return key_in(element % groups, KEY, groups)


def _logged(groups: int, operation: Operation) -> tuple[str, str, Any, None] | None:
    if operation.f != "add":
        return None
    return "append", _part(operation.value, groups), operation.value, None


class SetClient(KeyValueClient):
    """Adds and reads."""

    values: ClassVar[Mapping[str, Any]] = {"read": list[int]}

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        if operation.f == "add":
            key = _part(operation.value, connection.groups)
            return await connection.change(operation, op="append", key=key, value=operation.value)
        found: list[int] = []
        for group in range(connection.groups):
            completed, seen = await connection.read(operation, _part(group, connection.groups))
            if completed.type != "ok":
                return completed
            found += seen or []
        return msgspec.structs.replace(completed, value=found)


OPTIONS: dict[str, Any] = {"read_percent": Percent}


def swarm(draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw the options that the scenario leaves open."""
    return {"read_percent": (5, 10, 30)[draw.below(3)], **options}


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload. Option: `read_percent`; the other operations are additions."""

    def make(random: RandomSource, number: int) -> NextOperation:
        if random.below(100) < options["read_percent"]:
            return NextOperation("read")
        return NextOperation("add", number, 1)

    return Workload(
        name="set",
        client=SetClient(),
        generator=Mix(make, NumbersUsed(), 0),
        final_generator=each_thread([{"f": "read"}, {"f": "read"}]),
        checkers=(SetFull(), *shared_checkers(partial(_logged, options.get("groups", 1)))),
        stimuli={"acked_sync_writes": 1, "elements_stable": 1},
        options=options,
    )
