"""The name and the title of a bug that nightly runs track. Pure.

A name such as ``amber-otter`` is easy to say and to type, and no run's folder has that form. It is
drawn from what first showed the bug, so a memory that is rebuilt from the nights gives it again.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from itertools import count
from typing import Final

from reprise.harness.checkers.invariant_names import CODES
from reprise.harness.records.night_evidence import SeenCause, digest

TITLE_WORDS_MAX: Final = 10
NAME: Final = re.compile(r"[a-z]+-[a-z]+(-\d+)?")

_FIRST_WORDS: Final = """
    amber azure bold brave brisk calm civil coral crisp dusty eager early fair fancy fuzzy giant
    glad grand happy hazel icy ivory jade jolly keen kind lemon lilac lucky lunar merry misty noble
    olive pearl polar proud quiet rosy royal rusty sandy shy silky solar sunny tidy witty
""".split()  # noqa: SIM905 - a list would take a line for each word
_ANIMALS: Final = """
    ant bat bear bee bison camel carp cod crab crane crow deer dove duck eagle eel elk finch fox
    frog gecko goat goose hare hawk heron ibis koala lark lemur lion llama lynx mole moose moth
    newt otter owl panda quail raven robin seal swan tiger trout wren
""".split()  # noqa: SIM905 - as above


def name_for(origin: object, taken: Collection[str]) -> str:
    """Return a name that depends on `origin`, and is none of the `taken` ones."""
    number = int(digest(origin), 16)
    number, first = divmod(number, len(_FIRST_WORDS))
    name = f"{_FIRST_WORDS[first]}-{_ANIMALS[number % len(_ANIMALS)]}"
    if name not in taken:
        return name
    return next(longer for suffix in count(2) if (longer := f"{name}-{suffix}") not in taken)


def title_of(seen: SeenCause) -> str:
    """Return the broken rule, or the error of a node that has failed, in a few words."""
    if seen.cause.anomaly == CODES["no-unexpected-failure"] and seen.cause.message:
        text = f"A node fails: {seen.cause.message}"
    elif seen.what and seen.world:
        text = seen.what.partition(": ")[0]
        # The end of a long finding often has its point, and a single word is only a rule's name.
        if not 1 < len(text.split()) <= TITLE_WORDS_MAX:
            text = seen.signature
    else:
        text = seen.what or seen.signature
    words = text.split()
    is_cut = len(words) > TITLE_WORDS_MAX
    title = " ".join(words[:TITLE_WORDS_MAX]).rstrip(",;:") + ("…" if is_cut else "")
    return title[:1].upper() + title[1:] if seen.what else title
