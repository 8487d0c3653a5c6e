"""Records the messages and disk calls in the deterministic simulator, for the HTML report of a
stored run.

It draws no random number and takes no simulated time. It writes its file after the run, because a
new file would change the inode numbers that the simulated programs see. A run that is not stored
records nothing of this.
"""

from __future__ import annotations

from collections import deque
from pathlib import Path

from reprise.cluster.ledger import legible
from reprise.cluster.masking.active_masks import masked_sample
from reprise.cluster.worlds.activity import (
    ACTIVITY,
    DATA_BYTES,
    ActivityWriter,
    DiskCall,
    MessageRecord,
)
from reprise.cluster.worlds.hosts.simulator.scheduler import NOW
from reprise.cluster.worlds.network.links import Link


class ActivityRecorder:
    """The messages and disk calls of one simulation."""

    def __init__(self, clock: memoryview) -> None:
        self._clock = clock
        self._activity = ActivityWriter()
        self._under_way: dict[int, deque[MessageRecord]] = {}
        """The number of a connection's sending end -> its messages that have not arrived."""

    def sent(self, end: int, link: Link, port: int, data: bytes) -> None:
        """Note a packet of TCP."""
        if link[0] != link[1]:
            message = MessageRecord(
                self._clock[NOW], *link, port, len(data), masked_sample(data, DATA_BYTES)
            )
            self._under_way.setdefault(end, deque()).append(message)

    def arrived(self, end: int) -> None:
        """Note that the oldest packet of an end has arrived."""
        if messages := self._under_way.get(end):
            message = messages.popleft()
            message.delay_ns = self._clock[NOW] - message.at_ns
            self._activity.add(message)

    def dropped(self, end: int) -> None:
        """Note that the other packets of an end will never arrive."""
        for message in self._under_way.pop(end, ()):
            self._activity.add(message)

    def datagram(self, sent_ns: int, link: Link, port: int, data: bytes, *, lost: bool) -> None:
        """Note a datagram that is due now."""
        if link[0] != link[1]:
            delay_ns = -1 if lost else self._clock[NOW] - sent_ns
            self._activity.add(
                MessageRecord(
                    sent_ns, *link, port, len(data), masked_sample(data, DATA_BYTES), delay_ns
                )
            )

    def disk_call(  # noqa: PLR0917 - names would slow down every write
        self,
        node: str,
        operation: str,
        path: str,
        offset: int = 0,
        length: int = 0,
        source: str = "",
        data: bytes = b"",
    ) -> None:
        """Note a record of a disk's ledger."""
        details = (legible(path), offset, length, legible(source), masked_sample(data, DATA_BYTES))
        self._activity.add(DiskCall(self._clock[NOW], node, operation, *details))

    def store(self, folder: Path, began_ns: int) -> None:
        """Write the file into the `folder` of the run, whose load began at `began_ns`."""
        for end in [*self._under_way]:
            self.dropped(end)
        (folder / ACTIVITY).write_bytes(self._activity.encoded(began_ns))
