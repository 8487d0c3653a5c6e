"""The hosts of a simulation, for `SystemWorld` in the runner: each method is an order to the supervisor."""

from __future__ import annotations

import asyncio
import ctypes
import os
import pickle
import pwd
import select
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from cluster.worlds.errors import WorldFailed, WorldMissing
from cluster.worlds.host.power_disk.device import DeviceFault
from cluster.worlds.host.power_disk.messages import LostWork
from cluster.worlds.isolated.namespaces import addresses
from cluster.worlds.isolated.program_host import Struck, tears
from cluster.worlds.lockstep.fixed_world import RUN
from cluster.worlds.lockstep.linux import libc
from cluster.worlds.lockstep.programs import Command
from cluster.worlds.lockstep.system_calls import NUMBERS
from cluster.worlds.process.node import log_tail
from cluster.worlds.system.programs import find_program, search_path
from cluster.worlds.world import DiskCrash, DiskFault, Limits

__all__ = ["PASSED_ON", "SimulatedHost", "SimulatedHosts", "order"]

PASSED_ON = ("PATH", "LD_LIBRARY_PATH", "JAVA_HOME", "PYTHONPATH")
"""The variables that guests get from the harness: programs need them to be found and loaded."""
_PATH_LENGTH = 4096
"""PATH is filled up to a multiple of this, because its length moves the addresses of a program."""


def order(name: str, *arguments: Any) -> Any:
    """Call a method of `Supervisor`. No other thread runs meanwhile, and no time passes."""
    request = pickle.dumps((name, arguments))
    reply = ctypes.create_string_buffer(libc.syscall(NUMBERS["order"], request, len(request)))
    libc.syscall(NUMBERS["order"], reply, 0)
    return pickle.loads(reply.raw)  # noqa: S301 - from the supervisor


class _Remote:
    """Stands for an object of the supervisor."""

    def __init__(self, *through: str) -> None:
        self._through = through

    def __getattr__(self, method: str) -> Callable[..., Any]:
        return partial(order, *self._through, method)


class SimulatedHost:
    """A `cluster.worlds.system.hosts.SystemHost`."""

    def __init__(self, name: str, address: str, seed: int) -> None:
        self.name, self.address = name, address
        self.folder = Path(RUN, "nodes", name)
        self.data, self.log = self.folder / "data", self.folder / "node.log"
        self.disk: Any = _Remote("on_disk", name)
        """Its `cluster.worlds.lockstep.disk.Disk`."""
        self.killed_by: Any = None
        self._tears = tears(seed, name)
        self._pid = 0
        self._exit_code: int | None = None
        self._gone = asyncio.Event()

    def write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.write_text(text, encoding="utf-8")
        return path

    def run(
        self,
        command: Sequence[str],
        *,
        user: str = "",
        environment: Mapping[str, str] = {},
        timeout_s: float = 60,
    ) -> None:
        begin = self.log.stat().st_size if self.log.exists() else 0
        pid, report = self._start(command, user, environment)
        in_time = select.select([report], [], [], timeout_s)[0]
        if not in_time:
            order("kill", self.name, pid)
        if code := _read_report(report)[0]:
            reason = f"exit code {code}" if in_time else f"still running after {timeout_s:g} s"
            raise WorldFailed(
                f"{self.name}: {' '.join(command)}: {reason}\n{log_tail(self.log, begin)}"
            )

    async def launch(
        self,
        command: Sequence[str],
        *,
        user: str,
        environment: Mapping[str, str],
        ended: Callable[[int, int], None],
    ) -> None:
        self._pid, report = self._start(command, user, environment)
        self.killed_by = self._exit_code = None
        self._gone.clear()
        loop = asyncio.get_running_loop()

        def exited() -> None:
            loop.remove_reader(report)
            code, at_ns, struck = _read_report(report)
            self._pid, self._exit_code = 0, code
            if struck:
                self.killed_by = Struck(at_ns, *struck)
                if self.killed_by.crash.power:
                    self.disk.power_loss(next(self._tears))
            self._gone.set()
            ended(code, at_ns)

        loop.add_reader(report, exited)

    async def kill(self) -> None:
        if self._pid:
            order("kill", self.name, self._pid)
            await self._gone.wait()

    async def pause(self) -> None:
        order("pause", self.name)

    async def resume(self) -> None:
        order("resume", self.name)

    async def wait(self, timeout_s: float) -> int | None:
        if self._pid:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._gone.wait(), timeout_s)
        return self._exit_code

    async def lose_power(self) -> None:
        await self.kill()
        self.disk.power_loss(next(self._tears))

    async def lost_work(self) -> LostWork:
        lost: LostWork = self.disk.status().lost
        return lost

    def arm(self, crash: DiskCrash | None) -> None:
        self.disk.arm(crash)

    async def set_realtime(self, offset_ns: int, drift_ppm: int) -> None:
        order("set_clock", self.name, "set_wall", offset_ns, drift_ppm)

    async def limit(self, limits: Limits) -> None:
        if limits.memory_bytes:
            raise WorldMissing("limits of memory are not simulated", "--world local")
        order("limit", self.name, limits.cpu_percent, limits.open_files)

    async def disk_fault(self, fault: DiskFault) -> None:
        self.disk.fault(DeviceFault(fault.kind, fault.path, fault.extra_ns))

    async def disk_heal(self) -> None:
        self.disk.heal()

    async def limit_disk(self, disk_bytes: int) -> None:
        self.disk.limit(disk_bytes)

    async def settle(self) -> None:
        self.disk.settle()

    def _start(
        self, command: Sequence[str], user: str, environment: Mapping[str, str]
    ) -> tuple[int, int]:
        """Start a program; return its id, and the pipe that reports its end."""
        try:
            account = pwd.getpwnam(user) if user else None
        except KeyError:
            raise WorldFailed(
                f"this host has no user {user!r}: create it, or name another"
            ) from None
        path = search_path()
        variables = {
            **{name: os.environ[name] for name in PASSED_ON if name in os.environ},
            "PATH": f"{path}:/nowhere".ljust(len(path) + 9 + -(len(path) + 9) % _PATH_LENGTH, "/"),
            "HOME": str(self.data if user else self.folder),
            **dict.fromkeys(("USER", "LOGNAME"), user or "root"),
            "LANG": "C.UTF-8",
            "TZ": "UTC",
            **environment,
        }
        words = [os.path.abspath(find_program(command, "")[0]), *command[1:]]
        ids = (account.pw_uid, account.pw_gid) if account else None
        report, reporting = os.pipe()
        pid = order("start", self.name, Command(words, variables, ids), reporting)
        os.close(reporting)
        return pid, report


class SimulatedHosts:
    """`cluster.worlds.system.hosts.SystemHosts`; the supervisor has made the places, and removes them."""

    def __init__(self, nodes: Sequence[str], seed: int, versions: Mapping[str, str]) -> None:
        """`versions` has the output of version commands, which were run outside."""
        places = addresses(tuple(nodes))
        self.hosts: Mapping[str, Any] = {
            name: SimulatedHost(name, address, seed) for name, address in places.items()
        }
        self.network = _Remote("on_links")
        self._versions = versions

    def command(self, command: Sequence[str], install: str) -> list[str]:
        return find_program(command, install)

    def version(self, command: Sequence[str]) -> str:
        return self._versions.get(" ".join(command), "")

    async def open(self) -> None:
        """Do nothing."""

    def close(self) -> None:
        """Do nothing."""


def _read_report(pipe: int) -> Any:
    with open(pipe, "rb") as report:
        return pickle.load(report)  # noqa: S301 - from the supervisor
