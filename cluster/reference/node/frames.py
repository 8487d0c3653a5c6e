"""The byte format of messages between processes, and its codec.

Clients and peers use the same port of a node, so every connection begins with a `Hello` that names
sender and receiver. A client of an earlier run, or a peer of another cluster on a reused port, is
rejected before anything else it sent is read. Change `PROTOCOL_VERSION` with the format.

::

    frame   length u32be of the body | CRC-32C u32be of the body | body
    body    one msgpack value: first Hello, then PeerWord from peers, Ask from clients, Answer to
            clients, and Goodbye from the accepting side when it rejects the connection

TCP's 16-bit checksum misses one damaged segment in 65,536, and 32 more bits are cheap. A frame that
does not match ends the connection, because the next frame's start is unknown.
"""

import struct
from typing import Literal, TypeVar

import msgspec
from crc32c import crc32c

from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.requests import Reply, Request

PROTOCOL_VERSION = 2

REQUEST_BYTES_MAX = 1024 * 1024
"""The longest body a client may send: the log entry made of it must fit into a peer's frame."""

FRAME_BYTES_MAX = 8 * 1024 * 1024
"""The longest body. Raft sends entries in batches of 256 KiB, and a larger entry alone."""

_HEAD = struct.Struct(">II")
_HEAD_BYTES = _HEAD.size


class FrameDamaged(Exception):
    """The received bytes are not a valid frame: too long, a wrong checksum, or a body of another
    type.

    Close the connection; nothing after these bytes can be read.
    """


class FrameTooLarge(ValueError):
    """The message does not fit into `FRAME_BYTES_MAX`; nothing was sent."""


class Hello(msgspec.Struct, frozen=True, array_like=True, tag="hello"):
    """The first message on a connection, from the side that opened it.

    `kind`: ``peer`` (the connection carries Raft messages from `node`) or ``client``. `to` is the
    node that the sender wants to reach; `to`, `cluster` and `version` must be the receiver's own.
    `mvcc`: whether a peer keeps versions.
    """

    version: int
    kind: Literal["peer", "client"]
    cluster: str
    node: str
    incarnation: int
    to: str
    mvcc: bool = False


class RejectionFrame(msgspec.Struct, frozen=True, array_like=True, tag="goodbye"):
    """The receiver rejects the connection and closes it.

    It handled none of the sender's messages.
    """

    reason: str


class PeerFrame(msgspec.Struct, frozen=True, array_like=True):
    """A Raft message for one group."""

    group: int
    message: Message


class RequestFrame(msgspec.Struct, frozen=True, array_like=True):
    """A client's request; `number` is chosen by the client, unique on its connection."""

    number: int
    request: Request


class ReplyFrame(msgspec.Struct, frozen=True, array_like=True, tag="answer"):
    """The reply to the client's request `number`."""

    number: int
    reply: Reply


_Message = TypeVar("_Message")

_encode = msgspec.msgpack.Encoder().encode
_hello = msgspec.msgpack.Decoder(Hello)
_peer_word = msgspec.msgpack.Decoder(PeerFrame)
_ask = msgspec.msgpack.Decoder(RequestFrame)
_answer: msgspec.msgpack.Decoder[ReplyFrame | RejectionFrame] = msgspec.msgpack.Decoder(
    ReplyFrame | RejectionFrame
)


def frame(word: Hello | RejectionFrame | PeerFrame | RequestFrame | ReplyFrame) -> bytes:
    """Return the frame of one message. Raises FrameTooLarge."""
    body = _encode(word)
    if len(body) > FRAME_BYTES_MAX:
        raise FrameTooLarge(f"{len(body)} bytes in one frame, {FRAME_BYTES_MAX} are allowed")
    return _HEAD.pack(len(body), crc32c(body)) + body


def decode_hello(body: bytes) -> Hello:
    """Return the first message of a connection. Raises FrameDamaged."""
    return _decoded(_hello, body)


def decode_peer_frame(body: bytes) -> PeerFrame:
    """Return a peer's message. Raises FrameDamaged."""
    return _decoded(_peer_word, body)


def decode_request_frame(body: bytes) -> RequestFrame:
    """Return a client's request. Raises FrameDamaged."""
    return _decoded(_ask, body)


def decode_reply_frame(body: bytes) -> ReplyFrame | RejectionFrame:
    """Return a node's message to a client. Raises FrameDamaged."""
    return _decoded(_answer, body)


def _decoded(decoder: msgspec.msgpack.Decoder[_Message], body: bytes) -> _Message:
    try:
        return decoder.decode(body)
    except msgspec.DecodeError as error:
        raise FrameDamaged(f"unexpected content of a complete frame: {error}") from error


class FrameReader:
    """Splits a stream of bytes into frames.

    Use one for each connection; none after `FrameDamaged`.
    """

    __slots__ = ("_rest",)

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> list[bytes]:
        """Take received bytes; return the bodies of all complete frames. Raises FrameDamaged."""
        if self._rest:
            data = self._rest + data
        bodies = []
        start = 0
        size = len(data)
        while size - start >= _HEAD_BYTES:
            length, checksum = _HEAD.unpack_from(data, start)
            if length > FRAME_BYTES_MAX:
                raise FrameDamaged(f"a frame of {length} bytes; {FRAME_BYTES_MAX} are allowed")
            end = start + _HEAD_BYTES + length
            if end > size:
                break
            body = data[start + _HEAD_BYTES : end]
            if crc32c(body) != checksum:
                raise FrameDamaged(f"a frame of {length} bytes does not match its checksum")
            bodies.append(body)
            start = end
        self._rest = data[start:] if start < size else b""
        return bodies
