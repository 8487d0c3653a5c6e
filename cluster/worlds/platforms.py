"""What runs on which operating system: simulation everywhere, real processes on Linux."""

from __future__ import annotations

import platform
import re

from cluster.worlds.errors import WorldMissing

_NAMES = {"Darwin": "macOS"}


def linux_obstacle() -> str:
    """Return why real processes cannot run on this machine, or ``""`` on Linux.

    Their signals, disks and links need pidfd, fdatasync, prctl, /proc and namespaces.
    """
    system = platform.system()
    if system == "Linux":
        return ""
    return f"real processes need Linux, and this is {_NAMES.get(system, system)}"


def require_linux() -> None:
    """Raise WorldMissing unless this is Linux."""
    if obstacle := linux_obstacle():
        raise WorldMissing(obstacle, "--world sim, or a virtual machine with Linux")


def require_simulator() -> None:
    """Raise WorldMissing if it shows without a try that this machine cannot simulate other
    programs.
    """
    if obstacle := linux_obstacle():
        raise no_simulator(obstacle)
    if platform.machine() != "x86_64":
        raise no_simulator(f"it needs an x86-64 processor, and this is {platform.machine()}")
    if [*map(int, re.findall(r"\d+", platform.release())[:2])] < [5, 12]:
        raise no_simulator(f"it needs Linux 5.12 or later, and this is {platform.release()}")


def no_simulator(reason: str) -> WorldMissing:
    """Return the error of a machine that cannot simulate other programs."""
    return WorldMissing(f"the simulator cannot run on this machine: {reason}", "--world local")
