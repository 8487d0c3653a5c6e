"""The types of planned faults: what a search wants to have tried on a system. Pure.

A `FaultTemplate` is one fault of a fixed list, such as a power loss: where it applies, its script
of steps, and how its effect is recognised. A `FaultTarget` is a service of the system, or its
leader or followers. A `PlannedFault` is one template at one target, perhaps at a *crash site* that
earlier runs have seen, such as the rename of one kind of file.

`nemesis.episodes.listed_faults` has the templates, and `nemesis.episodes.planned_fault_order` their
order.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Generic, Literal, NamedTuple, TypeVar

from reprise.cluster.node_names import OWN, service_of
from reprise.harness.checkers.run.episode_effects import ExpectedEffect
from reprise.harness.planned_fault_names import (
    CATCHING_UP,
    STARTING,
    STARTING_CLEANLY,
    CrashSite,
    EventSite,
    FileSite,
    is_in_install,
    planned_fault_name,
    target_name,
)
from reprise.nemesis.episodes.schedule import Scope, Steps
from reprise.nemesis.episodes.steps import VERBS

PLANNED_FAULTS: Final = "everyday faults"
"""The stored name of the kind of run whose episodes are planned faults."""

ABSENCE_S, FAILOVER_S = 1.5, 1.5
"""What a crash site costs more if its node must first be away, and if that is one of a cluster."""
TRANSFER_S: Final = 7.0
"""What it costs to make a node need a snapshot."""
OUTAGE_MIN_S: Final = 3.0
"""A pause or a partition is at least longer than the usual timeout of clients."""
LONG_OUTAGE_S: Final = 10.0
"""Few timeouts of a program are longer."""

Author = TypeVar("Author")
"""What writes the steps of a planned fault:
`nemesis.episodes.planned_fault_steps.PlannedFaultAuthor`.
"""

SeenSites = Mapping[str, Mapping[str, int]]
"""Target -> crash site -> how often it came there."""


class FaultTarget(NamedTuple):
    """A service or one `role` in it, with what episodes may do to it and what its system says."""

    scope: Scope
    is_dependency: bool = False
    has_clients: bool = False
    is_worker: bool = False
    is_in_application: bool = False
    is_majority_promised: bool = False
    role: str = ""

    @property
    def name(self) -> str:
        """Its name in scenarios and results."""
        return target_name(service_of(self.scope.nodes[0]), self.role)

    @property
    def is_main(self) -> bool:
        """Whether its nodes are those of the system itself, and of no further service."""
        return service_of(self.scope.nodes[0]) == OWN

    @property
    def is_cluster(self) -> bool:
        """Whether it is a replicated store that is under test."""
        is_store = self.is_main and not (self.is_in_application or self.is_dependency)
        return is_store and len(self.scope.nodes) > 1


@dataclass(frozen=True, kw_only=True, eq=False)
class FaultTemplate(Generic[Author]):
    """One fault of the list. Its `name` is stored in scenarios and results."""

    name: str
    applies: Callable[[FaultTarget], object]
    needs: tuple[str, ...]
    """The verbs that its target must allow as well."""
    steps: Callable[[Author], Steps]
    effect: ExpectedEffect
    cost_s: float
    """About how long it takes, apart from its outages."""
    roles: Literal["each", "follower", "leader", "none"] = "each"
    """Which roles get a planned fault, if its service has a leader."""
    at_files: Callable[[Sequence[FileSite]], Sequence[FileSite]] | None = None
    """It has a planned fault for each crash site that this takes from those seen, the rare ones
    first.
    """
    at_children: bool = False
    at_maintenance: bool = False
    at_events: Sequence[str] = ()
    """It has a planned fault for each of these kinds that was seen."""
    outage_s: float = 0.0
    """Its outages last so long, or longer than the system's leases."""
    turns: int = 1
    """A cheap fault fires again, because even a busy worker may be between two jobs."""

    def __post_init__(self) -> None:
        if unknown := {*self.needs} - VERBS.keys():
            raise ValueError(f"the fault {self.name!r} needs {min(unknown)!r}, which is no verb")


class PlannedFault(NamedTuple):
    """One `fault` at one target, in a system whose leases end within `settle_s`."""

    target: FaultTarget
    fault: FaultTemplate[Any]
    settle_s: float = 0.0
    site: CrashSite | None = None

    @property
    def name(self) -> str:
        """Its name in scenarios and results."""
        return planned_fault_name(self.target.name, self.fault.name, self.site)

    @property
    def outage_s(self) -> float:
        """How long the service is away on purpose: longer than `settle_s`, so that leases end."""
        return max(self.fault.outage_s, self.settle_s + 1) if self.fault.outage_s else 0.0

    @property
    def needs_absence(self) -> bool:
        """Whether its node must be away before it can come to the crash site."""
        phase = self.site.phase if isinstance(self.site, FileSite) else ""
        return phase in (STARTING, STARTING_CLEANLY, CATCHING_UP) or self.is_in_install

    @property
    def is_in_install(self) -> bool:
        """Whether its crash site is a step in the install of a snapshot."""
        return is_in_install(self.site)

    @property
    def cost_s(self) -> float:
        """About how long it takes where programs start quickly."""
        if isinstance(self.site, EventSite):
            return TRANSFER_S if self.site.kind == "installed" else self.fault.cost_s
        if self.is_in_install:
            return TRANSFER_S + self.outage_s
        cost_s = (
            self.fault.cost_s + self.fault.turns * self.outage_s + ABSENCE_S * self.needs_absence
        )
        return cost_s + FAILOVER_S * bool(self.site and self.target.scope.fails_over)
