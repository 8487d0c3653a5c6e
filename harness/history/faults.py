"""Find the operations of the nemesis in a history, and the position at which it begins to heal all
faults before the final reads.
"""

from collections.abc import Sequence
from typing import Final

from reprise.harness.history.operation import NEMESIS, Operation

_HEALING: Final = "resume"
"""The first operation of the healing in every plan."""


def healing_position(history: Sequence[Operation]) -> int:
    """Return the position in the history where the healing begins, its length if there is none.

    An exact fault with the same name has a value, because it lists its targets.
    """
    healing = [
        position
        for position in nemesis_invocations(history)
        if history[position].f == _HEALING and not history[position].value
    ]
    return healing[-1] if healing else len(history)


def nemesis_invocations(history: Sequence[Operation]) -> list[int]:
    """Return the positions of the nemesis's invocations; each of its other events is
    a completion.
    """
    return [position for position, event in enumerate(history) if event.process == NEMESIS][::2]
