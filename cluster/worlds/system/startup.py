"""The first start of a system under test in a run: prepares each service (a group of nodes with one
program), starts it, waits until it is ready, and calls its hook ``setup``.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence

from reprise.cluster.node_names import OWN
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.errors import SETUP_TIMED_OUT, WorldFailed
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.calls import CallThread
from reprise.cluster.worlds.system.dependencies import FirstStart
from reprise.cluster.worlds.system.disks import NodeDisks
from reprise.cluster.worlds.system.hooks import HookTimeout, run_hook
from reprise.cluster.worlds.system.leadership import Leadership
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.node_slots import NodeSlots
from reprise.cluster.worlds.system.preparation import prepare, start_order
from reprise.cluster.worlds.system.progress import RunProgress


class Startup:
    """Brings the nodes from empty disks to a cluster that serves."""

    def __init__(  # noqa: PLR0917 - their types differ, so mypy checks the order
        self,
        system: System,
        slots: NodeSlots,
        timeline: WallTimeline,
        progress: RunProgress,
        thread: CallThread,
        leaderships: Mapping[str, Leadership],
        disks: NodeDisks,
        *,
        prepare: Callable[[Sequence[NodeSlot]], Awaitable[None]],
        start: Callable[..., Awaitable[None]],
    ) -> None:
        """`prepare` is like `prepare_first_start`, and `start` like `Launcher.start_together`."""
        self._system = system
        self._slots = slots
        self._timeline = timeline
        self._progress = progress
        self._thread = thread
        self._leaderships = leaderships
        self._disks = disks
        self._prepare = prepare
        self._start = start
        self.untrusted: frozenset[str] = frozenset()
        """The nodes that can lose what they write in their first start; set it before that."""

    async def start_all(self) -> None:
        """Start all services, those first that the system needs. Raises WorldFailed."""
        began_ns = self._timeline.now_ns()
        if containers_of(self._system):
            await self._prepare([*self._slots.values()])
            await FirstStart(self._system, self._slots, self._start, self._disks.position).run()
        for name in start_order(self._system):
            slots = self._slots.of_service(name)
            if not slots[0].incarnations:
                await self._first_start(slots)
            self._progress.first_start_ns = self._timeline.now_ns() - began_ns
            await self._set_up(name)
        await self.end_first_start()
        self._progress.is_up = True

    async def start_as_new(self) -> None:
        """Prepare, start and set up the system's own nodes again, after their disks were wiped."""
        slots = self._slots.of_service(OWN)
        await self._first_start(slots)
        await self._set_up(OWN)
        await asyncio.gather(*(slot.host.end_first_start(is_trusted=True) for slot in slots))

    async def end_first_start(self) -> None:
        """Tell the disks that what the nodes write from now on belongs to the test."""
        await asyncio.gather(
            *(
                slot.host.end_first_start(is_trusted=name not in self.untrusted)
                for name, slot in self._slots.items()
            )
        )

    async def _first_start(self, slots: Sequence[NodeSlot]) -> None:
        """Prepare and start the nodes of one service, and wait until they are ready."""
        groups = [[slot] for slot in slots] if slots[0].service.in_order else [[*slots]]
        for group in groups:
            await self._prepare(group)
            await self._start([slot.name for slot in group], is_first=True)
            await readiness.await_first_start(self._system, group)

    async def _set_up(self, name: str) -> None:
        slots = self._slots.of_service(name)
        setup, nodes = slots[0].service.setup, self._slots.running_nodes(name)
        try:
            await run_hook(self._system, self._thread, "setup", setup, nodes)
        except (TimeoutError, HookTimeout) as error:
            raise WorldFailed(f"{SETUP_TIMED_OUT}: {str(error) or 'it gave no reason'}") from error
        if name == OWN and len(slots) > 1:  # or the first election would use up the time limit
            await self._leaderships[name].await_first(self._system.failover_timeout_s)


async def prepare_first_start(
    system: System, slots: Sequence[NodeSlot], thread: CallThread
) -> None:
    """Call the hook ``prepare`` of these nodes, and tell their disks that a first start follows."""
    await asyncio.gather(*(prepare(system, slot, thread) for slot in slots))
    await asyncio.gather(*(slot.host.begin_first_start() for slot in slots))
