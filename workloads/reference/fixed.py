"""Listed operations of a scenario file, carried out one after the other, each once.

For scenarios about one exact sequence of events. An operation begins `delay_s` after the previous
one completed. An operation that was refused for want of a leader is retried, because the refusal
had no effect; any other outcome counts.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from reprise.harness.errors import UserMistake
from reprise.harness.generator import (
    PENDING,
    SECOND_NS,
    Answer,
    Context,
    Generator,
    refused_without_leader,
)
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import Seconds
from reprise.harness.typed_values import converted

ASK_AGAIN_NS = SECOND_NS // 10


class FixedStep(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One operation; `delay_s` is the pause before it."""

    f: str
    value: Any = None
    delay_s: Seconds = 0.0


def steps_from(raw: Sequence[Any], fs: Sequence[str]) -> tuple[FixedStep, ...]:
    """Return the steps in a scenario's option. `fs` are the workload's operations. Raises
    UserMistake.
    """
    steps = converted(raw, tuple[FixedStep, ...], "options.operations")
    for step in steps:
        if step.f not in fs:
            raise UserMistake(
                f"options.operations: {step.f!r} is unknown; allowed: {', '.join(sorted(fs))}"
            )
    return steps


def fixed_load(steps: Sequence[FixedStep]) -> Generator:
    """Return the generator of `steps` for client threads."""
    return _Fixed(tuple(steps))


class _Fixed(msgspec.Struct, frozen=True):
    """`position` is the next step, `invoked` whether it was invoked, `not_before_ns` its earliest
    time.
    """

    steps: tuple[FixedStep, ...]
    position: int = 0
    invoked: bool = False
    not_before_ns: int = 0

    def operation(self, context: Context) -> Answer:
        if self.position == len(self.steps):
            return None
        process = context.some_free_process()
        if self.invoked or process is None:
            return PENDING
        step = self.steps[self.position]
        time_ns = max(context.time_ns, self.not_before_ns)
        operation = Operation(time_ns=time_ns, process=process, f=step.f, value=step.value)
        return operation, _Fixed(self.steps, self.position, invoked=True)

    def update(self, context: Context, event: Operation) -> Generator:
        if event.type == "invoke":
            return self
        if refused_without_leader(event):
            return _Fixed(self.steps, self.position, not_before_ns=event.time_ns + ASK_AGAIN_NS)
        position = self.position + 1
        delay_s = self.steps[position].delay_s if position < len(self.steps) else 0.0
        return _Fixed(
            self.steps, position, not_before_ns=event.time_ns + round(delay_s * SECOND_NS)
        )
