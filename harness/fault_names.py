"""Translate between the name that users see for each fault and the names under which runs store it.

For some faults, the nemesis, its operation, the step of an episode and the trace event each have
their own name: a partition is also a ``cut``. Fingerprints and signatures depend on these, so they
stay in all records. What users write is translated when it is read, and what they read when it is
printed.
"""

import re
from collections.abc import Container, Iterable
from typing import Any, Final, Literal, NamedTuple

RecordKind = Literal["nemesis", "operation", "step", "event"]


class _Stored(NamedTuple):
    """The word for a fault in each kind of record; empty where it has none, or several."""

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
_OF_ABILITIES: Final = {
    "link-faults": "bad-link",
    "disk-faults": "disk",
    "file-faults": "damage",
    "old-disks": "roll-back",
    "wipes": "wipe",
    "process-kills": "kill-process",
}
_VERB: Final = re.compile(r"\S+")
_NOTED_VERB: Final = re.compile(r"(?<=\d s: )\S+(?= \S*$)")
"""As in ``1.50 s: cut n1,n2``."""


def fault_name(word: str) -> str:
    """Return the name of the fault that `word` stands for in any record."""
    return _NAMES.get(word, word)


def listed_faults(words: Iterable[str]) -> str:
    """Return the names of these faults, separated by commas."""
    return ", ".join(map(fault_name, words))


def listed_needs(abilities: Iterable[str]) -> str:
    """Return what a world lacks; an ability that is a fault has the name of that."""
    return listed_faults(_OF_ABILITIES.get(ability, ability) for ability in abilities)


def shown_word(word: str, record: RecordKind) -> str:
    """Return the name for a `word` that `record` stores. Any other may be the user's own."""
    return fault_name(word) if stored_word(word, record) == word else word


def stored_word(word: str, record: RecordKind) -> str:
    """Return what `record` stores for the fault that `word` stands for."""
    stored = STORED.get(fault_name(word))
    return (getattr(stored, record) if stored else "") or word


def stored_nemeses(words: Iterable[str], existing: Container[str]) -> list[str]:
    """Return these nemeses as they are stored. A user's own among `existing` may have any name."""
    return [word if word in existing else stored_word(word, "nemesis") for word in words]


def stored_step(step: str) -> str:
    """Return the step of an episode as it is stored."""
    return _VERB.sub(lambda verb: stored_word(verb[0], "step"), step, count=1)


def shown_step(step: str) -> str:
    """Return a stored step with the name of its fault."""
    return _VERB.sub(lambda verb: fault_name(verb[0]), step, count=1)


def shown_value(value: Any) -> Any:
    """Return the value of a fault; that of an episode with the names in its steps and notes."""
    if not isinstance(value, dict):
        return value
    shown = dict(value)
    for key, verb in (("steps", _VERB), ("seen", _NOTED_VERB)):
        if isinstance(texts := value.get(key), list):
            shown[key] = [
                verb.sub(_named, text, count=1) if isinstance(text, str) else text for text in texts
            ]
    return shown


def _named(verb: re.Match[str]) -> str:
    return shown_word(verb[0], "step")
