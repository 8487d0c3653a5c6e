"""Blame no program for a run that the observation of its opened files may have disturbed.

That can happen only without root; see `cluster.worlds.linux.open_watch`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing

from cluster.worlds.hosts.namespaces.opened_files import OpenedFiles
from commands.campaign.run.outcome import Finished
from harness.errors import RunFailed, SystemFailed
from harness.run_result import DISTURBED
from harness.store import RunFolder


def run_undisturbed(
    watched: Callable[[str], Finished],
    unwatched: Callable[[], Finished],
    opened: OpenedFiles,
    folder: RunFolder,
) -> Finished:
    """Return the `watched` run, which gets the file of `opened`.

    If it was disturbed and has not passed, its files move aside, and the `unwatched` run counts.
    """
    before = {*folder.path.iterdir()}
    try:
        with closing(opened):
            finished = watched(opened.file)
        if finished.results.valid is True or not opened.has_disturbed:
            return finished
    except (RunFailed, SystemFailed):
        if not opened.has_disturbed:
            raise
    folder.settle_disks(keep=False)
    written = {*folder.path.iterdir()} - before
    (folder.path / DISTURBED).mkdir()
    for path in written:
        path.rename(folder.path / DISTURBED / path.name)
    finished = unwatched()
    finished.results["facts"][DISTURBED] = 1
    return finished
