"""A store that keeps versions: reads at a timestamp, deletions, expiry, and the deletion of old
versions.
"""

import pytest
from machine_lab import Lab, LabProbe, Platter

from reprise.cluster.reference.encryption.stored_values import version_key
from reprise.cluster.reference.machine.entries import encode_lease_payload
from reprise.cluster.reference.machine.kv_requests import KvRequest, MicroOperation, encode_kv
from reprise.cluster.reference.machine.versioned_rows import (
    COMPACTION_ROWS,
    FINAL_WATERMARK_KEY,
    PENDING_WATERMARK_KEY,
)
from reprise.cluster.reference.probe import SimulatedCrash
from reprise.cluster.reference.storage.state_store import StoreRefused

MS = 1 << 16
"""One millisecond of a timestamp."""


def write(lab, commit_ts, key, value, *, op="put", ttl_ms=0):
    """Apply a write with this commit timestamp as the next entry, and make it durable."""
    sequence = lab.machine.applied + 1
    request = KvRequest("c", sequence, op, key, value, ttl_ms=ttl_ms, commit_ts=commit_ts)
    outcome = lab.apply(encode_kv(request))
    lab.machine.flush()
    return outcome


def read(lab, key, at=0):
    """The value of `key` at a timestamp, or the error."""
    response = lab.machine.look([MicroOperation("r", key)], at)
    return response.value[0] if response.ok else response.error


def compact(lab, watermark):
    """Delete old versions to the end."""
    for _ in lab.machine.compact_versions(watermark):
        pass


def test_a_read_returns_what_was_committed_up_to_its_timestamp():
    """Every version stays readable, and a deletion is one."""
    lab = Lab(mvcc=True)
    write(lab, 10, "k", "a")
    write(lab, 20, "k", "b")
    write(lab, 30, "k", None, op="delete")
    write(lab, 40, "other", "c")

    assert [read(lab, "k", at) for at in (9, 10, 19, 20, 29, 30, 40)] == [
        *(None, "a", "a", "b", "b", None, None)
    ]
    assert read(lab, "k") is None
    assert lab.machine.read("other") == "c"


@pytest.mark.parametrize(("mvcc", "commit_ts"), [(True, 0), (False, 10)])
def test_a_write_for_the_other_kind_of_store_halts_the_replica(mvcc, commit_ts):
    """Rejected or applied in another way, it would differ from what the leader acknowledged."""
    lab = Lab(mvcc=mvcc)

    outcome = write(lab, commit_ts, "k", "a")

    assert (outcome.halt, outcome.error_class) == (True, "StoreRefused")
    assert "start all nodes with --mvcc, or none" in outcome.message
    assert lab.machine.applied == 0


def test_a_key_does_not_see_versions_of_longer_keys():
    """Rows are found by the whole key, also if its end looks like a timestamp."""
    lab = Lab(mvcc=True)
    write(lab, 10, "k", 1)
    write(lab, 20, "k" + "x" * 8, 2)

    assert read(lab, "k") == 1


def test_a_value_expires_in_the_time_of_commit_timestamps():
    """It is gone from its end on, and earlier reads still find it; a request of then does not."""
    lab = Lab(mvcc=True)
    write(lab, 5 * MS, "k", "short", ttl_ms=2)
    write(lab, 9 * MS, "other", 1)

    assert [read(lab, "k", at) for at in (5 * MS, 7 * MS - 1, 7 * MS)] == ["short", "short", None]
    assert write(lab, 10 * MS, "k", 2, op="cas").result.ok


def test_a_lease_lets_time_pass():
    """Without any write a value expires too: later entries are above the ceiling."""
    lab = Lab(mvcc=True)
    write(lab, 5 * MS, "k", "short", ttl_ms=2)
    assert lab.machine.read("k") == "short"

    lab.apply(encode_lease_payload(8))

    assert lab.machine.read("k") is None
    assert lab.machine.read_timestamp() == 8 * MS - 1


def test_a_timestamp_in_the_future_is_refused():
    """Other entries may still get it."""
    lab = Lab(mvcc=True)
    write(lab, 10, "k", 1)

    assert read(lab, "k", 11) == "not_yet"


def test_versions_survive_a_restart_and_a_snapshot():
    """The next incarnation and another replica have all of them, the last timestamp and the same
    hash.
    """
    lab = Lab(mvcc=True)
    for commit_ts in (10, 20):
        write(lab, commit_ts, "k", commit_ts)
    write(lab, 30, "k", None, op="delete")

    for platter in (lab.platter.after("power"), lab.restored()):
        after = Lab(platter, mvcc=True, applied=lab.machine.applied)
        assert [read(after, "k", at) for at in (10, 20, 30)] == [10, 20, None]
        assert after.machine.read_timestamp() == 30
        assert after.machine.state_hash() == lab.machine.state_hash()


def test_a_compaction_deletes_what_no_later_read_sees():
    """The newest version of each key stays, but for tombstones and expired values; older reads are
    refused.
    """
    lab = Lab(mvcc=True)
    for commit_ts in (10, 20, 40):
        write(lab, commit_ts, "k", commit_ts)
    write(lab, 21, "deleted", 1)
    write(lab, 22, "deleted", None, op="delete")
    before = lab.machine.state_hash()

    compact(lab, 30)

    assert lab.machine.versions.timestamps(b"k") == [20, 40]
    assert lab.machine.versions.timestamps(b"deleted") == []
    assert read(lab, "k", 29) == "compacted"
    assert [read(lab, "k", at) for at in (30, 40)] == [20, 40]
    assert lab.machine.state_hash() == before
    assert Lab(lab.platter, mvcc=True).machine.state_hash() == before


def test_writing_the_newest_key_again_after_a_compaction_keeps_the_clock():
    """The last commit timestamp is a row of its own, because its version may be deleted."""
    lab = Lab(mvcc=True)
    write(lab, 10, "k", 1)
    write(lab, 20, "k", None, op="delete")
    compact(lab, 20)

    assert Lab(lab.platter.after("power"), mvcc=True).machine.read_timestamp() == 20


@pytest.mark.parametrize("kind", ["kill", "power"])
@pytest.mark.parametrize("nth", [1, 2])
@pytest.mark.parametrize("point", ["versions.pending", "versions.some_deleted"])
def test_a_crash_in_a_compaction_shows_no_gap(point, nth, kind):
    """Reads before the watermark are refused from the first deletion on, for good; later ones are
    right.
    """
    probe = LabProbe(point, kind, nth if point == "versions.some_deleted" else 1)
    lab = Lab(mvcc=True, probe=probe)
    count = 2 * COMPACTION_ROWS + 5
    for commit_ts in range(1, count + 1):
        write(lab, commit_ts, "k", commit_ts)
    expected = lab.machine.state_hash()
    with pytest.raises(SimulatedCrash):
        compact(lab, count - 1)

    after = Lab(lab.platter.after(kind), mvcc=True)

    assert PENDING_WATERMARK_KEY in after.platter.written
    assert read(after, "k", count - 2) == "compacted"
    assert [read(after, "k", at) for at in (count - 1, count)] == [count - 1, count]
    assert after.machine.state_hash() == expected
    compact(after, count)
    assert after.machine.versions.timestamps(b"k") == [count]
    assert FINAL_WATERMARK_KEY in after.platter.written
    assert PENDING_WATERMARK_KEY not in after.platter.written
    assert sum(key.startswith(b"version|") for key in after.platter.written) == 1


def test_rows_sort_newest_first():
    """The store keeps the versions of a key together, and the newest comes first."""
    lab = Lab(mvcc=True)
    for commit_ts in (10, 20):
        write(lab, commit_ts, "k", commit_ts)

    rows = [key for key, _ in lab.store.scan(b"version|")]

    assert rows == [b"version|" + version_key(b"k", at) for at in (20, 10)]


@pytest.mark.parametrize("versions", [True, False])
def test_a_store_keeps_its_kind(versions):
    """A store with versions is not opened without them, nor the other way round."""
    lab = Lab(mvcc=versions)
    lab.apply(encode_kv(KvRequest("c", 1, "put", "k", 1, commit_ts=int(versions))))
    lab.machine.flush()

    with pytest.raises(StoreRefused, match="versions; start the node with"):
        Lab(Platter(lab.platter.written.items()), mvcc=not versions)
