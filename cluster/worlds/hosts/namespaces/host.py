"""`IsolatedHost` is the host of one node in the world ``local``: it runs the node's programs in
Linux namespaces of this machine, with their own processes, mounts and host name.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import IO, TYPE_CHECKING

from msgspec.structs import replace

from reprise.cluster.worlds.disks.mounted.power_disk import NameRule
from reprise.cluster.worlds.disks.mounted.unseen_calls import answer_calls
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.namespaces.namespaces import NetworkNamespace
from reprise.cluster.worlds.hosts.namespaces.orders import HostSettings, make_order
from reprise.cluster.worlds.hosts.namespaces.process import IsolatedProgram, RunningProgram
from reprise.cluster.worlds.hosts.namespaces.program_host import (
    ProgramHost,
)
from reprise.cluster.worlds.linux.control_group import ControlGroup
from reprise.cluster.worlds.linux.repair_journal import ChangeLog
from reprise.cluster.worlds.system.programs import search_path
from reprise.cluster.worlds.world import Limits

if TYPE_CHECKING:
    from reprise.cluster.worlds.hosts.namespaces.first import Order

__all__ = [
    "IsolatedHost",
]


class IsolatedHost(ProgramHost):
    """One host; its programs have their own processes, mounts and host name."""

    def __init__(
        self,
        name: str,
        address: str,
        *,
        network: NetworkNamespace | None,
        folder: Path,
        names: Path,
        name_rule: NameRule,
        zeros: bool = True,
        changes: ChangeLog,
        short: Path | None = None,
    ) -> None:
        """`network` None is that of this machine. `names` is the file for /etc/hosts; `changes`
        records the control group for limits. `short` is a link to the parent of `folder`.
        """
        seen_as = short and short / folder.name
        super().__init__(
            name, address, folder=folder, name_rule=name_rule, zeros=zeros, seen_as=seen_as
        )
        self.before_start: Callable[[int], None] | None = None
        """Gets the process that is about to start a program, for instance to trace it."""
        self.opened = ""
        """The file that gets the paths which its programs open, if these are watched."""
        self.unset_variables: Sequence[str] = ()
        """Those of the service whose node it runs."""
        self._network = network
        self._group = ControlGroup(f"reprise_{os.getpid()}_{id(self):x}_{name}", changes)
        self._boot_file = self.disk.source / "boot_id"
        self._surroundings = HostSettings(
            host=name,
            data=self.data,
            names=names,
            boot_id=self._boot_file,
            groups=self._group.folders,
            short=short,
        )

    def rename(self, host_name: str) -> None:
        """Give its next programs another host name."""
        self._surroundings = replace(self._surroundings, host=host_name)

    def _launch(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> IsolatedProgram:
        self._write_boot_id()
        order = make_order(
            self._surroundings,
            command,
            user=user,
            environment={"PATH": search_path(), **environment},
            open_files=self._limits.open_files,
            is_hook=is_hook,
            unset_variables=self.unset_variables,
        )
        if self.opened:
            order["opened"] = self.opened
        with self.log.open("ab") as log:
            if order["user"] is not None and not order["alias"]:
                os.fchown(log.fileno(), *order["user"][:2])
            return self._start_program(order, log)

    def _start_program(self, order: Order, log: IO[bytes]) -> IsolatedProgram:
        if self.real_files == self.disk.mount:  # a plain folder gets all calls
            return IsolatedProgram(order, self._network, log, self.before_start)
        with answer_calls(self.disk) as channel:
            order["calls"] = channel.fileno()
            return IsolatedProgram(order, self._network, log, self.before_start)

    def _write_boot_id(self) -> None:
        # In place: a program that is running has this file mounted.
        with os.fdopen(os.open(self._boot_file, os.O_WRONLY | os.O_CREAT), "w") as file:
            os.fchmod(file.fileno(), 0o644)
            file.write(f"{self.boot_id}\n")

    def _limit_group(self, program: RunningProgram | None, limits: Limits) -> None:
        if not limits.cpu_percent and not limits.memory_bytes:
            self._group.remove()
            return
        folders = self._group.create(limits)
        inside: set[int] = set()
        while program is not None and (outside := {*program.members()} - inside):
            for pid in outside:
                _join(pid, folders)
            inside |= outside


def _join(pid: int, folders: Sequence[str]) -> None:
    """Move a process into a control group, unless it has ended."""
    for folder in folders:
        try:
            Path(folder, "cgroup.procs").write_text(str(pid))
        except ProcessLookupError:
            return
        except OSError as error:
            raise WorldFailed(f"process {pid} cannot be limited: {error}") from error
