"""`ProgramHost` is the base class of the hosts on this machine. A *host* runs the program of one
node on a disk that can lose power, and injects its faults: kills, pauses, power losses, disk
errors, limits and wrong clocks.

Where the program runs is up to the class: in namespaces of this machine (`host`) or in a
container (`cluster.worlds.hosts.docker.system_hosts`).
"""

from __future__ import annotations

import asyncio
import itertools
import os
import shutil
import signal
import subprocess
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from uuid import uuid4
from zlib import crc32

import msgspec

from reprise.cluster.command_name import CALLED
from reprise.cluster.long_waits import named_wait
from reprise.cluster.mount_protocol import FORGETTING_S
from reprise.cluster.worlds.assertion_writes import (
    MOUNTED_FILE,
    AssertionWrite,
    read_record,
    take_record,
)
from reprise.cluster.worlds.disks.control_copies import ControlCopies
from reprise.cluster.worlds.disks.mounted.device import DeviceFault
from reprise.cluster.worlds.disks.mounted.hook_callers import HOOK_VARIABLE
from reprise.cluster.worlds.disks.mounted.messages import HeldOperation, LostWork
from reprise.cluster.worlds.disks.mounted.power_disk import NameRule, PowerDisk
from reprise.cluster.worlds.errors import (
    UNKNOWN_EXIT,
    WorldFailed,
    WorldMissing,
    how_to_wait_longer,
    unknown_exit,
)
from reprise.cluster.worlds.file_tree import entries_below, is_folder
from reprise.cluster.worlds.hosts.namespaces.process import RunningProgram
from reprise.cluster.worlds.hosts.namespaces.program_clock import ProgramClock
from reprise.cluster.worlds.hosts.namespaces.recorded_folder import RecordedFolder
from reprise.cluster.worlds.hosts.namespaces.unprivileged import exists_here
from reprise.cluster.worlds.images.node_files import NodeFiles
from reprise.cluster.worlds.linux.limits import limit_open_files
from reprise.cluster.worlds.linux.process_tree import ProcessFacts, read_processes, victims_among
from reprise.cluster.worlds.log_excerpt import log_excerpt
from reprise.cluster.worlds.network.faults import HostNetwork
from reprise.cluster.worlds.network.silence import NodeSilence, why_not_silent
from reprise.cluster.worlds.platforms import CONTROL_INSTEAD
from reprise.cluster.worlds.real_time.event_loop import ending_nodes, is_set_within
from reprise.cluster.worlds.world import ARMED_CRASH_TIMEOUT_S, DiskCrash, DiskFault, Limits

__all__ = ["DiskCrash", "ExitCallback", "FiredCrash", "ProgramHost"]

_KILLED_S = 5.0
_UNWATCHED_SYNCS = "any sync or syncfs (seccomp cannot hold them here; use --world sim)"
_OF_HOOKS = {HOOK_VARIABLE: "1"}

ExitCallback = Callable[[int, int], None]
"""Called in the event loop when all processes of a program have ended.

Exit code (-9: killed by signal 9) and CLOCK_MONOTONIC.
"""


class FiredCrash(msgspec.Struct, frozen=True):
    """An armed crash that has killed the program: when (CLOCK_MONOTONIC), and at
    which operation.
    """

    at_ns: int
    crash: DiskCrash
    held: HeldOperation


class ProgramHost(ABC):
    """One host. After `start`, the event loop must run for `wait`, `kill` and ``ended``."""

    def __init__(
        self,
        name: str,
        address: str,
        *,
        folder: Path,
        name_rule: NameRule,
        zeros: bool = True,
        seen_as: Path | None = None,
    ) -> None:
        """`folder` gets the folder ``data`` and the file ``node.log``. Until `close`, programs
        and the system know it as `seen_as`, see `cluster.worlds.linux.short_path`.
        """
        self.name = name
        self.address = address
        self.folder = seen_as or folder
        self.data = self.folder / "data"
        self.log = folder / "node.log"
        self.disk = PowerDisk(folder / "disk", folder / "data", name_rule=name_rule, zeros=zeros)
        self.recorded_folder: RecordedFolder | None = None
        self.files: NodeFiles | None = None
        """Those of its container, if it is a node of a compose file."""
        self.fired_crashes: list[FiredCrash] = []
        """The armed crashes that have killed a program here."""
        self.killed_by: FiredCrash | None = None
        """The one of them that ended the last program; None: it ended in another way."""
        self.boot_id = uuid4()
        """As the kernel's: a power loss ends a boot, a kill does not."""
        self._tears: Iterator[int | None] = itertools.repeat(None)
        """For each power loss to come, the seed of what it keeps; None: nothing."""
        self._silence: NodeSilence | None = None
        """None: to other nodes, a power loss looks like a kill."""
        self._failure: WorldFailed | None = None
        """Why a power loss was not silent. The next start tells: nobody awaits an armed one."""
        self._limits = Limits()
        self._clock = ProgramClock()
        self._signals = asyncio.Lock()
        """Held while processes are stopped for a moment."""
        self._program: RunningProgram | None = None
        self._steps: list[RunningProgram] = []
        """The programs that `run` waits for."""
        self._starting = threading.Lock()
        """Held until a program that was started is `_program`, or one of `_steps`."""
        self._is_closed = False
        self._paused = False
        self._gone = asyncio.Event()
        self._exit_code: int | None = None
        self._descriptor = -1
        self._armed: DiskCrash | None = None
        self._fired_count = 0
        self._crash_done = threading.Condition()
        self._watcher: threading.Thread | None = None

    # -- what a subclass adds ----------------------------------------------------------------------

    @abstractmethod
    def _launch(
        self, command: Sequence[str], user: str, environment: Mapping[str, str], *, is_hook: bool
    ) -> RunningProgram:
        """Start a program, whose output goes to `log`. Any thread may call this."""

    @abstractmethod
    def _limit_group(self, program: RunningProgram | None, limits: Limits) -> None:
        """Limit processor and memory of `program` and of those that are started later."""

    def _missed_syncs(self) -> str:
        """Return which calls of `sync` and `syncfs` have stored nothing, with a remedy."""
        return _UNWATCHED_SYNCS if self.disk.may_miss_syncs else ""

    def _launch_inside(
        self, command: Sequence[str], environment: Mapping[str, str], output: Path
    ) -> RunningProgram:
        """Start a command in the container of the running program, as ``docker exec`` does."""
        raise WorldFailed(f"{self.name} has no container")

    @property
    def real_files(self) -> Path:
        """The files of its disk, behind the mount."""
        return self.disk.source / "files"

    def make_disk(self) -> None:
        """Mount the disk. Raises WorldMissing and WorldFailed."""
        self.disk.start()
        if self.recorded_folder is not None:
            self.recorded_folder.start()

    def record_folder_at(self, mount: Path) -> None:
        """Let `make_disk` mount a `RecordedFolder` too. `folder` must lead to `mount`."""
        self.recorded_folder = RecordedFolder(self.log.parent, mount)

    def write(self, name: str, text: str) -> Path:
        """Write a file that programs can read into `folder`."""
        path = self.folder / name
        path.write_text(text, encoding="utf-8")
        path.chmod(0o644)
        return path

    def expect_assertions(self) -> Path:
        """See `SystemHost`."""
        return self.data / MOUNTED_FILE

    def assertion_writes(self) -> Iterable[AssertionWrite]:
        """See `SystemHost`."""
        return take_record(self.disk.source)

    def assertions_so_far(self) -> Iterable[AssertionWrite]:
        """See `SystemHost`."""
        return read_record(self.disk.source)

    # -- programs ----------------------------------------------------------------------------------

    def run(
        self,
        command: Sequence[str],
        *,
        user: str = "",
        environment: Mapping[str, str] = {},
        timeout_s: float = 60,
    ) -> None:
        """Run a step of preparation and wait for its end. Any thread may call this.

        The program runs in `data`, as `user` (``""``: that of the harness), with `environment`
        added to that of the harness. Raises WorldFailed with the end of its output.
        """
        begin = self.log.stat().st_size if self.log.exists() else 0
        with self._starting:
            self._switch_on()
            program = self._launch(command, user, {**environment, **_OF_HOOKS}, is_hook=True)
            self._steps.append(program)
        try:
            with named_wait(f"a command of {self.name} to end"):
                code = program.wait(timeout_s)
            reason = f"exit code {code}"
        except subprocess.TimeoutExpired:
            program.kill()
            code = -signal.SIGKILL
            with suppress(subprocess.TimeoutExpired):  # it hangs in the kernel
                code = program.wait(_KILLED_S)
            reason = f"still running after {timeout_s:g} s; {how_to_wait_longer(timeout_s)}"
        self._steps.remove(program)
        if code == UNKNOWN_EXIT:
            raise unknown_exit(f"a command of {self.name}")
        if code != 0:
            output = log_excerpt(self.log, begin)
            raise WorldFailed(f"{self.name}: {' '.join(command)}: {reason}\n{output}")

    async def execute(
        self, command: Sequence[str], *, output: Path, environment: Mapping[str, str] = {}
    ) -> int:
        """See `SystemHost`. At a node that is down, the command counts as killed."""
        if self._program is None:
            return -signal.SIGKILL
        loop, ended = asyncio.get_running_loop(), asyncio.Event()
        program = self._launch_inside(command, {**environment, **_OF_HOOKS}, output)
        descriptor = program.end()
        codes: list[int] = []

        def exited() -> None:
            loop.remove_reader(descriptor)
            os.close(descriptor)
            codes.append(program.wait())
            ended.set()

        loop.add_reader(descriptor, exited)
        try:
            await ended.wait()
        finally:
            if not codes:
                program.kill()
        if codes[0] == UNKNOWN_EXIT:
            raise unknown_exit(f"a command of {self.name}")
        return codes[0]

    def start(
        self,
        command: Sequence[str],
        *,
        user: str = "",
        environment: Mapping[str, str] = {},
        ended: ExitCallback,
    ) -> None:
        """Start the node's program, as `run` does; `ended` is called when it has ended.

        It must stay in the foreground: when it ends, its other processes are killed. Raises
        WorldFailed if one is running.
        """
        self._adopt(self._launch_program(command, user, environment), ended)

    async def launch(
        self,
        command: Sequence[str],
        *,
        user: str = "",
        environment: Mapping[str, str] = {},
        ended: ExitCallback,
    ) -> None:
        """Do the same as `start`; the event loop runs meanwhile."""
        program = await asyncio.to_thread(self._launch_program, command, user, environment)
        self._adopt(program, ended)

    def _launch_program(
        self, command: Sequence[str], user: str, environment: Mapping[str, str]
    ) -> RunningProgram:
        with self._starting:
            if self._program is not None:
                raise WorldFailed(f"{self.name} is running already: kill it first")
            self._switch_on()
            self.killed_by = None
            self._program = self._launch(command, user, environment, is_hook=False)
            return self._program

    def _adopt(self, program: RunningProgram, ended: ExitCallback) -> None:
        """Watch for the end of the program that was just started."""
        self._paused = False
        self._gone.clear()
        self._exit_code = None
        self._descriptor = program.end()
        loop = asyncio.get_running_loop()

        def exited() -> None:
            loop.remove_reader(self._descriptor)
            self._forget()
            self._exit_code = program.wait()
            if self.killed_by is not None and self.killed_by.crash.power:
                self._cut_power()
            self._gone.set()
            ended(self._exit_code, time.monotonic_ns())

        loop.add_reader(self._descriptor, exited)
        if self._clock.error is not None:
            self._clock.watch(program, self._signals, self._is_paused)

    @property
    def is_running(self) -> bool:
        """Whether a program runs that `start` has started."""
        return self._program is not None

    async def kill(self) -> None:
        """Kill all processes of the program, and wait until they have ended."""
        if self._program is not None:
            self._program.kill()
            if self._descriptor >= 0:  # else `launch` was cancelled, and `close` waits for it
                with named_wait(f"the killed program of {self.name} to end"):
                    async with ending_nodes():
                        await self._gone.wait()

    def processes(self) -> list[int]:
        """See `HostOnThisMachine`."""
        return [] if (program := self._program) is None else program.members()

    def children(self) -> list[ProcessFacts]:
        """See `HostOnThisMachine`."""
        return victims_among(read_processes(self.processes()))

    def kill_process(self, pid: int) -> bool:
        """See `HostOnThisMachine`."""
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
            return True
        return False

    async def terminate(self) -> None:
        """Ask all processes of the program to end."""
        await self._signal(signal.SIGTERM)

    async def pause(self) -> None:
        """Stop all processes of the program."""
        await self._signal(signal.SIGSTOP)

    async def resume(self) -> None:
        """Let them go on."""
        await self._signal(signal.SIGCONT)

    async def wait(self, timeout_s: float | None = None) -> int | None:
        if self._program is not None and not await is_set_within(self._gone, timeout_s):
            return None
        return self._exit_code

    # -- faults ------------------------------------------------------------------------------------

    def tear_by(self, seed: int) -> None:
        """Let every second power loss keep a part of what was not fsynced, drawn from `seed`.

        With an odd seed the first one does. Nodes that always lose their power together all lose
        everything at the same time, which independent draws would make rare.
        """
        self._tears = (
            crc32(f"{seed}/{self.name}/{number}".encode()) if number % 2 else None
            for number in itertools.count(seed)
        )

    def silence_power_losses(self, network: HostNetwork) -> str:
        """See `HostOnThisMachine`."""
        obstacle = why_not_silent()
        self._silence = None if obstacle else network.silence_of(self.name)
        return obstacle

    def shorten_keepalives(self) -> None:
        """See `HostOnThisMachine`."""
        if self._silence is not None:
            self._silence.shorten_keepalives()

    async def lose_power(self) -> None:
        """Kill the program, if it runs, and drop what was not fsynced; see `tear_by`."""
        await self._switch_off()
        await asyncio.to_thread(self._cut_power)

    async def disk_differences(self) -> list[str]:
        """See `SystemHost`. A missed sync matters only to a power loss and to crash states."""
        status = await asyncio.to_thread(self.disk.status)
        missed = self._missed_syncs() if status.losses or self.recorded_folder else ""
        return [*status.differences, *filter(None, [missed])]

    async def lost_work(self) -> LostWork:
        return (await asyncio.to_thread(self.disk.status)).lost

    def control_copies(self) -> ControlCopies:
        """See `SystemHost`."""
        return ControlCopies(self.log.parent, has_folder=self.files is None)

    async def settle(self) -> None:
        """Make everything durable that is on the disk now.

        Call it after the preparation: files that the harness or an installation wrote were never
        fsynced, and their loss would say nothing about the program.
        """
        await asyncio.to_thread(self.disk.settle)

    async def begin_first_start(self) -> None:
        """See `SystemHost`."""
        await asyncio.to_thread(self.disk.begin_first_start)

    async def end_first_start(self, *, is_trusted: bool) -> None:
        """See `SystemHost`."""
        await asyncio.to_thread(self.disk.end_first_start, is_trusted=is_trusted)

    def arm(self, crash: DiskCrash | None) -> None:
        """Kill the program at an operation on its disk, once; None: disarm.

        The operation is held until all processes are dead; it is then in `fired_crashes`. The
        crash stays armed over ends and starts of the program. One that has just met its operation
        is carried out first, or the program would live to see that operation fail.
        """
        fired_count = self.disk.arm(None)
        with self._crash_done:
            self._crash_done.wait_for(
                lambda: self._fired_count >= fired_count, ARMED_CRASH_TIMEOUT_S
            )
        if crash is None:
            return
        self._armed = crash
        self.disk.arm(crash)
        if self._watcher is None:
            self._watcher = threading.Thread(target=self._await_crashes, daemon=True)
            self._watcher.start()

    async def replace_disk(self, fill: Callable[[str], None]) -> None:
        """Empty the disk, and let `fill` put durable files into a folder; no program may run."""
        await asyncio.to_thread(self._replace_disk, fill)

    async def disk_fault(self, fault: DiskFault) -> None:
        self.disk.fault(DeviceFault(fault.kind, fault.path, fault.extra_ns, fault.once))

    async def disk_heal(self) -> None:
        """Remove all faults of the disk. Data of a failed fsync stays un-synced."""
        self.disk.heal()

    async def limit_disk(self, disk_bytes: int) -> None:
        self.disk.limit(disk_bytes)

    async def limit(self, limits: Limits) -> None:
        """Limit the program from now on, also after its next start; `Limits()` lifts all limits."""
        if (limits.cpu_percent or limits.memory_bytes) and not exists_here(1):
            raise WorldMissing(
                "limits of processor and memory need root; without it, only open files are limited",
                f"sudo {CALLED} ..., or {CONTROL_INSTEAD}",
            )
        self._limits = limits
        await asyncio.to_thread(self._apply_limits)

    async def set_realtime(self, offset_ns: int, drift_ppm: int) -> None:
        """Set the wall clock of the program wrong, also after its next start; zeros: right.

        Monotonic clocks stay right. Raises WorldMissing where that is not possible.
        """
        self._clock.set(offset_ns, drift_ppm)
        if self._program is not None:
            await self._clock.apply(self._program, self._signals, self._is_paused)
            self._clock.watch(self._program, self._signals, self._is_paused)

    def close(self) -> None:
        """Kill the program, unmount the disk and leave its files in `data`."""
        with self._starting:
            self._is_closed = True
            steps = self._steps[:]
        for step in steps:  # else Ctrl-C would wait for their threads
            step.kill()
        program = self._program
        if program is not None:
            program.kill()
            self._forget()
            with suppress(subprocess.TimeoutExpired):  # it hangs in its disk, which ends next
                self._exit_code = program.wait(_KILLED_S)
            self._gone.set()
        self._limit_group(None, Limits())
        if self.recorded_folder is not None:
            self.recorded_folder.close()
        self.disk.close()
        self.folder = self.log.parent
        self.data = self.folder / "data"
        files = self.disk.source / "files"
        if files.exists():
            if self.files is not None:
                self.files.remove_unchanged()
            self.data.rmdir()
            files.rename(self.data)
            shutil.rmtree(self.disk.source)

    # -- private -----------------------------------------------------------------------------------

    def _switch_on(self) -> None:
        """Make the host fit to start a program. Raises WorldFailed."""
        if self._is_closed:  # the thread of a hook goes on after its run was interrupted
            raise WorldFailed(f"{self.name} starts no program: its run is over")
        if self._failure is not None:
            raise self._failure
        if self._silence is not None:
            self._silence.end()

    async def _switch_off(self) -> None:
        try:
            await asyncio.to_thread(self._fall_silent)
        finally:
            await self.kill()

    def _fall_silent(self) -> None:
        """Keep the kill that follows from the other nodes."""
        if self._silence is None:
            return
        with self._starting, self._keeping_failure():
            if (program := self._program) is not None:
                program.signal_all(signal.SIGSTOP)  # or it could sync while the rules are loaded
            self._silence.begin()

    @contextmanager
    def _keeping_failure(self) -> Iterator[None]:
        try:
            yield
        except WorldFailed as failure:
            self._failure = failure

    async def _signal(self, number: signal.Signals) -> None:
        async with self._signals:
            if self._program is not None:
                await asyncio.to_thread(self._program.signal_all, number)
                self._paused = number == signal.SIGSTOP

    def _cut_power(self) -> None:
        if self._silence is not None:
            with self._keeping_failure():
                self._silence.forget_connections()
        self.disk.power_loss(next(self._tears), in_order=True)
        self.boot_id = uuid4()

    def _is_paused(self) -> bool:
        return self._paused

    def _forget(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
        self._program = None
        self._clock.forget()

    def _await_crashes(self) -> None:
        """Kill the program whenever an armed crash holds it. This thread does not use the disk."""
        while (held := self.disk.next_held_operation()) is not None:
            with self._starting:
                program, crash = self._program, self._armed
            if program is not None and crash is not None:
                if crash.power:
                    self._fall_silent()
                program.signal_all(signal.SIGKILL)
                self.killed_by = FiredCrash(time.monotonic_ns(), crash, held)
                self.fired_crashes.append(self.killed_by)
            self.disk.release()
            with self._crash_done:
                self._fired_count += 1
                self._crash_done.notify_all()

    def _replace_disk(self, fill: Callable[[str], None]) -> None:
        """Work behind the mount, which is much faster."""
        self.disk.settle()
        self.disk.power_loss()  # the daemon forgets the handles and inodes that it knows
        files = self.disk.source / "files"
        for entry in files.iterdir():
            (shutil.rmtree if is_folder(entry) else Path.unlink)(entry)
        fill(str(files))
        owner = files.stat()
        for entry, _ in entries_below(files) if owner.st_uid != os.geteuid() else ():
            os.chown(entry, owner.st_uid, owner.st_gid, follow_symlinks=False)
        time.sleep(FORGETTING_S)

    def _apply_limits(self) -> None:
        limits, program = self._limits, self._program
        for pid in [] if program is None else program.members():
            limit_open_files(pid, limits.open_files)
        self._limit_group(program, limits)
