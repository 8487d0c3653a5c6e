"""Make one scenario for each world of a request, and check that the world supports its faults."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from commands.campaign.run.refusals import offering_another_world
from commands.cli.accepting import with_accepted
from commands.cli.options import Request
from harness.errors import UserMistake
from harness.scenario import Scenario, check_values, parse_concurrency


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
            defaults = request.subject.usual_size(world, hosts)
            scenario = msgspec.structs.replace(scenario, **{**defaults, **request.changes})
            if not request.workload:
                scenario = request.subject.as_main_job(scenario, request.changes)
        if request.concurrency is not None:
            clients = parse_concurrency(request.concurrency, scenario.nodes)
            scenario = msgspec.structs.replace(scenario, concurrency=clients)
        check_values(scenario)
        with offering_another_world(scenario, request.subject.try_world):
            request.subject.check(scenario)
        scenarios.append(with_accepted(scenario, request.accept, accept_all=request.accept_all))
    return scenarios
