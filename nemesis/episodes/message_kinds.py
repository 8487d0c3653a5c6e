"""Name the kinds of network message that a program sends, and rank them as crash sites. Pure.

The nemesis samples the messages of a node, and then crashes it just before or after one of each
kind. The protocol is unknown, so the `Purpose` of a kind is guessed from its words and from whether
its requests and answers vary. Kinds that seem to do work come first; reads, polls and heartbeats
come last.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from enum import IntEnum
from typing import Final, NamedTuple

from reprise.cluster.worlds.message_points import STATEMENT, MessagePoint, SampledMessage
from reprise.nemesis.episodes.message_groups import BEGINNING_WORDS, MessageGroup, groups_in

SAMPLE_MIN, SAMPLE_ENOUGH = 40, 200
SIGHTINGS: Final = 4
"""Between these sizes, a sample must have so many messages for each different one."""
NAME_WORDS: Final = 3

_ROUTINE: Final = re.compile(
    r"CLIENT|AUTH|SCRAM|(?i:p[io]ng|hello|handshake|heartbeat|keepalive|healthz?|ismaster)"
)
_READ: Final = re.compile(
    r"[hlmsxz]?(get(all)?|read|(rev)?range(byscore)?|scan|len|card|exists|(is)?members?|pos|score)"
    r"|select|show|find|head|list|watch|ttl|info",
    re.IGNORECASE,
)
"""On the wire, the read of one job looks like its change, and so does a ping with a time in it."""


class Purpose(IntEnum):
    """What messages seem to do; the best crash site comes first."""

    WORK = 0
    """The requests differ, as they do if each is about another job."""
    TAKING = 1
    """The same request gets different answers, as one does that takes the next job."""
    RARE = 2
    """A few messages that are of no other kind. The wait for another may be in vain."""
    READ = 3
    IDLE = 4
    """Nothing was seen to differ."""
    ROUTINE = 5
    """Handshakes and pings."""


class MessageKind(NamedTuple):
    """A kind of message. Its `name` is the same in other runs, and `point` is on its usual side."""

    name: str
    point: MessagePoint
    sightings: int
    words: tuple[str, ...] = ()
    purpose: Purpose = Purpose.WORK
    variant: int = 0
    """How many kinds with the same beginning come before it."""


def is_enough(sample: Sequence[SampledMessage], least: int = SAMPLE_MIN) -> bool:
    """Return whether most kinds have come again. One that was seen once would pass for data."""
    different = {
        (message.receiver, message.is_answer, message.request[:NAME_WORDS] or message.words)
        for message in sample
    }
    return len(sample) >= min(SAMPLE_ENOUGH, max(least, SIGHTINGS * len(different)))


def calls_statement(point: MessagePoint) -> bool:
    """Return whether it names a prepared statement, which lasts no longer than its connection."""
    return any(word.startswith(STATEMENT) for word in point.further)


def kinds_in(sample: Sequence[SampledMessage]) -> list[MessageKind]:
    """Return the kinds, the most promising first. No message of the sample is of two kinds."""
    kinds = [*map(_kind_of, groups_in(sample))]
    # The bookkeeping of a library has many kinds about one object, such as the prefix of its keys.
    # What the application itself does is less well tested.
    objects = Counter(word for kind in kinds for word in kind.words[1:NAME_WORDS])

    def relatives(kind: MessageKind) -> int:
        return max((objects[word] for word in kind.words[1:NAME_WORDS]), default=1)

    kinds.sort(key=lambda kind: (kind.purpose, relatives(kind)))
    return sorted(
        _numbered(kinds),
        key=lambda kind: (
            kind.purpose is Purpose.ROUTINE,
            kind.purpose >= Purpose.RARE,
            kind.variant,
        ),
    )


def _numbered(kinds: Iterable[MessageKind]) -> Iterable[MessageKind]:
    """Count the variants of each beginning, and make equal names different."""
    beginnings: Counter[tuple[str, ...]] = Counter()
    names: Counter[str] = Counter()
    for kind in kinds:
        beginning = (kind.point.receiver, *kind.words[:BEGINNING_WORDS])
        names[kind.name] += 1
        name = kind.name if names[kind.name] == 1 else f"{kind.name} {names[kind.name]}"
        yield kind._replace(name=name, variant=beginnings[beginning])
        beginnings[beginning] += 1


def _kind_of(group: MessageGroup) -> MessageKind:
    point = group.point
    words = tuple(dict.fromkeys([*group.shared[:NAME_WORDS], *group.telling]))
    if calls_statement(point):  # its answers end with what it has done
        verbs = Counter(
            word for message in group.messages for word in message.answer if word.isupper()
        )
        words = (*(verb for verb, _ in verbs.most_common(1)), "statement")
    name = f"{'to' if point.after else 'answers'} {point.receiver}: {' '.join(words) or 'other'}"
    return MessageKind(name, point, len(group.messages), words, _purpose_of(group, words))


def _purpose_of(group: MessageGroup, words: tuple[str, ...]) -> Purpose:
    if group.has_ceased or any(map(_ROUTINE.fullmatch, [*words[:1], *group.telling])):
        return Purpose.ROUTINE
    requests = {message.request_checksum for message in group.messages} - {0}
    answers = {message.answer_checksum for message in group.messages} - {0}
    if len(requests) <= 1 and len(answers) <= 1:
        return Purpose.IDLE
    if not words and len(group.messages) < SIGHTINGS:
        return Purpose.RARE
    if any(map(_READ.fullmatch, [*words[:1], *group.telling[:1]])):
        return Purpose.READ
    return Purpose.WORK if len(requests) > 1 else Purpose.TAKING
