"""Creates a Linux control group for a node's process that has none of its own, so that faults can
limit its processor time and memory.

It is made at the root of each hierarchy with the first limit and removed with the last; its
processes then move to the parent group. Files are written by programs (`tee`), because those can
run with ``sudo -n``.
"""

from __future__ import annotations

from pathlib import Path

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.limits import group_files
from reprise.cluster.worlds.linux.programs import CommandRunner, LocalRunner
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange
from reprise.cluster.worlds.world import Limits

_ROOT = Path("/sys/fs/cgroup")


class ControlGroup:
    """The control group `name`."""

    def __init__(
        self, name: str, changes: ChangeLog, *, root: Path = _ROOT, run: CommandRunner | None = None
    ) -> None:
        """`root` is where the hierarchies are mounted, `run` runs programs on that host."""
        self._name = name
        self._changes = changes
        self._root = root
        self._run = run or LocalRunner()
        self._version = 2 if (root / "cgroup.controllers").exists() else 1

    def apply(self, pid: int, limits: Limits) -> None:
        """Limit processor and memory of process `pid` and of what it starts. Raises WorldFailed."""
        if not limits.cpu_percent and not limits.memory_bytes:
            self.remove()
            return
        for folder in self.create(limits):
            self._run(["tee", f"{folder}/cgroup.procs"], str(pid))

    def create(self, limits: Limits) -> list[str]:
        """Make the group, if it is missing, and set its limits; return its folders."""
        files = group_files(self._version, limits)
        for change in self._changes_of(files):
            self._changes.open(change)
            self._run(["mkdir", "-p", change.name])
        for name, text in files.items():
            self._run(["tee", str(self._folder(name) / Path(name).name)], text)
        return [change.name for change in self._changes_of(files)]

    @property
    def folders(self) -> list[str]:
        """The folders of the group, one in each hierarchy, whether they exist or not."""
        return [change.name for change in self._changes_of(group_files(self._version, Limits()))]

    def remove(self) -> None:
        """Remove the group and its limits, if there is one. Raises WorldFailed."""
        for change in self._changes_of(group_files(self._version, Limits())):
            self._changes.undo(change)

    def probe(self, pid: int) -> str:
        """Try to limit process `pid`, with high limits; return why that fails, or ``""``."""
        try:
            self.apply(pid, Limits(cpu_percent=100_000))
        except WorldFailed as failure:
            return str(failure)
        finally:
            self.remove()
        return ""

    def _changes_of(self, files: dict[str, str]) -> list[HostChange]:
        folders = dict.fromkeys(map(self._folder, files))
        return [HostChange("control-group", str(folder)) for folder in folders]

    def _folder(self, file: str) -> Path:
        """Return the folder of the group in the hierarchy that has `file`."""
        return self._root / file.rpartition("/")[0] / self._name
