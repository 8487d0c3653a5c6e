"""Public names of the first release that Reprise itself no longer uses.

* ``MEANINGS`` and ``FORMS`` were tables of their own; now they are parts of the models.
* `calls_of`, `linearizable`, `problem_with` and `Question` took a convention by its name.
* `Paired`, `soonest` and `tell_of_compiling` have the arguments that were renamed since.
* `calls_by_key` splits a history, `REGISTER` and `APPEND` make `Steps` from the calls of one key,
  and `search` judges them, with `harness.checkers.linearizable`. That numbers values itself, so the
  fields of `Steps` with numbered values stay empty.
"""

from collections.abc import Callable, Sequence
from operator import itemgetter
from pathlib import Path
from typing import Any

import msgspec

from harness.check import encoding, operations, request
from harness.check.linearizable import linearizable as judge_columns
from harness.check.models import CONVENTIONS
from harness.checkers.checker import Valid, Verdict
from harness.checkers.linearizable.calls import INFINITY
from harness.checkers.linearizable.compiled import on_compilation
from harness.checkers.linearizable.search import Budget
from harness.checkers.linearizable.search import search as search_calls
from harness.checkers.linearizable.sequential import MODELS as SEQUENTIAL
from harness.generator.combine import Candidate, earliest
from harness.history import paired
from harness.history.columns import Columns, columns_of
from harness.history.operation import NEMESIS, Operation
from harness.history.paired import other_ends

MEANINGS = {
    name: {f: spec.effect for f, spec in specs.items() if spec.effect is not None}
    for name, specs in CONVENTIONS.items()
    if any(spec.effect is not None for spec in specs.values())
}
FORMS = {
    name: {f: (spec.invoked, spec.completed) for f, spec in specs.items()}
    for name, specs in CONVENTIONS.items()
}
UNCOMPARED = frozenset(
    name for name, specs in CONVENTIONS.items() if not operations.is_compared(specs)
)

NOTHING = -1


def calls_of(
    columns: Columns, convention: str, refused: Any = None, initial: Any = None, silent: Any = None
) -> encoding.EncodedCalls:
    """See `harness.check.encoding.calls_of`."""
    return encoding.calls_of(columns, CONVENTIONS[convention], refused, initial, silent)


def linearizable(
    columns: Columns, convention: str, model: str, budget: Budget, **more: Any
) -> Verdict:
    """See `harness.check.linearizable.linearizable`."""
    return judge_columns(columns, CONVENTIONS[convention], model, budget, **more)


def problem_with(one: paired.Paired, convention: str, *, keyed: bool) -> tuple[bool, str]:
    """See `harness.check.operations.problem_with`."""
    return operations.problem_with(one, CONVENTIONS[convention], keyed=keyed)


class Question(request.Question):
    """See `harness.check.request.Question`."""

    def __init__(self, path: Path, *, convention: str, **more: Any) -> None:
        super().__init__(path, specs=CONVENTIONS[convention], **more)
        self.convention = convention


class Paired(paired.Paired, frozen=True, kw_only=True):
    """See `harness.history.paired.Paired`."""

    asked: Any
    told: Any
    argument: Any = None
    result: Any = None

    def __post_init__(self) -> None:
        msgspec.structs.force_setattr(self, "argument", self.asked)
        msgspec.structs.force_setattr(self, "result", self.told)


def soonest(offers: Sequence[Candidate], random: Any) -> Candidate:
    """See `harness.generator.combine.earliest`."""
    return earliest(offers, random)


def tell_of_compiling(tell: Callable[[], None]) -> None:
    """See `harness.checkers.linearizable.compiled.on_compilation`."""
    on_compilation(tell)


class Call(msgspec.Struct, frozen=True, gc=False):
    """One operation on one key. `returned` is `INFINITY` if its outcome is unknown."""

    invoked: Operation
    completed: Operation | None
    called: int
    returned: int
    argument: Any
    result: Any


class Steps(msgspec.Struct):
    """The calls of one key: `definite` ones, then changes with an unknown outcome."""

    calls: list[Call]
    definite: int
    called: list[int]
    returned: list[int]
    needs: list[int] = []
    leads: list[int] = []
    append: list[int] = []
    next_list: dict[tuple[int, int], int] = {}
    states: list[str] = []
    convention: str = "register"


Model = Callable[[Sequence[Call]], Steps]


class Outcome(msgspec.Struct, frozen=True):
    """The result of a search.

    Unless it is valid, the longest order has all steps below `low` and those in `window` (one bit
    for each step from `low` on), and the steps `stuck` had to come next.
    """

    valid: Valid
    steps: int
    low: int = -1
    window: int = 0
    state: int = 0
    stuck: tuple[int, ...] = ()

    @property
    def taken(self) -> int:
        """How many definite steps the longest order has."""
        return self.low + self.window.bit_count()

    def has_taken(self, step: int) -> bool:
        """Whether the longest order has the definite `step`."""
        return step < self.low or bool(self.window >> (step - self.low) & 1)


def _steps(calls: Sequence[Call], convention: str) -> Steps:
    definite = [call for call in calls if call.returned < INFINITY]
    unknown = [call for call in calls if call.returned == INFINITY and call.invoked.f != "read"]
    ordered = definite + unknown
    called, returned = [call.called for call in ordered], [call.returned for call in ordered]
    return Steps(ordered, len(definite), called, returned, convention=convention)


def REGISTER(calls: Sequence[Call]) -> Steps:  # noqa: N802 - the name of the first release
    """Return the steps of a register: read, write, cas."""
    return _steps(calls, "register")


def APPEND(calls: Sequence[Call]) -> Steps:  # noqa: N802 - as above
    """Return the steps of a list: append, read."""
    return _steps(calls, "append")


MODELS: dict[str, Model] = {"register": REGISTER, "append": APPEND}


def search(steps: Steps, steps_max: int) -> Outcome:
    """Search for an order of one key's steps; unknown after `steps_max` steps."""
    events = []
    for step, call in enumerate(steps.calls):
        f = call.invoked.f
        events.append((call.called, Operation(process=step, f=f, value=call.argument)))
        if call.returned < INFINITY:
            value = call.result if f == "read" else call.argument
            events.append((call.returned, Operation(process=step, type="ok", f=f, value=value)))
    history = [event for _, event in sorted(events, key=itemgetter(0))]
    columns = columns_of(history, CONVENTIONS[steps.convention])
    encoded = calls_of(columns, steps.convention)
    model = SEQUENTIAL["cas-register" if steps.convention == "register" else "kv"]
    found = search_calls(encoded.calls, model, Budget(steps_max=steps_max))
    if found.valid is True:
        return Outcome(valid=True, steps=found.steps)
    step_of = columns.process[encoded.rows]
    taken = {int(step_of[row]) for row in found.order}
    low = next(step for step in range(steps.definite + 1) if step not in taken)
    window = sum(1 << (step - low) for step in taken if low <= step < steps.definite)
    stuck = tuple(int(step_of[row]) for row in found.stuck)
    return Outcome(valid=found.valid, steps=found.steps, low=low, window=window, stuck=stuck)


def calls_by_key(history: Sequence[Operation]) -> dict[Any, list[Call]]:
    """Return each key's calls in order of their invocation, without failed ones."""
    found: dict[Any, list[Call]] = {}
    for called, (invoked, other) in enumerate(zip(history, other_ends(history), strict=True)):
        known = invoked.f in {"read", "write", "cas", "append"} and invoked.process != NEMESIS
        if invoked.type != "invoke" or not known:
            continue
        key, argument = invoked.value
        calls = found.setdefault(key, [])
        completed = history[other] if other >= 0 else None
        if completed is None or completed.type == "info":
            calls.append(Call(invoked, completed, called, INFINITY, argument, None))
        elif completed.type == "ok":
            calls.append(Call(invoked, completed, called, other, argument, completed.value[1]))
    return found
