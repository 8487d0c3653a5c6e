"""Turn the parsed options of a command (a `CommandRequest`) into one `Scenario` for each world that
it names, and check that each world supports the scenario's faults.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from reprise.commands.campaign.project.extensions import is_file
from reprise.commands.campaign.run.options import UnknownOption
from reprise.commands.campaign.run.refusals import offering_another_world
from reprise.commands.cli.accepting import with_accepted
from reprise.commands.cli.options import CommandRequest, read_text
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario, check_values, parse_concurrency, workloads_in
from reprise.harness.toml_locations import located, location_of

if TYPE_CHECKING:
    from reprise.commands.campaign.systems.supported_workloads import ClientProbe


def scenarios_from(
    request: CommandRequest, *, workload: str | None, worlds: Sequence[str]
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
        seed = request.first_seed if request.seed is None else request.seed
        scenario = request.scenario(name, world, seed)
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
        with (
            offering_another_world(scenario, request.subject.try_world),
            _naming_the_line(request, scenario),
        ):
            request.subject.check(scenario)
        scenarios.append(with_accepted(scenario, request.accept, accept_all=request.accept_all))
    return scenarios


def supported_scenarios(request: CommandRequest, world: str, probe: ClientProbe) -> list[Scenario]:
    """Return a scenario in `world` for each workload that fits the client and the options."""
    subject = request.subject
    unnamed = request.scenario("", world, 0)
    unnamed = msgspec.structs.replace(unnamed, **{**subject.usual_size(world), **request.changes})
    scenarios, mistakes = [], []
    for workload in subject.searching.workloads(unnamed, probe):
        try:
            named = msgspec.structs.replace(request, workload=workload, worlds=())
            scenarios += scenarios_from(named, workload=None, worlds=[world])
        except UserMistake as mistake:  # an option may belong to another workload
            # A mistake in the user's own workload must not let the search pass without it.
            is_own = any(map(is_file, workloads_in(workload)))
            if is_own and not isinstance(mistake, UnknownOption):
                raise
            mistakes.append(mistake)
    if not scenarios:
        raise mistakes[0]
    return scenarios


@contextmanager
def _naming_the_line(request: CommandRequest, scenario: Scenario) -> Iterator[None]:
    """Add file and line to a mistake that is about a value of the system or of the scenario."""
    try:
        yield
    except UserMistake as mistake:
        # The class stays, because callers tell mistakes apart by it.
        mistake.args = (_with_line(str(mistake), request, Path(scenario.system)),)
        raise


def _with_line(message: str, request: CommandRequest, system: Path) -> str:
    if re.search(r": line \d+", message):
        return message
    if message.startswith((f"{system}: ", "faults of the system:")):
        if not system.is_file():
            return message
        message = message.removeprefix(f"{system}: ")
        if system.suffix != ".toml":  # `system_lines` adds the line
            return f"{system}: {message}"
        return located(message, system, read_text(system))
    if request.path is None:
        return message
    text = read_text(request.path)
    location = location_of(message, text)
    if location is None or location.keys[0] in request.changes:  # an option has replaced that value
        return message
    return located(message, request.path, text)
