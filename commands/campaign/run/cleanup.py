"""Remove what killed runs left on this machine: containers, networks, link rules, mounts,
processes.

A run undoes its changes when it ends; a run whose harness was killed cannot. The next run finds
such leftovers by their labels and by the journals that every run writes, and removes only those of
harnesses that no longer exist.
"""

from __future__ import annotations

from contextlib import closing

from reprise.cluster.worlds.disks.mounted.mount_table import unmount_stale
from reprise.cluster.worlds.disks.mounted.private_folders import remove_stale
from reprise.cluster.worlds.hosts.docker.cleanup import remove_leftovers
from reprise.cluster.worlds.hosts.docker.daemon import connect
from reprise.cluster.worlds.linux.cleanup import end_leftovers, runtime_directory
from reprise.cluster.worlds.linux.repair_journal import repair


def clean_up_killed_runs(*, containers: bool) -> list[str]:
    """Remove all leftovers, with `containers` also Docker's, and return one line for each.

    Raises WorldFailed if something cannot be removed, and WorldMissing if Docker does not answer.
    """
    # Mounts come first: a repair must not wait for one, while it keeps other runs from the journal.
    removed = [
        f"mount {mount_point}: left by a killed run, unmounted" for mount_point in unmount_stale()
    ]
    directory = runtime_directory()
    removed += [f"process {pid}: left by a killed run, ended" for pid in end_leftovers(directory)]
    if (directory / "changes").is_dir():
        removed += repair(directory / "changes")
    if containers:
        with closing(connect()) as client:
            removed += [
                f"{name}: left by a killed run, removed" for name in remove_leftovers(client)
            ]
    removed += [
        f"folder {mount_point}: left by a killed run, removed" for mount_point in remove_stale()
    ]
    return removed
