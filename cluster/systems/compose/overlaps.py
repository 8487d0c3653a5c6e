"""Handles overlapping mounts in a compose file, where one container mounts a part of what another
mounts: these nodes must see each other's writes. Pure.

A part that a node may write stays on that node's disk, so that its power loss reaches it: a
database with ``./data`` keeps its files although the application mounts the whole project.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from reprise.cluster.systems.compose.deployment import Container, Mount

_Keepers = Mapping[str, tuple[str, Mount]]
"""Path on the host that may be written -> the node whose disk has it, and its mount there."""


def with_overlaps(containers: Mapping[str, Container]) -> dict[str, Container]:
    """Return `containers`, whose equal mounts are shared already, with overlaps shared too."""
    keepers = {
        mount.source: (node, mount)
        for node, container in containers.items()
        for mount in container.mounts
        if mount.kind == "bind" and not mount.read_only and mount.kept_by is None
    }
    found = {}
    for node, container in containers.items():
        mounts = [_from_outer_mount(mount, keepers, containers) for mount in container.mounts]
        mounts += _inner_mounts(container, keepers)
        found[node] = replace(
            container, mounts=tuple(sorted(mounts, key=lambda mount: mount.target))
        )
    return found


def _from_outer_mount(
    mount: Mount, keepers: _Keepers, containers: Mapping[str, Container]
) -> Mount:
    """Take a part that is only read from the nearest folder around it that may be written."""
    if mount.kind == "bind" and mount.source not in keepers:
        for source in sorted(keepers, reverse=True):
            node, outer = keepers[source]
            if target := _seen_at(mount.source, outer, containers[node]):
                return replace(mount, kept_by=(node, target))
    return mount


def _inner_mounts(container: Container, keepers: _Keepers) -> Iterator[Mount]:
    for outer in container.mounts:
        for source, (node, inner) in keepers.items():
            if target := _seen_at(source, outer, container):
                yield replace(outer, source=source, target=target, kept_by=(node, inner.target))


def _seen_at(source: str, outer: Mount, container: Container) -> str:
    """Return where a container sees `source` inside its mount `outer`; ``""`` if that is no part
    of it, or another mount covers it.
    """
    if outer.kind != "bind" or not source.startswith(f"{outer.source}/"):
        return ""
    target = outer.target + source.removeprefix(outer.source)
    around = [mount for mount in container.mounts if f"{target}/".startswith(f"{mount.target}/")]
    return target if around[-1] == outer else ""
