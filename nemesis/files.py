"""Damage to files of nodes that are down; for scenario files only, which say what must follow.

``bitflip``, ``truncate``, ``keep``, ``stale`` and ``wipe`` change the `path` of each target (see
`cluster.worlds.world.FileDamage`); ``swap-disks`` exchanges the disks of its one target and
`other`. Targets must be down: kill them first. Damage is never undone, not at the end of the run
either.
"""

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, cast

from reprise.cluster.worlds.world import FileDamage, FileFaults, World
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import (
    Arguments,
    Count,
    FaultKind,
    PathAndCount,
    PathArguments,
    check_word,
)
from reprise.nemesis.package import ListedNemesis
from reprise.nemesis.targets import targets_of

_KINDS: dict[str, Any] = {
    "bitflip": "flip",
    "keep": "keep",
    "stale": "stale",
    "swap-disks": "swap",
    "truncate": "truncate",
    "wipe": "wipe",
}


class _BitFlip(PathAndCount, kw_only=True):
    seed: Count = 0
    spared_bytes: Count = 0


class _Swap(Arguments, kw_only=True):
    other: str


def _check_other(value: Mapping[str, Any], nodes: Sequence[str]) -> None:
    check_word("swap-disks: other", value["other"], nodes)


class FilesNemesis(ListedNemesis):
    """Damage files."""

    faults: ClassVar = {
        "bitflip": FaultKind({"file-faults"}, targeted=_BitFlip),
        "keep": FaultKind({"file-faults"}, targeted=PathArguments),
        "stale": FaultKind({"file-faults"}, targeted=PathArguments),
        "swap-disks": FaultKind({"file-faults"}, targeted=_Swap, check=_check_other),
        "truncate": FaultKind({"file-faults"}, targeted=PathAndCount),
        "wipe": FaultKind({"file-faults"}, targeted=PathArguments),
    }

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Damage the targets' files; the completion says what was damaged on each node."""
        fields = {name: value for name, value in operation.value.items() if name != "targets"}
        damage = FileDamage(kind=_KINDS[operation.f], **fields)
        targets = await targets_of(world, operation.value)
        done = {node: await cast("FileFaults", world).damage(node, damage) for node in targets}
        return operation.completed("info", {**operation.value, "damage": done})

    async def undo(self, world: World) -> None:
        """A damaged disk stays damaged."""
