"""A wrapper for the generator of a nemesis, which aims each random fault at a part of the cluster,
such as one of its Raft groups.

The argument ``group`` of an operation says whose leader, members and crash points are meant;
without it that is group 0.
"""

from collections.abc import Callable
from typing import Any

import msgspec

from reprise.harness.generator import PENDING, Answer, Context, Generator, Generatorish, generator
from reprise.harness.history.operation import Operation


class Aimed(msgspec.Struct, frozen=True):
    """Gives every fault of `inner` that has drawn nodes the arguments that `aim` draws."""

    inner: Generator
    aim: Callable[[Context], dict[str, Any]]

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        if isinstance(item, Operation) and isinstance(item.value, dict) and "order" in item.value:
            item = msgspec.structs.replace(item, value={**item.value, **self.aim(context)})
        return item, Aimed(left, self.aim)

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        return Aimed(self.inner.update(context, event), self.aim)


def aimed(faults: Generatorish, groups: int) -> Generatorish:
    """Return the random faults, each aimed at one of so many groups."""
    if groups == 1:
        return faults
    return Aimed(generator(faults), lambda context: {"group": context.random.below(groups)})
