"""Validate the options of a scenario (``-o name=value``): which exist, and which values they take.

An option is a name with a type that msgspec can convert to. Options of the cluster are here; those
of a workload are in its module.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Any, Literal

import msgspec

from reprise.harness.errors import allowed_names
from reprise.harness.scenario import NODES_MAX, SECONDS_MAX, Percent, ScenarioError
from reprise.harness.typed_values import WrongValue, converted
from reprise.workloads.exact import ExactStep

COUNT_MAX = 2**31 - 1
MILLISECONDS_MAX = 3_600_000

CountOption = Annotated[int, msgspec.Meta(ge=0, le=COUNT_MAX)]
BytesOption = Annotated[int, msgspec.Meta(ge=1, le=2**20)]
Milliseconds = Annotated[int, msgspec.Meta(ge=1, le=MILLISECONDS_MAX)]


CLUSTER_OPTIONS: dict[str, Any] = {
    "durability": Literal["every", "data", "snapshot"],
    "snapshot_threshold": CountOption,
    "log_entries_kept": CountOption,
    "loss_percent": Percent,
    "duplication_percent": Percent,
    "delay_min_ms": Milliseconds,
    "delay_max_ms": Milliseconds,
    "election_timeout_ms": Milliseconds,
    "heartbeat_ms": Milliseconds,
    "append_bytes_max": BytesOption,
    "appends_in_flight_max": Annotated[int, msgspec.Meta(ge=1, le=1024)],
    "snapshot_chunk_bytes": BytesOption,
    "empty_probes": bool,
    "forward_writes": bool,
    "mvcc": bool,
    "clock_lease_ms": Milliseconds,
    "version_retention_ms": CountOption,
    "disk": Literal["plain", "mounted"],
    "stress_disks": bool,
    "spares": Annotated[int, msgspec.Meta(ge=0, le=NODES_MAX)],
    "interval_s": Annotated[float, msgspec.Meta(gt=0, le=SECONDS_MAX)],
    "ready_timeout_s": Annotated[float, msgspec.Meta(gt=0, le=SECONDS_MAX)],
    "calm_s": Annotated[float, msgspec.Meta(ge=0, le=SECONDS_MAX)],
    "exact_operations": list[ExactStep],
    "closing_operations": CountOption,
    "profile": str,
}
"""Options of the cluster and its world, for every workload; those that a scenario leaves out are
drawn.
"""


class UnknownOption(ScenarioError):
    """A workload has no option of that name. Another one of the same search may have it."""


def check_options(
    given: Mapping[str, Any],
    workload: str,
    own: Mapping[str, Any],
    *,
    shared: Mapping[str, Any] = CLUSTER_OPTIONS,
    in_file: bool = False,
) -> None:
    """Raise ScenarioError for the first option in `given` that does not exist or has an invalid
    value.

    `own` are the options of `workload`: name -> type. `shared` are those of every workload.
    With `in_file` the workload is a user's, who can declare further ones.
    """
    allowed = {**shared, **own}
    for name, value in given.items():
        if name not in allowed:
            declaration = f'OPTIONS = {{"{name}": {type(value).__name__}}}'
            remedy = f"; or declare it in the workload's file: {declaration}" if in_file else ""
            raise UnknownOption(
                f"{workload} has no option {name!r}; {allowed_names(name, allowed)}{remedy}"
            )
        try:
            converted(value, allowed[name], f"option {name}")
        except WrongValue as error:
            raise ScenarioError(str(error)) from None
