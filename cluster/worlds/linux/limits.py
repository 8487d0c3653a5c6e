"""Applies resource faults to the processes of a node: limits of processor, memory and open files.

Processor and memory are limited by control groups, version 1 or 2; open files by prlimit(2), for
one process until it exits. The size of a disk is limited by `cluster.worlds.disks.mounted`.
"""

from __future__ import annotations

import resource
import subprocess
from pathlib import Path

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange
from reprise.cluster.worlds.waits import TOOL_S, run_within
from reprise.cluster.worlds.world import Limits

_PERIOD_US = 100_000
_NO_LIMIT = {1: "-1", 2: "max"}


def limit_open_files(pid: int, count: int) -> None:
    """Limit process `pid` to `count` open files; 0 removes the limit. Raises WorldFailed.

    Open files stay open. Only the soft limit is changed, so that undoing needs no root. A process
    of another user is limited as that user, because root may not do it where CAP_SYS_RESOURCE is
    missing.
    """
    try:
        hard = _hard_limit(Path(f"/proc/{pid}/limits").read_text())
        soft = min(count, hard) if count and hard != resource.RLIM_INFINITY else count or hard
        try:
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (soft, hard))
        except PermissionError:
            _limit_as_owner(pid, soft, hard)
    except (FileNotFoundError, ProcessLookupError):
        return
    except (OSError, ValueError, subprocess.CalledProcessError) as error:
        raise WorldFailed(f"process {pid} cannot be given {count} open files: {error}") from error


def _hard_limit(limits: str) -> int:
    """Return the hard limit of open files in the text of ``/proc/PID/limits``.

    Root may read that file even where it may not call prlimit(2).
    """
    line = next(line for line in limits.splitlines() if line.startswith("Max open files"))
    hard = line.split()[4]
    return resource.RLIM_INFINITY if hard == "unlimited" else int(hard)


def _limit_as_owner(pid: int, soft: int, hard: int) -> None:
    """Set the limit with prlimit(1) as the owner of the process; needs root."""
    owner = Path(f"/proc/{pid}").stat()
    values = [str(limit) if limit >= 0 else "unlimited" for limit in (soft, hard)]
    run_within(
        TOOL_S,
        "prlimit",
        ["prlimit", "--pid", str(pid), f"--nofile={':'.join(values)}"],
        user=owner.st_uid,
        group=owner.st_gid,
        check=True,
    )


def group_files(version: int, limits: Limits) -> dict[str, str]:
    """Return the content that each file of a control group needs for `limits`.

    Version 1 has a controller's name in front of each file's.
    """
    quota_us = limits.cpu_percent * _PERIOD_US // 100
    no_limit = _NO_LIMIT[version]
    memory = str(limits.memory_bytes or no_limit)
    if version == 1:
        return {
            "cpu/cpu.cfs_quota_us": str(quota_us or no_limit),
            "memory/memory.limit_in_bytes": memory,
        }
    return {"cpu.max": f"{quota_us or no_limit} {_PERIOD_US}", "memory.max": memory}


def group_of(membership: str) -> str:
    """Return a process's control group, read from the text of ``/proc/PID/cgroup`` (cgroups(7)).

    For version 1 it is the group of the controller ``cpu``; the others that are used here have the
    same path.
    """
    for line in membership.splitlines():
        _, controllers, path = line.split(":", 2)
        if not controllers or "cpu" in controllers.split(","):
            return path.lstrip("/")
    raise WorldFailed(f"no control group with the controller cpu in {membership!r}")


class GroupLimits:
    """The limits of an existing control group.

    `group` is its path in the hierarchy, such as ``docker/4f1b...``.
    """

    def __init__(
        self, group: str, changes: ChangeLog, *, root: Path = Path("/sys/fs/cgroup")
    ) -> None:
        self._changes = changes
        self._version = 2 if (root / "cgroup.controllers").exists() else 1
        self._root = root
        self._group = group
        self._made: dict[Path, HostChange] = {}

    def apply(self, limits: Limits) -> None:
        """Set `cpu_percent` (of one processor) and `memory_bytes` of `limits`. Raises WorldFailed.

        `Limits()` restores the earlier values.
        """
        unlimited = group_files(self._version, Limits())
        for name, text in group_files(self._version, limits).items():
            path = self._path(name)
            if text == unlimited[name]:
                change = self._made.pop(path, None)
                if change is not None:
                    self._changes.undo(change)
                continue
            try:
                change = self._made.get(path) or HostChange(
                    "kernel-file", str(path), before=path.read_text().strip()
                )
                self._changes.open(change)
                self._made[path] = change
                path.write_text(text)
            except OSError as error:
                raise WorldFailed(f"cannot write {text!r} to {path}: {error}") from error

    def _path(self, name: str) -> Path:
        controller, _, file = name.rpartition("/")
        return self._root / controller / self._group / file
