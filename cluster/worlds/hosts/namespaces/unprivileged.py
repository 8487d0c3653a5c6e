"""Lets a user without root run nodes in Linux namespaces: the harness runs as root of a user
namespace of its own.

`enter_user_namespace` starts this command again in one; `IsolatedHosts` then works as for root.
Only one user id exists there, so programs for other users get a further user namespace, in which
theirs stands for it. Some distributions forbid user namespaces by a setting; errors name it.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from reprise.cluster.python_path import hidden_python_path, module_path
from reprise.cluster.worlds.disks.mounted.power_disk import require_fuse, require_mount
from reprise.cluster.worlds.errors import HostUnfit, WorldFailed
from reprise.cluster.worlds.linux.machine_speed import slowness
from reprise.cluster.worlds.linux.programs import PACKAGES, missing_programs
from reprise.cluster.worlds.platforms import linux_obstacle, require_linux, why_no_namespaces
from reprise.cluster.worlds.waits import TOOL_S, run_within

_ENTER = ("unshare", "--user", "--map-root-user", "--net", "--mount")
_WITH_LOOPBACK = ("sh", "-c", '(PATH=$PATH:/usr/sbin:/sbin; ip link set lo up) && exec "$@"', "sh")
"""The scheduler and the workers of ``--scheduler local`` talk over it."""
_MOUNT_A_DISK = (
    "from reprise.cluster.worlds.disks.mounted.power_disk import require_mount; require_mount()"
)


def enter_user_namespace(arguments: Sequence[str] = ()) -> None:
    """Start this command again, or Python with `arguments`, as root of a new user namespace; return
    at once for root.

    Call it before anything else: the process is replaced, and has only a loopback of its own.
    Raises WorldMissing where user namespaces are forbidden.
    """
    if os.geteuid() == 0:
        return
    require_isolation()
    sys.stdout.flush()
    sys.stderr.flush()
    command = [sys.executable, *(arguments or sys.orig_argv[1:])]
    words = [*_ENTER, "--", *_WITH_LOOPBACK, *command]
    with hidden_python_path():
        os.execvp(words[0], words)  # noqa: S606 - this command again


def require_isolation() -> None:
    """Raise WorldMissing, with the command that helps, unless this user can have isolated hosts."""
    require_linux()
    missing = missing_programs(["ip", "nft", "nsenter", "unshare"])
    if missing:
        packages = " ".join(dict.fromkeys(PACKAGES[name] for name in missing))
        raise HostUnfit(f"{', '.join(missing)}: not installed", f"apt-get install -y {packages}")
    as_root = os.geteuid() == 0
    arguments = ["unshare", "--net", "--mount", "true"] if as_root else [*_ENTER, "true"]
    tried = run_within(TOOL_S, "unshare", arguments)
    if tried.returncode != 0:
        raise HostUnfit(*why_no_namespaces(tried.stderr.strip(), as_root=as_root))
    require_fuse("in real time a system needs FUSE for its disks, whatever its faults")


def try_isolation() -> None:
    """Do what `require_isolation` does, and mount a disk where a run would."""
    require_isolation()
    entry = () if os.geteuid() == 0 else _ENTER
    tried = run_within(
        2 * TOOL_S * slowness(),
        "the trial mount of a disk",
        [*entry, sys.executable, "-P", "-c", _MOUNT_A_DISK],
        env={**os.environ, "PYTHONPATH": module_path()},
    )
    if tried.returncode != 0:
        raise HostUnfit("the disks of nodes cannot be mounted with FUSE")


def mounts_only_in_namespace() -> bool:
    """Return whether this user can mount disks in a user namespace, but not outside of one. That
    is so where ``fusermount3`` is not setuid.
    """
    if os.geteuid() == 0 or linux_obstacle():
        return False
    with suppress(WorldFailed):
        require_mount()
        return False
    with suppress(WorldFailed):
        try_isolation()
        return True
    return False


def exists_here(user: int) -> bool:
    """Return whether the user id `user` exists in this process's user namespace."""
    for line in Path("/proc/self/uid_map").read_text().splitlines():
        first, _, count = map(int, line.split())
        if first <= user < first + count:
            return True
    return False
