"""Group the network messages of a program by type, without knowing its protocol. Pure.

The nemesis samples what nodes send, so that it can crash a node at each type of message. A message
is known only by the *words* in its bytes. The first word that differs divides the sample, and each
part is divided again. Words that look like data (ids, keys, values) are passed over, and what no
word tells apart stays together. Each group gets a `MessagePoint`, a pattern that matches only its
messages.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from reprise.cluster.worlds.message_points import STATEMENT, WITHOUT, MessagePoint, SampledMessage

BEGINNING_WORDS: Final = 2
"""Most messages begin with a verb and its object."""
TYPES_MAX, VARIANTS_MAX = 12, 6
"""More words than these at one position are data: at the first division, and at later ones."""
DIVISIONS_MAX: Final = 5
DATA_WORDS_MAX: Final = 30
"""So many positions with data are passed over in search of a telling word."""
LASTING_SHARE: Final = 0.25
"""A word must come again after this share of the sample. An id is used only for a moment."""
NOISE_SIGHTINGS: Final = 4
"""Among words of which most are new, one must be seen so often. Noise repeats itself by chance."""


class _Word(NamedTuple):
    text: str
    is_in_request: bool


class _Seen(NamedTuple):
    """A message at its `position` in the sample, from 0 to 1. Of its `words`, the `telling` ones
    may make a group.
    """

    message: SampledMessage
    position: float
    telling: list[_Word]
    words: frozenset[_Word]


class _Part(NamedTuple):
    members: list[_Seen]
    wanted: tuple[_Word, ...] = ()
    unwanted: tuple[_Word, ...] = ()


class MessageGroup(NamedTuple):
    """Of the sample, `point` matches only these `messages`. They all have the words `shared`, and
    the `telling` ones set them apart.
    """

    point: MessagePoint
    messages: list[SampledMessage]
    shared: tuple[str, ...]
    telling: tuple[str, ...]
    has_ceased: bool
    """They came only at the beginning of the sample, as those of a node's start do."""


def groups_in(sample: Sequence[SampledMessage]) -> Iterator[MessageGroup]:
    """Yield the groups. Their points lie before an answer, and after any other message."""
    for receiver in dict.fromkeys(message.receiver for message in sample):
        messages = [message for message in sample if message.receiver == receiver]
        seen = [
            _seen(message, position / len(messages)) for position, message in enumerate(messages)
        ]
        for part in _divide(_Part(seen)):
            if len(part.members) > 1 or not part.wanted:
                yield _group(part, seen)


def _seen(message: SampledMessage, position: float) -> _Seen:
    own = [_Word(text, is_in_request=False) for text in message.content]
    asked = [_Word(text, is_in_request=True) for text in message.request]
    # The words of an answer are mostly the data that was asked for.
    return _Seen(message, position, asked or own, frozenset(own + asked))


def _divide(part: _Part) -> Iterator[_Part]:
    left, unwanted = part.members, part.unwanted
    for word in _dividing_words(part) if len(part.wanted) < DIVISIONS_MAX else []:
        if members := [member for member in left if word in member.words]:
            yield from _divide(_Part(members, (*part.wanted, word), unwanted))
            left = [member for member in left if word not in member.words]
            unwanted += (word,)
    if left:
        yield _Part(left, part.wanted, unwanted)


def _shared(members: Sequence[_Seen]) -> list[_Word]:
    return [word for word in members[0].telling if all(word in member.words for member in members)]


def _dividing_words(part: _Part) -> list[_Word]:
    """Return the first word of each message that is neither data nor in all of them."""
    passed = {*_shared(part.members)}
    is_at_verb = not passed
    limit = VARIANTS_MAX if part.wanted else TYPES_MAX
    for _ in range(DATA_WORDS_MAX):
        positions: dict[_Word, list[float]] = {}
        for member in part.members:
            if first := next((word for word in member.telling if word not in passed), None):
                positions.setdefault(first, []).append(member.position)
        if is_at_verb:  # there may be any number of verbs, and some come only in bursts
            data = _data_among(
                positions, len(positions), 0 if _most_last(positions) else LASTING_SHARE
            )
        else:
            data = _data_among(positions, limit, LASTING_SHARE)
        if not data:
            # A batch has the verbs of single messages in it, so it must be taken out before them.
            anywhere = Counter(word for member in part.members for word in member.words)
            return sorted(positions, key=lambda word: (anywhere[word] > len(positions[word]), word))
        passed |= data
    return sorted(positions.keys() - passed)


def _most_last(positions: dict[_Word, list[float]]) -> bool:
    """Return whether most messages have a lasting word here, so that no ids stand here."""
    lasting = sum(len(at) for at in positions.values() if at[-1] - at[0] > LASTING_SHARE)
    return 2 * lasting > sum(map(len, positions.values()))


def _data_among(positions: dict[_Word, list[float]], limit: int, lasting: float) -> set[_Word]:
    """Return the words that are data, of those that were seen at these positions of the sample."""
    total = sum(map(len, positions.values()))
    data = {word for word, at in positions.items() if at[-1] - at[0] <= lasting}
    if len(positions) - len(data) > limit:
        return data | {word for word, at in positions.items() if len(at) <= 2 * total / limit}
    if 2 * sum(len(positions[word]) for word in data) > total:
        return data | {word for word, at in positions.items() if len(at) < NOISE_SIGHTINGS}
    return data


def _group(part: _Part, sample: Sequence[_Seen]) -> MessageGroup:
    messages = [member.message for member in part.members]
    # A single message does not show which of its words are data.
    is_rare = (
        not part.wanted and part.members[-1].position - part.members[0].position < LASTING_SHARE
    )
    shared = [] if is_rare else _shared(part.members)
    wanted = [*dict.fromkeys([*shared[:BEGINNING_WORDS], *part.wanted])]
    beginning = tuple(word.text for word in shared[:BEGINNING_WORDS] if not word.is_in_request)
    while any(message.words[: len(beginning)] != beginning for message in messages):
        beginning = beginning[:-1]
    alike = [
        candidate for candidate in sample if candidate.message.words[: len(beginning)] == beginning
    ]
    unwanted = _needed(
        part.unwanted, [candidate for candidate in alike if candidate.words.issuperset(wanted)]
    )
    implied = [word for word in _shared(alike) if word.text in beginning]
    conditions = [word for word in wanted if word not in implied]
    conditions += [word._replace(text=WITHOUT + word.text) for word in unwanted]
    point = MessagePoint(
        messages[0].receiver,
        beginning,
        after=2 * sum(message.is_answer for message in messages) <= len(messages),
        further=tuple(word.text for word in conditions if not word.is_in_request),
        request=tuple(word.text for word in conditions if word.is_in_request),
    )
    has_ceased = len(messages) < len(sample) and part.members[-1].position < LASTING_SHARE
    return MessageGroup(point, messages, _texts(shared), _texts(part.wanted), has_ceased)


def _needed(unwanted: Sequence[_Word], alike: Sequence[_Seen]) -> list[_Word]:
    """Return those of the `unwanted` words without which one of `alike` would match wrongly."""
    firsts = {
        next((word for word in unwanted if word in candidate.words), None) for candidate in alike
    }
    return [word for word in unwanted if word in firsts]


def _texts(words: Sequence[_Word]) -> tuple[str, ...]:
    """Leave out the names of statements, which mean nothing and differ between runs."""
    return tuple(word.text for word in words if not word.text.startswith(STATEMENT))
