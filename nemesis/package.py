"""`Package`: a nemesis with its schedule. `random_faults` makes one, `compose` combines several.

Nothing here touches a world. After Jepsen's `nemesis/combined` ({nemesis, generator, final
generator}).
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, ClassVar

import msgspec

from reprise.cluster.worlds.world import World
from reprise.harness.generator import SECOND_NS, Generatorish, any_of, once, stagger
from reprise.harness.generator import nemesis as on_nemesis
from reprise.harness.history.operation import Operation
from reprise.harness.runner.client import Nemesis, watchers_of
from reprise.nemesis.fault_arguments import FaultKind

OPENING_GAP_NS = SECOND_NS // 10
"""Mean time between the first faults of nemeses that must all fire."""


class ListedNemesis:
    """The base of the nemeses in the catalogue. A subclass lists its operations in `faults`."""

    faults: ClassVar[dict[str, FaultKind]]
    fs: frozenset[str]

    def __init_subclass__(cls) -> None:
        if "faults" in vars(cls):  # else it inherits `fs`, or sets it as any nemesis may
            cls.fs = frozenset(cls.faults)

    async def setup(self, world: World) -> None:
        """See `Nemesis`; by default there is nothing to prepare."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """See `Nemesis`."""
        raise NotImplementedError

    async def undo(self, world: World) -> None:
        """See `Nemesis`; by default there is nothing to undo."""


class Package(msgspec.Struct, frozen=True, kw_only=True):
    """A nemesis and its schedule.

    `opening` is one fault, for runs that must have it. `final_generator` undoes the faults before
    the final reads; `needs` are the abilities that the world must have. With `outlasts` the load
    goes on until the last fault is over, and `closing` follows the time limit.
    """

    name: str
    nemesis: Nemesis
    generator: Generatorish
    opening: Generatorish = None
    final_generator: Generatorish = None
    needs: frozenset[str] = frozenset()
    outlasts: bool = False
    closing: Generatorish = None


def random_faults(
    name: str,
    nemesis: Nemesis,
    draw: Generatorish,
    options: Mapping[str, Any],
    *,
    needs: set[str],
    interval_s: float = 1.0,
    final: str = "",
) -> Package:
    """Return a package that makes the operations of `draw` at random times.

    Their mean interval is the option `interval_s`, or else the parameter. `final` is the operation
    before the final reads.
    """
    interval_ns = int(options.get("interval_s", interval_s) * SECOND_NS)
    return Package(
        name=name,
        nemesis=nemesis,
        generator=on_nemesis(stagger(interval_ns, draw)),
        opening=on_nemesis(once(draw)),
        final_generator=on_nemesis({"f": final}) if final else None,
        needs=frozenset(needs),
    )


class Composed:
    """Several nemeses as one: each operation goes to the nemesis that has its `f`."""

    def __init__(self, parts: Sequence[Nemesis]) -> None:
        self._parts = parts
        self._owner = {f: part for part in parts for f in part.fs}
        self.fs = frozenset(self._owner)
        self.watchers = [see for part in parts for see in watchers_of(part)]

    async def setup(self, world: World) -> None:
        """See `Nemesis`."""
        for part in self._parts:
            await part.setup(world)

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """See `Nemesis`."""
        return await self._owner[operation.f].invoke(world, operation)

    async def undo(self, world: World) -> None:
        """See `Nemesis`."""
        for part in self._parts:
            await part.undo(world)


def compose(packages: Sequence[Package], first: Collection[str] = ()) -> Package:
    """Combine `packages` into one; each keeps its own interval.

    Those named in `first` fire once each, one after the other, before the random schedule begins:
    a long fault of one nemesis could otherwise leave no time for another.
    """
    openings = [package.opening for package in packages if package.name in first]
    schedule = any_of(*[package.generator for package in packages if package.generator is not None])
    return Package(
        name=",".join(package.name for package in packages),
        nemesis=Composed([package.nemesis for package in packages]),
        generator=[on_nemesis(stagger(OPENING_GAP_NS, openings)), schedule]
        if len(openings) > 1
        else schedule,
        final_generator=[
            package.final_generator for package in packages if package.final_generator is not None
        ],
        needs=frozenset().union(*[package.needs for package in packages]),
        outlasts=any(package.outlasts for package in packages),
    )
