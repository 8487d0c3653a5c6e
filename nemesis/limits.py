"""Limits on the resources of nodes; for scenario files only, which say what must follow.

``limit`` sets the limits in `cluster.worlds.world.Limits` (processor, memory, open files),
``limit-files`` only the number of open files, ``limit-disk`` the size of the disk in bytes. Without
values they remove the limit.
"""

from collections.abc import Mapping
from typing import Any, ClassVar, cast

from reprise.cluster.worlds.world import DiskLimits, FileLimits, Limits, ResourceFaults, World
from reprise.harness.history.operation import Operation
from reprise.nemesis.fault_arguments import Arguments, Count, FaultKind
from reprise.nemesis.package import ListedNemesis
from reprise.nemesis.targets import targets_of


class _OpenFiles(Arguments, kw_only=True):
    open_files: Count = 0


class _DiskSize(Arguments, kw_only=True):
    disk_bytes: Count = 0


class _Limits(_OpenFiles, kw_only=True):
    cpu_percent: Count = 0
    memory_bytes: Count = 0


class LimitsNemesis(ListedNemesis):
    """Set and remove limits."""

    faults: ClassVar = {
        "limit": FaultKind({"limits"}, targeted=_Limits),
        "limit-disk": FaultKind({"limit-disk"}, targeted=_DiskSize),
        "limit-files": FaultKind({"limit-files"}, targeted=_OpenFiles),
    }

    def __init__(self) -> None:
        self._limited: dict[tuple[str, str], None] = {}
        """(operation, node) of every limit that was set: only those are removed."""

    async def invoke(self, world: World, operation: Operation) -> Operation:
        """Limit the targets."""
        fields = {name: value for name, value in operation.value.items() if name != "targets"}
        targets = await targets_of(world, operation.value)
        for node in targets:
            self._limited[operation.f, node] = None
            await _limit(world, operation.f, node, fields)
        return operation.completed("info", {**operation.value, "nodes": targets})

    async def undo(self, world: World) -> None:
        """Remove every limit that was set."""
        while self._limited:
            (f, node), _ = self._limited.popitem()
            await _limit(world, f, node, {})


async def _limit(world: World, f: str, node: str, fields: Mapping[str, Any]) -> None:
    if f == "limit":
        await cast("ResourceFaults", world).limit(node, Limits(**fields))
    elif f == "limit-files":
        await cast("FileLimits", world).limit_files(node, fields.get("open_files", 0))
    else:
        await cast("DiskLimits", world).limit_disk(node, fields.get("disk_bytes", 0))
