"""The methods of `World` that only the reference cluster can carry out, as the world of a system
under test answers them.
"""

from __future__ import annotations

from typing import Any

from reprise.cluster.requests import CrashOrder
from reprise.cluster.worlds.errors import WorldFailed


class WithoutReferenceMethods:
    """A base of `SystemWorld`."""

    async def arm(self, node: str, order: CrashOrder) -> None:
        """Refuse: other programs have no crash points."""
        raise WorldFailed(f"{node} has no crash points: it is not a node of the reference cluster")

    async def disarm(self, node: str) -> None:
        """Do nothing: there are no crash points."""

    async def disk_dump(self, node: str) -> dict[str, Any]:
        """Refuse: the format of the files is not known."""
        raise WorldFailed(f"the disk of {node} is not one of the reference cluster")
