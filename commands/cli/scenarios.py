"""Make one scenario for each world of a request, and check that the world supports its faults."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from commands.campaign.reference.guarantees import EARNING, GUARANTEES
from commands.campaign.run.refusals import offering_another_world
from commands.campaign.subjects.reference.subject import USUAL
from commands.cli.accepting import with_accepted
from commands.cli.options import Request
from harness.errors import UserMistake
from harness.scenario import Scenario, check_values, parse_concurrency

__all__ = ["USUAL", "scenarios_from"]

_EVERY_GUARANTEE: Final[dict[str, Any]] = {
    "options": EARNING,
    "stimuli": {"replayed_registrations": 1, **dict.fromkeys(GUARANTEES, 1), "crash_points_hit": 1},
}

MAIN_JOB: Final = {
    "sim": {"options": {"stress_disks": True}},
    "local": {**_EVERY_GUARANTEE, "time_limit_s": 8.0},  # part of everybody's first command
    **dict.fromkeys(("docker", "ssh"), _EVERY_GUARANTEE),
}
"""World -> further defaults of ``reprise run`` without a workload.

On real processes one run must itself show every guarantee: replays without effect, a rollback that
halts, and synced writes that survive. In simulation many seeds do so together, with small log
segments and with failing disks: a write whose fsync has failed must not be acknowledged.
"""


def scenarios_from(
    request: Request, *, workload: str | None, worlds: Sequence[str]
) -> list[Scenario]:
    """Return one scenario per world.

    `workload` and `worlds` are used where the request names none. Raise UserMistake if there is no
    workload, a value is out of bounds, or a world does not support a fault.
    """
    name = request.workload or workload
    if name is None:
        raise UserMistake("no workload: name one, or give --scenario")
    scenarios = []
    for world in request.worlds or worlds:
        scenario = request.scenario(name, world, request.seed or 0)
        if request.file is None:
            hosts = len(request.reach.hosts) if world == "ssh" else 0
            main_job = {} if request.workload else MAIN_JOB[world]
            defaults = {**request.subject.usual_size(world, hosts), **main_job}
            scenario = msgspec.structs.replace(scenario, **{**defaults, **request.changes})
            if "options" in request.changes and main_job:
                scenario = _with_given_options(scenario, defaults)
        if request.concurrency is not None:
            clients = parse_concurrency(request.concurrency, scenario.nodes)
            scenario = msgspec.structs.replace(scenario, concurrency=clients)
        check_values(scenario)
        with offering_another_world(scenario, request.subject.try_world):
            request.subject.check(scenario)
        scenarios.append(with_accepted(scenario, request.accept, accept_all=request.accept_all))
    return scenarios


def _with_given_options(scenario: Scenario, defaults: Mapping[str, Any]) -> Scenario:
    """Return the scenario with the default options that the user did not give. Without the default
    poison no rollback is needed.
    """
    options = {**defaults["options"], **scenario.options}
    stimuli = dict(scenario.stimuli)
    if stimuli == defaults.get("stimuli") and options["poison"] != EARNING["poison"]:
        del stimuli["rollbacks_halted"]
    return msgspec.structs.replace(scenario, options=options, stimuli=stimuli)
