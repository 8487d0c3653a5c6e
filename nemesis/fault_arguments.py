"""`FaultKind`: what an operation of a nemesis needs of the world, and which arguments it takes.

Exact faults are checked against it before the run starts. Otherwise a fault on a node that does not
exist, or with a misspelt argument, would fail in the middle of the run or never happen, and a run
without faults looks like one that survived them.

A fault is written in one of two ways: with `targets` (names of nodes and words), or copied from a
random schedule, with the drawn `target` and `order` among its arguments. Any fault on nodes may
also have the argument ``group`` (`nemesis.targets`).
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Annotated, Any, Literal

import msgspec

from reprise.cluster.node_names import by_service
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.fault_names import (
    fault_name,
)
from reprise.harness.scenario import SECONDS_MAX, THERE, ExactFault
from reprise.harness.typed_values import WrongValue, converted
from reprise.nemesis.targets import DOWN, TARGETS, service_words

_OFFSET_MAX_NS = 10 * 365 * 86_400 * 1_000_000_000
"""Ten years: `clock_library.c` takes times further off for readings of the monotonic clock."""

Nanoseconds = Annotated[int, msgspec.Meta(ge=0, le=SECONDS_MAX * 1_000_000_000)]
Count = Annotated[int, msgspec.Meta(ge=0, le=2**53)]
OffsetNanoseconds = Annotated[int, msgspec.Meta(ge=-_OFFSET_MAX_NS, le=_OFFSET_MAX_NS)]
DriftPpm = Annotated[int, msgspec.Meta(ge=-500_000, le=500_000)]
Period = Annotated[int, msgspec.Meta(ge=1_000_000, le=SECONDS_MAX * 1_000_000_000)]
Times = Annotated[int, msgspec.Meta(ge=1, le=1_000)]
Percent = Annotated[int, msgspec.Meta(ge=0, le=100)]
Target = Literal["one", "minority", "majority", "all", "leader", "follower"]
Shape = type[msgspec.Struct]


class Arguments(msgspec.Struct, forbid_unknown_fields=True):
    """No arguments; the base of all shapes."""


class Duration(Arguments):
    """How long a fault lasts."""

    duration_ns: Nanoseconds = 0


class PathArguments(Arguments, kw_only=True):
    """A file or folder below the data folder of a node."""

    path: str = ""


class PathAndCount(PathArguments, kw_only=True):
    """A path, and a number of bytes or bits."""

    count: Annotated[int, msgspec.Meta(ge=1, le=2**53)] = 1


class DrawnTargets(Arguments, kw_only=True):
    """The targets that a random schedule drew."""

    target: Target
    order: list[str]


def drawn(shape: Shape) -> Shape:
    """Return `shape` with the arguments of `DrawnTargets`."""
    fields = [(field.name, field.type) for field in msgspec.structs.fields(DrawnTargets)]
    return msgspec.defstruct(f"Drawn{shape.__name__}", fields, bases=(shape,), kw_only=True)


DrawnDuration = drawn(Duration)


class FaultKind(msgspec.Struct, frozen=True):
    """One operation of a nemesis.

    `needs` are the abilities that its world must have. `untargeted` and `targeted` are its
    arguments without and with targets; None forbids that form. `check` gets arguments of the right
    types and the nodes, and raises UserMistake for what types cannot express.
    """

    needs: Collection[str]
    untargeted: Shape | None = None
    targeted: Shape | None = None
    check: Callable[[Mapping[str, Any], Sequence[str]], None] | None = None


def check_arguments(kind: FaultKind, fault: ExactFault, nodes: Sequence[str], groups: int) -> None:
    """Raise UserMistake if the targets or arguments of `fault` do not fit its `kind`."""
    f = fault_name(fault.f)
    shape = kind.targeted if fault.targets else kind.untargeted
    if shape is None or (shape is DrawnDuration and "target" not in fault.value):
        needs = "takes no targets" if fault.targets else "needs targets"
        raise UserMistake(f"{f} {needs}")
    for target in fault.targets:
        check_word(f"{f}: target", target, [*nodes, *TARGETS, DOWN, THERE, *service_words(nodes)])
    given = dict(fault.value)
    if fault.targets or "order" in given:
        group = given.pop("group", 0)
        if group not in range(groups):
            allowed = "0 (the nodes have one group)" if groups == 1 else f"0 to {groups - 1}"
            raise UserMistake(f"{f}: group {group!r} does not exist; allowed: {allowed}")
    for name in given:
        check_word(f"{f}: argument", name, shape.__struct_fields__)
    try:
        converted(given, shape, "value")
    except WrongValue as error:
        raise UserMistake(f"{f}: {error}") from None
    if sorted(given.get("order", nodes)) not in map(sorted, [nodes, *by_service(nodes).values()]):
        raise UserMistake(f"{f}: order must hold every node once: {', '.join(nodes)}")
    if kind.check is not None:
        kind.check(given, nodes)


def check_fault_word(what: str, word: str, stored: Collection[str]) -> None:
    """As `check_word` for the `stored` words of faults; the message has their names."""
    if word not in stored:
        hint = allowed_names(word, {*map(fault_name, stored)})
        raise UserMistake(f"{what} {word!r} is unknown; {hint}")


def check_word(what: str, word: str, allowed: Collection[str]) -> None:
    """Raise UserMistake, with the closest allowed word, if `word` is not in `allowed`."""
    if word not in allowed:
        raise UserMistake(f"{what} {word!r} is unknown; {allowed_names(word, allowed)}")
