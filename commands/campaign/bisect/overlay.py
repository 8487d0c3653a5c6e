"""Build and run an old commit as if it were checked out, without changing the machine.

Its files lie at the path of the user's checkout, so an editable install, PYTHONPATH or an absolute
path leads to them. All other writes go to an overlay, which is thrown away before the next commit.
Only the command's own processes ever see these mounts, so there is nothing to undo after a kill.
"""

from __future__ import annotations

import json
import os
import sys
import tempfile
from collections.abc import Iterable, Sequence
from functools import cache
from pathlib import Path
from typing import Final

from reprise.cluster.python_path import IMPORT_FOLDER, IN_CHECKOUT, ROOT
from reprise.cluster.worlds.linux.cleanup import runtime_directory
from reprise.cluster.worlds.platforms import linux_obstacle
from reprise.cluster.worlds.waits import TOOL_S, run_within
from reprise.commands.campaign.bisect.clone import Clone, scratch_folder
from reprise.commands.campaign.bisect.overlay_mounts import TRAFFIC, View
from reprise.commands.campaign.bisect.overlay_network import Traffic, traffic_in
from reprise.commands.campaign.project.files import OUR_PARTS
from reprise.commands.campaign.project.references import paths_in
from reprise.commands.campaign.run.swept_folder import remove_tree
from reprise.harness.git import git_text
from reprise.harness.records.project import has_project

_MAIN: Final = f"from {View.__module__} import main; main()"
_MARKS_OF_AN_ENVIRONMENT: Final = ("pyvenv.cfg", "conda-meta")
_FOR_EVERYBODY: Final = 0o1777


class Overlay:
    """Wraps the commands that build and run the commit in `clone`, for the stored `run`."""

    def __init__(self, clone: Clone, run: Path, named: Iterable[str] = ()) -> None:
        """The `named` words may have paths to which the build writes."""
        self._writable = _likely_written([str(clone.original), *named])
        self._clone, self._layers = clone, clone.scratch / "layers"
        self._temporary = clone.scratch / "tmp"
        self._environments = _environments_in(clone.original)
        self._run = run.resolve()
        while has_project(self._run.parent):  # a shrunk run uses the files of that around it
            self._run = self._run.parent

    def reset(self) -> None:
        """Throw away all that the commit before has written."""
        for folder, mode in ((self._layers, 0o700), (self._temporary, _FOR_EVERYBODY)):
            remove_tree(folder)
            folder.mkdir()
            folder.chmod(mode)

    def traffic(self) -> Traffic:
        """Return what the last build has done in its network."""
        log = self._layers / TRAFFIC
        return traffic_in(log.read_text(encoding="ascii")) if log.exists() else Traffic()

    def for_build(self, command: Sequence[str], folder: Path, ports: Sequence[int]) -> list[str]:
        """Return what runs a build in `folder` of the checkout.

        It reaches no daemon of this machine, which would work outside the overlay, except at these
        TCP `ports`.
        """
        agent = os.environ.get("SSH_AUTH_SOCK")  # private dependencies need it
        shared = [Path(agent)] if agent else []
        view = self._view(folder, self._environments, shared)
        return _in_view(view._replace(opened_ports=ports), command)

    def for_runs(self, command: Sequence[str], folder: Path, exchange: Path) -> list[str]:
        """Return what runs Reprise after the build, which may have installed another release.

        The changes in `exchange` last. Runs need a temporary folder that can hold overlays, and a
        journal that outlives them.
        """
        ours = [ROOT / part for part in OUR_PARTS] if IN_CHECKOUT else [ROOT]
        shared = [*ours, exchange, self._temporary, runtime_directory().parent]
        words = ["env", f"TMPDIR={self._temporary}", *command]
        carried = [*self._environments, self._run]
        return _in_view(self._view(folder, carried, shared)._replace(is_build=False), words)

    def _view(self, folder: Path, carried: Sequence[Path], shared: Sequence[Path]) -> View:
        clone = self._clone
        return View(
            layers=str(self._layers),
            checkout=str(clone.original),
            clone=str(clone.folder),
            today=str(clone.today),
            carried=[str(path) for path in carried if clone.original in path.parents],
            shared=[str(path.resolve()) for path in shared if path.exists()],
            writable=self._writable,
            folder=str(folder),
        )


@cache
def overlay_obstacle() -> str:
    """Return why this machine has no overlays for this user; ``""`` if a trial has worked."""
    if linux_obstacle():
        return "overlays need Linux"
    with scratch_folder() as scratch:
        for name in ("layers", "checkout", "commit", "link"):
            (scratch / name).mkdir()
        view = View(
            layers=f"{scratch}/layers",
            checkout=f"{scratch}/checkout",
            clone=f"{scratch}/commit",
            today=f"{scratch}/link/today",
            writable=[str(scratch)],
        )
        tried = run_within(2 * TOOL_S, "the trial of an overlay", _in_view(view, ["true"]))
    if tried.returncode == 0:
        return ""
    return f"this machine mounts no overlay in {tempfile.gettempdir()} ({tried.stderr.strip()})"


def _in_view(view: View, command: Sequence[str]) -> list[str]:
    """The user's PYTHONPATH is for the command, and may hide what this Python needs."""
    code = f"import sys; sys.path.insert(0, {str(IMPORT_FOLDER)!r}); {_MAIN}"
    return [sys.executable, "-I", "-c", code, json.dumps(view), *command]


def _environments_in(checkout: Path) -> list[Path]:
    """Return those of Python and conda. No commit has them, and programs are started from there."""
    untracked = git_text(checkout, "ls-files", "-z", "--others", "--directory").split("\0")
    folders = [checkout / name for name in untracked if name.endswith("/")]
    found = [
        folder
        for folder in folders
        if any(os.path.exists(folder / mark) for mark in _MARKS_OF_AN_ENVIRONMENT)  # noqa: PTH110 - never raises
    ]
    return sorted({*found, Path(sys.prefix).resolve(), Path(sys.base_prefix).resolve()})


def _likely_written(named: Iterable[str]) -> list[str]:
    """Return the writable folders around the paths in these words and in variables."""
    words = [*named, tempfile.gettempdir(), "/var/tmp", *os.environ.values()]  # noqa: S108 - a name
    paths = {Path(os.path.realpath(path)) for word in words for path in paths_in(word)}
    folders = {next(filter(os.path.isdir, (path, *path.parents))) for path in paths}
    folders |= {folder.parent for folder in folders if folder.name == "bin"}  # the prefix
    return sorted(str(folder) for folder in folders if os.access(folder, os.W_OK))
