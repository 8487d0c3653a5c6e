"""The user's side of a search on remote workers: pack the files of the program into a *shipment*,
and check that each reply comes from the same program.

Not all files of a program are known before it runs: a command in `prepare` shows only then. So each
reply says what its run used. If the worker had another version of that, the reply is about another
program. The shipment then grows, and the call is made again.
"""

from __future__ import annotations

import os
import pickle
import re
import secrets
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from reprise.cluster.systems.compose.deployment import deployment_in
from reprise.commands.campaign.project.extensions import extension_files
from reprise.commands.campaign.project.keeping import names_to_copy
from reprise.commands.campaign.search.shipping.inventory import (
    EXECUTABLE,
    FILE,
    stated_usage,
    system_of,
    take_inventory,
)
from reprise.commands.campaign.search.shipping.messages import (
    SandboxReply,
    Shipment,
    ShippedFile,
    Usage,
)
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.errors import HarnessError
from reprise.harness.records.project import Project
from reprise.harness.scenario import Scenario

_SHIPMENTS_MAX: Final = 30
"""After so many shipments, workers that differ are refused: a file may change all the time."""
_CODE: Final = re.compile(r"\.(py|sh|[cm]?js|ts|rb|lua|pl|php|jar|class|so[.\d]*)$")
_START_S: Final = 30.0
"""How long the simulated start may take that shows which files the nodes open."""


def difference(ours: Mapping[str, str], theirs: Mapping[str, str]) -> str:
    """Return the first part in which a worker differs; ``""`` if there is none."""
    for name, version in ours.items():
        if theirs.get(name) != version:
            return f"its {name} is {theirs.get(name, 'missing')}, here it is {version}"
    for name in theirs:
        if name.startswith(EXECUTABLE) and name not in ours:
            return f"it has the {name}, which is missing here"
    return ""


class Sender:
    """The program of `scenario`. `key` names its current `shipment`. Not safe for threads."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario, self._system = scenario, system_of(scenario)
        self._hashes: dict[str, dict[str, str]] = {}
        """Those of each shipment, by its key."""
        self._usage = stated_usage(scenario, self._system)
        is_plain_local = scenario.world == "local" and not deployment_in(self._system)
        if self._system is not None and (scenario.simulated or is_plain_local):
            self._usage = self._usage.joined(_usage_of_a_start(replace(scenario, world="sim")))
        self._pack(*take_inventory(scenario, self._system, self._usage))

    def objection(self, reply: SandboxReply, key: str) -> str:
        """Return why a reply from a sandbox of the shipment `key` does not count, or ``""``.

        If more files would help, there is a new shipment afterwards.
        """
        usage = self._usage.joined(reply.usage)
        project, hashes = take_inventory(self._scenario, self._system, usage)
        # Runs may write to a file of the project, such as a log. It was equal at their start.
        settled = {
            name for name in self._hashes[key] if name.startswith(FILE) and not _CODE.search(name)
        }
        ours = {name: found for name, found in hashes.items() if name not in settled}
        problem = str(reply.error) if reply.hashes is None else difference(ours, reply.hashes)
        is_outdated = not ours.items() <= self._hashes[self.key].items()
        if problem and is_outdated and len(self._hashes) < _SHIPMENTS_MAX:
            self._usage = usage
            self._pack(project, hashes)
        return problem

    def _pack(self, project: Project | None, hashes: dict[str, str]) -> None:
        scenario = self._scenario
        variables = project.deployment.variables if project and project.deployment else {}
        # Docker's daemon sees none of the mounts of a sandbox.
        can_send = scenario.world != "docker"
        self.key = secrets.token_hex(8)
        self._hashes[self.key] = hashes
        self.shipment = Shipment(
            files=_files_of(project, with_content=can_send) if project else {},
            scenario=pickle.dumps(scenario),
            usage=self._usage,
            extensions={
                name: str(file.parent.resolve() / file.name)
                for name, file in extension_files(scenario).items()
            },
            python_path=[str(Path(project.root, folder)) for folder in project.python_path]
            if project
            else [],
            variables={name: value for name, value in variables.items() if value is not None},
            folder=str(Path.cwd()),
        )


def _files_of(project: Project, *, with_content: bool) -> dict[str, ShippedFile]:
    """Return the files of `project`, with the content of those that are not private."""
    files, sent = {}, names_to_copy(project) if with_content else []
    for name, found in project.files.items():
        original = Path(project.root, name)
        content = original.read_bytes() if name in sent else None
        files[str(original)] = ShippedFile(found, os.access(original, os.X_OK), content)
    return files


def _usage_of_a_start(scenario: Scenario) -> Usage:
    """Simulate a start here. On a worker, a program that is missing would leave no trace."""
    from reprise.commands.campaign.systems.simulation import run_simulator  # noqa: PLC0415 - Linux only

    with suppress(HarnessError):  # the first seed reports it, with its logs
        run = resolve(replace(scenario, nemesis=[], faults=[]))
        ending = run_simulator(run, load=False, cut_s=time.time() + _START_S)
        return Usage(frozenset((program,) for program in ending.executed), frozenset(ending.opened))
    return Usage()
