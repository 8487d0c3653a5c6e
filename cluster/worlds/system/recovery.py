"""What follows when a node ends by itself: it is excused if it has not got over an outage of a node
that it needs or the loss of one of its processes, and repaired if it refuses to start for an
accepted cause.

This module watches and acts. `ExitRules` decide, and the trace gets both for the checkers.
"""

from __future__ import annotations

import asyncio
import signal
import time
from collections.abc import Mapping, Sequence
from math import inf
from pathlib import Path
from typing import Final, Protocol

from reprise.cluster.backtraces import Crash
from reprise.cluster.systems.caught_at_top import mark_caught
from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.systems.dependency import Dependency
from reprise.cluster.systems.last_words import failure_after_outage
from reprise.cluster.systems.services import has_client
from reprise.cluster.systems.system import Service, System
from reprise.cluster.trace import Event, ExitExcused, Fault, Repaired, Stopped
from reprise.cluster.worlds.images.cache import images_for
from reprise.cluster.worlds.log_tail import failure_in, log_tail
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.excuses import REACTION_NS, Outage, still_excuse
from reprise.cluster.worlds.system.hooks import try_hook
from reprise.cluster.worlds.system.hosts import SystemHosts
from reprise.cluster.worlds.system.members import Members
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.processes import SIGNALLED
from reprise.cluster.worlds.system.scripts import source_of_script
from reprise.cluster.worlds.world import DiskCrash, DiskFault

REPAIRS_MAX: Final = 3
"""How often in a row a node is repaired in vain."""
_KILLED: Final = (-signal.SIGKILL, SIGNALLED + signal.SIGKILL)
_OUTPUT_BYTES: Final = 1 << 18
"""How much of the end of a log is read to learn why a process has ended."""


class ExitRules(Protocol):
    """What a run allows nodes that end by themselves."""

    @property
    def needs(self) -> Mapping[str, Sequence[str]]:
        """Node -> the nodes without which it may exit."""

    def is_disturbed(self, node: str, trace: Sequence[Event]) -> bool:
        """Return whether a fault is in force that may keep others from using `node`."""

    def may_excuse(
        self, ending: Stopped, output: str, trace: Sequence[Event], *, was_struck: bool = False
    ) -> bool:
        """Return whether a program with this `output` has chosen to end, and would be started
        again outside of a test. `trace` includes its `ending`. One that `was_struck` by the kill of
        a process is started again in any case, as after the kill of all.
        """

    def may_repair(self, ending: Stopped, trace: Sequence[Event]) -> bool:
        """Return whether a refusal to start is accepted, and the disk fit for a repair."""


class _Repairs:
    """What the repairs of one node need to remember."""

    def __init__(self) -> None:
        self.refusal: Stopped | None = None
        """The exit for which a repair is due."""
        self.in_a_row = 0
        self.armed: DiskCrash | None = None
        self.turn = asyncio.Lock()
        """Held during a repair. Faults of the disk wait, because they are meant for the program."""


def _has_lost_process(slot: NodeSlot, within_ns: float) -> bool:
    lost_ns = slot.incarnations[-1].lost_process_ns
    return lost_ns is not None and time.monotonic_ns() <= lost_ns + within_ns


class Recovery(Members):
    """The part of `cluster.worlds.system.world.SystemWorld` that follows `exit_rules`."""

    def __init__(
        self, system: System, nodes: Sequence[str], hosts: SystemHosts, folder: Path
    ) -> None:
        super().__init__(system, nodes, hosts, folder)
        self.exit_rules: ExitRules | None = None
        self.image_roots: Mapping[str, str] = {}
        """Where the image of each node is unpacked. A simulation cannot ask the cache for that."""
        self._repairs = {node: _Repairs() for node in nodes}
        self._repaired_ns = 0
        self._away: set[str] = set()
        """The needed nodes that have not been ready since a fault or an exit."""
        self._outages: dict[str, list[Outage]] = {node: [] for node in nodes}
        """Those of each needed node that are over."""
        self._noticed_bytes: dict[str, int] = {}
        """Node -> the size of its log when it had had the time to notice its last outage."""

    def _last_output(self, slot: NodeSlot, since: int = 0) -> str:
        output = log_tail(slot.host.log, max(since, slot.incarnations[-1].log_start), _OUTPUT_BYTES)
        root = self._image_root(slot.node.name, slot.container) if slot.container else ""
        return mark_caught(output, lambda file: source_of_script(file, slot.container, root))

    def _image_root(self, node: str, container: Container) -> str:
        return self.image_roots.get(node) or images_for({node: container})[node].root

    def _failure_of(self, slot: NodeSlot, exit_code: int) -> tuple[str, Crash | None]:
        missed = self._missed_by(slot)
        if missed and 0 < exit_code < SIGNALLED:
            return failure_after_outage(self._last_output(slot), of_child=slot.node.name in missed)
        return failure_in(slot.host.log, slot.incarnations[-1].log_start)

    def _after_exit(self, slot: NodeSlot, ending: Stopped) -> None:
        repairs, rules = self._repairs[ending.node], self.exit_rules
        if slot.host.killed_by is not None:
            repairs.armed = None
        if slot.served or slot.intent:
            repairs.in_a_row = 0
        if rules is None:
            return
        self._note_outage(ending.node, rules)
        if ending.cause != "error":
            return
        missed = self._missed_by(slot)
        output = self._last_output(slot) if missed else ""
        was_struck = ending.node in missed
        is_explained = bool(missed) and not self._has_got_over(slot, ending, output)
        if is_explained and rules.may_excuse(ending, output, self._trace, was_struck=was_struck):
            slot.failed_starts = 0
            self._record(
                ExitExcused(node=ending.node, incarnation=ending.incarnation, needed=missed[0])
            )
        elif self._refuses_to_start(slot) and self._can_repair(slot, ending):
            slot.failed_starts = 0
            repairs.refusal = ending

    # -- nodes that others need --------------------------------------------------------------------

    def _fault(self, action: str, target: str) -> Fault:
        fault = super()._fault(action, target)
        if action == "kill-process":
            self.spawn(self._mark_logs([target], time.monotonic_ns() + REACTION_NS))
        if (rules := self.exit_rules) and rules.needs:
            for node in self.nodes:
                loses_connections = action == "kill-process" and node == target
                if loses_connections or rules.is_disturbed(node, self._trace):
                    self._note_outage(node, rules)
        return fault

    def _note_outage(self, node: str, rules: ExitRules) -> None:
        is_needed = any(node in needed for needed in rules.needs.values())
        if is_needed and node not in self._away and not self._closing:
            self._away.add(node)
            self.spawn(self._await_return(self._slots[node], rules, time.monotonic_ns()))

    async def _await_return(self, slot: NodeSlot, rules: ExitRules, began_ns: int) -> None:
        node, life = slot.node.name, slot.life()

        def is_calm() -> bool:
            # A node that has lost a process may seem ready, and only then restart the others.
            is_whole = self.running(node) and not _has_lost_process(slot, REACTION_NS)
            return is_whole and not rules.is_disturbed(node, self._trace)

        while not self._closing:
            # The next fault may strike while the ready check is under way.
            if is_calm() and not await readiness.not_ready(self.system, [slot]) and is_calm():
                self._away.remove(node)
                outage = Outage(began_ns, time.monotonic_ns(), has_killed=slot.life() != life)
                self._outages[node].append(outage)
                users = [user for user, needed in rules.needs.items() if node in needed]
                await self._mark_logs(users, outage.noticed_ns)
                return
            await asyncio.sleep(readiness.READY_INTERVAL_S)

    async def _mark_logs(self, nodes: Sequence[str], at_ns: int) -> None:
        await asyncio.sleep((at_ns - time.monotonic_ns()) / 1e9)
        self._noticed_bytes |= {node: self._slots[node].log_end() for node in nodes}

    def _missed_by(self, slot: NodeSlot) -> list[str]:
        if _has_lost_process(slot, inf):
            return [slot.node.name]
        return [
            node
            for node in self._needed_by(slot)
            if self._is_away(node) or self._outages_in_life(slot, node)
        ]

    def _needed_by(self, slot: NodeSlot) -> list[str]:
        needed = self.exit_rules.needs.get(slot.node.name, ()) if self.exit_rules else ()
        return [node for node in needed if not self._slots[node].is_done]

    def _is_away(self, node: str) -> bool:
        """The application may notice a kill before we hear of the end of that process."""
        slot = self._slots[node]
        return node in self._away or bool(slot.intent) or slot.host.killed_by is not None

    def _outages_in_life(self, slot: NodeSlot, node: str) -> list[Outage]:
        return [outage for outage in self._outages[node] if slot.began_ns <= outage.ended_ns]

    def _has_got_over(self, slot: NodeSlot, ending: Stopped, output: str) -> bool:
        """Return whether all that the process of `slot` has missed is too long ago."""
        needed, lost_ns = self._needed_by(slot), slot.incarnations[-1].lost_process_ns
        # A wrapper passes on the signal of its child, whenever it comes to wait for that.
        if any(map(self._is_away, needed)) or ending.exit_code in _KILLED:
            return False
        outages = [outage for node in needed for outage in self._outages_in_life(slot, node)]
        if lost_ns is not None:
            outages.append(Outage(lost_ns, lost_ns, has_killed=True))
        # No client talks to a worker, so only the system as a whole can serve again.
        witnesses = [slot] if has_client(type(slot.service)) else self._slots.values()
        served_ns = max(witness.succeeded_ns for witness in witnesses)
        since = self._noticed_bytes.get(ending.node, 0)
        last_output = self._last_output(slot, since).strip() or output
        return not still_excuse(outages, served_ns, last_output, of_child=lost_ns is not None)

    # -- repairs -----------------------------------------------------------------------------------

    def _refuses_to_start(self, slot: NodeSlot) -> bool:
        if not slot.service.may_exit:
            return not slot.served
        # Such a program also exits while it only waits for its peers.
        is_calm = not any(one.intent or one.paused for one in self._slots.values())
        return slot.failed_starts > 1 and is_calm and not self._is_cut

    def _can_repair(self, slot: NodeSlot, refusal: Stopped) -> bool:
        return (
            type(slot.service).repair is not Service.repair
            and self._repairs[refusal.node].in_a_row < REPAIRS_MAX
            and self.exit_rules is not None
            and self.exit_rules.may_repair(refusal, self._trace)
        )

    async def _before_start(self, slot: NodeSlot) -> None:
        repairs = self._repairs[slot.node.name]
        if refusal := repairs.refusal:
            async with repairs.turn:
                if self._can_repair(slot, refusal):  # its disk may have failed since
                    await self._repair(slot, refusal)
            repairs.refusal = None
        elif isinstance(slot.service, Dependency) and slot.incarnations:
            # After a kill, Redis and ZooKeeper build on writes that they never sync. What a later
            # power loss does to these would look like a bug of the application.
            await slot.host.settle()

    async def _repair(self, slot: NodeSlot, refusal: Stopped) -> None:
        repairs = self._repairs[refusal.node]
        repairs.in_a_row += 1
        await asyncio.to_thread(slot.host.arm, None)
        error = await try_hook(self.system, "repair", slot.service.repair, slot.node)
        await slot.host.settle()  # an operator is slower than the kernel's writeback
        await asyncio.to_thread(slot.host.arm, repairs.armed)
        self._repaired_ns = self.now_ns()
        self._record(Repaired(node=refusal.node, incarnation=refusal.incarnation, error=error))

    def repairs_ended_ns(self) -> int:
        """Return when the last repair has ended; now if one is under way or about to begin."""
        due = [self._slots[node] for node, one in self._repairs.items() if one.refusal]
        is_waiting = any(not (slot.intent or slot.stays_down or slot.is_out) for slot in due)
        return self.now_ns() if is_waiting else self._repaired_ns

    async def arm_disk(self, node: str, crash: DiskCrash | None) -> None:
        async with self._repairs[node].turn:
            self._repairs[node].armed = crash
            await super().arm_disk(node, crash)

    async def disk_fault(self, node: str, fault: DiskFault) -> None:
        async with self._repairs[node].turn:
            await super().disk_fault(node, fault)

    async def limit_disk(self, node: str, disk_bytes: int) -> None:
        async with self._repairs[node].turn:
            await super().limit_disk(node, disk_bytes)
