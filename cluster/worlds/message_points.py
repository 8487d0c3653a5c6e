"""Uses the network messages of an unknown protocol as crash points: tells kinds of message apart,
and notices when a node sends the chosen one. Pure.

A message is what a node sends at once to another node or to a client. It is identified by its
receiver and by the readable words in its bytes, such as ``commit``; an answer also by the words of
its request.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterable
from typing import Final, NamedTuple
from zlib import crc32

import msgspec

from reprise.cluster.masking.active_masks import masked_head

CLIENTS: Final = "clients"
ANYBODY: Final = "any"
"""The receivers that are not nodes."""
HEAD_BYTES: Final = 240
WORDS_MAX: Final = 6
"""The bounds of a message's beginning."""
CONTENT_BYTES: Final = 4096
CONTENT_WORDS_MAX: Final = 100
"""How much of a message is read to tell its kind. Messages that differ only later are one kind."""
WITHOUT: Final = "-"
"""Stands before a word that a message must not have."""
STATEMENT: Final = "@"
"""Stands before the name of a prepared statement, which counts as a word."""
OPEN_REQUESTS_MAX: Final = 1000
SAMPLE_MAX: Final = 1000
"""So many messages are enough to show what nodes usually send."""

_TYPE_AND_LENGTH: Final = re.compile(rb"\A.\0\0..", re.DOTALL)
"""Many binary protocols begin like this, and the last byte of the length may look like a letter."""
_BIND: Final = re.compile(rb"B\0...\w*\0(\w+)\0", re.DOTALL)
"""How a client of PostgreSQL calls a prepared statement. Only the name tells what that does."""
_UUID: Final = re.compile(rb"[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}")


def words_of(data: bytes) -> tuple[str, ...]:
    """Return the first words of a message. Those with digits are left out: most are ids."""
    text = _TYPE_AND_LENGTH.sub(b"", masked_head(data, HEAD_BYTES))
    words = [word.decode() for word in re.findall(rb"[A-Za-z0-9]{2,}", text) if word.isalpha()]
    return tuple(words[:WORDS_MAX])


def content_of(data: bytes) -> tuple[str, ...]:
    """Return the different words in masked bytes, in their order and without ids."""
    if statement := _BIND.match(data):
        return (STATEMENT + statement[1].decode(),)
    found = re.findall(rb"[A-Za-z0-9]{2,}", _UUID.sub(b" ", _TYPE_AND_LENGTH.sub(b"", data)))
    if len(data) >= CONTENT_BYTES:
        del found[-1:]  # it may be cut in two
    words = dict.fromkeys(word.decode() for word in found if word.isalpha())
    return tuple(words)[:CONTENT_WORDS_MAX]


class SampledMessage(NamedTuple):
    """A message to `receiver` that begins with `words`, and has all those of `content`."""

    receiver: str
    words: tuple[str, ...]
    is_answer: bool = False
    content: tuple[str, ...] = ()
    request: tuple[str, ...] = ()
    """The words of the request that it answers, if that was seen."""
    answer: tuple[str, ...] = ()
    """The first words of the answer that it is or that it got."""
    request_checksum: int = 0
    answer_checksum: int = 0
    """They show whether an exchange is the same each time; 0: that half was not seen."""


class MessagePoint(msgspec.Struct, frozen=True):
    """The moment just before or `after` a message to `receiver` that begins with `words`."""

    receiver: str
    words: tuple[str, ...]
    after: bool
    further: tuple[str, ...] = ()
    request: tuple[str, ...] = ()
    """Words anywhere in the message, and in the request that it answers; see `WITHOUT`."""
    members: tuple[str, ...] = ()
    """The nodes of `receiver`, if that is a service."""

    def matches(self, message: SampledMessage) -> bool:
        """Return whether `message` is such a message."""
        return (
            (self.receiver in (ANYBODY, message.receiver) or message.receiver in self.members)
            and message.words[: len(self.words)] == self.words
            and _fulfils(message.content, self.further)
            and _fulfils(message.request, self.request)
        )

    def describe(self) -> str:
        """Return the step in words, such as ``send of "commit" to n2``."""
        what = f'"{" ".join(self.words)}"' if self.words else "a message"
        if further := _wanted(self.further):
            what += f' with "{further}"'
        whom = {ANYBODY: "", CLIENTS: " to a client"}.get(self.receiver, f" to {self.receiver}")
        if request := _wanted(self.request):
            whom += f' in answer to "{request}"'
        return f"send of {what}{whom}"


def _fulfils(words: Collection[str], conditions: Iterable[str]) -> bool:
    return all(
        (condition.removeprefix(WITHOUT) in words) != condition.startswith(WITHOUT)
        for condition in conditions
    )


def _wanted(conditions: Iterable[str]) -> str:
    return " ".join(condition for condition in conditions if not condition.startswith(WITHOUT))


def _is_answer(ports: tuple[int, int]) -> bool:
    """Guess it: the side that connects gets a high port."""
    return ports[0] < ports[1]


_Connection = tuple[tuple[str, str], tuple[int, int]]
"""A link and its ports, which begin with the watched node."""


class MessageWatch:
    """Samples the messages of some nodes, until one has sent the `number`-th of `point`."""

    def __init__(self, point: MessagePoint | None = None, number: int = 1) -> None:
        self.sample: list[SampledMessage] = []
        self.crashed_node = ""
        """The node that has reached the point."""
        self.lets_it_arrive = point is None or point.after
        self._point = point
        self._number = number
        self._matches: Counter[str] = Counter()
        self._requests: dict[_Connection, bytes] = {}
        """What the nodes were asked and have not answered."""
        self._asked: dict[_Connection, int] = {}
        """The indexes in the sample of their own requests that have no answer yet."""

    def receives(self, link: tuple[str, str], ports: tuple[int, int], data: bytes) -> None:
        """Note a message to a watched node. `link` and `ports` begin with the sender."""
        connection = (link[::-1], ports[::-1])
        if not _is_answer(ports):
            # A request may come in parts, such as the head and the body of HTTP.
            request = self._requests.pop(connection, b"") + masked_head(data, CONTENT_BYTES)
            self._requests[connection] = request[:CONTENT_BYTES]
            if len(self._requests) > OPEN_REQUESTS_MAX:
                del self._requests[next(iter(self._requests))]
        elif (index := self._asked.pop(connection, None)) is not None:
            asked = self.sample[index]
            self.sample[index] = asked._replace(answer=words_of(data), answer_checksum=crc32(data))

    def reaches(self, link: tuple[str, str], ports: tuple[int, int], data: bytes) -> bool:
        """Note a message, and return whether its sender must crash now. `link` and `ports` begin
        with the sender.
        """
        node, receiver = link
        if self.crashed_node or node == receiver:
            return False
        message = self._read((link, ports), data)
        if len(self.sample) < SAMPLE_MAX:
            self._asked[link, ports] = len(self.sample)
            self.sample.append(message)
        if self._point is not None and self._point.matches(message):
            self._matches[node] += 1
            if self._matches[node] == self._number:
                self.crashed_node = node
        return bool(self.crashed_node)

    def _read(self, connection: _Connection, data: bytes) -> SampledMessage:
        (_, receiver), ports = connection
        words = words_of(data)
        content = content_of(masked_head(data, CONTENT_BYTES))
        if not _is_answer(ports):
            return SampledMessage(receiver, words, content=content, request_checksum=crc32(data))
        request = self._requests.pop(connection, b"")
        return SampledMessage(
            receiver,
            words,
            is_answer=True,
            content=content,
            # After a crash of their server, statements are prepared again under other names.
            request=() if _BIND.match(request) else content_of(request),
            answer=words,
            request_checksum=crc32(request),
            answer_checksum=crc32(data),
        )
