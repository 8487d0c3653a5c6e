"""Learn which files the nodes open in the world ``local``, so that a failing run can keep a copy of
the user's program. The watch must not disturb a run that is judged.

Root watches every run, with a method that no program can notice. The method for other users can
interrupt a system call (`cluster.worlds.linux.open_watch`), and a program that fails for that has
no bug. So they watch one short run, which nobody judges.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from reprise.cluster.systems.compose.deployment import deployment_in
from reprise.cluster.worlds.hosts.namespaces.opened_files import SWITCH, OpenedFiles
from reprise.cluster.worlds.linux.open_watch import is_unnoticed
from reprise.cluster.worlds.real_time.log_watch import LogWatch
from reprise.cluster.worlds.system.world import SystemWorld
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.keeping import UsedFiles, project_of
from reprise.commands.campaign.project.libraries import program_hashes
from reprise.commands.campaign.project.systems import is_file
from reprise.commands.campaign.run.cutting_off import OutOfTime
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.run_test import run_test
from reprise.commands.campaign.run.swept_folder import swept_folder
from reprise.commands.campaign.systems.real_world import real_world
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.testbed import SystemTestbed
from reprise.commands.campaign.systems.versions import VERSIONS
from reprise.harness.errors import HarnessError
from reprise.harness.scenario import At, Drawn, ExactFault
from reprise.harness.store import RunFolder

_KILL_AT_S: Final = 0.5
"""A program opens other files when it recovers, so the short run has a restart."""
_LOAD_S: Final = 0.6
_LIMIT_S: Final = 3.0
"""The short run ends so long after its load began, even if the nodes never come back."""

SEEN: Final[dict[str, list[str]]] = {}
"""Program -> the files that its short run has opened. A search hands them to its workers."""


class FileWatch:
    """Finds the files that one run uses. Its nodes list what they open in `list_file`."""

    def __init__(self, run: ResolvedRun) -> None:
        self._is_installed = run.scenario.world == "local" and not deployment_in(run.system)
        self._seen_before = seen_in_short_run(run)
        self._opened = OpenedFiles(can_watch=_needs_files(run) and is_unnoticed())
        self._began_ns = time.time_ns()
        self.list_file = self._opened.file

    def close(self) -> None:
        """End the watch."""
        self._opened.close()

    def add_to(self, finished: Finished) -> Finished:
        """Return the run with its files and the hashes of its programs, after `close`."""
        if self._is_installed:
            finished = with_program_hashes(finished)
        used = replace(
            finished.used,
            watched=self._seen_before or self._opened.paths,
            is_observed=self._opened.is_complete,
            began_ns=self._began_ns,
        )
        return replace(finished, used=used)


def with_program_hashes(finished: Finished) -> Finished:
    """Add the hashes of installed programs. An installed program is no file of the project, and can
    change under the same version.
    """
    programs = [shutil.which(command[0]) for command in finished.used.commands if command]
    environment = finished.results.environment | program_hashes(filter(None, programs))
    return replace(finished, results=finished.results.replace(environment=environment))


def seen_in_short_run(run: ResolvedRun) -> list[str] | None:
    """Return what a short run like `run` opens; None if none is needed. It runs once."""
    if not _needs_files(run) or is_unnoticed():
        return None
    # Options may name another program. Those that seeds draw only change its settings.
    naming = sorted({*type(run.system).options, VERSIONS} - {*run.system.draws})
    program = repr([run.scenario.system, *map(run.scenario.options.get, naming)])
    if program not in SEEN:
        SEEN[program] = _watch(run)
    return SEEN[program]


def _needs_files(run: ResolvedRun) -> bool:
    scenario = run.scenario
    if scenario.world != "local" or deployment_in(run.system) or os.environ.get(SWITCH):
        return False
    return is_file(scenario.system) or bool(project_of(scenario, UsedFiles(), Path(os.devnull)))


def _watch(run: ResolvedRun) -> list[str]:
    kill = ExactFault(f="kill", targets=[*run.own_nodes], when=At(time_s=_KILL_AT_S))
    short = replace(run.scenario, nemesis=[], faults=[kill], time_limit_s=_LOAD_S, drawn=Drawn())
    with (
        swept_folder("reprise-watch-", "nodes") as path,
        closing(OpenedFiles()) as opened,
        suppress(HarnessError),  # the judged run reports what is wrong with the system
    ):
        run_test(_ShortRun(resolve(short), RunFolder(path), opened.file))
    return opened.paths


class _ShortRun(SystemTestbed[None]):
    """A test that only makes the nodes open their files, which they list in the file `opened`."""

    def __init__(self, run: ResolvedRun, folder: RunFolder, opened: str) -> None:
        super().__init__(run, folder, Tape(run.scenario.seed), LogWatch(folder.path, run.nodes))
        self._opened = opened

    def make_world(self) -> SystemWorld:
        return real_world(self.run, self.folder.path, opened=self._opened)

    async def prepare_load(self) -> bool:
        has_load = await super().prepare_load()
        if has_load:
            asyncio.get_running_loop().call_later(_LIMIT_S, self.world.end_early, OutOfTime())
        return has_load

    def check_history(self) -> None:
        """Check nothing: the watch may have made a system call fail."""
