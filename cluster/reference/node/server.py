"""The process shell around a node: sockets, clocks and timers, over asyncio.

It works in *turns*. Connections only append received messages to the inbox; one turn per iteration
of the event loop passes them all to the node, lets the node work once, sends the replies and sets
the timer. So requests that arrive together share an fsync, and only one place accesses the disk.

Order matters for safety. A Raft message is sent as soon as the node hands it over, because some
must leave before an fsync and others only after it. Replies to clients wait for the end of the turn
and are sent together. `flush` sends them earlier, before an armed crash point fires or a halt
ends the process, so that nothing completed before the end is lost.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable
from typing import Any, Protocol

import msgspec

from reprise.cluster.reference.node.clock import NodeClock
from reprise.cluster.reference.node.connections import (
    ENTRANCES_MAX,
    IncomingConnection,
    PeerConnection,
)
from reprise.cluster.reference.node.frames import (
    PROTOCOL_VERSION,
    FrameTooLarge,
    Hello,
    PeerFrame,
    ReplyFrame,
    frame,
)
from reprise.cluster.reference.node.process_config import ClockRate, LinkCuts, ProcessConfig
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.requests import Reply, Request, ok, refused, unknown

_CLOSE_TIMEOUT_S = 0.5
"""How long a node that stops waits for its last replies to be sent."""

_REQUESTS_PER_INCARNATION = 1 << 40
"""Request numbers of one incarnation. The next one uses others: a leader's reply to an earlier
incarnation's read may still arrive, and its index is too old for a new read
(`cluster.reference.raft.read_index`)."""


class ServedNode(Protocol):
    """The part of `cluster.reference.node.node.ReferenceNode` that the shell uses."""

    def receive(self, group: int, message: Message, now_ns: int) -> None: ...
    def request(self, number: int, request: Request, now_ns: int) -> None: ...
    def work(self, now_ns: int) -> None: ...
    def wake(self, now_ns: int) -> None: ...
    def deadline_ns(self, now_ns: int) -> int: ...


class ReferenceServer:
    """One node's process shell: its `Outbox`, and the `ConnectionOwner` of its connections.

    Create it inside the event loop.
    """

    def __init__(self, config: ProcessConfig, say: Callable[[str], None]) -> None:
        """`say` writes a line to the node's log."""
        self.say = say
        self._config = config
        self._name = config.node.name
        self._cuts = config.cuts
        self._clock = NodeClock(drift_ppm=config.drift_ppm)
        self._peers = {
            peer: PeerConnection(self, peer, address)
            for peer, address in config.peers.items()
            if peer != self._name
        }
        self._loop = asyncio.get_running_loop()
        self._node: ServedNode | None = None
        self._entrances: dict[IncomingConnection, None] = {}
        self._all_closed = asyncio.Event()
        """Set when the last incoming connection has closed."""
        self._inbox: list[tuple[IncomingConnection | None, int, Any]] = []
        """As received: (None, group, message) from peers, (connection, number, request) from
        clients.
        """
        self._turn_due = False
        self._last_request = config.node.incarnation * _REQUESTS_PER_INCARNATION
        self._open_requests: dict[int, tuple[IncomingConnection, int]] = {}
        """Request number in this node -> connection of the client, and the client's own number."""
        self._with_replies: list[IncomingConnection] = []
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ns = 0
        self._end: asyncio.Future[None] = self._loop.create_future()
        self._shell_handlers: dict[str, Callable[[dict[str, Any]], None]] = {
            "link.cut": self._cut,
            "link.heal": self._heal,
            "clock.rate": self._set_clock_rate,
        }

    def now_ns(self) -> int:
        """Return the reading of the node's monotonic clock."""
        return self._clock.local_ns(self._world_ns())

    def _world_ns(self) -> int:
        return time.monotonic_ns() // self._config.slowdown

    # -- start and stop ----------------------------------------------------------------------------

    async def serve(self, node: ServedNode) -> None:
        """Serve `node` until `stop` is called.

        Raises the exceptions of the node, and OSError if the port is in use. The port is bound only
        here and free again on return. The caller closes the node.
        """
        host, port = self._config.listen
        listener = await self._loop.create_server(
            lambda: IncomingConnection(self), host, port, backlog=1024
        )
        self._node = node
        reconnecting = [self._loop.create_task(peer.keep_open()) for peer in self._peers.values()]
        self.say(f"serving on {host}:{port}, incarnation {self._config.node.incarnation}")
        try:
            self._request_turn()
            await self._end
        finally:
            self._node = None
            listener.close()
            for task in reconnecting:
                task.cancel()
            await asyncio.gather(*reconnecting, return_exceptions=True)
            await self._close_connections()

    def stop(self) -> None:
        """Make `serve` return."""
        if not self._end.done():
            self._end.set_result(None)

    async def _close_connections(self) -> None:
        """Close every connection after its data is sent, or after a timeout."""
        for peer in self._peers.values():
            peer.abort()
        self._all_closed.clear()
        for entrance in self._entrances:
            entrance.close()
        if self._entrances:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._all_closed.wait(), _CLOSE_TIMEOUT_S)
        for entrance in self._entrances:
            entrance.abort()

    # -- the node's outbox -------------------------------------------------------------------------

    def send(self, group: int, message: Message) -> None:
        """See `Outbox`. Sends at once."""
        to = message.to
        if to not in self._cuts.to:
            self._peers[to].send(frame(PeerFrame(group, message)))

    def complete(self, request: int, reply: Reply) -> None:
        """See `Outbox`. The next `flush` sends the reply."""
        client = self._open_requests.pop(request, None)
        if client is None:
            return
        entrance, number = client
        try:
            data = frame(ReplyFrame(number, reply))
        except FrameTooLarge as error:
            data = frame(
                ReplyFrame(number, unknown("Internal", f"the reply cannot be sent: {error}"))
            )
        if entrance.answer(data):
            self._with_replies.append(entrance)

    def flush(self) -> None:
        """Send all replies so far."""
        entrances, self._with_replies = self._with_replies, []
        for entrance in entrances:
            entrance.flush()

    # -- owner of the connections ------------------------------------------------------------------

    def arrived(self, entrance: IncomingConnection) -> str:
        self._entrances[entrance] = None
        if len(self._entrances) > ENTRANCES_MAX:
            return f"{ENTRANCES_MAX} connections are open already"
        return ""

    def left(self, entrance: IncomingConnection) -> None:
        del self._entrances[entrance]
        if not self._entrances:
            self._all_closed.set()

    def hello_to(self, peer: str) -> Hello:
        return Hello(
            version=PROTOCOL_VERSION,
            kind="peer",
            cluster=self._config.cluster,
            node=self._name,
            incarnation=self._config.node.incarnation,
            to=peer,
            mvcc=self._config.node.mvcc,
        )

    def refusal(self, hello: Hello) -> str:
        if hello.version != PROTOCOL_VERSION:
            return f"protocol version {hello.version}, this node uses {PROTOCOL_VERSION}"
        if hello.cluster != self._config.cluster:
            return f"cluster {hello.cluster!r}, this is a node of {self._config.cluster!r}"
        if hello.to != self._name:
            return f"this is {self._name}, not {hello.to}"
        if hello.kind == "peer" and hello.node not in self._peers:
            return f"{hello.node} is no peer of {self._name}"
        if hello.kind == "peer" and hello.mvcc != self._config.node.mvcc:
            with_versions, without = (
                (hello.node, self._name) if hello.mvcc else (self._name, hello.node)
            )
            return (
                f"{with_versions} keeps versions and {without} does not; "
                "start all nodes with --mvcc, or none"
            )
        return ""

    def heard_from(self, peer: str) -> None:
        self._peers[peer].try_now()

    def take_message(self, peer: str, group: int, message: Message) -> None:
        if peer not in self._cuts.sender:
            self._inbox.append((None, group, message))
            self._request_turn()

    def take_request(self, entrance: IncomingConnection, number: int, request: Request) -> None:
        self._last_request += 1
        self._open_requests[self._last_request] = (entrance, number)
        self._inbox.append((entrance, self._last_request, request))
        self._request_turn()

    # -- turns -------------------------------------------------------------------------------------

    def _request_turn(self) -> None:
        if not self._turn_due:
            self._turn_due = True
            self._loop.call_soon(self._turn)

    def _turn(self) -> None:
        """Pass the inbox to the node, let it work, send the replies, set the timer."""
        self._turn_due = False
        inbox, self._inbox = self._inbox, []
        node = self._node
        if node is None:
            return
        try:
            now_ns = self.now_ns()
            for entrance, number, received in inbox:
                if entrance is None:
                    node.receive(number, received, now_ns)
                elif received.kind in self._shell_handlers:
                    self.complete(number, self._handle_in_shell(received))
                    now_ns = self.now_ns()
                else:
                    node.request(number, received, now_ns)
            if node.deadline_ns(now_ns) <= now_ns:
                node.wake(now_ns)
            else:
                node.work(now_ns)
            self.flush()
            self._set_timer(node)
        except Exception as error:  # noqa: BLE001 - `serve` raises it again
            self.flush()
            self._node = None
            if not self._end.done():
                self._end.set_exception(error)

    def _set_timer(self, node: ServedNode) -> None:
        """Schedule a turn for the node's next deadline.

        A timer that is too early stays: resetting it costs more.
        """
        now_ns = self.now_ns()
        deadline_ns = node.deadline_ns(now_ns)
        if deadline_ns <= now_ns:
            self._request_turn()
            return
        if self._timer is not None:
            if self._timer_ns <= deadline_ns:
                return
            self._timer.cancel()
        self._timer_ns = deadline_ns
        real_ns = self._clock.world_ns(deadline_ns) * self._config.slowdown
        self._timer = self._loop.call_at(real_ns / 1e9, self._on_timer)

    def _on_timer(self) -> None:
        self._timer = None
        self._request_turn()

    # -- links and clock ---------------------------------------------------------------------------

    def _handle_in_shell(self, request: Request) -> Reply:
        """Handle a request about links or the clock (see `request_handlers`)."""
        if not self._config.node.crash_points:
            return refused("PermissionDenied", "this node was started without crash points")
        try:
            self._shell_handlers[request.kind](request.body)
        except msgspec.ValidationError as error:
            return refused("InvalidArgument", f"{request.kind}: {error}")
        return ok()

    def _cut(self, body: dict[str, Any]) -> None:
        self._cuts = msgspec.convert(body, LinkCuts)

    def _heal(self, body: dict[str, Any]) -> None:
        self._cuts = LinkCuts()

    def _set_clock_rate(self, body: dict[str, Any]) -> None:
        """Change the clock's rate; the end of the turn sets the timer again."""
        self._clock.set_drift(msgspec.convert(body, ClockRate).drift_ppm, self._world_ns())
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
