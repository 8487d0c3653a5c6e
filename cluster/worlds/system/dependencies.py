"""Starts the containers of a compose file for the first time in a run. Each waits for those in its
``depends_on``, as under Compose.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping

from reprise.cluster.long_waits import named_wait
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.compose.left_out import how_to_leave_out
from reprise.cluster.systems.refused_logins import LOGIN_REFUSED
from reprise.cluster.systems.services import has_client
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.errors import WorldFailed, how_to_wait_longer
from reprise.cluster.worlds.linux.entering import has_many_users
from reprise.cluster.worlds.linux.machine_speed import slowness
from reprise.cluster.worlds.log_excerpt import quoted_log
from reprise.cluster.worlds.platforms import CONTROL_INSTEAD
from reprise.cluster.worlds.system import readiness
from reprise.cluster.worlds.system.exits import RESTART_DELAY_S
from reprise.cluster.worlds.system.hooks import start_timeout_s
from reprise.cluster.worlds.system.node import NodeSlot

FIRST_START_S = 120.0
"""The least time for each wait, unless the system states one: entrypoints create databases."""
_QUIET_NS, _BUSY_MAX_NS = 1_000_000_000, 20_000_000_000
"""A container that cannot be asked is ready once it writes nothing, or at the second time."""
_STARTS_MAX = 20
_ONE_USER = (
    "Without root a container has only one user, so its entrypoint cannot change to another: "
    f"give the service `user:`, or run this as root, or with {CONTROL_INSTEAD}. "
)


def first_start_s(system: System) -> float:
    """Return how long each wait of the first start may take."""
    return start_timeout_s(system, FIRST_START_S)


class FirstStart:
    """Starts all nodes of a deployment, each by `launch`."""

    def __init__(
        self,
        system: System,
        slots: Mapping[str, NodeSlot],
        launch: Callable[[list[str]], Awaitable[None]],
        disk_position: Callable[[str], int],
    ) -> None:
        self._disk_position = disk_position
        self._system, self._slots, self._launch = system, slots, launch
        self._containers = containers_of(system)
        self._timeout_s = first_start_s(system)
        self._reached: set[tuple[str, str]] = set()
        """Nodes, each with a condition that it has met."""
        self._written: dict[str, tuple[object, int]] = {}
        """Node -> how much it has written, and since when."""
        self._refusing_s: dict[str, float] = {}
        """Node -> since when it has refused the login."""

    async def run(self) -> None:
        """Return when all jobs have ended and all other nodes are ready. Raises WorldFailed."""
        waiting = {
            name: {*container.depends_on.items()} for name, container in self._containers.items()
        }
        while waiting:
            if free := [name for name in waiting if waiting[name] <= self._reached]:
                await self._launch(free)
                self._reached |= {(name, "service_started") for name in free}
                waiting = {name: waiting[name] for name in waiting if name not in free}
            else:
                await self._await_any(set().union(*waiting.values()))
        while missing := {(name, "ready") for name in self._slots} - self._reached:
            await self._await_any(missing)

    async def _await_any(self, conditions: set[tuple[str, str]]) -> None:
        asked = sorted(
            condition
            for condition in conditions - self._reached
            if self._slots[condition[0]].incarnations
        )
        end_s = time.monotonic() + self._timeout_s
        with named_wait(f"the first start of {', '.join(dict(asked))}"):
            while True:
                reasons = await asyncio.gather(*(self._why_not(*condition) for condition in asked))
                await self._restart_or_fail()
                if met := {
                    condition
                    for condition, reason in zip(asked, reasons, strict=True)
                    if not reason
                }:
                    self._reached |= met
                    return
                if time.monotonic() > end_s:
                    name = asked[0][0]
                    raise WorldFailed(
                        f"{name} was not ready after {self._timeout_s:g} s ({reasons[0]}); "
                        f"{how_to_wait_longer(self._timeout_s)}{self._advice(name)}. "
                        + quoted_log(self._slots[name].host.log)
                    )
                await asyncio.sleep(readiness.READY_INTERVAL_S)

    async def _why_not(self, name: str, condition: str) -> str:
        slot, container = self._slots[name], self._containers[name]
        if slot.is_done:
            return ""
        if condition == "service_healthy":
            return await readiness.why_unhealthy(slot) or await _why_closed(slot)
        if container.is_job:
            return "this job has not ended"
        if slot.may_be_job(is_first_start=True) and not container.health and self._is_busy(slot):
            return "it is still writing"
        reason = (await readiness.not_ready(self._system, [slot])).get(name, "")
        if LOGIN_REFUSED.search(reason):
            self._note_refused_login(name, reason)
        return reason

    def _advice(self, name: str) -> str:
        """Return what to do about a node that does not start."""
        if has_client(type(self._slots[name].service)):
            port = self._slots[name].node.port
            return f"; if it does not listen on {port}, give its x-reprise a `port`" if port else ""
        return f"; {how_to_leave_out(self._containers[name].service)}"

    def _note_refused_login(self, name: str, reason: str) -> None:
        """Raise WorldFailed if that lasts, and no job is left that could create the user."""
        jobs = [self._slots[job] for job, container in self._containers.items() if container.is_job]
        now_s = time.monotonic()
        lasts = now_s > self._refusing_s.setdefault(name, now_s) + readiness.LOGIN_S * slowness()
        if lasts and all(job.is_done for job in jobs):
            raise WorldFailed(
                f"{name} refuses the login ({reason}); give user and password in its x-reprise"
            )

    def _is_busy(self, slot: NodeSlot) -> bool:
        """It may be a job, or a replica that copies its primary; a fault would break either."""
        name, now_ns = slot.name, time.monotonic_ns()
        written = (slot.began_ns, slot.log_end(), self._disk_position(name))
        if name not in self._written or self._written[name][0] != written:
            self._written[name] = (written, now_ns)
        longest_ns = min(_BUSY_MAX_NS, self._timeout_s * 1e9 / 2)
        return now_ns < min(self._written[name][1] + _QUIET_NS, slot.began_ns + longest_ns)

    async def _restart_or_fail(self) -> None:
        """With ``restart`` a container may wait for others by ending until they are there."""
        for name, slot in self._slots.items():
            if slot.exit_code is None or slot.is_done:
                continue
            container = self._containers[name]
            if not container.restarts or len(slot.incarnations) >= _STARTS_MAX:
                raise WorldFailed(
                    f"{name} ended with exit code {slot.exit_code} before the load began"
                    f"{self._advice(name)}. "
                    + ("" if container.user or has_many_users() else _ONE_USER)
                    + quoted_log(slot.host.log)
                )
            await asyncio.sleep(RESTART_DELAY_S)
            self._reached.discard((name, "ready"))
            await self._launch([name])


async def _why_closed(slot: NodeSlot) -> str:
    """Health is checked more often than by Docker, and would meet the server without a port with
    which an entrypoint creates its database.
    """
    if not slot.node.port:
        return ""
    try:
        async with asyncio.timeout(readiness.READY_TIMEOUT_S * slowness()):
            _, writer = await asyncio.open_connection(slot.node.address, slot.node.port)
    except OSError:
        return f"its port {slot.node.port} is closed"
    writer.close()
    return ""
