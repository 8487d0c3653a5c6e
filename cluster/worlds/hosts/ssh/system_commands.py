"""The commands with which the harness runs one node of a system under test on a remote host, and
injects its faults. Reprise's *agent* on that host carries them out.

The program runs as in the world local, with processes and mounts of its own, but in the host's own
network. That needs root.
"""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.effects import DiskCounts
from reprise.cluster.worlds.assertion_writes import RECORD
from reprise.cluster.worlds.errors import WorldFailed, WorldMissing
from reprise.cluster.worlds.hosts.namespaces.host import IsolatedHost
from reprise.cluster.worlds.hosts.ssh.agent_messages import ProgramEnd, SystemOrder
from reprise.cluster.worlds.hosts.ssh.file_follower import FileFollower
from reprise.cluster.worlds.hosts.ssh.installed import undoing_installation
from reprise.cluster.worlds.hosts.ssh.node_commands import (
    HOME,
    NodeCommands,
    Send,
    opened,
    repair_host,
)
from reprise.cluster.worlds.linux.guard import Guard
from reprise.cluster.worlds.linux.repair_journal import ChangeLog, HostChange
from reprise.cluster.worlds.network.held_connection import WantedConnection
from reprise.cluster.worlds.real_time.event_loop import ending_nodes
from reprise.cluster.worlds.system.programs import missing_program, search_path, version_of, which
from reprise.cluster.worlds.world import ARMED_CRASH_TIMEOUT_S, DiskCrash, DiskFault, Limits

_INSTALL_TIMEOUT_S = 600.0
_APT_OPTIONS = """
APT::Get::Assume-Yes "true";
APT::Install-Recommends "false";
Acquire::Check-Valid-Until "false";
"""
"""Old snapshots of an archive count as valid: many machines install from one."""


class SystemCommands(NodeCommands):
    """The commands for a node of a system. The harness calls them with the prefix ``system_``."""

    NAMES = (
        *NodeCommands.NAMES,
        *("do", "run", "start", "stop_listening", "version", "write"),
        *("keep_copies", "put_disk_back", "put_folder_back"),
        *("arm", "disk_fault", "end_first_start", "limit"),
        *("count_senders", "disk_counts", "senders"),
        *("has_held", "hold_connection", "release_connection"),
    )

    def __init__(self, send: Send) -> None:
        super().__init__(send)
        self._installing = asyncio.Lock()
        self._host: IsolatedHost | None = None
        self._placeholder: socket.socket | None = None

    async def open(self, **order: Any) -> str:
        """Make the node's disk; return its folder. Installs the program if it is missing."""
        wanted = msgspec.convert(order, SystemOrder)
        if os.geteuid() != 0:
            raise WorldMissing(
                "systems over SSH need root on their hosts",
                "log in as root, or as a user with `sudo -n`",
            )
        repair_host()
        self._placeholder = _listen(wanted.addresses[wanted.node], wanted.port)
        self._undo.callback(self._placeholder.close)
        self._port = wanted.port
        changes = self._prepare(wanted.cluster, wanted.node, wanted.seed)
        self._folder.chmod(0o755)
        names = self._folder / "hosts"
        lines = ["127.0.0.1 localhost", *(f"{ip} {name}" for name, ip in wanted.addresses.items())]
        names.write_text("\n".join([*lines, ""]))
        self._host = IsolatedHost(
            wanted.node,
            wanted.addresses[wanted.node],
            network=None,
            folder=self._folder,
            names=names,
            name_rule=wanted.name_rule,
            zeros=wanted.zeros,
            changes=changes,
        )
        self._undo.callback(self._host.close)
        self._followers.append(FileFollower(self._host.disk.source / RECORD, lines=True))
        self._host.tear_by(wanted.seed)
        await asyncio.to_thread(self._host.disk.start)
        guard = Guard()
        self._undo.callback(guard.dismiss)
        return str(self._folder)

    async def stop_listening(self) -> None:
        """Free the node's port, which the other hosts have tried since `open`."""
        opened(self._placeholder).close()

    async def close(self) -> None:
        """End the program and undo everything. May be called in any state."""
        try:
            if self._host is not None:  # else the event loop and the thread would both reap it
                async with ending_nodes():
                    await self._host.kill()
        finally:
            await asyncio.to_thread(self._undo.close)

    # -- the program -------------------------------------------------------------------------------

    async def version(self, command: list[str]) -> str:
        return await asyncio.to_thread(version_of, command)

    async def write(self, name: str, data: bytes) -> str:
        """Write a file into the node's folder; return its path."""
        path = self._folder / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(data)
        path.chmod(0o755 if name.startswith("files/") else 0o644)
        return str(path)

    async def run(
        self,
        command: list[str],
        install: str,
        user: str,
        *,
        environment: dict[str, str],
        unset_variables: list[str],
        limit_s: float,
    ) -> None:
        """Run a step of preparation and wait for its end, `limit_s` at most."""
        await self._require(command[0], install)
        opened(self._host).unset_variables = unset_variables
        await asyncio.to_thread(
            opened(self._host).run, command, user=user, environment=environment, timeout_s=limit_s
        )

    async def start(
        self,
        command: list[str],
        install: str,
        user: str,
        environment: dict[str, str],
        unset_variables: list[str],
    ) -> None:
        """Start the program; its end is sent as `ProgramEnd`."""
        if failure := opened(self._host).disk.failure:  # an agent has no watchdog to report it
            raise failure
        await self._require(command[0], install)
        opened(self._host).unset_variables = unset_variables
        await opened(self._host).launch(
            command, user=user, environment=environment, ended=self._ended
        )

    async def do(self, what: str, arguments: list[Any]) -> Any:
        """Call a method of the host that needs no more than numbers: kill, pause, settle ..."""
        if what not in (
            "begin_first_start",
            "disk_differences",
            "disk_heal",
            "kill",
            "limit_disk",
            "lose_power",
            "lost_work",
            "pause",
            "resume",
            "set_realtime",
            "settle",
            "terminate",
        ):
            raise WorldFailed(f"the host has no command {what}")
        return await getattr(opened(self._host), what)(*arguments)

    async def keep_copies(self) -> None:
        await asyncio.to_thread(opened(self._host).control_copies().keep)

    async def put_disk_back(self) -> list[str]:
        return await asyncio.to_thread(opened(self._host).control_copies().put_disk_back)

    async def put_folder_back(self, changed: list[str]) -> None:
        await asyncio.to_thread(opened(self._host).control_copies().put_folder_back, changed)

    async def end_first_start(self, *, is_trusted: bool) -> None:
        await opened(self._host).end_first_start(is_trusted=is_trusted)

    async def arm(self, crash: dict[str, Any] | None) -> None:
        wanted = None if crash is None else msgspec.convert(crash, DiskCrash)
        host = opened(self._host)
        await asyncio.to_thread(host.arm, wanted)
        if wanted is None and host.killed_by:  # the harness learns of a fired crash with the end
            await host.wait(ARMED_CRASH_TIMEOUT_S)

    async def disk_fault(self, **fault: Any) -> None:
        await opened(self._host).disk_fault(msgspec.convert(fault, DiskFault))

    async def disk_counts(self) -> DiskCounts:
        status = await asyncio.to_thread(opened(self._host).disk.status)
        return DiskCounts(operations=status.newest, errors=status.errors)

    async def count_senders(self, addresses: dict[str, str]) -> None:
        await asyncio.to_thread(opened(self._links).count_senders, addresses)

    async def hold_connection(self, wanted: dict[str, Any]) -> None:
        """Hold the `WantedConnection`."""
        connection = msgspec.convert(wanted | {"port": self._port}, WantedConnection)
        await asyncio.to_thread(opened(self._links).held.hold, connection)

    async def has_held(self) -> bool:
        """See `HeldConnection`."""
        return await asyncio.to_thread(opened(self._links).held.has_held)

    async def release_connection(self) -> None:
        """See `HeldConnection`."""
        await asyncio.to_thread(opened(self._links).held.release)

    async def senders(self) -> list[str] | None:
        return await asyncio.to_thread(opened(self._links).senders)

    async def limit(self, **limits: Any) -> None:
        await opened(self._host).limit(msgspec.convert(limits, Limits))

    # -- private -----------------------------------------------------------------------------------

    async def _require(self, program: str, install: str) -> None:
        """Install `program` if it is missing. Raises WorldMissing."""
        async with self._installing:
            await asyncio.to_thread(_install, program, install, opened(self._changes))

    def _ended(self, exit_code: int, _ended_ns: int) -> None:
        self._report_exit(
            ProgramEnd(exit_code, crash_fired=opened(self._host).killed_by is not None)
        )


def _install(program: str, install: str, changes: ChangeLog) -> None:
    """Install `program` for this run, if it is missing. Servers are not started."""
    if which(program) is not None:
        return
    reason = missing_program(program)
    if not install:
        raise WorldMissing(reason, f"install {program} there")
    options = HOME / "apt.conf"
    options.write_text(_APT_OPTIONS)
    policy = HostChange("file", "/usr/sbin/policy-rc.d")
    script = f"{{ apt-get update || true; }} >/dev/null 2>&1; {install}"
    environment = {
        **os.environ,
        "APT_CONFIG": str(options),
        "DEBIAN_FRONTEND": "noninteractive",
        "PATH": search_path(),
    }
    own_policy = not Path(policy.name).exists()
    if own_policy:
        changes.open(policy)
        Path(policy.name).write_text("#!/bin/sh\nexit 101\n")
        Path(policy.name).chmod(0o755)
    try:
        with undoing_installation(changes):
            done = subprocess.run(
                ["sh", "-c", script],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                errors="backslashreplace",
                timeout=_INSTALL_TIMEOUT_S,
                env=environment,
                check=False,
            )
    finally:
        if own_policy:
            changes.undo(policy)
    if which(program) is None:
        output = (done.stderr or done.stdout).strip().rpartition("\n")[2]
        raise WorldMissing(f"{reason}, and `{install}` fails: {output}", f"install {program} there")


def _listen(address: str, port: int) -> socket.socket:
    """Listen where the node will. Raises WorldMissing.

    Connections are never accepted: one that this side closed would keep the port in TIME_WAIT.
    """
    try:
        return socket.create_server((address, port))
    except OSError as error:
        raise WorldMissing(
            f"the node cannot listen at {address}:{port}: {os.strerror(error.errno or 0)}",
            f"end the program that uses port {port} there, or name another host",
        ) from None
