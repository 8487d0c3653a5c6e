"""Checks whether the nodes of a system under test are ready to serve, by the user's hook ``ready``
or a container's health check, and waits for that after a start.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence

from reprise.cluster.long_waits import named_wait
from reprise.cluster.systems.refused_logins import LOGIN_REFUSED
from reprise.cluster.systems.services import has_client, is_worker
from reprise.cluster.systems.system import Service, System
from reprise.cluster.trace import Event, Fault
from reprise.cluster.worlds.errors import SystemMistake, WorldFailed, how_to_wait_longer
from reprise.cluster.worlds.linux.left_running import LEFT_RUNNING
from reprise.cluster.worlds.linux.machine_speed import overload, slowness
from reprise.cluster.worlds.log_excerpt import log_excerpt, quoted_log
from reprise.cluster.worlds.log_tail import log_tail
from reprise.cluster.worlds.system.declared_ports import NO_REPLY, why_silent
from reprise.cluster.worlds.system.hooks import ask_hook, start_timeout_s, try_hook
from reprise.cluster.worlds.system.node import NodeSlot

SERVE_S = 0.5
"""How long a node that was crashed during its recovery serves before the next fault."""
SERVE_TIMEOUT_NS = 10_000_000_000
"""How long the next fault waits for such a node."""
WORKER_START_NS = 500_000_000
"""How long a program without port and ready check must run to count as ready."""
READY_INTERVAL_S = 0.05
READY_TIMEOUT_S = 3.0
"""How long one ready check may take, unless an operation may take longer."""
_HEALTH_INTERVAL_MAX_S = 0.5
_TCP_WAIT_MAX_NS = 120_000_000_000
LOGIN_S = 10.0
"""How long a node may refuse the login: its command may still be creating users."""


class LoginWatch:
    """Ends the first start of a system in TOML if a server keeps refusing its protocol's login."""

    def __init__(self) -> None:
        self._since_s: dict[str, float] = {}

    def note(self, node: str, service: Service, reason: str, now_s: float) -> None:
        """Note the `reason` for which `node` is not ready. Raises WorldFailed."""
        if not (getattr(service, "stated_protocol", None) and LOGIN_REFUSED.search(reason)):
            return
        if now_s > self._since_s.setdefault(node, now_s) + LOGIN_S * slowness():
            raise WorldFailed(
                f"{node} refuses the login ({reason}); "
                "give user and password in its `login`, or create the user in `after_start`"
            )


def grace_ns(limit_ns: int, load_per_core: float, trace: Iterable[Event]) -> int:
    """Return how much longer than `limit_ns` a node may take for reasons that are not its own.

    The machine may be overloaded; and after a partition TCP may wait for as long again before it
    sends, which leaves the node at least half of the limit.
    """
    longest_ns, cut_ns = 0, None
    for event in trace:
        if isinstance(event, Fault) and event.action == "cut" and cut_ns is None:
            cut_ns = event.at_ns
        elif isinstance(event, Fault) and event.action == "heal" and cut_ns is not None:
            longest_ns, cut_ns = max(longest_ns, event.at_ns - cut_ns), None
    silent_ns = max(0, min(longest_ns, _TCP_WAIT_MAX_NS) - limit_ns // 2)
    return round((overload(load_per_core) - 1) * limit_ns) + silent_ns


async def not_ready(system: System, slots: Sequence[NodeSlot]) -> dict[str, str]:
    """Return the nodes that do not serve, with the reason."""
    reasons = await _reasons(system, slots)
    if hung := {name: reason for name, reason in reasons.items() if reason.endswith(NO_REPLY)}:
        # To see that took seconds, in which the others may have come back.
        others = [slot for slot in slots if slot.name in reasons.keys() - hung.keys()]
        return hung | await _reasons(system, others)
    return reasons


async def _reasons(system: System, slots: Sequence[NodeSlot]) -> dict[str, str]:
    answers = await asyncio.gather(*(_why_not_ready(system, slot) for slot in slots))
    return {slot.name: answer for slot, answer in zip(slots, answers, strict=True) if answer}


async def _why_not_ready(system: System, slot: NodeSlot) -> str:
    if slot.is_done:
        return ""
    if slot.changing or not slot.running:
        return slot.changing or "it is down"
    if slot.starting:
        return slot.starting
    if is_worker(type(slot.service)) and time.monotonic_ns() < slot.began_ns + WORKER_START_NS:
        return "it has only just started"
    limit_s = max(READY_TIMEOUT_S * slowness(), system.timeout_s)
    try:
        served = await ask_hook(system, limit_s, "ready", slot.service.ready, slot.node)
    except ImportError as error:
        raise WorldFailed(f"the ready check cannot run: {error}") from error
    except Exception as error:  # noqa: BLE001 - that is how a node says that it is not ready
        return " ".join(str(error).split()) or type(error).__name__
    if served is False:
        return "its ready check returned False"
    if reason := await why_unhealthy(slot) or await why_silent(slot):
        return reason
    slot.is_joining = False
    slot.served |= not has_client(type(slot.service))
    return ""


async def why_unhealthy(slot: NodeSlot) -> str:
    """Run the health check of a node's container, if it has one; return why it fails."""
    health = slot.container.health if slot.container else None
    if health is None:
        return ""
    if slot.paused:
        return "it is paused"
    if time.monotonic() < slot.unhealthy[1]:
        return slot.unhealthy[0]
    output = slot.host.log.with_name("health.log")
    output.write_bytes(b"")
    try:
        async with asyncio.timeout(max(READY_TIMEOUT_S * slowness(), health.timeout_s)):
            code = await slot.host.execute(health.command, output=output)
    except TimeoutError:
        return "its health check does not end"
    if code == 0:
        return ""
    last_line = log_tail(output).rpartition("\n")[2]
    reason = f"its health check ends with exit code {code}: {last_line}".removesuffix(": ")
    slot.unhealthy = (reason, time.monotonic() + min(health.interval_s, _HEALTH_INTERVAL_MAX_S))
    return reason


async def after_start(system: System, slot: NodeSlot) -> None:
    """Call `System.after_start` for the newest process, until that succeeds or the process ends."""
    incarnation = slot.incarnations[-1]
    while slot.running and incarnation is slot.incarnations[-1]:
        error = await try_hook(system, "after_start", slot.service.after_start, slot.node)
        if incarnation is slot.incarnations[-1]:
            slot.starting = error and f"after_start fails: {error}"
        if not error:
            return
        await asyncio.sleep(READY_INTERVAL_S)


async def await_first_start(system: System, slots: Sequence[NodeSlot]) -> None:
    """Wait until all of `slots` are ready. Raises WorldFailed with the log of one that is not."""
    began_s, logins = time.monotonic(), LoginWatch()
    missing = {slot.name: "" for slot in slots}
    with named_wait(lambda: f"the first start of {', '.join(missing)}"):
        while missing := await not_ready(system, slots):
            waiting = [slot for slot in slots if slot.name in missing]
            # The node that ended first may have taken the others with it.
            for slot in sorted(waiting, key=lambda slot: slot.incarnations[-1].ended_ns):
                if slot.exit_code == 0:
                    raise _not_in_foreground(slot)
                if slot.exit_code is not None:
                    raise WorldFailed(
                        f"{slot.name} ended with exit code {slot.exit_code} "
                        "before it was ready. " + quoted_log(slot.host.log)
                    )
            timeout_s = start_timeout_s(system)  # the start itself may overload the machine
            now_s = time.monotonic()
            if not any(slot.starting for slot in slots):  # `after_start` may create the user
                for slot in waiting:
                    logins.note(slot.name, slot.service, missing[slot.name], now_s)
            if now_s > began_s + timeout_s:
                name = waiting[0].name
                raise WorldFailed(
                    f"{name} was not ready after {timeout_s:g} s ({missing[name]}); "
                    f"{how_to_wait_longer(timeout_s)}. " + quoted_log(waiting[0].host.log)
                )
            await asyncio.sleep(READY_INTERVAL_S)


def require_foreground(slots: Iterable[NodeSlot]) -> None:
    """Raise SystemMistake if a command ended when its program was ready, as ``pg_ctl
    start`` does.
    """
    for slot in slots:
        if slot.went_to_background and not slot.service.may_exit:
            raise _not_in_foreground(slot)


def _not_in_foreground(slot: NodeSlot) -> SystemMistake:
    log = log_excerpt(slot.host.log).replace(LEFT_RUNNING, "").strip()
    return SystemMistake(
        "the program must stay in the foreground, "
        f"but the command of {slot.name} ended with exit "
        "code 0: switch off what makes it a daemon (such as --daemonize, --fork or &)"
        + (f". Its log ends:\n{log}" if log else "")
    )


async def await_ready(system: System, slot: NodeSlot, timeout_s: float) -> bool:
    """Return whether a node becomes ready within `timeout_s`, and before it ends."""
    end_s = time.monotonic() + timeout_s
    with named_wait(f"{slot.name} to serve"):
        while await _why_not_ready(system, slot):
            if not slot.running or time.monotonic() > end_s:
                return False
            await asyncio.sleep(READY_INTERVAL_S)
    return True


async def let_serve(system: System, slot: NodeSlot, may_serve: Callable[[], bool]) -> None:
    """Wait until a node has served for a moment, unless it ends or `may_serve` returns false.

    A node that is ready may need longer for its first answers, but perhaps no client asks it.
    """
    incarnation = len(slot.incarnations)
    end_ns, ready = time.monotonic_ns() + SERVE_TIMEOUT_NS, False
    while time.monotonic_ns() < end_ns and may_serve():
        if not slot.running or len(slot.incarnations) != incarnation:
            return
        if slot.served:
            await asyncio.sleep(SERVE_S)
            return
        if not ready and not await _why_not_ready(system, slot):
            ready = True
            end_ns = min(end_ns, time.monotonic_ns() + round(system.timeout_s * 1e9))
        await asyncio.sleep(READY_INTERVAL_S)
