"""In a user-defined workload (a `Promise`), track the argument values for which a write has worked,
and has then stopped working.

This concerns arguments that are drawn from a short list, such as ten accounts. One of them may be
stuck while all others work, so the final writes of the run try these *stalled* values again.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from reprise.harness.history.values import frozen
from reprise.workloads.promise.parts import Action

FEW_VALUES: Final = 100
"""The ending of a run cannot go through every value of a longer list."""


def listed_positions(action: Action[Any]) -> tuple[int, ...]:
    """Return the positions of the arguments that a write takes from a short list."""
    sources = () if action.reads else enumerate(action.sources)
    return tuple(
        at for at, source in sources if isinstance(source, Sequence) and len(source) <= FEW_VALUES
    )


class StalledValues:
    """The values whose last call got no answer, until they get one in the ending.

    Only nodes count that have answered the write before: a follower may refuse every value.
    """

    def __init__(self) -> None:
        self._watched: set[tuple[str, int, Any]] = set()
        self._serving: set[tuple[str, str]] = set()
        self._stalled: dict[tuple[str, int, Any], Any] = {}

    def see(
        self,
        action: Action[Any],
        args: Sequence[Any],
        node: str,
        *,
        is_answered: bool,
        is_final: bool,
    ) -> None:
        """Take the outcome of the next call, which was made at `node`."""
        if is_answered:
            self._serving.add((action.name, node))
        for position in listed_positions(action):
            key = (action.name, position, frozen(args[position]))
            if is_answered:
                self._stalled.pop(key, None)
                (self._watched.discard if is_final else self._watched.add)(key)
            elif key in self._watched and (action.name, node) in self._serving:
                self._stalled[key] = args[position]

    def of(self, name: str) -> list[tuple[int, Any]]:
        """Return the stalled values of a write, each after the position of its argument."""
        return [(key[1], value) for key, value in self._stalled.items() if key[0] == name]
