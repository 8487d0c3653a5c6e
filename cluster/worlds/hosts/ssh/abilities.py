"""Checks which faults can be injected on a remote host of the world ``ssh``. Reprise's agent on
that host tries each, and undoes it at once.

``cut``: drop packets. ``link-faults``: delay packets. ``limits``: limit a process. ``disk``: mount
disks that lose power. ``realtime``: change a node's wall clock (builds a library once).
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable

from reprise.cluster.worlds.disks.mounted.power_disk import require_fuse
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.linux.cleanup import lists_directory
from reprise.cluster.worlds.linux.clock_library import built_library
from reprise.cluster.worlds.linux.control_group import ControlGroup
from reprise.cluster.worlds.linux.programs import LocalRunner, elevation
from reprise.cluster.worlds.linux.repair_journal import (
    ChangeLog,
    HostChange,
    changes_directory,
    undo,
)
from reprise.cluster.worlds.network.links import Matrix, render, render_removal
from reprise.cluster.worlds.network.links_rates import has_netem
from reprise.cluster.worlds.network.packet_queue import render_rules
from reprise.cluster.worlds.world import LinkFault

_BECOME_ROOT = "log in as root, or as a user with `sudo -n`"


def missing_abilities() -> dict[str, tuple[str, str]]:
    """Run all `CHECKS`; return for each that failed what is missing, and the remedy."""
    missing = {}
    for word, check in CHECKS.items():
        try:
            check()
        except WorldMissing as error:
            missing[word] = (str(error), error.remedy)
    return missing


def _check_cuts() -> None:
    _require_root("drop packets")
    name = f"reprise_probe_{os.getpid()}"
    script = render(Matrix(addresses={}), name, "inet") + render_removal(name, "inet")
    _require("nft", "nftables")
    _try(["nft", "-f", "-"], script)


def _check_bad_links() -> None:
    _check_cuts()
    _require("tc", "iproute2")
    if has_netem(LocalRunner()):
        return
    _require("iptables", "iptables")
    chain = f"REPRISE-probe{os.getpid()}"
    try:
        rules = render_rules(chain, 0, {("192.0.2.1", "192.0.2.2"): LinkFault()})
        _try(["iptables-restore", "--noflush"], rules)
    finally:
        undo(HostChange("iptables-chain", chain))


def _check_limits() -> None:
    _require_root("limit processes")
    changes = ChangeLog(changes_directory(), f"probe-{os.getpid()}")
    limited = subprocess.Popen(["sleep", "60"])
    try:
        problem = ControlGroup(f"reprise_probe_{os.getpid()}", changes).probe(limited.pid)
    finally:
        limited.kill()
        limited.wait()
        changes.close()
    if problem:
        raise WorldMissing(
            f"cannot make a control group: {problem}", "mount /sys/fs/cgroup for writing"
        )


def _check_library() -> None:
    built_library(lists_directory() / "libraries")


def _require_root(what: str) -> None:
    if os.geteuid() != 0 and not elevation():
        raise WorldMissing(f"only root may {what}", _BECOME_ROOT)


def _require(program: str, package: str) -> None:
    try:
        LocalRunner()(["sh", "-c", f"command -v {program}"])
    except WorldFailed:
        raise WorldMissing(f"{program} is missing", f"apt-get install -y {package}") from None


def _try(command: list[str], text: str = "") -> None:
    try:
        LocalRunner()(command, text)
    except WorldFailed as failure:
        raise WorldMissing(str(failure), "give the host CAP_NET_ADMIN") from None


CHECKS: dict[str, Callable[[], None]] = {
    "cut": _check_cuts,
    "disk": require_fuse,
    "limits": _check_limits,
    "link-faults": _check_bad_links,
    "realtime": _check_library,
}
"""Name -> function that raises WorldMissing unless this host can do it."""
