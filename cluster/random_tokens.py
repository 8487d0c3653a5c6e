"""Removes random tokens, such as the id of a session, from an error message, so that the same bug
has the same signature in each run. Pure.

Words and the names that are made of them have few pairs of letters that English lacks, and seldom
change their case. A short token may look like a word; it then stays, since two words that became
one would let two bugs hide each other.
"""

import re
from itertools import pairwise
from typing import Final

_FOLLOWERS: Final = {
    "a": "bcdfgiklmnprstuvwxy",
    "b": "abcdeijlorstuy",
    "c": "acehiklmoprstuy",
    "d": "abcdefgilmnoprstuy",
    "e": "abcdefghiklmnopqrstuvwxy",
    "f": "adefilorstuy",
    "g": "aeghilmnorstu",
    "h": "aeimorstuy",
    "i": "abcdefgklmnopqrstvxz",
    "j": "aeosu",
    "k": "aefinopsu",
    "l": "abcdefilnopstuvy",
    "m": "abdeilmopsuy",
    "n": "abcdefgiklmnoprstuvy",
    "o": "abcdefgijklmnoprstuvwxy",
    "p": "acdehiloprstuy",
    "q": "lu",
    "r": "abcdefgiklmnoprstuvwy",
    "s": "acdefghiklmnopqstuwy",
    "t": "abcdefhilmnoprstuwxy",
    "u": "abcdefgilmnoprst",
    "v": "aeio",
    "w": "aehinors",
    "x": "aceipt",
    "y": "eilmnopst",
    "z": "aeio",
}
"""The letters that may follow each letter in a word."""
_RUN: Final = re.compile(r"[A-Za-z0-9_+/-]{8,}(?:==?(?![\w\"']\w))?")
_LABEL: Final = re.compile(r"(?:[a-z]{2,}[-_/])*")
"""The words before a token, as in ``order_`` or ``sessions/``."""
_LETTERS: Final = re.compile(r"(?<![A-Za-z0-9])(?:[a-z]{8,}|[A-Z]{8,})(?![A-Za-z0-9])")
_WORDS: Final = re.compile(r"[A-Z]?[a-z]{3,}|[A-Z][a-z]{2}|(?<![A-Za-z0-9])[A-Z]{3,}(?![a-z])")
_LENGTH_MIN, _ODD_PAIRS_MIN, _CHANGES_MIN = 8, 3, 2
_LONG_WORD: Final = 5
"""A word may have one odd pair in so many letters."""
_ODD_SHARE_MIN, _WORD_SHARE_MIN = 0.25, 0.45


def without_tokens(message: str) -> str:
    """Return `message` with ``N`` for each random token."""
    message = _RUN.sub(_without_mixed_case, message)
    return _LETTERS.sub(lambda word: "N" if _is_unspeakable(word[0]) else word[0], message)


def _without_mixed_case(run: re.Match[str]) -> str:
    label: str = _LABEL.findall(run[0])[0]
    token = run[0].removeprefix(label)
    changes = len(re.findall(r"(?=[a-z]\d*[A-Z]|[A-Z]\d*[a-z])", token))
    if len(token) < _LENGTH_MIN or changes < _CHANGES_MIN or token.endswith(("Error", "Exception")):
        return run[0]
    words = [word for word in _WORDS.findall(token) if _odd_pairs(word) <= len(word) // _LONG_WORD]
    is_name = sum(map(len, words)) >= _WORD_SHARE_MIN * sum(map(str.isalpha, token))
    return run[0] if is_name or _odd_pairs(token) == 0 else f"{label}N"


def _is_unspeakable(word: str) -> bool:
    return _odd_pairs(word) >= max(_ODD_PAIRS_MIN, _ODD_SHARE_MIN * len(word))


def _odd_pairs(word: str) -> int:
    pairs = (pair for pair in pairwise(word.lower()) if "".join(pair).isalpha())
    return sum(second not in _FOLLOWERS[first] for first, second in pairs)
