"""The steps ``roll-back`` and ``wipe`` of episodes (scripts of faults and waits).

They start a node on an older copy of its disk, or on an empty one, as after an operator's mistake.
A system may declare a *demand* for that case: the node must catch up, or it must refuse to run. The
steps wait for that outcome, and `harness.checkers.run.rollbacks` judges it.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Final, cast

from reprise.cluster.node_names import OWN, service_of
from reprise.cluster.old_disks import MUST_CATCH_UP, MUST_REFUSE
from reprise.cluster.worlds.run_signals import signals_of
from reprise.cluster.worlds.world import FileDamage
from reprise.harness.generator import SECOND_NS
from reprise.harness.runner.timeouts import recovery_limits
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.waits import wait_until

WRITES: Final = 20
OWN_WRITES_NS: Final = SECOND_NS
"""After its start a node gets so long for what it writes by itself, such as its registration."""
HELD_NS: Final = 3 * SECOND_NS
"""For so long no client writes while a node should refuse. What it acknowledges on the old disk is
gone when it gets its current one back.
"""


class RollbackSteps:
    """Executes the steps ``roll-back`` and ``wipe``. Each is one step: a part of it would be a
    fault that no store has to survive.
    """

    def __init__(
        self,
        faults: Faults,
        episode: EpisodeState,
        await_calm: Callable[[], Awaitable[None]],
        await_writes: Callable[[int], Awaitable[bool]],
    ) -> None:
        self._faults, self._episode = faults, episode
        self._await_calm, self._await_writes = await_calm, await_writes
        self._world = cast("Any", faults.world)

    async def roll_back(self, nodes: Sequence[str]) -> None:
        """Copy the disk of the first node, let it go on, and start it on that copy."""
        faults, world, node = self._faults, self._world, nodes[0]
        step = self._episode.step
        step.makes_own_faults()
        await faults.kill([node])
        await world.damage(node, FileDamage(kind="keep"))
        await self._await_calm()
        await world.sleep(OWN_WRITES_NS)
        if self._episode.is_stuck():
            return
        if not await self._await_writes(WRITES):
            step.failed("no write was acknowledged after the disk was copied")
            return
        demand = world.system.on_old_disk if service_of(node) == OWN else ""
        await faults.kill([node])
        # With further writes the others have all that this node had.
        if await self._await_writes(WRITES) or demand != MUST_CATCH_UP:
            await world.damage(node, FileDamage(kind="stale"))
            self._episode.saw(f"{node} has its old disk", "rollbacks")
        else:
            step.failed(f"no write was acknowledged without {node}")
        await self._start(node, demand)

    async def wipe(self, nodes: Sequence[str]) -> None:
        """Kill the first node, and start it on an empty disk although it is still a member."""
        node, demand, step = nodes[0], self._world.system.on_wiped_disk, self._episode.step
        step.makes_own_faults()
        await self._faults.kill([node])
        if not await self._await_writes(WRITES) and demand:
            step.cannot_work(f"no write was acknowledged without {node}, so a wipe may lose some")
            return
        await self._world.wipe(node)
        self._episode.saw(f"{node} has an empty disk", "wipes")
        await self._start(node, demand)

    async def _start(self, node: str, demand: str) -> None:
        if demand == MUST_REFUSE:
            await self._await_refusal(node)
        elif not demand:
            self._faults.damaged.append(node)
        await self._await_calm()

    async def _await_refusal(self, node: str) -> None:
        faults, world, signals = self._faults, self._world, signals_of(self._world)
        limit_ns = recovery_limits(world.system, world.first_start_ns).rejoin_ns

        def is_over() -> bool:
            return not world.running(node) or signals.has_failed

        await faults.hold_writes()
        await faults.restore([node])
        world.keep_down(node)
        await wait_until(world, is_over, min(HELD_NS, limit_ns))
        await faults.release()
        await wait_until(
            world, is_over, limit_ns + world.grace_ns(limit_ns) - min(HELD_NS, limit_ns)
        )
        if world.running(node):
            self._episode.saw(f"{node} goes on, so no further fault begins")
            self._episode.done["is_overdue"] = True
        else:
            self._episode.saw(f"{node} has ended, and gets its current disk back")
            await faults.kill([node])
            await self._restart_leader()
        await world.end_refusal(node)

    async def _restart_leader(self) -> None:
        """The leader must forget what the node has acknowledged on its old disk. Otherwise the
        current disk would be a second rollback, at which a correct node may halt too.
        """
        if await self._await_writes(WRITES) and (leader := await self._faults.leader()):
            await self._faults.kill([leader])
