"""The hosts that `SystemWorld` uses when a test runs in the deterministic simulator.

This code runs in the *runner*: the process with the clients and nemeses, which is itself simulated.
Each method is a remote call to the *supervisor*, the process that traces all programs and owns
their disks, clocks and network.
"""

from __future__ import annotations

import ctypes
import os
import pickle
import select
import signal
import subprocess
import time
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from reprise.cluster.long_waits import name_no_waits
from reprise.cluster.node_names import OWN
from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.trace import Identity
from reprise.cluster.worlds.assertion_writes import AssertionWrite
from reprise.cluster.worlds.disks.mounted.messages import LostWork
from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.hosts.namespaces.namespaces import addresses
from reprise.cluster.worlds.hosts.namespaces.orders import find_account
from reprise.cluster.worlds.hosts.namespaces.program_host import ProgramHost
from reprise.cluster.worlds.hosts.simulator.assertion_files import file_of
from reprise.cluster.worlds.hosts.simulator.fixed_world import RUN
from reprise.cluster.worlds.hosts.simulator.image_roots import seen_inside
from reprise.cluster.worlds.hosts.simulator.programs import GuestCommand
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS
from reprise.cluster.worlds.linux.abi import libc
from reprise.cluster.worlds.linux.process_tree import ProcessFacts
from reprise.cluster.worlds.system.programs import find_program, search_path
from reprise.cluster.worlds.world import DiskCrash, Limits

PASSED_ON = ("PATH", "LD_LIBRARY_PATH", "JAVA_HOME", "PYTHONPATH")
"""The variables that guests get from the harness: programs need them to be found and loaded."""
_PATH_LENGTH = 4096
"""PATH is filled up to a multiple of this, because its length moves the addresses of a program."""


class SupervisorProxy:
    """A proxy for a part of the supervisor. Calls take no simulated time, and no other thread runs
    meanwhile.
    """

    def __init__(self, *path: str) -> None:
        self._path = path

    def __getattr__(self, name: str) -> SupervisorProxy:
        return SupervisorProxy(*self._path, name)

    __getitem__ = __getattr__

    def __call__(self, *arguments: Any, **named: Any) -> Any:
        """Call the method that this stands for."""
        request = pickle.dumps((self._path, arguments, named))
        reply = ctypes.create_string_buffer(libc.syscall(NUMBERS["order"], request, len(request)))
        libc.syscall(NUMBERS["order"], reply, 0)
        return pickle.loads(reply.raw)  # noqa: S301 - from the supervisor


SUPERVISOR = SupervisorProxy()


class _Program:
    """A `cluster.worlds.hosts.namespaces.process.RunningProgram`; a pipe reports its end."""

    def __init__(self, host: SimulatedHost, command: GuestCommand) -> None:
        self._host, self._is_hook = host, command.is_hook
        self._report, reporting = os.pipe()
        self.pid = SUPERVISOR.start(host.name, command, reporting)
        os.close(reporting)
        self.signal_all = partial(SUPERVISOR.signal, host.name, self.pid)
        self.kill = partial(self.signal_all, signal.SIGKILL)
        self.end = partial(os.dup, self._report)

    def wait(self, timeout_s: float | None = None) -> int:
        if not select.select([self._report], [], [], timeout_s)[0]:
            raise subprocess.TimeoutExpired(self._host.name, timeout_s or 0)
        with open(self._report, "rb") as report:
            code, fired = pickle.load(report)  # noqa: S301 - from the supervisor
        if not self._is_hook:
            self._host.killed_by = fired
        return int(code)


class SimulatedHost(ProgramHost):
    """A host whose programs, disk and clocks are the supervisor's."""

    def __init__(self, name: str, address: str, seed: int) -> None:
        super().__init__(name, address, folder=Path(RUN, "nodes", name), name_rule="ext4")
        self.disk: Any = SUPERVISOR.disks[name]
        self.tear_by(seed)
        self._is_silenced = False

    def _missed_syncs(self) -> str:
        """Return none: the supervisor sees every call."""
        return ""

    def run(self, command: Sequence[str], **given: Any) -> None:
        """See `ProgramHost`; a command of `System.prepare` may have been run for all seeds."""
        words = ascii((command, given))
        duration_ns = SUPERVISOR.prepared.restore(self.name, words)
        if duration_ns is None:
            super().run(command, **given)
            SUPERVISOR.prepared.keep(self.name, words)
        else:
            time.sleep(duration_ns / 1e9)  # or times in its files would be in the future

    def expect_assertions(self) -> Path:
        path = Path(file_of(self.name))
        path.write_bytes(b"")
        path.chmod(0o666)  # the program may run as any user
        SUPERVISOR.assertions.expect(self.name)
        return path

    def assertion_writes(self) -> Iterable[AssertionWrite]:
        Path(file_of(self.name)).unlink(missing_ok=True)
        return self.assertions_so_far()

    def assertions_so_far(self) -> Iterable[AssertionWrite]:
        return list(SUPERVISOR.assertions.newest(self.name))

    def children(self) -> list[ProcessFacts]:
        return list(SUPERVISOR.children(self.name, self._program.pid)) if self._program else []

    def kill_process(self, pid: int) -> bool:
        SUPERVISOR.kill_process(self.name, pid)
        return True

    def silence_power_losses(self, network: Any) -> str:
        self._is_silenced = True
        SUPERVISOR.silence_power_losses(self.name)
        return ""

    def shorten_keepalives(self) -> None:
        SUPERVISOR.shorten_keepalives(self.name)

    async def _switch_off(self) -> None:
        if self._is_silenced:
            SUPERVISOR.switch_off(self.name, self._program.pid if self._program else 0)
        await self.kill()

    def arm(self, crash: DiskCrash | None) -> None:
        self.disk.gate.arm(crash)

    async def settle(self) -> None:
        self.disk.settle()

    async def begin_first_start(self) -> None:
        SUPERVISOR.begin_first_start(self.name)

    async def end_first_start(self, *, is_trusted: bool) -> None:
        self.disk.end_first_start(is_trusted=is_trusted)

    async def set_realtime(self, offset_ns: int, drift_ppm: int) -> None:
        SUPERVISOR.set_clock(self.name, "set_wall", offset_ns, drift_ppm)

    async def limit(self, limits: Limits) -> None:
        if limits.memory_bytes:
            raise WorldMissing("limits of memory are not simulated; they need real time and root")
        self._limit_group(None, limits)

    def _limit_group(self, program: Any, limits: Limits) -> None:
        SUPERVISOR.limit(self.name, limits.cpu_percent, limits.open_files)

    def _launch(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> Any:
        account, path = find_account(user) if user else None, f"{search_path()}:/nowhere"
        variables = {
            **{name: os.environ[name] for name in (*PASSED_ON, "LANG", "TZ") if name in os.environ},
            "PATH": path + "/" * (-len(path) % _PATH_LENGTH),
            "HOME": str(self.data if user else self.folder),
            **dict.fromkeys(("USER", "LOGNAME"), user or "root"),
            **environment,
        }
        words = [os.path.abspath(find_program(command, "")[0]), *command[1:]]
        ids = (account.pw_uid, account.pw_gid) if account else None
        return _Program(self, GuestCommand(words, variables, ids, is_hook))


class _ImageHost(SimulatedHost):
    """A host whose programs run in a container, see `image_roots`."""

    def __init__(self, name: str, address: str, seed: int, container: Container) -> None:
        super().__init__(name, address, seed)
        self._variables = container.environment
        self._files = SUPERVISOR["_nodes"][name].root.files

    async def settle(self) -> None:
        await super().settle()
        self._files.settle()

    async def end_first_start(self, *, is_trusted: bool) -> None:
        await super().end_first_start(is_trusted=is_trusted)
        self._files.settle()

    async def lost_work(self) -> LostWork:
        return replace(await super().lost_work(), out_of_reach=self._files.out_of_reach())

    def expect_assertions(self) -> Path:
        return Path(seen_inside(str(super().expect_assertions())))

    def _launch(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> Any:
        return _Program(
            self, GuestCommand(command, {**self._variables, **environment}, None, is_hook)
        )

    def _launch_inside(
        self, command: Sequence[str], environment: Mapping[str, str], output: Path
    ) -> Any:
        variables = {**self._variables, **environment}
        return _Program(
            self, GuestCommand(command, variables, None, is_hook=True, output=str(output))
        )


class SimulatedHosts:
    """Implements `cluster.worlds.system.hosts.SystemHosts`. The supervisor has made the hosts, and
    removes them.
    """

    def __init__(
        self,
        nodes: Sequence[str],
        seed: int,
        versions: Mapping[str, str],
        containers: Mapping[str, Container] = {},
    ) -> None:
        """`versions` has the output of version commands, which were run outside."""
        name_no_waits()
        ips = addresses(tuple(nodes), containers)
        self.hosts: Any = {
            name: _ImageHost(name, ip, seed, containers[name])
            if containers
            else SimulatedHost(name, ip, seed)
            for name, ip in ips.items()
        }
        self._has_images = bool(containers)
        self.network = SUPERVISOR.links
        self._versions = versions

    def command(self, command: Sequence[str], install: str) -> list[str]:
        return [*command] if self._has_images else find_program(command, install)

    def version(self, command: Sequence[str], service: str = OWN) -> str:
        return self._versions.get(" ".join(command), "")

    def move(self, node: str, new: Identity) -> None:
        """See `MovableHosts`."""
        SUPERVISOR.move(node, *new)

    async def open(self) -> None:
        """Do nothing."""

    def close(self) -> None:
        """Do nothing."""
