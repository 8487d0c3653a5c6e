"""`Mix`: an endless sequence of random operations, the load of most workloads.

A workload's function draws the next operation. It gets a number that no earlier operation used, for
values that must be unique. Asking changes nothing: numbers are used up when an operation is
dispatched.
"""

from collections.abc import Callable
from typing import Any

import msgspec

from reprise.harness.generator import PENDING, Answer, Context, Generator, RandomSource
from reprise.harness.history.operation import Operation


class NextOperation(msgspec.Struct, frozen=True):
    """The next operation, and how many numbers it uses."""

    f: str
    value: Any = None
    numbers: int = 0


class NumbersUsed:
    """The first number that a mix has not used. Final generators read it, because they are created
    before the mix runs.
    """

    def __init__(self) -> None:
        self.number = 1


class Mix(msgspec.Struct, frozen=True):
    """The generator. `make(random, number)` returns the next operation, which may use `number` and
    the following ones.
    """

    make: Callable[[RandomSource, int], NextOperation]
    reached: NumbersUsed
    number: int = 1

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        process = context.some_free_process()
        if process is None:
            return PENDING
        made = self.make(context.random, self.number)
        operation = Operation(time_ns=context.time_ns, process=process, f=made.f, value=made.value)
        return operation, Mix(self.make, self.reached, self.number + made.numbers)

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        self.reached.number = max(self.reached.number, self.number)
        return self
