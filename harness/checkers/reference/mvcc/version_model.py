"""`VersionModel`: the versions of all keys, as the committed log defines them.

It executes the requests of the log in order, each once, and knows nothing of the store. Only puts,
deletions and transactions of them are understood.
"""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from reprise.cluster.reference.machine.kv_requests import KvRequest, micro_operations
from reprise.harness.checkers.reference.raft.committed_log import (
    GroupLog,
    clock_ceilings,
    kv_requests,
)

_COUNTER_BITS: Final = 16


class KeyValueVersion(msgspec.Struct, frozen=True, gc=False):
    """The value that entry `index` gave a key at `commit_ts`; None: it was deleted.

    `expires_at` is the first timestamp at which it is gone, or 0.
    """

    commit_ts: int
    index: int
    value: Any
    expires_at: int = 0

    def value_at(self, timestamp: int) -> Any:
        """Return what a read at `timestamp` gets if this is the newest version."""
        return None if 0 < self.expires_at <= timestamp else self.value


class TimestampError(msgspec.Struct, frozen=True):
    """Entry `index` has a commit timestamp that it must not have."""

    index: int
    what: str


class VersionModel:
    """The versions of a log. `errors` has the commit timestamps that are wrong."""

    def __init__(self, log: GroupLog) -> None:
        self.errors: list[TimestampError] = []
        self.timestamps: dict[tuple[str, int], int] = {}
        """(client, sequence) -> commit timestamp of the entry that executed this request."""
        self._versions: dict[str, list[KeyValueVersion]] = {}
        ceilings = clock_ceilings(log)
        ceiling_ms, covered, latest = 0, 0, 0
        answered: dict[str, int] = {}
        for index, request in kv_requests(log):
            ceiling_ms = max(
                [ceiling_ms, *(ceilings.get(at, 0) for at in range(covered + 1, index + 1))]
            )
            covered = index
            commit_ts = request.commit_ts
            self._check_timestamp(index, commit_ts, latest, ceiling_ms)
            latest = max(latest, commit_ts)
            if request.sequence <= answered.get(request.client, 0):
                continue
            answered[request.client] = request.sequence
            self.timestamps[request.client, request.sequence] = commit_ts
            expires_at = commit_ts + (request.ttl_ms << _COUNTER_BITS) if request.ttl_ms else 0
            for key, value in _writes(request):
                version = KeyValueVersion(
                    commit_ts, index, value, 0 if value is None else expires_at
                )
                self._versions.setdefault(key, []).append(version)
        for versions in self._versions.values():
            versions.sort(key=lambda version: version.commit_ts)

    def at(self, key: str, timestamp: int) -> KeyValueVersion | None:
        """Return the newest version of `key` that is not later than `timestamp`, or None.

        Of two with one timestamp, which a correct cluster does not have, it is the later entry's.
        """
        found = None
        for version in self._versions.get(key, ()):
            if version.commit_ts > timestamp:
                break
            found = version
        return found

    def _check_timestamp(self, index: int, commit_ts: int, latest: int, ceiling_ms: int) -> None:
        if commit_ts <= latest:
            relation = "the same as" if commit_ts == latest else "earlier than"
            what = (
                f"entry {index} has the commit timestamp {commit_ts}, {relation} an entry before it"
            )
            self.errors.append(TimestampError(index, what))
        elif commit_ts >> _COUNTER_BITS > ceiling_ms:
            what = (
                f"entry {index} has the commit timestamp {commit_ts}, above the ceiling of "
                f"{ceiling_ms} ms that its leader had leased"
            )
            self.errors.append(TimestampError(index, what))


def _writes(request: KvRequest) -> Iterator[tuple[str, Any]]:
    """Yield (key, value) for each write of a request; None deletes."""
    if request.op in ("put", "delete"):
        yield request.key, request.value if request.op == "put" else None
    elif request.op == "txn":
        for step in micro_operations(request.value):
            if step.op in ("w", "delete"):
                yield step.key, step.value
