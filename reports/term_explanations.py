"""Short explanations of terms of the reference cluster (Reprise's own Raft store). If the text of a
finding uses one, reports and the terminal print its explanation beside it.
"""

import re
from typing import Final

_OF_REGISTRY: Final = re.compile(r"\bregistry\b|\b(?:a|the|no) row\b")
REGISTRY: Final = (
    "the registry has a row for each process that encrypts data, with its epoch: a counter that "
    "must never go back"
)


def explained(text: str, system: str = "") -> str:
    """Return what a reader of `text` must know, or ``""``. A `system` has its own meanings."""
    return REGISTRY if not system and _OF_REGISTRY.search(text) else ""
