"""Aim each random fault at one of the Raft groups of the nodes.

The argument ``group`` of an operation says whose leader, members and crash points are meant;
without it that is group 0.
"""

import msgspec

from harness.generator import PENDING, Answer, Context, Generator, Generatorish, generator
from harness.history.operation import Operation


class _Aimed(msgspec.Struct, frozen=True):
    """Adds a drawn group to every fault of `inner` that has drawn nodes."""

    inner: Generator
    groups: int

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        answer = self.inner.operation(context)
        if answer is None or answer is PENDING:
            return answer
        item, left = answer
        if isinstance(item, Operation) and isinstance(item.value, dict) and "order" in item.value:
            value = {**item.value, "group": context.random.below(self.groups)}
            item = msgspec.structs.replace(item, value=value)
        return item, _Aimed(left, self.groups)

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        return _Aimed(self.inner.update(context, event), self.groups)


def aimed(faults: Generatorish, groups: int) -> Generatorish:
    """Return the random faults, each aimed at one of so many groups."""
    return faults if groups == 1 else _Aimed(generator(faults), groups)
