"""The local world: a cluster of real processes on the loopback interface, with real files, without
root.

`cluster.worlds.reference.processes` does the work; this module only selects where the nodes run. At
the end of the world, processes are ended, ports and process lists are released, and only the run
folder remains.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.worlds.reference.local.site import LocalSite
from reprise.cluster.worlds.reference.processes.same_host import (
    DisksAndClocks,
    SameHostOptions,
    SameHostWorld,
)


class LocalOptions(SameHostOptions, frozen=True, kw_only=True):
    """Options of the local world."""


class LocalWorld(SameHostWorld):
    """A `SameHostWorld` of local processes."""

    name = "local"

    def __init__(
        self, nodes: Sequence[str], *, directory: Path, config: NodeConfig, options: LocalOptions
    ) -> None:
        surroundings = DisksAndClocks(options)
        super().__init__(
            nodes,
            directory=directory,
            config=config,
            options=options,
            site=LocalSite(surroundings),
            surroundings=surroundings,
        )
