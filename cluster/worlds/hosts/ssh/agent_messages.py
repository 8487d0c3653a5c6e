"""The messages on the SSH channel between the harness and an *agent*, the process that runs one
node on a remote host; and their encoding.

Both ends use this module. A frame is a length of four bytes (big endian) and a message in
MessagePack. The harness sends `AgentCall` and `FileChunk`, the agent `AgentAnswer`, `FileChunk`,
`NodeExit` and `ProgramEnd`. Messages arrive in order, so the output of a node comes before its end.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Literal

import msgspec

_LENGTH_BYTES = 4
_FRAME_BYTES_MAX = 64 << 20


class AgentCall(msgspec.Struct, frozen=True, tag="call"):
    """Run the command `act` of the agent with `arguments`. The answer has the same number."""

    number: int
    act: str
    arguments: dict[str, Any] = {}


class AgentAnswer(msgspec.Struct, frozen=True, tag="answer"):
    """The result of a call: `value`, or an error in `failed`.

    `remedy` is set if the host lacks something.
    """

    number: int
    value: Any = None
    failed: str = ""
    remedy: str = ""


class FileChunk(msgspec.Struct, frozen=True, tag="piece"):
    """Data to append to the file `name` in the node's folder at the other end."""

    name: str
    data: bytes


class NodeExit(msgspec.Struct, frozen=True, tag="ended"):
    """The node's process has exited; `ended_ns` is CLOCK_MONOTONIC of its host."""

    exit_code: int
    ended_ns: int


class ProgramEnd(msgspec.Struct, frozen=True, tag="program-end"):
    """The program of a system has ended with all its processes."""

    exit_code: int
    crash_fired: bool
    """Whether an armed crash has killed it."""


ToAgent = AgentCall | FileChunk
ToHarness = AgentAnswer | FileChunk | NodeExit | ProgramEnd


class HostAbilities(msgspec.Struct, frozen=True, kw_only=True):
    """What a host can do, and what it lacks."""

    boot: str
    """Id of the host's monotonic clock: equal ids mean the same CLOCK_MONOTONIC."""
    address: str = ""
    """The host's address as the harness sees it; set by the harness."""
    client: str
    """The harness's address as this host sees it."""
    missing: dict[str, tuple[str, str]]
    """Name in `cluster.worlds.hosts.ssh.abilities.CHECKS` -> what is missing, and the remedy."""


class OpenOrder(msgspec.Struct, frozen=True, kw_only=True):
    """What an agent needs to know about its node."""

    cluster: str
    node: str
    address: str
    """Where the node listens; on all addresses if the host does not have this one (NAT)."""
    port: int
    """0: any free port."""
    power_disk: bool
    wall_clocks: bool
    seed: int = 0
    """Decides what happens to packets on bad links."""
    kek: bytes = b""
    """See `SameHostOptions`. The agent keeps it in memory."""


class SystemOrder(msgspec.Struct, frozen=True, kw_only=True):
    """What an agent needs to know about a node of a system under test."""

    cluster: str
    node: str
    addresses: dict[str, str]
    """The IPv4 address of each node, by name."""
    port: int
    name_rule: Literal["ext4", "posix"]
    zeros: bool
    seed: int


class OpenedNode(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to the command ``open``."""

    home: str
    """The node's folder on the remote host."""
    listen: tuple[str, int]
    pid: int
    """Process id of the agent."""


def message_frame(message: ToAgent | ToHarness) -> bytes:
    """Return the frame of `message`."""
    body = msgspec.msgpack.encode(message)
    return len(body).to_bytes(_LENGTH_BYTES, "big") + body


class FrameDecoder:
    """Decodes messages from a stream of bytes. `kind` is the type of the messages."""

    def __init__(self, kind: Any) -> None:
        self._decoder = msgspec.msgpack.Decoder(kind)
        self._rest = bytearray()

    def feed(self, data: bytes) -> Iterator[Any]:
        """Add received bytes; return the messages that are complete.

        Raises ValueError for other data.
        """
        self._rest += data
        while len(self._rest) >= _LENGTH_BYTES:
            length = int.from_bytes(self._rest[:_LENGTH_BYTES], "big")
            if length > _FRAME_BYTES_MAX:
                raise ValueError(f"not a frame: {bytes(self._rest[:80])!r}")
            end = _LENGTH_BYTES + length
            if len(self._rest) < end:
                return
            body = bytes(self._rest[_LENGTH_BYTES:end])
            del self._rest[:end]
            yield self._decoder.decode(body)
