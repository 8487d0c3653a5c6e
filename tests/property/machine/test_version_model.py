"""A store with versions against a list of all writes: the same value at every timestamp, whatever
was compacted.
"""

from __future__ import annotations

from hypothesis import given, settings
from hypothesis import strategies as st
from machine_lab import Lab

from reprise.cluster.reference.machine.entries import encode_lease_payload
from reprise.cluster.reference.machine.kv_requests import KvRequest, MicroOperation, encode_kv

KEYS = "ab"
MS = 1 << 16

WRITES = st.tuples(
    st.just("write"),
    st.sampled_from(KEYS),
    st.one_of(st.none(), st.integers(0, 99)),
    st.sampled_from((0, 0, 1, 3)),
)
STEPS = st.lists(
    st.one_of(
        WRITES,
        st.tuples(st.just("lease"), st.integers(1, 4)),
        st.tuples(st.just("compact"), st.integers(0, 6)),
        st.tuples(st.just("restart"), st.sampled_from(("kill", "power"))),
    ),
    max_size=25,
)


class Model:
    """Every write as (timestamp, key, value, end)."""

    def __init__(self) -> None:
        self.writes: list[tuple[int, str, int | None, int]] = []

    def read(self, key: str, at: int) -> int | None:
        """Search all writes, the last first."""
        for commit_ts, written, value, end in reversed(self.writes):
            if written == key and commit_ts <= at:
                return value if not end or at < end else None
        return None


@settings(max_examples=25, deadline=None)
@given(STEPS)
def test_every_read_returns_what_the_list_of_writes_says(steps: list[tuple]) -> None:
    """At each timestamp from the watermark on; and the hash does not depend on what
    is compacted.
    """
    lab, untouched, model = Lab(mvcc=True), Lab(mvcc=True), Model()
    ceiling_ms, now, oldest = 1, MS, 0
    for step in steps:
        if step[0] == "write":
            _, key, value, ttl_ms = step
            now += 1
            op = "delete" if value is None else "put"
            request = KvRequest("c", now, op, key, value, ttl_ms=ttl_ms, commit_ts=now)
            for store in (lab, untouched):
                store.apply(encode_kv(request))
                store.machine.flush()
            model.writes.append((now, key, value, now + ttl_ms * MS if ttl_ms else 0))
        elif step[0] == "lease":
            ceiling_ms += step[1]
            now = max(now, ceiling_ms * MS - 1)
            for store in (lab, untouched):
                store.apply(encode_lease_payload(ceiling_ms))
        elif step[0] == "compact":
            last = lab.machine.versions.last_commit_ts
            oldest = watermark = max(oldest, last - step[1] * MS // 2)
            for _ in lab.machine.compact_versions(watermark):
                pass
        else:
            ceiling = lab.machine.hlc_ceiling_ms
            lab = Lab(lab.platter.after(step[1]), mvcc=True, applied=lab.machine.applied)
            lab.machine.hlc_ceiling_ms = ceiling

    newest = lab.machine.read_timestamp()
    times = {
        at for write in model.writes for at in (write[0] - 1, write[0], write[3] - 1, write[3])
    }
    for at in {oldest, newest, *times}:
        for key in KEYS:
            response = lab.machine.look([MicroOperation("r", key)], at)
            if oldest <= at <= newest and at:
                assert response.value == [model.read(key, at)], (key, at)
    assert lab.machine.state_hash() == untouched.machine.state_hash()
