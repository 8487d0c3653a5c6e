"""The interfaces between `SystemWorld` and the hosts on which the nodes of a system under test run.

A *host* starts one node's program, and injects the faults of its processes, disk and clock. Linux
namespaces, Docker, SSH and the simulator each implement these interfaces.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

from reprise.cluster.node_names import OWN
from reprise.cluster.trace import Identity
from reprise.cluster.worlds.assertion_writes import AssertionWrite
from reprise.cluster.worlds.disks.control_copies import Copies
from reprise.cluster.worlds.disks.mounted.messages import LostWork
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.linux.process_tree import ProcessFacts
from reprise.cluster.worlds.world import DiskCrash, DiskFault, Limits


class SystemHost(Protocol):
    """The host of one node, with a disk that can lose power."""

    name: str
    address: str
    data: Path
    """The mount point of its disk, as its programs see it."""
    folder: Path
    """The node's folder, as its programs see it."""
    log: Path
    """The output of its programs, on this machine."""
    killed_by: Any
    """The armed crash that ended the last program; None: none did."""

    def write(self, name: str, text: str) -> Path:
        """Write a file into `folder` and return its path there."""

    def expect_assertions(self) -> Path:
        """Return the file for the assertions of the next program, as that sees it."""

    def assertion_writes(self) -> Iterable[AssertionWrite]:
        """Return what was written there, with times of our clock; once, after the program's end."""

    def assertions_so_far(self) -> Iterable[AssertionWrite]:
        """Return the `assertion_writes` while a container runs, and keep them."""

    def run(
        self,
        command: Sequence[str],
        *,
        user: str = "",
        environment: Mapping[str, str] = ...,
        timeout_s: float = 60,
    ) -> None:
        """Run a command and wait for its end. Raises WorldFailed with the tail of its output."""

    async def execute(
        self, command: Sequence[str], *, output: Path, environment: Mapping[str, str] = ...
    ) -> int:
        """Run a further command in the container of a node of a compose file, and return its exit
        code. It ends with the node, and when this is cancelled. `output` is a file beside `log`.
        """

    async def launch(
        self,
        command: Sequence[str],
        *,
        user: str,
        environment: Mapping[str, str],
        ended: Callable[[int, int], None],
    ) -> None:
        """Start the program; `ended` gets its exit code and the CLOCK_MONOTONIC time."""

    async def kill(self) -> None:
        """Kill every process of the node and wait until they have ended."""

    async def terminate(self) -> None:
        """Send SIGTERM to every process of the node, as systemd does."""

    async def pause(self) -> None:
        """Stop every process of the node."""

    async def resume(self) -> None:
        """Continue every process of the node."""

    async def wait(self, timeout_s: float) -> int | None:
        """Wait for the end of the program; return its exit code, or None after the timeout."""

    async def lose_power(self) -> None:
        """Kill the program, if it runs, and drop what was not fsynced."""

    async def disk_differences(self) -> list[str]:
        """Return the calls that its disk has refused or ignored, unlike ext4."""

    async def lost_work(self) -> LostWork:
        """Return what was not fsynced at the last power loss."""

    def arm(self, crash: DiskCrash | None) -> None:
        """Kill the program at an operation on its disk, once; None: disarm."""

    async def set_realtime(self, offset_ns: int, drift_ppm: int) -> None:
        """Set the wall clock of the program wrong; zeros: right."""

    async def limit(self, limits: Limits) -> None:
        """Limit the program; `Limits()`: no limits."""

    async def disk_fault(self, fault: DiskFault) -> None:
        """Let the disk fail from now on, besides earlier faults."""

    async def disk_heal(self) -> None:
        """Remove all faults of the disk, and its limit."""

    async def limit_disk(self, disk_bytes: int) -> None:
        """Limit the size of all files; 0: no limit."""

    async def settle(self) -> None:
        """Fsync every file and directory once."""

    def control_copies(self) -> Copies:
        """Return the copies of its files that the disk control goes back to."""

    async def begin_first_start(self) -> None:
        """Note from now on who writes to the disk, and when."""

    async def end_first_start(self, *, is_trusted: bool) -> None:
        """Make durable what hooks have written, and what Linux would have written back by now. If
        the first start `is_trusted`, so is all else.
        """


@runtime_checkable
class HostOnThisMachine(Protocol):
    """What a `SystemHost` also offers if its disk and its processes are on this machine."""

    disk: PowerDisk

    def silence_power_losses(self, network: Any) -> str:
        """From now on, let a power loss end no connection to another node of `network`, and let
        the host answer none of them until it starts a program again.

        If this machine cannot do that, return a line that says why.
        """

    def shorten_keepalives(self) -> None:
        """Let sockets that ask for keep-alives send them after a second, not after two hours."""

    def processes(self) -> list[int]:
        """Return the ids of all processes of the program, in real time."""

    def children(self) -> list[ProcessFacts]:
        """Return the processes of the program that may be killed alone."""

    def kill_process(self, pid: int) -> bool:
        """Kill one of `children`, and return whether it was still there."""


class MovableHosts(Protocol):
    """What `SystemHosts` also offer, except over SSH."""

    def move(self, node: str, new: Identity) -> None:
        """Give the host of a node that is down another host name and address, and take its old
        address away. Faults follow it, and all hosts can resolve the name. This blocks.
        """


class SystemHosts(Protocol):
    """The hosts of all nodes, and their network."""

    hosts: Mapping[str, Any]

    @property
    def network(self) -> Any:
        """The faults of the network (`cluster.worlds.network.faults.HostNetwork`)."""

    def command(self, command: Sequence[str], install: str) -> list[str]:
        """Return `command` as the hosts start it.

        Raises WorldMissing, with the command `install`, if it is known that the program is missing.
        """

    def version(self, command: Sequence[str], service: str = OWN) -> str:
        """Return the first line that a version command prints where `service` runs, or ``""``."""

    async def open(self) -> None:
        """Make the hosts. Raises WorldFailed and WorldMissing."""

    def close(self) -> None:
        """Undo everything; may be called at any time, and twice."""
