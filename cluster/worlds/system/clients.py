"""Makes the connections through which the workload calls the user's client, and finds out which
methods that client has. The methods decide which workloads can run.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

from reprise.cluster.long_waits import named_wait
from reprise.cluster.node_names import by_service
from reprise.cluster.systems.client_methods import methods_of
from reprise.cluster.systems.services import methods_of_stores, stores_of
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.errors import WorldFailed, how_to_wait_longer
from reprise.cluster.worlds.real_time.timeline import WallTimeline
from reprise.cluster.worlds.system.calls import CallThread, call
from reprise.cluster.worlds.system.client_programs import open_client
from reprise.cluster.worlds.system.connection import SystemConnection
from reprise.cluster.worlds.system.hooks import start_timeout_s, watched
from reprise.cluster.worlds.system.node_slots import NodeSlots


class NodeClients:
    """Makes connections, whose writes and reads a fault can hold back."""

    def __init__(self, system: System, slots: NodeSlots, timeline: WallTimeline) -> None:
        self._system = system
        self._slots = slots
        self._timeline = timeline
        self._writes_go, self.reads_go = asyncio.Event(), asyncio.Event()
        self.hold_writes(held=False)

    def connect(self, node: str) -> SystemConnection:
        """See `World`. Calls the methods of the system's client."""
        slot = self._slots[node]
        slot.node._incarnation_token = slot.incarnation_token  # noqa: SLF001 - it is not for users
        connection = SystemConnection(
            self._system,
            slot.node,
            slot.serve,
            self._writes_go,
            self._timeline.fail,
            service=slot.service,
        )
        connection.reads_go = self.reads_go
        return connection

    def hold_writes(self, *, held: bool) -> None:
        """See `Programs`."""
        (self._writes_go.clear if held else self._writes_go.set)()
        if not held:
            self.reads_go.set()

    async def methods(self, client_nodes: Sequence[str]) -> frozenset[str]:
        """Return the names of everything that the clients of all services have; for several
        stores, their `methods_of_stores`.
        """
        if len(stores := stores_of(self._system)) > 1:
            return methods_of_stores(
                {name: await self._methods_at(stores[name]) for name in stores}
            )
        return await self._methods_at(client_nodes)

    async def _methods_at(self, nodes: Sequence[str]) -> frozenset[str]:
        services = by_service(nodes)
        methods = [await self._client_methods(name) for name in services]
        return frozenset.intersection(*methods) if methods else frozenset()

    async def _any_client(self, service: str, thread: CallThread) -> Any:
        """Return a client of the first node that accepts one; a replica may refuse."""
        errors: list[Exception] = []
        for slot in self._slots.of_service(service):
            try:
                return await open_client(thread, self._system, slot.node, slot.service)
            except Exception as error:  # noqa: BLE001 - the first one is raised below
                errors.append(error)
        raise errors[0]

    async def _client_methods(self, service: str) -> frozenset[str]:
        thread = CallThread()
        timeout_s, is_closing = start_timeout_s(self._system), False
        try:
            with named_wait("the system's client"), watched(self._system, "client", timeout_s):
                async with asyncio.timeout(timeout_s):
                    client = await self._any_client(service, thread)
                    for name in ("aclose", "close"):
                        if getattr(client, name, None):
                            is_closing = True
                            await call(thread, getattr(client, name))
                            break
        except Exception as error:
            text = f"the system's client cannot be made: {type(error).__name__}: {error}"
            is_late = isinstance(error, TimeoutError) and not str(error)
            if is_late and is_closing:
                text = f"the client's {name} has not returned within {timeout_s:g} s"
            elif is_late:
                text = (
                    f"the system's client was not ready after {timeout_s:g} s; a "
                    "client program must name its methods in a whole line, and flush its output; "
                    + how_to_wait_longer(timeout_s)
                )
            raise WorldFailed(text) from error
        finally:
            thread.close()
        return methods_of(client)
