"""Tests a user's program that speaks the protocol of Jepsen's Maelstrom: JSON messages on standard
input and output. This module starts its nodes, and has their clients.

``-o command=./node.py`` names the program. Its messages travel over the network of the run
(`programs.maelstrom_relay`), so every fault of the network acts on them. The protocol is described
at https://github.com/jepsen-io/maelstrom/blob/main/doc/protocol.md.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import re
import shlex
import sys
from collections.abc import Mapping, Sequence
from contextlib import aclosing
from pathlib import Path
from typing import Any

from reprise.cluster.systems.option_paths import is_one_path
from reprise.cluster.systems.replies import decoding
from reprise.cluster.systems.system import Fail, Node, System

PORT = 4300

OPTIONS = {"set": ("g-set", "broadcast", "lin-kv")}
"""Which messages the workload `set` sends."""

_DEFINITE = frozenset({1, 10, 11, 12, 14, 20, 21, 22, 30})
"""Error codes of requests that certainly had no effect."""
_NO_KEY = 20


class Maelstrom(System):
    """A cluster of three nodes. They may keep everything in memory, so by default none
    is killed.
    """

    nodes = 3
    port = PORT
    options = {"command": str, **OPTIONS}
    faults = ("pause", "partition")
    promises = {"set": "durable"}
    settle_s = 10.0  # as Maelstrom waits; its demos gossip every 5 s
    source = "https://github.com/jepsen-io/maelstrom/blob/main/doc/workloads.md"

    def command(self, node: Node) -> Sequence[str]:
        command = self.options["command"]
        return [command] if is_one_path(command) else shlex.split(command)

    def launcher(self, node: Node) -> Sequence[str]:
        return relay(node, self.options)

    async def ready(self, node: Node) -> None:
        async with aclosing(make_client(node, self.options)) as client:
            await client.ready()

    async def client(self, node: Node) -> Any:
        client = make_client(node, self.options)
        await client.connect()
        return client


def relay(node: Node, options: Mapping[str, Any]) -> list[str]:
    """Return the beginning of a command that runs a program on `node` and carries its messages."""
    source = Path(__file__).with_name("programs") / "maelstrom_relay.py"
    program = str(node.write(source.name, source.read_text(encoding="utf-8")))
    addresses = ",".join(f"{_id_of(peer)}={peer.address}" for peer in node.nodes)
    opening = "init,topology" if options.get("set") == "broadcast" else "init"
    return [sys.executable, program, _id_of(node), str(node.port), addresses, opening]


def _id_of(node: Node) -> str:
    """Return the name of a node in messages. Maelstrom counts from 0, so our n1 is its n0."""
    return f"n{node.number - 1}"


def _key_of(key: Any) -> Any:
    """Return the number in a key of our workloads (``r3``, ``e3``, ``k3``): Maelstrom's keys are
    numbers.
    """
    return int(key[1:]) if isinstance(key, str) and re.fullmatch(r"[rek][0-9]+", key) else key


def make_client(node: Node, options: Mapping[str, Any]) -> MaelstromClient:
    """Return a client with the methods for the messages in `options`."""
    messages = options.get("set", OPTIONS["set"][0])
    return MaelstromClient(node) if messages == "lin-kv" else MaelstromSetClient(node, messages)


class MaelstromClient:
    """A client with a connection to one node."""

    _numbers = itertools.count(1)
    _opening = "init"

    def __init__(self, node: Node) -> None:
        # The number tells every relay at which node the client is.
        position = node.nodes.index(node)
        self._name = f"c{next(self._numbers) * len(node.nodes) + position}"
        self._node = node
        self._last_id = 0
        self._accepted: set[str] = set()
        """The types of the requests that have succeeded."""
        self._reader: asyncio.StreamReader
        self._writer: asyncio.StreamWriter | None = None

    async def connect(self) -> None:
        """Connect. Raises OSError."""
        self._reader, self._writer = await asyncio.open_connection(
            self._node.address, self._node.port, limit=2**26
        )

    async def aclose(self) -> None:
        """Close the connection."""
        if self._writer is not None:
            self._writer.close()

    async def ready(self) -> None:
        """Raise an exception if the node does not serve clients yet."""
        try:
            await self.connect()
        except ConnectionRefusedError:  # the relay listens only after these answers
            raise ConnectionError(
                f"{self._opening} got no whole line as an answer; "
                "the node must end each message with a newline, and flush its output"
            ) from None

    async def setup(self) -> None:
        """Nothing has to be created."""

    async def ask(self, kind: str, /, **body: Any) -> Any:
        """Send a request and return the body of the reply. Raises Fail after a definite error."""
        assert self._writer is not None, "connect first"
        self._last_id += 1
        body = {"type": kind, "msg_id": self._last_id, **body}
        request = {"src": self._name, "dest": _id_of(self._node), "body": body}
        self._writer.write(json.dumps(request).encode() + b"\n")
        while (line := await self._reader.readline()).endswith(b"\n"):
            with decoding(line):
                reply = json.loads(line)["body"]
                if reply.get("in_reply_to") == self._last_id:
                    succeeded = reply["type"] != "error"
                    break
        else:
            raise ConnectionResetError("the node ended")
        if succeeded:
            self._accepted.add(kind)
            return reply
        code = reply.get("code")
        text = f"error {code}: {reply.get('text', '')}"
        if code == _NO_KEY and kind == "read":
            return {"value": None}
        raise Fail(text) if code in _DEFINITE else RuntimeError(text)

    async def echo(self, value: Any) -> Any:
        """Return what the node sends back."""
        return _field(await self.ask("echo", echo=value), "echo")

    async def new_id(self) -> Any:
        """Return an id that the node has generated."""
        return _field(await self.ask("generate"), "id")

    async def read(self, key: Any) -> Any:
        """Return the value of `key`."""
        return self._read_value(await self.ask("read", key=_key_of(key)), "write", "value")

    async def write(self, key: Any, value: Any) -> None:
        """Set `key`."""
        await self.ask("write", key=_key_of(key), value=value)

    async def cas(self, key: Any, old: Any, new: Any) -> None:
        """Replace `old` by `new`. Maelstrom never compares with null, which typed nodes cannot
        parse.
        """
        if old is None:
            raise Fail("there is no value to compare with")
        await self.ask("cas", **{"key": _key_of(key), "from": old, "to": new})

    async def txn(self, operations: list[list[Any]]) -> Any:
        """Carry out a transaction of reads and appends."""
        return _field(await self.ask("txn", txn=operations), "txn")

    def _read_value(self, reply: Any, writer: str, field: str) -> Any:
        """Return what a read found of the data that requests of the type `writer` store.

        Several workloads of Maelstrom have a ``read``. A node that answers for another one is not
        wrong, unless it has accepted a `writer`.
        """
        if writer not in self._accepted and _is_of_another_workload(reply, writer):
            raise Fail(f"the node answers read as for a workload without {writer}: {reply}")
        return _field(reply, field)


class MaelstromSetClient(MaelstromClient):
    """A client that also has a set, by the messages of ``g-set`` or ``broadcast``."""

    def __init__(self, node: Node, messages: str) -> None:
        super().__init__(node)
        self._broadcast = messages == "broadcast"
        if self._broadcast:
            self._opening = "init or topology"

    async def add(self, element: int) -> None:
        """Add an element."""
        if self._broadcast:
            await self.ask("broadcast", message=element)
        else:
            await self.ask("add", element=element)

    async def elements(self) -> Any:
        """Return the set."""
        reply = await self.ask("read")
        if self._broadcast:
            return self._read_value(reply, "broadcast", "messages")
        return self._read_value(reply, "add", "value")


def _field(reply: Any, name: str) -> Any:
    with decoding(reply):
        return reply[name]


def _is_of_another_workload(reply: Any, writer: str) -> bool:
    if writer == "broadcast":
        return "value" in reply and "messages" not in reply
    if "value" not in reply:
        return "messages" in reply
    return isinstance(reply["value"], list if writer == "write" else int)
