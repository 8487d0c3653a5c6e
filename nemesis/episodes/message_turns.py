"""Choose the kind of network message at which the nemesis crashes a node next. Pure.

A crash at a random message would mostly hit heartbeats and polls. So the messages are sorted into
kinds, and each kind gets its *turn*, one crash, however rare it is. `LearnedMessages` draws the
turns of random episodes within one run; `SingleTurns` gives each kind one turn over all runs of a
search.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from statistics import median_low
from typing import Final

from msgspec.structs import replace

from reprise.cluster.worlds.message_points import MessagePoint
from reprise.cluster.worlds.tape import Stream
from reprise.nemesis.episodes.message_kinds import MessageKind, Purpose

TURNS_MAX: Final = 3
"""A frequent kind gets up to so many turns for each one of the others. It may stand for several
steps that look alike, as encrypted ones do.
"""
NUMBER_MAX: Final = 20
"""A crash comes at one of the next messages of its kind. The very first ones would all belong to
the start of a node that has just crashed.
"""
KINDS_MAX: Final = 20
"""So many kinds of one service get a turn, one after the other."""


class LearnedMessages:
    """What the nodes of one service were last seen to send, and where they have crashed."""

    def __init__(self) -> None:
        self._kinds: Sequence[MessageKind] = ()
        self._tried: Counter[str] = Counter()
        self._has_usual_side: dict[int, bool] = {}
        """For the first turn of all kinds, their second, and so on."""

    def see(self, kinds: Sequence[MessageKind]) -> None:
        """Replace the kinds of the last sample: roles may have changed since."""
        self._kinds = kinds

    def untried(self) -> int:
        """Return how many kinds have had no turn. They are chosen next."""
        return sum(kind.name not in self._tried for kind in self._kinds)

    def choose(self, draw: Stream) -> tuple[MessagePoint, int] | None:
        """Draw a crash point and the number of its message; None if nothing was sent.

        Three of four crashes come before an answer, or after any other message. Then work is done
        of which the side that asked for it never learns. The side is drawn once for a round of all
        kinds: crashes before one message and after the next would leave out the time between them.
        """
        if not self._kinds:
            return None
        usual = median_low(kind.sightings for kind in self._kinds)

        def next_turn(kind: MessageKind) -> tuple[bool, bool, bool, float]:
            turns = min(TURNS_MAX, max(1, kind.sightings // usual))
            tried = self._tried[kind.name]
            due = (tried + draw.fraction()) / turns
            if tried:
                return True, False, False, due
            return False, kind.purpose is Purpose.ROUTINE, kind.variant > 0, due

        kind = min(self._kinds, key=next_turn)
        self._tried[kind.name] += 1
        is_usual = self._has_usual_side.setdefault(self._tried[kind.name], draw.below(4) > 0)
        # The wait may be no longer than the sample was, and the node must first start again.
        number = 1 + draw.below(min(NUMBER_MAX, 1 + kind.sightings // 2))
        return replace(kind.point, after=kind.point.after == is_usual), number


class SingleTurns:
    """Gives each kind of a service one turn in a whole search, the most promising first."""

    def __init__(self) -> None:
        self._had: set[str] = set()

    def skip(self, names: Iterable[str]) -> None:
        """Note that these kinds have had their turn. They may be of any service."""
        self._had.update(names)

    def waiting(self, service: str, kinds: Sequence[MessageKind]) -> list[MessageKind]:
        """Return the `kinds` that still get a turn, with the name of `service` before theirs."""
        prefix = f"{service} "
        named = [kind._replace(name=prefix + kind.name) for kind in kinds]
        room = max(0, KINDS_MAX - sum(name.startswith(prefix) for name in self._had))
        return [kind for kind in named if kind.name not in self._had][:room]


def early_number(kind: MessageKind, draw: Stream) -> int:
    """Return at which message of its kind a single crash comes.

    The first is the soonest, and leaves a round of messages to several nodes half done. Messages
    without words may be several steps, so one of these is drawn.
    """
    return 1 if kind.words else 1 + draw.below(min(TURNS_MAX, 1 + kind.sightings // 10))
