"""Record the steps of a user's episode that worked at no node, unless a fault explains that.

An episode is a script of faults and waits, and a step such as ``maintain`` may fail. If it failed
at a node that no fault disturbed, the run has not tested what its scenario asks for: `RunningStep`
notes the error in the episode's completion, and `harness.checkers.run.missed_faults` makes the run
unknown. Random episodes are left alone, since no user has asked for their steps.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from reprise.harness.checkers.run.healthy_majority import undisturbed
from reprise.harness.checkers.run.missed_faults import FAILED_STEPS
from reprise.nemesis.episodes.faults import Faults


class RunningStep:
    """One step, which may end after later ones have begun.

    `done` has the fields of its episode; None for a random one. `served_ns` is when the last write
    began that was acknowledged before the step: the system had got over all faults until then.
    """

    def __init__(
        self, text: str, faults: Faults, done: dict[str, Any] | None = None, served_ns: int = 0
    ) -> None:
        self._text, self._faults, self._done, self._served_ns = text, faults, done, served_ns
        self._undisturbed: Sequence[str] | None = None

    def makes_own_faults(self) -> None:
        """Let only the faults count that were made until now."""
        self._undisturbed = self._undisturbed_now()

    def is_unexcused(self) -> bool:
        """Return whether some nodes have no fault that would explain its failure."""
        return bool(self._undisturbed_now())

    def failed(self, error: str) -> None:
        """Note that a step which needs all members did not work."""
        healthy = self._undisturbed_now()
        if all(node in healthy for node in self._faults.members):
            self.cannot_work(error)

    def failed_at(self, errors: dict[str, str]) -> None:
        """Note that the step worked at none of its nodes, each of which has an error."""
        healthy = self._undisturbed_now()
        if node := next((node for node in errors if node in healthy), ""):
            self.cannot_work(f"{node}: {errors[node]}")

    def cannot_work(self, error: str) -> None:
        """Note a failure for which no fault can be the reason."""
        if self._done is not None:
            self._done.setdefault(FAILED_STEPS, []).append([self._text, error])

    def _undisturbed_now(self) -> Sequence[str]:
        faults = self._faults
        if self._done is None or faults.has_ended():
            return ()
        if self._undisturbed is not None:
            return self._undisturbed
        return undisturbed(faults.world.trace(), faults.members, faults.elsewhere, self._served_ns)
