"""Run the setup commands of a simulated system (`System.prepare`) only once, and reuse the files
that they leave for all seeds of this process.

`cluster.worlds.hosts.simulator.prepared` says why that is a simulation of its own.
"""

from __future__ import annotations

import os
import tempfile
import threading
import weakref
from collections.abc import Callable
from contextlib import suppress

import msgspec

from reprise.cluster.systems.services import services_of
from reprise.cluster.systems.system import Service
from reprise.cluster.worlds.hosts.simulator.moved_folders import Move
from reprise.cluster.worlds.hosts.simulator.prepared import Archive
from reprise.cluster.worlds.hosts.simulator.server import SimulationEnd
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.versions import FIRST_VERSIONS, VERSIONS
from reprise.harness.scenario import Scenario, dump_scenario

_KEPT_MAX = 4
_kept: dict[str, Preparation] = {}
"""By their scenario and process, oldest first."""
_lock = threading.Lock()


class Preparation:
    """What the commands of `System.prepare` have left, in a file without a name."""

    def __init__(self, run: ResolvedRun, simulate: Callable[..., SimulationEnd]) -> None:
        descriptor, name = tempfile.mkstemp()
        os.unlink(name)  # noqa: PTH108 - it is a string
        weakref.finalize(self, os.close, descriptor)
        file = f"/proc/{os.getpid()}/fd/{descriptor}"
        self._ending = simulate(run, archive=Archive(file))
        self._cpu_s = self._ending.cpu_s
        self.archive = Archive(file, self._ending.kept)
        self._used = [run.scenario.system, *self._ending.executed, *self._ending.opened]
        self._versions = _versions_of(self._used)

    def is_current(self) -> bool:
        """Return whether the files that it has used are unchanged."""
        return _versions_of(self._used) == self._versions

    def add_to(self, ending: SimulationEnd) -> None:
        """Let a run name the programs that made its files; the first one gets their time too."""
        ending.executed = [*dict.fromkeys([*self._ending.executed, *ending.executed])]
        ending.opened = [*dict.fromkeys([*self._ending.opened, *ending.opened])]
        ending.cpu_parts["start-up"] += self._cpu_s
        self._cpu_s = 0.0


def preparation_of(
    run: ResolvedRun, simulate: Callable[..., SimulationEnd], moves: tuple[Move, ...]
) -> Preparation | None:
    """Return the preparation for `run`; None if its system has none. `simulate` gets a
    run and fields of `Simulation`.

    A failed one keeps nothing, so the run itself meets the failure and reports it.
    """
    scenario, kind = run.scenario, type(run.system)
    # Later services are prepared while the first runs, and their commands may talk to it.
    first = next(iter(services_of(kind).values()), kind)
    if not (_prepares(kind) or _prepares(first)):
        return None
    shared = {*kind.options, VERSIONS, FIRST_VERSIONS} - {*kind.draws}
    options = {name: scenario.options[name] for name in sorted(shared & {*scenario.options})}
    plain = Scenario(workload="set", system=scenario.system, world=scenario.world, seed=0)
    plain = msgspec.structs.replace(plain, nodes=scenario.nodes, options=options)
    key = f"{os.getpid()} {os.getenv('PATH')} {moves} {dump_scenario(plain)}"
    with _lock:
        found = _kept.pop(key, None)
        if not (found and found.is_current()):
            found = Preparation(resolve(plain, system_with_options(kind, plain)), simulate)
        _kept[key] = found
        if len(_kept) > _KEPT_MAX:
            del _kept[next(iter(_kept))]
        return _kept[key]


def _prepares(kind: type[Service]) -> bool:
    """Return whether a service may have commands that prepare its nodes."""
    description = getattr(kind, "description", None)
    return kind.prepare is not Service.prepare and bool(getattr(description, "prepare", True))


def _versions_of(paths: list[str]) -> dict[str, tuple[int, int]]:
    """Return size and time of the files among `paths`."""
    versions = {}
    for path in paths:
        with suppress(OSError, ValueError):
            if os.path.isfile(path) and not path.startswith(("/proc/", "/sys/")):  # noqa: PTH113 - faster
                found = os.stat(path)  # noqa: PTH116 - as above
                versions[path] = (found.st_size, found.st_mtime_ns)
    return versions
