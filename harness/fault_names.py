"""The one name of each fault, and the words under which runs store it.

Nemeses, operations, steps and trace events each have their own word for some faults. Fingerprints
and signatures depend on these, so they stay in all records. What users write is translated when it
is read, and what they read when it is printed.
"""

import re
from collections.abc import Container, Iterable
from typing import Final, Literal, NamedTuple

Place = Literal["nemesis", "operation", "step", "event"]


class _Stored(NamedTuple):
    """The word for a fault in each place; empty where it has none, or several."""

    nemesis: str
    operation: str
    step: str = ""
    event: str = ""


STORED: Final = {
    "power": _Stored("power", "power-loss", "power"),
    "partition": _Stored("partition", "partition", "cut", "cut"),
    "cut-clients": _Stored("clients", "cut-clients"),
    "bad-link": _Stored("packet", "degrade", "slow-links", "degrade"),
    "wrong-clock": _Stored("realtime", "bump-clock", "jump-clock", "clock-set"),
    "drifting-clock": _Stored("clock", "skew", "slow-clock", "clock-rate"),
    "disk": _Stored("disk", "disk-fault", "fail-disk"),
    "damage": _Stored("damage", "bitflip", "damage", "disk-flip"),
    "timed": _Stored("timed", "timed-fault"),
}
"""By name. All other faults are stored under their names."""

_NAMES: Final = {word: name for name, words in STORED.items() for word in words if word}
_VERB: Final = re.compile(r"\S+")


def fault_name(word: str) -> str:
    """Return the name of the fault that `word` stands for in any place."""
    return _NAMES.get(word, word)


def listed_faults(words: Iterable[str]) -> str:
    """Return the names of these faults, separated by commas."""
    return ", ".join(map(fault_name, words))


def stored_word(word: str, place: Place) -> str:
    """Return what `place` stores for the fault that `word` stands for."""
    stored = STORED.get(fault_name(word))
    return (getattr(stored, place) if stored else "") or word


def stored_nemeses(words: Iterable[str], existing: Container[str]) -> list[str]:
    """Return these nemeses as they are stored. A user's own among `existing` may have any name."""
    return [word if word in existing else stored_word(word, "nemesis") for word in words]


def stored_step(step: str) -> str:
    """Return the step of an episode as it is stored."""
    return _VERB.sub(lambda verb: stored_word(verb[0], "step"), step, count=1)


def shown_step(step: str) -> str:
    """Return a stored step with the name of its fault."""
    return _VERB.sub(lambda verb: fault_name(verb[0]), step, count=1)
