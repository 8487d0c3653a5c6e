"""Share random faults among the services of a system.

A fault is about the service of the nodes in its drawn ``order``: words such as ``leader`` and
``majority`` mean nodes of that service (`nemesis.targets`). Half of the faults go to the first
service, the system's own nodes, and the others share the rest.
"""

from collections.abc import Sequence
from typing import Any

import msgspec

from reprise.harness.generator import PENDING, Answer, Context, Generator, Generatorish, generator
from reprise.harness.history.operation import Operation
from reprise.nemesis.aim import Aimed
from reprise.nemesis.package import Package
from reprise.nemesis.targets import shuffled


def _draw_service(context: Context, count: int) -> int:
    return 1 + context.random.below(count - 1) if context.random.below(2) else 0


def shared(package: Package, services: Sequence[Sequence[str]]) -> Package:
    """Return `package` with its faults spread over `services`, which are lists of nodes."""
    if len(services) == 1:
        return package

    def aim(context: Context) -> dict[str, Any]:
        return {"order": shuffled(context, services[_draw_service(context, len(services))])}

    return msgspec.structs.replace(package, generator=Aimed(generator(package.generator), aim))


class _OneOf(msgspec.Struct, frozen=True):
    """Takes each fault from one of `parts`, the first one from the first."""

    parts: tuple[Generator, ...]
    has_begun: bool = False

    def operation(self, context: Context) -> Answer:
        """See `Generator`."""
        drawn = _draw_service(context, len(self.parts)) if self.has_begun else 0
        for position in dict.fromkeys([drawn, *range(len(self.parts))]):
            answer = self.parts[position].operation(context)
            if answer is PENDING:
                return answer
            if answer is not None:
                item, left = answer
                parts = (*self.parts[:position], left, *self.parts[position + 1 :])
                return item, _OneOf(parts, True)
        return None

    def update(self, context: Context, event: Operation) -> Generator:
        """See `Generator`."""
        parts = tuple(part.update(context, event) for part in self.parts)
        return _OneOf(parts, self.has_begun)


def one_of(schedules: Sequence[Generatorish]) -> Generatorish:
    """Return one schedule for those of the services, which have no pace of their own."""
    if len(schedules) == 1:
        return schedules[0]
    return _OneOf(tuple(map(generator, schedules)))
