"""Calls the *hooks* of a system under test: the methods that the user has written, such as
``ready`` or ``setup``. Each call has a timeout, and an error names the hook.

Every call of a system's or client's code goes through this module, in all worlds.
"""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, nullcontext
from functools import partial
from typing import Any

from reprise.cluster.long_waits import named_wait
from reprise.cluster.node_names import OWN
from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.errors import WorldFailed, how_to_wait_longer
from reprise.cluster.worlds.linux.machine_speed import slowness
from reprise.cluster.worlds.linux.watchdog import WATCHDOG
from reprise.cluster.worlds.system.calls import CallThread, call

STARTS = 5
"""A hook may take as long as so many starts: a `setup` may form a cluster, node by node."""
LEAST_S = 20.0
"""And so long in any case: a program that starts at once may still be slow to prepare."""
CANCEL_S = 2.0
"""How long a call that was cancelled at that limit may take to end."""


class HookTimeout(WorldFailed):
    """A hook has not returned within its limit."""


def start_timeout_s(system: System, default_s: float = System.ready_timeout_s) -> float:
    """Return how long a start may take on this machine; `default_s` if the system does not say.

    An option holds as it is given. What a system's file states is meant for a usual machine.
    """
    if "ready_timeout_s" in vars(system):
        return system.ready_timeout_s
    is_stated = system.ready_timeout_s != System.ready_timeout_s
    return (system.ready_timeout_s if is_stated else default_s) * slowness()


def hook_timeout_s(system: System) -> float:
    """Return how long a hook may take on this machine, unless it is tried again after a timeout."""
    return max(LEAST_S * slowness(), STARTS * start_timeout_s(system))


async def run_hook(
    system: System, thread: CallThread, name: str, hook: Callable[..., Any], *arguments: Any
) -> Any:
    """Call a hook that the run cannot do without, in `thread` if it blocks. Raises what it raises,
    and HookTimeout.
    """
    what, limit_s = _described(name, arguments), hook_timeout_s(system)
    # The time for which it waits for the hooks of other nodes is not its own.
    async with nullcontext() if inspect.iscoroutinefunction(hook) else thread.turn:
        with named_wait(f"{what} to return"), watched(system, what, limit_s):
            return await _within(
                limit_s, partial(_too_slow, what, limit_s), thread, hook, arguments
            )


async def ask_hook(
    system: System, limit_s: float, name: str, hook: Callable[..., Any], *arguments: Any
) -> Any:
    """Call a hook that may be called again later, in a thread of its own if it blocks. Raises what
    it raises, and HookTimeout.
    """
    late = partial(HookTimeout, f"{name} has not returned within {limit_s:g} s")
    with closing(CallThread()) as thread, watched(system, _described(name, arguments), limit_s):
        return await _within(limit_s, late, thread, hook, arguments)


async def try_hook(
    system: System, name: str, hook: Callable[..., Any], *arguments: Any, limit_s: float = 0.0
) -> str:
    """Like `ask_hook`, by default for as long as a start may take; return the error, or ``""``."""
    try:
        with named_wait(f"{_described(name, arguments)} to return"):
            await ask_hook(system, limit_s or start_timeout_s(system), name, hook, *arguments)
    except Exception as error:  # noqa: BLE001 - it is tried again
        return " ".join(str(error).split()) or type(error).__name__
    return ""


def plain_hook(system: System, name: str, hook: Callable[[Node], Any], node: Node) -> Any:
    """Call a hook that is never a coroutine and should return at once, in the event loop."""
    with watched(system, _described(name, [node])):
        return hook(node)


@contextmanager
def watched(system: System, what: str, own_limit_s: float = 0.0) -> Iterator[None]:
    """End the run if the user's code in the block, which is `what`, outlasts the limit of a hook
    and its `own_limit_s`. Then it blocks the event loop, or ignores its cancellation.
    """
    if (watchdog := WATCHDOG.get()) is None:
        yield
        return

    def limit_s() -> float:
        return max(hook_timeout_s(system), own_limit_s) + CANCEL_S

    def error(took_s: float) -> HookTimeout:
        return HookTimeout(
            f"{what} has not returned within {took_s:.0f} s, and blocks the event loop or ignores "
            f"its cancellation; {how_to_wait_longer(hook_timeout_s(system) / STARTS)}"
        )

    with watchdog.limiting(limit_s, error):
        yield


async def _within(
    limit_s: float,
    late: Callable[[], HookTimeout],
    thread: CallThread,
    hook: Callable[..., Any],
    arguments: tuple[Any, ...],
) -> Any:
    timeout = asyncio.timeout(limit_s)
    try:
        async with timeout:
            return await call(thread, hook, *arguments)
    except TimeoutError:
        if timeout.expired():  # otherwise it is the hook's own, which may say more
            raise late() from None
        raise


def _too_slow(what: str, limit_s: float) -> HookTimeout:
    advice = how_to_wait_longer(limit_s / STARTS)
    return HookTimeout(f"{what} has not returned within {limit_s:g} s; {advice}")


def _described(name: str, arguments: Any) -> str:
    """Return the name of a hook, with the node or the further service that it is called for."""
    match arguments:
        case [Node() as node, *_]:
            return f"{name} of {node.name}"
        case [[Node() as node, *_], *_] if node.service != OWN:
            return f"{name} of {node.service}"
    return name
