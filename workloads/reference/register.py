"""The workload ``register`` (reads, writes and compare-and-sets that must be linearizable) on the
reference cluster, Reprise's own Raft store.

`workloads.register` generates the operations. This module has the client that turns them into
requests to that store, and chooses the checkers.
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from reprise.cluster.reference.group_keys import keys_over
from reprise.harness.check.run_checker import Linearizability
from reprise.harness.checkers.reference.durability.acknowledged import logged_register
from reprise.harness.checkers.reference.raft.log_outcomes import outcomes_from_log
from reprise.harness.history.operation import Operation
from reprise.harness.runner.test import Workload
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.kv_client import KeyValueClient, KeyValueConnection
from reprise.workloads.register import operations


class RegisterClient(KeyValueClient):
    """Carries out reads, writes and compare-and-sets."""

    async def ask(self, connection: KeyValueConnection, operation: Operation) -> Operation:
        """See `KeyValueClient`."""
        key, value = operation.value
        if operation.f == "read":
            completed, seen = await connection.read(operation, key)
            return msgspec.structs.replace(completed, value=[key, seen])
        if operation.f == "cas":
            old, new = value
            return await connection.change(operation, op="cas", key=key, expected=old, value=new)
        return await connection.change(operation, op="put", key=key, value=value)


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload; `operations` lists its options."""
    keys = keys_over(options.get("groups", 1), "r", options["keys"])
    return msgspec.structs.replace(
        operations(options, keys),
        client=RegisterClient(),
        checkers=(
            Linearizability("register", knows=outcomes_from_log),
            *shared_checkers(logged_register, may_fail=("cas",)),
        ),
        stimuli={"acked_sync_writes": 1, "operations_judged": 1},
    )
