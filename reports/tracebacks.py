"""The words for the tracebacks that a program has logged and survived."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import Final

TRACEBACKS_SHOWN: Final = 20


def traceback_phrases(counts: Mapping[str, int]) -> dict[str, str]:
    """Return a phrase for each traceback, the most frequent first. A last one counts the rest."""
    shown = Counter(counts).most_common(TRACEBACKS_SHOWN)
    phrases = {traceback: f"{count:,} × {traceback}" for traceback, count in shown}
    if len(counts) > len(shown):
        phrases[""] = f"showing {len(shown)} of {len(counts):,}; results.json has all"
    return phrases


def survived_phrase(counts: Mapping[str, int], runs: Mapping[str, str]) -> str:
    """Return all tracebacks in one phrase, with the `runs` that were kept; ``""`` if none."""
    phrases = [
        f"{phrase} (kept: {runs[traceback]})" if traceback in runs else phrase
        for traceback, phrase in traceback_phrases(counts).items()
    ]
    return f"the program logged and survived {', '.join(phrases)}" if phrases else ""
