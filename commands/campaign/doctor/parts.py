"""Probes of ``reprise doctor`` for optional parts: Docker, SSH hosts, FUSE disks, the programs of
the shipped systems, and a browser. Each function tries one of them on this machine;
`MachineProbe.call` says what it returns and raises.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path
from typing import Final

from reprise.cluster.command_name import CALLED, IN_CONTROL_CONTAINER
from reprise.cluster.systems.catalogue import SHIPPED
from reprise.cluster.systems.missing_library import install_command
from reprise.cluster.worlds.disks.loop_disk import require_loop_disks
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk, require_mount
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.docker.base import OFFICIAL
from reprise.cluster.worlds.hosts.docker.daemon import (
    connect,
    daemon_socket,
    require_daemon_here,
    require_host,
)
from reprise.cluster.worlds.hosts.namespaces.unprivileged import try_isolation
from reprise.cluster.worlds.hosts.ssh.agent_pool import examine
from reprise.cluster.worlds.reference.docker.image import present_image
from reprise.cluster.worlds.system.programs import which
from reprise.commands.campaign.control.launch import engine_facts
from reprise.commands.campaign.extras import CLIENTS
from reprise.commands.campaign.run.real_worlds import reach_from_environment
from reprise.harness.fetching import is_installed


def docker(_folder: Path) -> str:
    """Reach the daemon, with the rights that faults need."""
    require_host()
    daemon_socket()
    with closing(connect()) as client:
        require_daemon_here(client)
        return f"--world docker: Docker {client.version()['Version']}, root, nft"


def control_container(_folder: Path) -> str:
    """Reach Docker's engine. The container is privileged, so it is not started unasked."""
    if IN_CONTROL_CONTAINER:
        return "all rows were tried in it"
    version = engine_facts()["ServerVersion"]
    return f"Docker {version} answers; not started unasked, so try it: {CALLED} control doctor"


def node_image(_folder: Path) -> str:
    """Look for the image of the reference cluster."""
    daemon_socket()
    with closing(connect()) as client:
        tag = present_image(client)
    if tag is None and shutil.which("mmdebstrap") is None:
        raise WorldMissing(
            f"not built; if {OFFICIAL} cannot be pulled, the base image is made with mmdebstrap",
            "apt-get install -y mmdebstrap",
        )
    if tag is None:
        raise WorldMissing("not built or out of date; the first run builds it", f"{CALLED} image")
    return tag


def ssh(_folder: Path) -> str:
    """Examine the hosts that the environment names."""
    if missing := [library for library in ("paramiko", "tenacity") if not is_installed(library)]:
        raise WorldMissing(
            f"the Python package {missing[0]} is missing",
            install_command("reprise-harness[worlds]"),
        )
    reach = reach_from_environment(os.environ)
    if not reach.hosts:
        return "--world ssh: set REPRISE_HOSTS=user@host,... to examine hosts too"
    results = examine(reach, len(reach.hosts))
    return "; ".join(
        f"{host}: {_describe_host(result.missing)}"
        for host, result in zip(reach.hosts, results, strict=True)
    )


_EXTRAS: Final = {
    "cut": "network partitions by the kernel",
    "link-faults": "packet loss and delay",
    "limits": "resource limits",
    "disk": "mounted disks",
    "realtime": "wall clock faults",
}
"""Capability that a host may lack -> description."""


def _describe_host(missing: Mapping[str, tuple[str, str]]) -> str:
    """Describe what a host supports besides running nodes, and why the rest is missing."""
    supported = ["nodes", *(text for name, text in _EXTRAS.items() if name not in missing)]
    unsupported = [
        f"no {_EXTRAS[name]}: {reason}{f' ({remedy})' if remedy else ''}"
        for name, (reason, remedy) in missing.items()
    ]
    return " - ".join([", ".join(supported), *unsupported])


def mounted_disks(folder: Path) -> str:
    """Mount a disk as the reference cluster does, or else as systems do, and cut its power."""
    try:
        require_mount()
    except WorldMissing as missing:
        try:
            try_isolation()
        except WorldMissing:
            raise missing from None
        from reprise.cluster.worlds.linux import abi  # noqa: PLC0415 - needs Linux

        abi.stand_for(0, 0)
        abi.call("unshare", abi.NEW_MOUNTS)
        _cut_power(folder)
        return f"for your own programs and the main job, but not with -o disk=mounted: {missing}"
    _cut_power(folder)
    return "FUSE: disks of real nodes can lose their power"


def _cut_power(folder: Path) -> None:
    original = folder / "original"
    original.write_text("text")
    with PowerDisk(folder / "source", folder / "mount") as disk:
        copy = disk.mount / "copy"
        if subprocess.run(
            ["cp", "-p", original, copy], capture_output=True, check=False
        ).returncode:
            raise WorldFailed("cp -p fails on a mounted disk")
        disk.settle()
        (disk.mount / "unsynced").touch()
        disk.power_loss()
        if [*disk.mount.iterdir()] != [copy]:
            raise WorldFailed("a power loss does not leave exactly what was synced")


def systems(_folder: Path) -> str:
    """Look for the programs of the shipped systems, and the libraries of their clients."""
    remedies = {}
    for entry in SHIPPED:
        kind = entry.load()
        # A system without a version of its own runs the user's program.
        if kind.version and not which(kind.version[0]):
            remedies[f"{entry.name} is not installed"] = kind.install
    if names := [name for name, library in CLIENTS.items() if not is_installed(library)]:
        remedies[f"no client for {', '.join(names)}"] = install_command("reprise-harness[systems]")
    if remedies:
        raise WorldMissing("; ".join(remedies), " && ".join(dict.fromkeys(remedies.values())))
    return f"--system {', '.join(entry.name for entry in SHIPPED)}"


def kernel_disks(_folder: Path) -> str:
    """Look for what the tests need that compare the mounted disk with real file systems."""
    try:
        require_loop_disks()
    except WorldMissing as missing:
        raise WorldMissing(f"{missing}; tests that need them are skipped", missing.remedy) from None
    return "ext4 and xfs on loop devices, root"


def browser(_folder: Path) -> str:
    """Look for the browser of the tests."""
    program = shutil.which("chromium")
    if program is None:
        raise WorldMissing(
            "no chromium; tests of the HTML report are skipped", "apt-get install -y chromium"
        )
    return program
