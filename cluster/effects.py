"""`Effects` holds the evidence that the faults of a run have reached one node of a system under
test: when it was down, which peers it tried to reach, and what its disk saw. Data only.

Checkers read it, because a run whose faults had no effect must not pass.
"""

import msgspec

from reprise.cluster.trace import Fault

EFFECTS = "effects"
"""The key of the `Effects` in the final state of a node. A run that was cut off has none."""


class DiskCounts(msgspec.Struct, frozen=True, kw_only=True):
    """What a disk has seen so far."""

    operations: int
    errors: int


class Effects(msgspec.Struct, kw_only=True):
    """The effects at one node. None stands for what the world cannot see, or had no reason to look
    at.
    """

    down_ns: list[tuple[int, int]] = []
    """From the end of each process to just before the launch of the next."""
    peers: list[str] | None = None
    """The nodes that it has tried to reach over the network."""
    unmet: list[Fault] = []
    """The event of each fault of its disk that failed no call."""
    tears_armed: int = 0
    writes_torn: int = 0
    disk_operations: int | None = None
    """The writes, syncs and changes of names on its disk, since the load began."""
