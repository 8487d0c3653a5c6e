"""The workload ``append`` (Elle's list-append transactions) on the reference cluster, Reprise's own
Raft store. It joins the operations of `workloads.append` with that cluster's client and checkers.
"""

from collections.abc import Mapping
from functools import partial
from typing import Any

import msgspec

from reprise.harness.runner.test import Workload
from reprise.workloads.append import operations
from reprise.workloads.reference.kv_checkers import shared_checkers
from reprise.workloads.reference.transactions import TransactionClient, logged


def workload(options: Mapping[str, Any]) -> Workload:
    """Return the workload; `operations` lists its options."""
    from reprise.harness.checkers.transactions.judge import Isolation  # noqa: PLC0415 - loads numpy

    groups = options.get("groups", 1)
    return msgspec.structs.replace(
        operations(options),
        client=TransactionClient(insists=options["insists"]),
        checkers=(
            Isolation(("strict-serializable",)),
            *shared_checkers(partial(logged, groups=groups)),
        ),
        stimuli={"acked_sync_writes": 1},
    )
