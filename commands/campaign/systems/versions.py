"""For tests of upgrades: give a system the versions of its program that the scenario's options
name, choose the version with which each node starts, and report which node ran which version when.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from reprise.cluster.systems.system import System
from reprise.cluster.trace import Event, VersionStarted
from reprise.cluster.worlds.system.programs import which
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.scenario import Scenario

VERSIONS = "versions"
"""The option with other versions than those of the system: ``old=PROGRAM,new=PROGRAM`` or
a table.
"""

FIRST_VERSIONS = "first_versions"
"""The option with the versions of n1, n2 ... at the start, for a mixed cluster: ``old,new``."""


def set_versions(system: System, scenario: Scenario) -> None:
    """Give `system` the versions of the scenario's options. Raises UserMistake if one
    cannot run.
    """
    given = scenario.options.get(VERSIONS)
    if given is not None:
        system.versions = _table(given)
    for name, program in system.versions.items():
        arguments = [program] if isinstance(program, str) else [*program]
        if scenario.world == "local" and any(arguments) and which(arguments[0]) is None:
            raise UserMistake(f"version {name}: there is no program {arguments[0]}")
    first_versions(system, scenario)


def first_versions(system: System, scenario: Scenario) -> list[str]:
    """Return the version of each node at the start; the last one given is that of all further
    nodes.

    Empty: the system has no versions. Raises UserMistake.
    """
    names = [*system.versions]
    given = scenario.options.get(FIRST_VERSIONS, names[:1])
    found = [part.strip() for part in given.split(",")] if isinstance(given, str) else [*given]
    for name in found:
        if name not in names:
            known = (
                allowed_names(str(name), names) if names else f"the option {VERSIONS} names some"
            )
            raise UserMistake(f"option {FIRST_VERSIONS}: {name!r} is unknown; {known}")
    return (found + found[-1:] * scenario.nodes)[: scenario.nodes]


def running_versions(trace: Sequence[Event]) -> dict[str, list[list[Any]]]:
    """Return for each node its versions, each with the second of its start."""
    found: dict[str, list[list[Any]]] = {}
    for event in trace:
        if isinstance(event, VersionStarted):
            found.setdefault(event.node, []).append([event.version, round(event.at_ns / 1e9, 3)])
    return found


def _table(given: object) -> dict[str, str | list[str]]:
    if isinstance(given, str):
        # A comma before a slash is part of the name of a folder.
        pairs = [part.partition("=") for part in re.split(r",(?![^,=]*/)", given)]
        found: Any = {name.strip(): program.strip() for name, equals, program in pairs if equals}
        right = len(found) == len(pairs)
    else:
        found = given
        right = isinstance(given, Mapping) and all(
            isinstance(program, str | list) for program in given.values()
        )
    if not right or "" in found:
        raise UserMistake(
            f"option {VERSIONS}: {given!r} is not allowed; write old=PROGRAM,new=PROGRAM"
        )
    return dict(found)
