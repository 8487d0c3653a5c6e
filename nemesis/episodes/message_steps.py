"""Learn which kinds of message nodes send, and choose one at which to crash them. Pure.

Each kind gets its turn, however rare it is. A crash at a random message would mostly hit heartbeats
and polls.
"""

from collections import Counter
from collections.abc import Sequence
from statistics import median_low
from typing import Final

from cluster.worlds.message_points import MessageKind, MessagePoint
from cluster.worlds.tape import Stream

TURNS_MAX: Final = 3
"""A frequent kind gets up to so many turns for each one of the others. It may stand for several
steps that look alike, as prepared statements do.
"""
NUMBER_MAX: Final = 20
"""A crash comes at one of the next messages of its kind. The very first ones would all belong to
the start of a node that has just crashed.
"""


def kinds_in(sample: Sequence[MessageKind]) -> Counter[MessageKind]:
    """Count messages by the longest beginning that they share with another one.

    Further words are data, or the noise of encryption, and would not come again.
    """

    def beginnings(message: MessageKind) -> list[MessageKind]:
        sizes = range(len(message.words), -1, -1)
        return [message._replace(words=message.words[:size]) for size in sizes]

    shared = Counter(kind for message in sample for kind in beginnings(message))
    return Counter(
        next(kind for kind in beginnings(message) if shared[kind] > 1 or not kind.words)
        for message in sample
    )


class LearnedMessages:
    """What the nodes of one service were last seen to send, and where they have crashed."""

    def __init__(self) -> None:
        self._kinds: Counter[MessageKind] = Counter()
        self._tried: Counter[MessageKind] = Counter()

    def see(self, sample: Sequence[MessageKind]) -> None:
        """Replace the last sample: roles may have changed since."""
        self._kinds = kinds_in(sample)

    def choose(self, draw: Stream) -> tuple[MessagePoint, int] | None:
        """Draw a crash point and the number of its message; None if nothing was sent.

        Three of four crashes come before an answer, or after any other message. Then work is done
        of which the side that asked for it never learns.
        """
        if not self._kinds:
            return None
        usual = median_low(self._kinds.values())

        def next_turn(kind: MessageKind) -> float:
            turns = min(TURNS_MAX, max(1, self._kinds[kind] // usual))
            return (self._tried[kind] + draw.fraction()) / turns

        kind = min(self._kinds, key=next_turn)
        self._tried[kind] += 1
        after = not kind.is_answer if draw.below(4) else kind.is_answer
        number = 1 + draw.below(min(NUMBER_MAX, self._kinds[kind]))
        return MessagePoint(kind.receiver, kind.words, after), number
