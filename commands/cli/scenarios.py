"""Make one scenario for each world of a request, and check that the world supports its faults.

The default size of a run (nodes, clients, rate, time) in each world stands here.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

import msgspec

from harness.errors import UserMistake

if TYPE_CHECKING:
    from commands.cli.options import Request
    from harness.scenario import Scenario

__all__ = ["scenarios_from"]

USUAL: Final[dict[str, dict[str, Any]]] = {
    "sim": {"nodes": 5, "concurrency": 5, "rate": 20.0, "time_limit_s": 6.0},
    "local": {"nodes": 3, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
    "docker": {"nodes": 5, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
    "ssh": {"nodes": 3, "concurrency": 5, "rate": 20.0, "time_limit_s": 12.0},
}
"""World -> default size of a run."""

_PROMISES: Final[dict[str, Any]] = {
    "options": {"durability": "data", "poison": "rollback"},
    "stimuli": {
        "replayed_registrations": 1,
        "replayed_noops": 1,
        "rollbacks_halted": 1,
        "acked_sync_writes": 1,
        "crash_points_hit": 1,
    },
}

MAIN_JOB: Final[dict[str, dict[str, Any]]] = {
    "sim": {},
    "local": _PROMISES,
    "docker": _PROMISES,
    "ssh": _PROMISES,
}
"""World -> further defaults of ``reprise run`` without a workload.

On real processes one run must itself show every promise: replays without effect, a rollback that
halts, and synced writes that survive. In simulation many seeds do so together.
"""


def scenarios_from(
    request: Request, *, workload: str | None, worlds: Sequence[str]
) -> list[Scenario]:
    """Return one scenario per world.

    `workload` and `worlds` are used where the request names none. Raise UserMistake if there is no
    workload, a value is out of bounds, or a world does not support a fault.
    """
    from commands.campaign.run.requirements import check_requirements
    from commands.campaign.systems.execution import check_system, usual_size
    from harness.scenario import OWN_SYSTEM, check_values, parse_concurrency

    name = request.workload or workload
    if name is None:
        raise UserMistake("no workload: name one, or give --scenario")
    scenarios = []
    for world in request.worlds or worlds:
        scenario = request.scenario(name, world, request.seed or 0)
        if request.file is None:
            defaults = USUAL[world] if request.workload else {**USUAL[world], **MAIN_JOB[world]}
            if scenario.system != OWN_SYSTEM:
                defaults = usual_size(scenario.system)
            elif world == "ssh" and request.reach.hosts:
                defaults = {**defaults, "nodes": len(request.reach.hosts)}
            scenario = msgspec.structs.replace(scenario, **{**defaults, **request.changes})
            if "options" in request.changes and "stimuli" in defaults:
                scenario = _with_given_options(scenario, defaults)
        if request.concurrency is not None:
            clients = parse_concurrency(request.concurrency, scenario.nodes)
            scenario = msgspec.structs.replace(scenario, concurrency=clients)
        check_values(scenario)
        if scenario.system == OWN_SYSTEM:
            check_requirements(scenario)
        else:
            check_system(scenario)
        scenarios.append(scenario)
    return scenarios


def _with_given_options(scenario: Scenario, defaults: Mapping[str, Any]) -> Scenario:
    """Return the scenario with the default options that the user did not give. Without the default
    poison no rollback is needed.
    """
    options = {**defaults["options"], **scenario.options}
    stimuli = dict(scenario.stimuli)
    if options["poison"] != defaults["options"]["poison"] and stimuli == defaults["stimuli"]:
        del stimuli["rollbacks_halted"]
    return msgspec.structs.replace(scenario, options=options, stimuli=stimuli)
