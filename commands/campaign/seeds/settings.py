"""For one seed of a search of the reference cluster, draw the size of the run and the settings of
its nodes, network and workload, now and then at an extreme.

What is not drawn here keeps the moderate values that every plan draws
(`commands.campaign.reference.plan`). A seed has few extremes, so that they seldom keep each other
from having an effect.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final, TypeVar

from msgspec import inspect

from reprise.cluster.worlds.tape import Stream
from reprise.commands.campaign.run.options import CLUSTER_OPTIONS
from reprise.workloads.catalogue import WorkloadEntry

Item = TypeVar("Item")

_LINKS: Final = ("loss_percent", "delay_min_ms", "delay_max_ms")
_APPENDS: Final = ("append_bytes_max", "appends_in_flight_max")
"""Many small appends overtake each other, and each refusal makes the leader send all of
them again.
"""
_SETTINGS: Final[tuple[tuple[int, tuple[str, ...], Sequence[tuple[Any, ...]]], ...]] = (
    (50, ("election_timeout_ms", "heartbeat_ms"), [(100, 40), (150, 40), (150, 70), (600, 60)]),
    (15, ("delay_min_ms", "delay_max_ms"), [(1, 1), (1, 60), (20, 25)]),
    (15, ("loss_percent",), [(10,), (20,)]),
    (10, ("duplication_percent",), [(50,), (100,)]),
    (30, ("snapshot_threshold",), [(0,), (1,), (3,), (1000,)]),
    (15, ("log_entries_kept",), [(1,), (1000,)]),
    (15, ("durability",), [("every",), ("snapshot",), ("snapshot",)]),
    # Over slow links, catching up in small messages takes longer than a node is given.
    (12, ("snapshot_chunk_bytes", *_LINKS), [(512, 1, 1, 2)]),
    (15, (*_APPENDS, *_LINKS), [(1, 2, 1, 1, 4), (256, 2, 1, 1, 4)]),
    (30, ("empty_probes",), [(True,)]),
    (25, ("forward_writes",), [(True,)]),
    (15, ("mvcc",), [(True,)]),
    (20, ("clock_lease_ms",), [(500,), (60_000,)]),
    (30, ("version_retention_ms",), [(1,), (100,)]),
    (5, ("spares",), [(1,), (4,)]),
)
"""In how many of a hundred seeds some options get one of these values."""

EXTREME_EVERY: Final = 4
"""One in so many seeds has an option of the workload at an end of its range."""
PERCENT_MAX: Final = 90
"""A run in which all operations are of one kind proves nothing."""
_LEAST: Final = {"enqueue_percent": 30}
NUMBER_MAX: Final = 1000
_NO_EXTREMES: Final = frozenset(
    {*CLUSTER_OPTIONS, "aimed_kill", "aimed_power_loss", "aimed_snapshot", "cutovers"}
)
"""Options that get no extreme values. `_SETTINGS` draws the options of the cluster, the aimed
faults are for the main job and for real nodes, and few runs have cutovers.
"""


def pick(draw: Stream, *choices: Item) -> Item:
    """Draw one of `choices`."""
    return choices[draw.below(len(choices))]


def draw_fields(draw: Stream, workload: WorkloadEntry) -> dict[str, Any]:
    """Draw the numbers of nodes, Raft groups and clients, and the rate."""
    clients, rate = pick(
        draw, (2, 40.0), (5, 20.0), *[(5, 40.0)] * 3, (10, 40.0), (20, 150.0), (30, 80.0)
    )
    nodes = pick(draw, 1, 1, 2, 4, 7, *[3] * 11, *[5] * 4)
    clients = max(clients, nodes // 2 + 1)  # so that one is at a node that stays a member
    return {
        "nodes": nodes,
        "groups": 1 if workload.one_group else pick(draw, *[1] * 12, 2, 2, 2, 3),
        "concurrency": clients + workload.encryption,  # one changes the data keys
        "rate": rate,
    }


def draw_options(
    draw: Stream, workload: WorkloadEntry, own: Mapping[str, Any], profile: Mapping[str, Any]
) -> dict[str, Any]:
    """Return drawn options, those of the `profile` and the user's `own`; later ones win. Options
    that must fit each other are replaced together.
    """
    drawn: dict[str, Any] = {}
    for percent, names, values in _SETTINGS:
        if draw.below(100) < percent:
            drawn |= zip(names, pick(draw, *values), strict=True)
    for name, kind in workload.options.items():
        values = () if name in _NO_EXTREMES else _extremes(name, inspect.type_info(kind))
        if values and not draw.below(EXTREME_EVERY):
            drawn[name] = pick(draw, *values)
    shares = [name for name in workload.options if name.endswith("_percent")]
    if most := next((name for name in shares if drawn.get(name) == PERCENT_MAX), ""):
        drawn |= {**dict.fromkeys(shares, 2), most: PERCENT_MAX}  # leaves room for writes
    for later in (profile, own):
        taken = {name for _, names, _ in _SETTINGS if later.keys() & names for name in names}
        drawn = {name: value for name, value in drawn.items() if name not in taken} | {**later}
    return drawn


def _extremes(name: str, kind: inspect.Type) -> Sequence[Any]:
    """Return the ends of the range of an option, or all its values if they are few."""
    if isinstance(kind, inspect.LiteralType):
        return kind.values
    if isinstance(kind, inspect.IntType | inspect.FloatType) and kind.ge is not None:
        most = PERCENT_MAX if name.endswith("_percent") else NUMBER_MAX
        return int(_LEAST.get(name, kind.ge)), int(min(most, kind.le or most))
    return (False, True) if isinstance(kind, inspect.BoolType) else ()
