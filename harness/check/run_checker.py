"""Linearizability as a checker of runs.

numpy and the models are loaded when a history is judged, not before: many runs need neither.
"""

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.traits import Tick, Traits

Knowledge = Callable[[Run], Mapping[int, bool]]
"""From a run to positions of invocations with unknown outcome: whether they took effect."""


class LinearizableObject:
    """A `Checker` for any linearizable model of `reprise check`.

    Operations that the model does not know are left out. With `keyed`, values are [key, value], and
    every key is judged alone. `knows` returns outcomes that clients do not know (see
    `harness.checkers.reference.raft.log_outcomes`): a valid history is judged once more with these.
    """

    name = "linearizable"
    traits = Traits(
        judges_part=True,
        ticks=(
            Tick(
                "the history was linearizable",
                "{operations_judged:operation}",
                counter="operations_judged",
            ),
        ),
    )

    def __init__(
        self,
        model: str,
        *,
        steps_max: int = 200_000,
        keyed: bool = False,
        knows: Knowledge | None = None,
    ) -> None:
        self._model = model
        self._steps_max = steps_max
        self._keyed = keyed
        self._knows = knows

    def check(self, run: Run) -> Verdict:
        """See `Checker`. Raises Misfit for a value that the model cannot express."""
        from reprise.harness.check.linearizable import RunHistory  # noqa: PLC0415 - loads numpy
        from reprise.harness.check.models import CONVENTIONS, JUDGES  # noqa: PLC0415 - loads numpy

        model = JUDGES[self._model]
        history = RunHistory(run.history, CONVENTIONS[model.convention], keyed=self._keyed)
        verdict = history.judge(model.sequential, self._steps_max)
        if self._knows is None:
            return verdict
        outcomes = self._knows(run)
        facts = {**verdict.facts, "decided_by_log": len(outcomes)}
        if verdict.valid is True and outcomes:
            informed = history.judge(model.sequential, self._steps_max, outcomes)
            if informed.valid is not True:
                note = "only with the outcomes that the log knows: "
                evidence = [{**found, "what": note + found["what"]} for found in informed.evidence]
                return replace(informed, facts=facts, evidence=evidence)
        return replace(verdict, facts=facts)


class Linearizability(LinearizableObject):
    """Judges every key of a ``register``, or of lists that are appended to (``append``).

    `steps_max` limits the search for each key.
    """

    def __init__(
        self, model: str = "register", steps_max: int = 1_000_000, *, knows: Knowledge | None = None
    ) -> None:
        super().__init__(model, steps_max=steps_max, keyed=True, knows=knows)
