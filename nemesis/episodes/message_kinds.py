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
SAMPLE_MIN, SAMPLE_ENOUGH = 40, 200
SIGHTINGS: Final = 4
"""Between these sizes, a sample must have so many messages for each different one."""


def is_enough(sample: Sequence[MessageKind]) -> bool:
    """Return whether most kinds have come again. One that was seen once would pass for data."""
    return len(sample) >= min(SAMPLE_ENOUGH, max(SAMPLE_MIN, SIGHTINGS * len({*sample})))


def kinds_in(sample: Sequence[MessageKind]) -> Counter[MessageKind]:
    """Count messages by the longest beginning that they share with another one.

    Further words are data, or the noise of encryption, and would not come again.
    """

    def beginnings(message: MessageKind) -> list[MessageKind]:
        sizes = range(len(message.words), -1, -1)
        return [message._replace(words=message.words[:size]) for size in sizes]

    shared = Counter(kind for message in sample for kind in beginnings(message))
    kinds = Counter(
        next(kind for kind in beginnings(message) if shared[kind] > 1 or not kind.words)
        for message in sample
    )
    # A single message shares its beginning with a longer kind, at which its crash would come.
    return Counter({kind: count for kind, count in kinds.items() if count > 1 or not kind.words})


class LearnedMessages:
    """What the nodes of one service were last seen to send, and where they have crashed."""

    def __init__(self) -> None:
        self._kinds: Counter[MessageKind] = Counter()
        self._tried: Counter[MessageKind] = Counter()
        self._has_usual_side: dict[int, bool] = {}
        """For the first turn of all kinds, their second, and so on."""

    def see(self, sample: Sequence[MessageKind]) -> None:
        """Replace the last sample: roles may have changed since."""
        self._kinds = kinds_in(sample)

    def untried(self) -> int:
        """Return how many kinds have had no turn. They are chosen next."""
        return len(self._kinds.keys() - self._tried.keys())

    def choose(self, draw: Stream) -> tuple[MessagePoint, int] | None:
        """Draw a crash point and the number of its message; None if nothing was sent.

        Three of four crashes come before an answer, or after any other message. Then work is done
        of which the side that asked for it never learns. The side is drawn once for a round of all
        kinds: crashes before one message and after the next would leave out the time between them.
        """
        if not self._kinds:
            return None
        usual = median_low(self._kinds.values())

        def next_turn(kind: MessageKind) -> tuple[bool, float]:
            turns = min(TURNS_MAX, max(1, self._kinds[kind] // usual))
            return kind in self._tried, (self._tried[kind] + draw.fraction()) / turns

        kind = min(self._kinds, key=next_turn)
        self._tried[kind] += 1
        is_usual = self._has_usual_side.setdefault(self._tried[kind], draw.below(4) > 0)
        after = kind.is_answer != is_usual
        # The wait may be no longer than the sample was, and the node must first start again.
        number = 1 + draw.below(min(NUMBER_MAX, 1 + self._kinds[kind] // 2))
        return MessagePoint(kind.receiver, kind.words, after), number
