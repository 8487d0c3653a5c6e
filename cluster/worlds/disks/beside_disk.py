"""Notices whether a node on this machine writes files outside its data disk, where no simulated
power loss reaches them.

That decides no verdict, since such a file may be a log. It only makes the *disk control* longer:
the short run that puts a node's earlier files back, and expects the data to be gone then. Files
outside the node's folder cannot be put back, so the control is unknown if they may hold data.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable
from pathlib import Path

from reprise.cluster.worlds.disks.written_files import WrittenFiles, folder_contents


class FilesBesideDisk:
    """Compares at two times the `folder` of a node, and the files that its `processes` write."""

    def __init__(
        self, folder: Path, configuration: Container[Path], processes: Callable[[], Iterable[int]]
    ) -> None:
        """Note the files as they are. Hooks write the `configuration` anew at each start."""
        self._folder, self._configuration, self._processes = folder, configuration, processes
        self._in_folder = folder_contents(folder, configuration)
        self._open_files = WrittenFiles(folder, processes())

    def have_changed(self) -> bool:
        """Return whether one of them is new, or has another content."""
        in_folder = folder_contents(self._folder, self._configuration) - self._in_folder
        return bool(in_folder or self.changed_outside_folder())

    def changed_outside_folder(self) -> list[str]:
        """Return those that have changed outside of the folder, unless they look like logs.

        Their size says nothing: a few bytes may count the records on the disk.
        """
        return self._open_files.changed(self._processes(), least_bytes=1)
