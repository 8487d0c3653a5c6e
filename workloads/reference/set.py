"""The client and the checkers of `workloads.set` on the reference cluster.

With several Raft groups each has a part of the set: an element belongs to one, and a read asks all.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any, ClassVar

import msgspec

from reprise.cluster.reference.group_keys import key_in
from reprise.harness.checkers.objects.set_full import SetFull
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection
from reprise.workloads.set import operations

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
        elements: list[int] = []
        for group in range(connection.groups):
            completed, seen = await connection.read(operation, _part(group, connection.groups))
            if completed.type != "ok":
                return completed
            elements += seen or []
        return msgspec.structs.replace(completed, value=elements)


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload; `operations` lists its options."""
    return msgspec.structs.replace(
        operations(options),
        client=SetClient(),
        checkers=(SetFull(), *shared_checkers(partial(_logged, options.get("groups", 1)))),
        stimuli={"acked_sync_writes": 1, "elements_stable": 1},
    )
