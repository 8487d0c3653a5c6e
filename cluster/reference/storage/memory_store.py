"""`MemoryStore`: a `StateStore` in a dict, for unit tests. Nothing in it is durable."""

from collections.abc import Iterable, Sequence

from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.storage.state_store import APPLIED_INDEX_KEY, StoreFailed


class MemoryStore:
    """See `StateStore`. The crash points of batches are reached on `probe`, if there is one."""

    durable_rows = False

    def __init__(self, probe: Probe | None = None) -> None:
        self._rows: dict[bytes, bytes] = {}
        self._probe = probe
        self._closed = False

    def batch(
        self,
        puts: Sequence[tuple[bytes, bytes]],
        deletes: Sequence[bytes] = (),
        *,
        applied_index: int | None = None,
        sync: bool,
        crash_point: str = "",
    ) -> None:
        """See `StateStore.batch`; `sync` has no effect."""
        self._require_open()
        for key in deletes:
            self._rows.pop(key, None)
        self._rows.update(puts)
        if applied_index is not None and applied_index > self.applied_index():
            self._rows[APPLIED_INDEX_KEY] = applied_index.to_bytes(8, "little")
        if crash_point and self._probe is not None:
            self._probe.reach(crash_point)

    def get(self, key: bytes) -> bytes | None:
        self._require_open()
        return self._rows.get(key)

    def scan(self, prefix: bytes) -> list[tuple[bytes, bytes]]:
        self._require_open()
        return sorted(pair for pair in self._rows.items() if pair[0].startswith(prefix))

    def applied_index(self) -> int:
        self._require_open()
        return int.from_bytes(self._rows.get(APPLIED_INDEX_KEY, b""), "little")

    def load(self, pairs: Iterable[tuple[bytes, bytes]]) -> None:
        self._require_open()
        self._rows = dict(pairs)

    def close(self) -> None:
        """See `StateStore.close`; the content is lost."""
        self._closed = True

    def abandon(self) -> None:
        self._closed = True

    def _require_open(self) -> None:
        if self._closed:
            raise StoreFailed("the store is closed")
