"""Generated values that a search in logs and messages does not take for a port or a length."""

from typing import Final

from harness.scenario import STORY_RULES

_BASE: Final = 700_000
"""Above every port, and exact in a signed column of 24 bits and in a float of 32."""


def value_base(rules: int) -> int:
    """Return what is added to the unique numbers of a run under these `rules`."""
    return _BASE if rules >= STORY_RULES else 0
