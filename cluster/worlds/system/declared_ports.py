"""Checks the liveness of a container by probing the TCP ports that it declares: after the faults,
each must answer as well as it did before.

A port that never opens proves nothing: a worker often has the image of a web server, and so its
port.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from contextlib import closing
from typing import Final

from reprise.cluster.systems.compose.programs import is_database
from reprise.cluster.systems.services import has_client
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.port_history import PortAnswer

NO_REPLY: Final = "accepts connections, but no longer replies"
_LEARN_S, _CHECK_S = 2.0, 4.0
"""The second is longer, so that a reply which was just in time is not late after the faults."""
_REST_OF_REPLY_S: Final = 0.5
_LOOK_AGAIN_S, _ASK_AGAIN_S = 0.25, 1.0
_REQUESTS_MAX: Final = 5
"""How often a server that is warming up may show a better answer."""
_REQUEST: Final = b"GET / HTTP/1.0\r\nHost: localhost\r\nUser-Agent: reprise\r\n\r\n"
_SERVER_ERROR: Final = re.compile(rb"HTTP/\S+ 5")
_READ_BYTES: Final = 1 << 16


async def answer_of(address: str, port: int, wanted: PortAnswer, timeout_s: float) -> PortAnswer:
    """Return how well a port answers, up to `wanted`. It gets a request only if that needs one."""
    answer = PortAnswer.UNREACHABLE
    try:
        async with asyncio.timeout(timeout_s):
            reader, writer = await asyncio.open_connection(address, port)
            answer = PortAnswer.ACCEPTS
            with closing(writer):
                if wanted == PortAnswer.ACCEPTS:
                    return answer
                if wanted == PortAnswer.HANGS_UP:
                    writer.write_eof()
                else:
                    writer.write(_REQUEST)
                if not (reply := await reader.read(_READ_BYTES)):
                    return PortAnswer.HANGS_UP
                answer = (
                    PortAnswer.SERVER_ERROR if _SERVER_ERROR.match(reply) else PortAnswer.REPLIES
                )
                async with asyncio.timeout(_REST_OF_REPLY_S):  # or it would log a broken pipe
                    while await reader.read(_READ_BYTES):
                        pass
    except ConnectionRefusedError:
        return PortAnswer.CLOSED
    except ConnectionError:
        answer = max(answer, PortAnswer.HANGS_UP)
    except OSError:
        pass
    return min(answer, wanted)


def _ports_of(slot: NodeSlot) -> tuple[int, ...]:
    """Return the ports to watch; none if the node has a better check."""
    container, stated = slot.container, slot.node.port
    if container is None or container.health or container.is_job or slot.is_done:
        return ()
    if stated and has_client(type(slot.service)):
        return ()
    return tuple(port for port in container.ports if not stated or port == stated)


class PortWatch:
    """Fills the `NodeSlot.ports` of one node. `faults` counts the faults and exits of the run."""

    def __init__(self, slot: NodeSlot, faults: Callable[[], int]) -> None:
        self._slot, self._faults = slot, faults

    async def look_once(self) -> None:
        """Note which ports are open, and how they answer."""
        if _ports_of(self._slot):
            await self._look()
            await self._ask()

    async def keep_looking(self) -> None:
        """Go on noting which are open: a server may start for long without writing anything."""
        while not self._slot.ports.is_settled(_ports_of(self._slot), self._faults()):
            await asyncio.sleep(_LOOK_AGAIN_S)
            await self._look()

    async def keep_asking(self) -> None:
        """Go on noting how they answer. A silent port must not hold up `keep_looking`."""
        while _ports_of(self._slot):
            has_asked = await self._ask()
            await asyncio.sleep(_ASK_AGAIN_S if has_asked else _LOOK_AGAIN_S)

    async def _look(self) -> None:
        slot, process = self._slot, len(self._slot.incarnations)
        if slot.running and not slot.paused:
            seen = {port: await self._answer(port, PortAnswer.ACCEPTS) for port in _ports_of(slot)}
            if self._still_runs(process):
                slot.ports.note(seen, process, self._faults())

    async def _ask(self) -> bool:
        slot, container = self._slot, self._slot.container
        assert container is not None
        # A database may take the bytes of a request for a message from its peers.
        gets_request = not (is_database(container) or container.settings.get("ready"))
        best = PortAnswer.REPLIES if gets_request else PortAnswer.HANGS_UP
        asked = [
            (port, demand)
            for port, demand in slot.ports.demanded.items()
            if demand.answer < best and demand.requests < _REQUESTS_MAX and slot.running
        ]
        for port, demand in asked:
            process = len(slot.incarnations)
            answer = await self._answer(port, best)
            if gets_request and answer <= PortAnswer.HANGS_UP:
                answer = await self._answer(port, PortAnswer.HANGS_UP)
            if self._still_runs(process):  # a kill hangs up too
                demand.answer, demand.requests = max(demand.answer, answer), demand.requests + 1
        return bool(asked)

    def _still_runs(self, process: int) -> bool:
        slot = self._slot
        is_ending = slot.intent or slot.host.killed_by
        return slot.running and process == len(slot.incarnations) and not is_ending

    async def _answer(self, port: int, wanted: PortAnswer) -> PortAnswer:
        return await answer_of(self._slot.node.address, port, wanted, _LEARN_S)


async def why_silent(slot: NodeSlot) -> str:
    """Return which port answers worse than it did; ``""`` if none does."""
    for port, demand in [*slot.ports.demanded.items()]:
        wanted = demand.answer
        answer = await answer_of(slot.node.address, port, wanted, _CHECK_S)
        if answer == wanted:
            continue
        if answer == PortAnswer.SERVER_ERROR:
            return f"its port {port} now answers `GET /` with a server error"
        if answer >= PortAnswer.ACCEPTS:
            return f"its port {port} {NO_REPLY}"
        return f"its port {port} no longer answers{_hint_for_setup(slot, port)}"
    return ""


def _hint_for_setup(slot: NodeSlot, closed: int) -> str:
    """From outside, a setup that ends after a fault looks like a port that the fault has broken."""
    if others := slot.ports.last_open.keys() - {closed}:
        return f" (if it is only for a setup, name another: `x-reprise: {{port: {min(others)}}}`)"
    return ""
