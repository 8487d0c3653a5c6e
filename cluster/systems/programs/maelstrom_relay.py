"""Runs a node that speaks Maelstrom's protocol on its standard streams, and carries its messages.

    python maelstrom_relay.py NAME PORT NAME=ADDRESS,... init[,topology] COMMAND...

A message between nodes is one datagram, or several if it is long, so the faults of the network
lose, delay, reorder and duplicate messages. Clients connect by TCP, one JSON message a line, once
the node has answered ``init`` and, for broadcasts, ``topology``. The client ``cN`` is connected to
the node whose place in the list is N modulo its length; a message to it goes there. What the node
writes to standard error is its log.
"""

from __future__ import annotations

import asyncio
import json
import os
import socket
import struct
import sys
import zlib
from asyncio.subprocess import PIPE
from typing import Any

PEER_PORT = 4400
LINE_MAX = 1 << 26
DATAGRAM_MAX = 65_507
SERVICES = ("lin-kv", "seq-kv", "lww-kv", "lin-tso")
UNFINISHED_MAX = 64
"""How many messages may wait for further parts; the oldest one is then lost."""
_SDK_NOTICE = b"Assertion output will be sent to: "
"""Antithesis's SDK for Python prints this line, and an empty one."""
_HEADER = struct.Struct("<IHH")
"""Of a datagram: the checksum of its message, the number of this part, and how many there are."""
_BUFFER_BYTES = 1 << 24
_SO_RCVBUFFORCE = 33


class Relay(asyncio.DatagramProtocol):
    """Carries messages between the program, the other relays and clients."""

    def __init__(self, name: str, port: int, addresses: dict[str, str], opening: list[str]) -> None:
        self.name = name
        self.port = port
        self.addresses = addresses
        self.opening = opening
        """Types of the messages that the node must still answer before it serves clients."""
        self.clients: dict[str, asyncio.StreamWriter] = {}
        self.unfinished: dict[int, dict[int, bytes]] = {}
        """Checksum -> the parts of a message that have arrived, by number."""
        self.program: asyncio.subprocess.Process
        self.peers: asyncio.DatagramTransport

    async def run(self, command: list[str]) -> int:
        """Run the program to its end and return its exit code."""
        try:
            self.program = await asyncio.create_subprocess_exec(
                *command, stdin=PIPE, stdout=PIPE, limit=LINE_MAX
            )
        except OSError as error:
            sys.exit(f"the program does not start: {error}")
        own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        own.setblocking(False)
        try:
            own.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)
        except OSError:  # not allowed without root
            own.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
        own.bind((self.addresses[self.name], PEER_PORT))
        loop = asyncio.get_running_loop()
        self.peers, _ = await loop.create_datagram_endpoint(lambda: self, sock=own)
        self.open()
        assert self.program.stdout is not None
        async for line in self.program.stdout:
            if line.startswith(_SDK_NOTICE):
                await self.program.stdout.readline()
                continue
            try:
                message = json.loads(line)
                destination, body = message["dest"], message["body"]
            except (ValueError, KeyError, TypeError):
                sys.exit(f"the node wrote to standard output what is no message: {line[:200]!r}")
            if destination != "c0":
                self.route(destination, encoded(message))
            elif not self.opening or body.get("type") != f"{self.opening[0]}_ok":
                sys.exit(f"the node did not answer {self.opening[:1]}, but sent: {body}")
            elif self.opening.pop(0) and self.opening:
                self.open()
            else:
                await asyncio.start_server(
                    self.connected,
                    self.addresses[self.name],
                    self.port,
                    limit=LINE_MAX,
                    backlog=500,
                )
        return await self.program.wait()

    def open(self) -> None:
        """Send the node the next opening message."""
        nodes = [*self.addresses]
        contents: dict[str, dict[str, Any]] = {
            "init": {"node_id": self.name, "node_ids": nodes},
            "topology": {"topology": {a: [b for b in nodes if a != b] for a in nodes}},
        }
        kind = self.opening[0]
        body = {"type": kind, "msg_id": len(self.opening), **contents[kind]}
        self.deliver(encoded({"src": "c0", "dest": self.name, "body": body}))

    def route(self, destination: str, line: bytes) -> None:
        """Carry a message of the program, or one for a client of this node."""
        if destination in self.clients:
            self.clients[destination].write(line)
        elif destination == self.name:
            self.deliver(line)
        elif (node := self.node_of(destination)) not in ("", self.name):
            for data in datagrams(line):
                self.peers.sendto(data, (self.addresses[node], PEER_PORT))
        elif destination in SERVICES:
            sys.exit(
                f"Reprise lacks Maelstrom's service {destination}, see docs/shipped-systems.md"
            )
        elif not node:
            sys.exit(f"the node sent a message to {destination}, which does not exist")

    def node_of(self, destination: str) -> str:
        """Return the node at which a message leaves the network; ``""``: there is none."""
        if destination in self.addresses:
            return destination
        if destination[:1] == "c" and destination[1:].isdecimal():
            return [*self.addresses][int(destination[1:]) % len(self.addresses)]
        return ""

    def deliver(self, line: bytes) -> None:
        """Give a message to the program."""
        assert self.program.stdin is not None
        self.program.stdin.write(line)

    def datagram_received(self, data: bytes, _from: Any) -> None:
        """Take a message of another relay, or a part of one."""
        checksum, number, count = _HEADER.unpack_from(data)
        parts = self.unfinished.pop(checksum, {})
        parts[number] = data[_HEADER.size :]
        if len(parts) < count:
            self.unfinished[checksum] = parts
            if len(self.unfinished) > UNFINISHED_MAX:
                del self.unfinished[next(iter(self.unfinished))]
            return
        line = zlib.decompress(b"".join(parts[index] for index in range(count)))
        destination = json.loads(line)["dest"]
        if destination == self.name:
            self.deliver(line)
        elif destination in self.clients:
            self.clients[destination].write(line)

    async def connected(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Serve one client until it is gone."""
        name = ""
        try:
            async for line in reader:
                name = json.loads(line)["src"]
                self.clients[name] = writer
                self.deliver(line)
        except ConnectionError:
            pass
        finally:
            self.clients.pop(name, None)
            writer.close()


def encoded(message: dict[str, Any]) -> bytes:
    """Return a message as a line."""
    return json.dumps(message, separators=(",", ":")).encode() + b"\n"


def datagrams(line: bytes) -> list[bytes]:
    """Return the datagrams that carry a message."""
    data, size = zlib.compress(line, 1), DATAGRAM_MAX - _HEADER.size
    checksum, starts = zlib.crc32(data), range(0, len(data), size)
    return [
        _HEADER.pack(checksum, number, len(starts)) + data[start : start + size]
        for number, start in enumerate(starts)
    ]


def main() -> None:
    """Exit as the program does."""
    name, port, addresses, opening, *command = sys.argv[1:]
    known = dict(pair.split("=") for pair in addresses.split(","))
    relay = Relay(name, int(port), known, opening.split(","))
    # The loop is not shut down. It would log a traceback for each open connection, and the last of
    # these would be taken for the node's error.
    try:
        os._exit(asyncio.new_event_loop().run_until_complete(relay.run(command)))
    except SystemExit as refusal:
        sys.stderr.write(f"{refusal}\n")
        os._exit(1)


if __name__ == "__main__":
    main()
