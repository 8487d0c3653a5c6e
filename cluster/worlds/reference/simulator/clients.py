"""Carries the requests of clients to the simulated nodes of the reference cluster, and their
replies back.

Clients have a network of their own. Requests may be late, and are lost only with the node that
received them, or while clients are cut off.
"""

from __future__ import annotations

from collections.abc import Mapping

from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.requests import Reply, Request, refused, unknown
from reprise.cluster.worlds.reference.simulator.kernel import Future, Kernel
from reprise.cluster.worlds.reference.simulator.network import SimNetwork
from reprise.cluster.worlds.reference.simulator.node_slot import SimSlot
from reprise.cluster.worlds.reference.simulator.recorder import SimRecorder
from reprise.cluster.worlds.reference.simulator.scheduler import NodeScheduler

CLIENT = "client"


class SimClients:
    """Delivers requests to nodes and replies to clients.

    Set `scheduler` after creation: the two refer to each other.
    """

    scheduler: NodeScheduler

    def __init__(
        self,
        kernel: Kernel,
        network: SimNetwork,
        slots: Mapping[str, SimSlot],
        recorder: SimRecorder,
    ) -> None:
        self.kernel = kernel
        self._network = network
        self._slots = slots
        self._recorder = recorder
        self.requests = 0
        """How many requests were sent so far."""
        self.waiting = 0
        """How many of them have neither an answer nor a timeout yet."""

    def ask(self, node: str, request: Request, future: Future[Reply]) -> None:
        """Send `request` to `node`; `future` gets the reply, if one comes."""
        self.requests += 1
        slot = self._slots[node]
        for time_ns in self._network.arrivals(CLIENT, node, self.kernel.now_ns):
            self.kernel.at(time_ns, self._deliver, slot, self.requests, request, future)

    def answer(self, slot: SimSlot, number: int, reply: Reply) -> None:
        """Send the reply of a node to the client that waits for request `number`."""
        future = slot.waiting.pop(number, None)
        if future is not None:
            self._send(slot, future, reply)

    def lost(self, slot: SimSlot) -> None:
        """End all requests that a stopped node had received as ``unknown``."""
        pending, slot.waiting = slot.waiting, {}
        reply = unknown("Unavailable", f"{slot.name} died before it answered")
        for future in pending.values():
            self._send(slot, future, reply)

    def _deliver(self, slot: SimSlot, number: int, request: Request, future: Future[Reply]) -> None:
        node = slot.node
        if self._network.cuts and (CLIENT, slot.name) in self._network.cuts:
            self._network.dropped += 1
            return
        if node is None:
            self._send(slot, future, refused("Unavailable", f"{slot.name} is down"))
            return
        if self.scheduler.held(slot, self._deliver, slot, number, request, future):
            return
        slot.waiting[number] = future
        self._recorder.delivered(slot, number)
        self.scheduler.act(slot, _do_request, node, number, request)

    def _send(self, slot: SimSlot, future: Future[Reply], reply: Reply) -> None:
        leaves_ns = self.kernel.now_ns + slot.disk.elapsed_ns
        for time_ns in self._network.arrivals(slot.name, CLIENT, leaves_ns):
            self.kernel.at(time_ns, future.resolve, reply)


def _do_request(local_ns: int, node: ReferenceNode, number: int, request: Request) -> None:
    node.request(number, request, local_ns)
    node.work(local_ns)


class SimConnection:
    """A client's connection in simulation; see `cluster.worlds.world.Connection`."""

    __slots__ = ("_clients", "node")

    def __init__(self, clients: SimClients, node: str) -> None:
        self._clients = clients
        self.node = node

    async def call(self, request: Request, timeout_ns: int) -> Reply:
        kernel = self._clients.kernel
        future: Future[Reply] = Future(kernel)
        self._clients.ask(self.node, request, future)
        timeout = unknown(
            "DeadlineExceeded", f"no answer from {self.node} within {timeout_ns / 1e9:g} s"
        )
        kernel.at(kernel.now_ns + timeout_ns, future.resolve, timeout)
        self._clients.waiting += 1
        try:
            return await future
        finally:
            self._clients.waiting -= 1

    def close(self) -> None:
        """Do nothing: there is nothing to release."""
