"""Checks whether this operating system, processor and kernel can run real nodes or the simulator,
and builds the error messages if they cannot.
"""

from __future__ import annotations

import platform
import re
from pathlib import Path

from reprise.cluster.command_name import CALLED
from reprise.cluster.worlds.errors import HostUnfit, WorldUnavailable

IN_A_CONTAINER = "a container needs --privileged"
CONTROL_INSTEAD = f"{CALLED} control ... (a privileged container; needs only Docker)"

_NO_SIMULATOR = "the simulator cannot run on this machine"
_NAMES = {"Darwin": "macOS"}
_FORBID_USER_NAMESPACES = {
    "kernel.apparmor_restrict_unprivileged_userns": ("1", "0"),
    "kernel.unprivileged_userns_clone": ("0", "1"),
    "user.max_user_namespaces": ("0", "15000"),
}
"""Kernel setting -> the value that forbids user namespaces, and one that allows them."""


def linux_obstacle() -> str:
    """Return why real processes cannot run on this machine, or ``""`` on Linux.

    Their signals, disks and links need pidfd, fdatasync, prctl, /proc and namespaces.
    """
    system = platform.system()
    if system == "Linux":
        return ""
    return f"real processes need Linux, and this is {_NAMES.get(system, system)}"


def require_linux() -> None:
    """Raise WorldUnavailable unless this is Linux."""
    if obstacle := linux_obstacle():
        raise HostUnfit(obstacle)


def require_simulator() -> None:
    """Raise WorldUnavailable if it shows without a try that this machine cannot simulate other
    programs.
    """
    if obstacle := linux_obstacle():
        raise no_simulator(obstacle)
    if platform.machine() != "x86_64":
        raise WorldUnavailable(
            f"{_NO_SIMULATOR}: it needs an x86-64 processor, and this is {platform.machine()}"
        )
    if [*map(int, re.findall(r"\d+", platform.release())[:2])] < [5, 12]:
        raise WorldUnavailable(
            f"{_NO_SIMULATOR}: it needs Linux 5.12 or later, and this is {platform.release()}"
        )


def no_simulator(reason: str, remedy: str = "") -> WorldUnavailable:
    """Return the error of a machine that cannot simulate other programs."""
    return HostUnfit(f"{_NO_SIMULATOR}: {reason}", remedy)


def why_no_namespaces(error: str, *, as_root: bool) -> tuple[str, str]:
    """Return the reason and the remedy after a try to make namespaces has failed with `error`."""
    if as_root:
        return f"this root may not make namespaces ({error}); {IN_A_CONTAINER}", ""
    for name, (forbidden, allowed) in _FORBID_USER_NAMESPACES.items():
        if _setting(name) == forbidden:
            return f"{name} = {forbidden} forbids user namespaces", f"sudo sysctl {name}={allowed}"
    return f"user namespaces are forbidden ({error}); root needs none, and {IN_A_CONTAINER}", ""


def why_no_ptrace() -> str:
    """Return what keeps this process from tracing its children, after a try has failed."""
    scope = _setting("kernel.yama.ptrace_scope")
    if scope in ("2", "3"):
        return f"kernel.yama.ptrace_scope is {scope}, and must be 0 or 1"
    return f"run it outside strace, debuggers and sandboxes; {IN_A_CONTAINER}"


def _setting(name: str) -> str:
    """Return a setting of the kernel, or ``""`` if it has none of this name."""
    try:
        return Path("/proc/sys", *name.split(".")).read_text().strip()
    except OSError:
        return ""
