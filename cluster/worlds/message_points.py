"""Messages as crash points: how they are told apart, and when a node has reached one. Pure.

No protocol is known. A message is what a node sends at once to another node or to a client, and it
is known by its receiver and its first words.
"""

import re
from collections import Counter
from typing import Final, NamedTuple

import msgspec

from cluster.masking.in_force import masked_head

CLIENTS: Final = "clients"
ANYBODY: Final = "any"
"""The receivers that are not nodes."""
HEAD_BYTES: Final = 240
WORDS_MAX: Final = 6
SAMPLE_MAX: Final = 1000
"""So many messages are enough to show what nodes usually send."""

_TYPE_AND_LENGTH: Final = re.compile(rb"\A.\0\0..", re.DOTALL)
"""Many binary protocols begin like this, and the last byte of the length may look like a letter."""


def words_of(data: bytes) -> tuple[str, ...]:
    """Return the first words of a message. Those with digits are left out: most are ids."""
    text = _TYPE_AND_LENGTH.sub(b"", masked_head(data, HEAD_BYTES))
    words = [word.decode() for word in re.findall(rb"[A-Za-z0-9]{2,}", text) if word.isalpha()]
    return tuple(words[:WORDS_MAX])


class MessageKind(NamedTuple):
    """Messages to `receiver` that begin with `words`."""

    receiver: str
    words: tuple[str, ...]
    is_answer: bool = False


class MessagePoint(msgspec.Struct, frozen=True):
    """The moment just before or `after` a message to `receiver` that begins with `words`."""

    receiver: str
    words: tuple[str, ...]
    after: bool

    def matches(self, message: MessageKind) -> bool:
        """Return whether `message` is such a message."""
        has_words = message.words[: len(self.words)] == self.words
        return has_words and self.receiver in (ANYBODY, message.receiver)

    def describe(self) -> str:
        """Return the step in words, such as ``send of "commit" to n2``."""
        what = f'"{" ".join(self.words)}"' if self.words else "a message"
        whom = {ANYBODY: "", CLIENTS: " to a client"}.get(self.receiver, f" to {self.receiver}")
        return f"send of {what}{whom}"


class MessageWatch:
    """Samples the messages of some nodes, until one has sent the `number`-th of `point`."""

    def __init__(self, point: MessagePoint | None = None, number: int = 1) -> None:
        self.sample: list[MessageKind] = []
        self.struck = ""
        """The node that has reached the point."""
        self.lets_it_arrive = point is None or point.after
        self._point = point
        self._number = number
        self._matches: Counter[str] = Counter()

    def reaches(self, link: tuple[str, str], ports: tuple[int, int], data: bytes) -> bool:
        """Note a message, and return whether its sender must crash now. `link` and `ports` begin
        with the sender.
        """
        node, receiver = link
        if self.struck or node == receiver:
            return False
        # The side that connects gets a high port. A wrong guess only changes what is tried first.
        message = MessageKind(receiver, words_of(data), is_answer=ports[0] < ports[1])
        if len(self.sample) < SAMPLE_MAX:
            self.sample.append(message)
        if self._point is not None and self._point.matches(message):
            self._matches[node] += 1
            if self._matches[node] == self._number:
                self.struck = node
        return bool(self.struck)
