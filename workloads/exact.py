"""Listed operations, each at its own time and by its own client: the exact load of a recorded run.

Unlike `fixed`, which runs one operation after the other, this keeps operations concurrent. Nothing
is drawn or retried; a step whose client is busy waits for it. A step may have a position in the
order of events (`when`) instead of a time, so that it keeps its meaning in a slower world; such a
step is retried if there was no leader.

A *last* step comes after the healing, like the final reads of a workload; its time counts from the
first last step. TOML has no null: within a value an empty table, `{}`, stands for None.
"""

from collections.abc import Sequence
from typing import Annotated, Any

import msgspec

from reprise.harness.errors import UserMistake
from reprise.harness.generator import (
    NOTHING,
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    any_of,
    in_order,
    refused_without_leader,
)
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import InOrder
from reprise.harness.typed_values import converted

EXACT = "exact_operations"
"""The option that replaces a workload's load and final reads with listed operations."""
CLOSING = "closing_operations"
"""The option that lets so many operations of the workload's own load follow the listed ones, and
then its final operations.
"""

Seconds = Annotated[float, msgspec.Meta(ge=0, le=10_000_000)]
Thread = Annotated[int, msgspec.Meta(ge=0)]


class ExactStep(
    msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True
):
    """One operation of the client thread `client`, `at_s` seconds after the start of the run.

    With `when` the step waits for that position instead. Positions and times of `last` steps count
    from the first of them.
    """

    f: str
    at_s: Seconds = 0.0
    client: Thread = 0
    value: Any = None
    last: bool = False
    when: InOrder | None = None

    @property
    def at_ns(self) -> int:
        """The time in nanoseconds."""
        return round(self.at_s * SECOND_NS)


def toml_value(value: Any) -> Any:
    """Return `value`, which is plain data, in a form that TOML can represent; `exact_load` converts
    it back.
    """
    if isinstance(value, list | tuple):
        return [{} if item is None else toml_value(item) for item in value]
    if isinstance(value, dict):
        return {name: {} if item is None else toml_value(item) for name, item in value.items()}
    return value


def exact_load(raw: Sequence[Any], concurrency: int, *, last: bool) -> Generator:
    """Return a generator for client threads: the last steps among `raw` with `last`, else the
    others.

    Raises UserMistake if a step is invalid or its client does not exist.
    """
    steps = converted(msgspec.to_builtins(raw), tuple[ExactStep, ...], "options.exact_operations")
    for step in steps:
        if step.client >= concurrency:
            raise UserMistake(
                f"options.exact_operations: there is no client {step.client}; "
                f"concurrency is {concurrency}"
            )
    selected = [step for step in steps if step.last == last]
    timed = sorted([step for step in selected if step.when is None], key=lambda step: step.at_ns)
    positioned = [_at_position(step, step.when) for step in selected if step.when is not None]
    return any_of(_Exact(tuple(timed), None if last else 0), *positioned)


def continued(load: Generator, raw: Sequence[Any]) -> Generator:
    """Return a workload's `load` for use after the steps `raw`. One that counts its unique values
    in a field `number` goes on above all numbers in the steps.
    """
    if not isinstance(load, msgspec.Struct) or "number" not in load.__struct_fields__:
        return load
    return msgspec.structs.replace(load, number=_highest(msgspec.to_builtins(raw)) + 1)


def _highest(value: Any) -> int:
    """Return the highest whole number in plain data, at least 0."""
    if isinstance(value, dict | list | tuple):
        return max(map(_highest, value.values() if isinstance(value, dict) else value), default=0)
    return value if isinstance(value, int) and value > 0 else 0


def _at_position(step: ExactStep, when: InOrder) -> Generator:
    counts = (when.invoked, when.completed, when.begun, when.done)
    return in_order(counts, _RetriedStep(step), delay_ns=round(when.delay_s * SECOND_NS))


ASK_AGAIN_NS = SECOND_NS // 10
ASKED_MAX = 30


class _RetriedStep(msgspec.Struct, frozen=True):
    """One step, as soon as its client is free; retried up to `ASKED_MAX` times if there was no
    leader.

    `asked` counts the attempts. `process` carries out the current one, None if there is none.
    """

    step: ExactStep
    asked: int = 0
    process: int | None = None
    not_before_ns: int = 0

    def operation(self, context: Context) -> Answer:
        process = context.processes[self.step.client]
        if self.process is not None or not context.is_free(process):
            return PENDING
        operation = Operation(
            time_ns=max(context.time_ns, self.not_before_ns),
            process=process,
            f=self.step.f,
            value=_decoded(self.step.value),
        )
        return operation, _RetriedStep(self.step, self.asked + 1, process)

    def update(self, context: Context, event: Operation) -> Generator:
        if event.process != self.process or event.type == "invoke":
            return self
        if refused_without_leader(event) and self.asked < ASKED_MAX:
            return _RetriedStep(self.step, self.asked, not_before_ns=event.time_ns + ASK_AGAIN_NS)
        return NOTHING


class _Exact(msgspec.Struct, frozen=True):
    """`steps` are left to do, in order of time. Their times count from `origin_ns`, None before the
    first.
    """

    steps: tuple[ExactStep, ...]
    origin_ns: int | None

    def operation(self, context: Context) -> Answer:
        if not self.steps:
            return None
        origin_ns = self.origin_ns
        if origin_ns is None:
            origin_ns = context.time_ns - self.steps[0].at_ns
        waiting = set[int]()
        for position, step in enumerate(self.steps):
            process = context.processes[step.client]
            if step.client in waiting or not context.is_free(process):
                waiting.add(step.client)
                continue
            operation = Operation(
                time_ns=max(context.time_ns, origin_ns + step.at_ns),
                process=process,
                f=step.f,
                value=_decoded(step.value),
            )
            return operation, _Exact(self.steps[:position] + self.steps[position + 1 :], origin_ns)
        return PENDING

    def update(self, context: Context, event: Operation) -> Generator:
        return self


def _decoded(value: Any) -> Any:
    """Return the original value of `toml_value`."""
    if isinstance(value, list):
        return [_decoded(item) for item in value]
    if isinstance(value, dict):
        return {name: _decoded(item) for name, item in value.items()} if value else None
    return value
