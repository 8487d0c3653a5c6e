"""`Compaction`: when a replica deletes old versions. Each replica does so by itself, in small
steps.
"""

from collections.abc import Generator

from reprise.cluster.reference.machine.hybrid_clock import COUNTER_BITS
from reprise.cluster.reference.node.group_state import GroupState

_MS = 1_000_000


class Compaction:
    """Deletes versions of `group` that are older than its retention time, once in that time."""

    def __init__(self, group: GroupState) -> None:
        self._group = group
        self._retention = group.config.version_retention_ns // _MS << COUNTER_BITS
        self._job: Generator[None, None, None] | None = None

    @property
    def running(self) -> bool:
        """Whether there is a next step."""
        return self._job is not None

    def step(self) -> None:
        """Do the next step, if one is due. All applied entries must be flushed.
        Raise StoreFailed.
        """
        if self._job is not None:
            if next(self._job, "done") == "done":
                self._job = None
            return
        machine = self._group.machine
        assert machine.versions is not None, "the store has no versions"
        watermark = machine.versions.last_commit_ts - self._retention
        if watermark >= machine.versions.oldest_ts + self._retention:
            self._job = machine.compact_versions(watermark)

    def drop(self) -> None:
        """Abandon the compaction in progress; the next one deletes the rest."""
        if self._job is not None:
            self._job.close()
            self._job = None
