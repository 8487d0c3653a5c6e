"""Reads the end of a node's log after its process has exited, to find the error that ended it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from reprise.cluster.backtraces import LoggedCrash
from reprise.cluster.systems.caught_at_top import mark_caught
from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.systems.exit_errors import failure_after_outage
from reprise.cluster.worlds.images.cache import images_for
from reprise.cluster.worlds.log_tail import failure_in, log_tail
from reprise.cluster.worlds.system.node import NodeSlot
from reprise.cluster.worlds.system.scripts import source_of_script

SIGNALLED = 128
"""A shell adds this to the number of the signal that has ended its program."""
_OUTPUT_BYTES: Final = 1 << 18
"""How much of the end of a log is read to learn why a process has ended."""


class LastOutput:
    """Reads the output of the newest process of a node."""

    def __init__(self) -> None:
        self.image_roots: Mapping[str, str] = {}
        """Where the image of each node is unpacked. A simulation cannot ask the cache for that."""

    def read(self, slot: NodeSlot, since: int = 0) -> str:
        """Return the output after the byte `since`, with the exceptions marked that were caught."""
        output = log_tail(slot.host.log, max(since, slot.incarnations[-1].log_start), _OUTPUT_BYTES)
        root = self._image_root(slot.name, slot.container) if slot.container else ""
        return mark_caught(output, lambda file: source_of_script(file, slot.container, root))

    def failure(
        self, slot: NodeSlot, exit_code: int, missed: Sequence[str]
    ) -> tuple[str, LoggedCrash | None]:
        """Return the error message and the crash of a process that has just ended by itself.

        `missed` are the nodes whose outage may be the reason.
        """
        if missed and 0 < exit_code < SIGNALLED:
            return failure_after_outage(self.read(slot), of_child=slot.name in missed)
        return failure_in(slot.host.log, slot.incarnations[-1].log_start)

    def _image_root(self, node: str, container: Container) -> str:
        return self.image_roots.get(node) or images_for({node: container})[node].root
