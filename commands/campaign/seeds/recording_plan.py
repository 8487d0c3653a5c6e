"""Plan the *recordings* of a search: runs of a cluster whose file operations are recorded, so that
crash states (the disks that a crash could leave) can be built from them.

Each goes through fixed *stages*, such as a failover or a change of members, under a light load.
Successive recordings vary the workload and the *draws*, the settings that a system offers for
variation. If a search can have none, the plan names the *obstacle*. Pure.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.services import further_nodes, stores_of
from reprise.cluster.systems.system import System
from reprise.commands.campaign.seeds.seed_plan import by_weight, drawn_together, draws_its_kind
from reprise.commands.campaign.systems.fault_list import is_application
from reprise.commands.campaign.systems.faults import episode_scope
from reprise.commands.campaign.systems.joint_scenarios import with_workloads
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.checkers.run.episode_facts import PLANNED_FAULT
from reprise.harness.planned_fault_names import planned_fault_name, target_name
from reprise.harness.scenario import At, Drawn, ExactFault, Scenario
from reprise.nemesis.episodes.listed_faults import SNAPSHOT_TRANSFER
from reprise.nemesis.episodes.recording_stages import (
    CATCHING_UP,
    NEW_MEMBER,
    RECORDING_RUN,
    STAGE,
    stages_for,
)
from reprise.nemesis.episodes.schedule import EPISODES, Scope, Steps
from reprise.nemesis.episodes.steps import EPISODE
from reprise.workloads.exact import EXACT
from reprise.workloads.resuming import RESUMABLE

CHOSEN_FAULTS: Final = "they and the list of faults need a search without --nemesis or --scenario"
_FIRST_RECORDINGS_MAX: Final = 3
_RATE_HZ, _WAITING_HZ = 40.0, 20.0
"""The steps ask for the bursts that they need. Each further operation slows all later states."""
_FIRST_STAGE: Final = At(time_s=0.3)
_TIME_LIMIT_S: Final = 1.0
"""The stages follow each other, however long they take."""
_LOADS: Final = {
    "append": {"read_percent": 10, "length_max": 2, "elements_max": 32},
    "register": {"read_percent": 10},
}
"""Only writes bring new states, and each state reads all keys back."""


class RecordingPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The recordings of one search. It has none if there is an `obstacle`."""

    given: Scenario
    scope: Scope
    workloads: Sequence[str]
    draws: Mapping[str, Sequence[Any]]
    obstacle: str = ""
    has_containers: bool = False

    @property
    def first_recordings(self) -> int:
        """So many recordings have had each value of the draws, or else the most frequent values."""
        values = max((len(by_weight(values)) for values in self.draws.values()), default=1)
        return min(_FIRST_RECORDINGS_MAX, values)

    def scenario(self, turn: int, seed: int) -> Scenario:
        """Return the recording that has `turn` others before it."""
        workload = self.workloads[turn // self.first_recordings % len(self.workloads)]
        given = with_workloads(self.given, [workload])
        mix = _LOADS.get(workload, {})
        stages = stages_for(self.scope)
        if self.has_containers and NEW_MEMBER in stages:  # their recording ends there
            stages[NEW_MEMBER] = stages.pop(NEW_MEMBER)
        return replace(
            given,
            seed=seed,
            nemesis=[],
            faults=[self._episode(*stage) for stage in stages.items()],
            rate=min(given.rate, _RATE_HZ),
            time_limit_s=_TIME_LIMIT_S,
            options={**mix, **drawn_together(self.draws, turn), **given.options},
            drawn=Drawn(kind=RECORDING_RUN, waiting_rate=_WAITING_HZ),
        )

    def _episode(self, stage: str, steps: Steps) -> ExactFault:
        value: dict[str, Any] = {STAGE: stage, "steps": steps}
        if stage == CATCHING_UP:  # it is a planned fault too, and shows the crash sites of others
            target = target_name(OWN, "follower" if self.scope.tells_leader else "")
            value[PLANNED_FAULT] = planned_fault_name(target, SNAPSHOT_TRANSFER.name)
        return ExactFault(f=EPISODE, when=_FIRST_STAGE, value=value)


def plan_recordings(
    given: Scenario, system: System, workloads: Collection[str]
) -> RecordingPlan | None:
    """Return the plan for a search of `workloads`; None unless it draws faults for a cluster."""
    if given.faults or given.nodes == 1 or is_application(system) or EXACT in given.options:
        return None
    scope = Scope(nodes=(), verbs=())
    if draws_its_kind(given):
        searched = replace(
            given, nemesis=[EPISODES, *given.nemesis], drawn=Drawn(kind=RECORDING_RUN)
        )
        scope = episode_scope(resolve(searched, system))
    usable = [name for name in RESUMABLE if name in workloads]
    further, is_recorded = ", ".join(further_nodes(system)), given.world in ("local", "docker")
    obstacles = {
        CHOSEN_FAULTS: not scope.verbs,
        f"they need the nodes of one store alone, without {further}": bool(further),
        "they need the nodes of one store, and these are several": len(stores_of(system)) > 1,
        f"they need the world local or docker, and this is {given.world}": not is_recorded,
        "they need kill among the system's faults": "kill" not in scope.verbs,
        f"they need one of the workloads {', '.join(RESUMABLE)}": not usable,
    }
    obstacle = next((reason for reason, holds in obstacles.items() if holds), "")
    draws = {name: values for name, values in system.draws.items() if name not in given.options}
    return RecordingPlan(
        given=given,
        scope=scope,
        workloads=usable,
        draws=draws,
        obstacle=obstacle,
        has_containers=bool(containers_of(system)),
    )
