"""Crash the nodes of a program at an operation on their disk, a line of their log, or a Raft event.

An episode (a script of faults and waits) first *arms* a crash, such as "kill after the second fsync
of this file", and then waits until it has fired. `Crashes` does both. It also passes the disk
operations and log lines of each node to `LearnedSteps`, from which random episodes draw their crash
points.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, Final, cast

from msgspec.structs import replace

from reprise.cluster.masking.active_masks import masked
from reprise.cluster.raft_lines import without_events
from reprise.cluster.worlds.disks.file_kinds import is_of_kind
from reprise.cluster.worlds.event_watch import EventWatch
from reprise.cluster.worlds.world import DiskCrash, DiskCrashes, Programs
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.episodes.crash_points import LOAD, REJOIN, START, LearnedSteps, disk_steps
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.waits import wait_until

if TYPE_CHECKING:
    from reprise.cluster.worlds.system.world import SystemWorld

LOG_WAIT_NS: Final = 60 * SECOND_NS
_POLL_NS: Final = SECOND_NS // 500
"""How often logs are read while a line is awaited."""


class Crashes:
    """Reads disks and logs for `LearnedSteps`, arms crashes, and waits for them."""

    def __init__(self, faults: Faults) -> None:
        self.learned = LearnedSteps()
        self.replaced = 0
        """How many files were created, renamed or deleted under load."""
        self.recovering: list[str] = []
        """The nodes that were down when a crash was armed."""
        self._faults = faults
        self._world = cast("Programs", faults.world)
        self._learns = "disk-ledger" in faults.world.capabilities
        self._phases: dict[str, tuple[str, int, int, int]] = {}
        """Node -> its phase, and the time and the positions in ledger and log at which
        that began.
        """
        self._armed: list[str] = []
        self._how = self._pattern = ""
        self._log_positions: dict[str, int] = {}
        self._events: dict[str, EventWatch] = {}
        """Of each node at which a crash is armed for an event."""
        self._on_disk: tuple[str, ...] = ()
        """The operation, files and number of the crash that is armed on disks."""
        self._disk_positions: dict[str, int] = {}

    def enter(self, nodes: Sequence[str], phase: str = LOAD) -> None:
        """Learn from what `nodes` did in their last phase, and begin `phase`."""
        world, now_ns = self._world, self._faults.world.now_ns()
        for node in nodes if self._learns else ():
            if node in self._phases:
                before, since_ns, record, byte = self._phases[node]
                records, (lines, _) = world.disk_records(node, record), world.log_lines(node, byte)
                # Events have planned faults, and each set of fields would be a kind of line here.
                lines = without_events("\n".join(lines)).split("\n")
                lines = [*map(masked, lines)]  # the patterns that it learns are stored
                self.learned.see(before, records, lines, now_ns - since_ns)
                if before not in (START, REJOIN):
                    self.replaced += sum(
                        record.operation in ("create", "rename", "unlink") for record in records
                    )
            self._phases[node] = (phase, now_ns, world.disk_position(node), world.log_end(node))

    async def arm_disk(self, nodes: Sequence[str], how: str, when: str, *step: Any) -> None:
        """Arm a crash on the disks of `nodes`."""
        await self._arm(nodes, how)
        operation, pattern, number = step
        is_done, is_torn = when != "before", when == "during"
        is_power = how == "power"
        crash = DiskCrash(
            operation, pattern, int(number), is_done, is_power, is_torn, counts_opens=True
        )
        if self._learns:
            self._on_disk = step
            self._disk_positions = {node: self._world.disk_position(node) for node in nodes}
        for node in nodes:
            await cast("DiskCrashes", self._world).arm_disk(node, crash)

    def steps_while_armed(self, *, has_fired: bool) -> dict[str, dict[str, int]]:
        """Return `UNTIL_CRASH` or `IN_PLACE_OF_CRASH` for the crash that was armed last."""
        if not self._disk_positions:
            return {}
        operation, files, number = self._on_disk
        most: Counter[str] = Counter()
        paths: set[str] = set()
        for node, position in self._disk_positions.items():
            records = self._world.disk_records(node, position)
            most |= Counter({" ".join(step): count for step, count in disk_steps(records).items()})
            paths |= {path for record in records for path in (record.path, record.source) if path}
        is_used = any(fnmatchcase(path, files) or is_of_kind(path, files) for path in paths)
        return {f"{operation} {files} {number}": dict(most)} if has_fired or is_used else {}

    async def arm_log(self, nodes: Sequence[str], how: str, pattern: str) -> None:
        """Let `await_crash` stop each of `nodes` at the next line of its log that matches."""
        await self._arm(nodes, how, pattern)
        self._log_positions = {node: self._world.log_end(node) for node in nodes}

    async def arm_event(self, nodes: Sequence[str], how: str, kind: str, steps: str = "0") -> None:
        """Crash each of `nodes` after the next Raft event of this kind that it prints, and after so
        many further `steps` on its disk.

        The disk does that before the next operation. Without steps, `await_crash` does it if none
        comes first. It always does if the disk is on another machine than the log.
        """
        await self._arm(nodes, how)
        world = cast("SystemWorld", self._world)
        crash = DiskCrash("write", number=int(steps) + 1, power=how == "power", counts_opens=True)
        for node in nodes:
            event = world.slots[node].next_event(kind)
            if not (int(steps) and self._learns):
                self._events[node] = EventWatch(event)
            if self._learns:
                await world.arm_disk(node, replace(crash, event=event))

    async def _arm(self, nodes: Sequence[str], how: str, pattern: str = "") -> None:
        self.recovering = [node for node in nodes if not self._faults.world.running(node)]
        await self.disarm()
        self._armed, self._how, self._pattern = [*nodes], how, pattern
        self._disk_positions = {}

    async def await_crash(self, limit_ns: int, too_late: Callable[[], bool]) -> dict[str, str]:
        """Return the armed nodes that crashed within `limit_ns` and before it is `too_late`, each
        with its step.

        Once a majority is down the cluster stands still and the others cannot reach the step, so
        they are stopped where they are.
        """
        fired: dict[str, str] = {}

        async def all_fired() -> bool:
            for node in self._armed:
                if node not in fired and (step := await self._fired_at(node)):
                    fired[node] = step
                    self._faults.note([node], "down")
            stands_still = bool(fired) and not self._faults.has_majority()
            return len(fired) == len(self._armed) or stands_still or too_late()

        await wait_until(self._faults.world, all_fired, limit_ns, _POLL_NS)
        armed, is_on_disk = self._armed, not self._pattern
        at_events = {node: self._event_of(node) for node in self._events}
        await self.disarm()
        if armed and is_on_disk:
            # A client may learn of a crash before the end of the process is noticed.
            crashed_at = cast("DiskCrashes", self._world).crashed_at
            fired |= {
                node: at_events.get(node, step) for node in armed if (step := crashed_at(node))
            }
        if fired and (others := [node for node in armed if node not in fired]):
            await self._faults.stop(others, self._how)
        return fired

    async def await_log(self, nodes: Sequence[str], pattern: str) -> None:
        """Wait for a line that matches; the first node that logs it is ``touched`` from then on."""
        positions = {node: self._world.log_end(node) for node in nodes}

        def logged() -> list[str]:
            if found := [node for node in nodes if self._new_line(node, pattern, positions)]:
                self._faults.touched = found[:1]
            return found

        if not await wait_until(self._faults.world, logged, LOG_WAIT_NS, _POLL_NS):
            raise LookupError(f"no line of the log of {', '.join(nodes)} matched {pattern!r}")

    async def disarm(self) -> None:
        """Disarm everything. A node that crashed in the last moment counts as down."""
        armed, self._armed = self._armed, []
        disks: Any = self._world
        for node in () if self._pattern else armed:
            await disks.arm_disk(node, None)
            if disks.crashed_at(node):
                await disks.wait_exit(node, SECOND_NS)
                self._faults.note([node], "down")
        self._pattern, self._events = "", {}

    async def _fired_at(self, node: str) -> str:
        """Return the step at which `node` has crashed, or crashes now; ``""``: not yet."""
        if node in self._events:
            return await self._fired_at_event(node)
        if not self._pattern:
            step = cast("DiskCrashes", self._world).crashed_at(node)
            return "" if self._faults.world.running(node) else step
        line = self._new_line(node, self._pattern, self._log_positions)
        if line:
            await self._faults.stop([node], self._how)
        return line and f"log line {masked(line)[:200]!r}"

    async def _fired_at_event(self, node: str) -> str:
        disks, is_running = cast("DiskCrashes", self._world), self._faults.world.running(node)
        if not self._events[node].has_come():
            return ""
        if disks.crashed_at(node):
            if is_running:
                return ""
        elif is_running:
            await self._faults.stop([node], self._how)
        else:  # something else has ended it
            return ""
        # Or the crash would wait for the first operation of the next process.
        await disks.arm_disk(node, None)
        return self._event_of(node)

    def _event_of(self, node: str) -> str:
        return f"event {self._events[node].awaited.kind}"

    def _new_line(self, node: str, pattern: str, positions: dict[str, int]) -> str:
        line, positions[node] = self._world.find_log_line(node, positions[node], pattern)
        return line
