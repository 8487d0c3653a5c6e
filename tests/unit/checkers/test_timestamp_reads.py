"""The checker of reads at a timestamp: an honest history passes, and each single lie is found."""

import pytest
from checker_traces import TraceBuilder

from reprise.cluster.reference.machine.entries import encode_entry, encode_lease_payload
from reprise.cluster.reference.machine.kv_requests import KvRequest, encode_kv
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.reference.mvcc.timestamp_reads import TimestampReads
from reprise.harness.history.operation import Operation

CEILING_MS = 1000
FIRST = CEILING_MS << 16


def committed(*writes, ceiling_ms=CEILING_MS):
    """The trace of a cluster that commits one put after the other: (key, value,
    timestamp, ttl_ms).
    """
    builder = TraceBuilder()
    builder.replicate(encode_entry(0, encode_lease_payload(ceiling_ms)))
    for key, value, commit_ts, ttl_ms in writes:
        builder.replicate(builder.put_data(key, value, commit_ts=commit_ts, ttl_ms=ttl_ms))
    return builder.events


def history(*operations):
    """One process after the other: (process, f, value)."""
    found = []
    for process, f, value in operations:
        invocation = Operation(process=process, f=f, value=None)
        found += [invocation, invocation.completed("ok", value, node="n1")]
    return [
        Operation(
            index=index,
            time_ns=index,
            process=event.process,
            type=event.type,
            f=event.f,
            value=event.value,
            node=event.node,
        )
        for index, event in enumerate(found)
    ]


WRITES = (("k", "a", FIRST, 0), ("k", "b", FIRST + 1, 0), ("j", "c", FIRST + 2, 1))


def judged(operations, writes=WRITES, **more):
    run = Run(
        nodes=("n1", "n2", "n3"),
        history=history(*operations),
        trace=committed(*writes, **more),
        options={},
        final_state={},
    )
    return TimestampReads().check(run)


def test_an_honest_history_is_valid():
    """Reads of every moment, of a key that expired, and of one that never existed."""
    expired = FIRST + 2 + (1 << 16)
    verdict = judged(
        [
            (2, "read", [FIRST + 1, [["k", "b"], ["j", None]]]),
            (2, "read-past", [FIRST, [["k", "a"]]]),
            (2, "read", [expired, [["k", "b"], ["j", None], ["i", None]]]),
        ]
    )

    assert verdict.valid is True
    assert verdict.facts["expired_values_read"] == 1
    assert verdict.facts["reads_at_past_timestamps"] == 1


@pytest.mark.parametrize(
    ("operations", "invariant"),
    [
        ([(2, "read", [FIRST + 1, [["k", "a"]]])], "I17"),
        ([(2, "read", [FIRST, [["k", None]]])], "I17"),
        ([(2, "read-past", [FIRST, [["k", "b"]]])], "I17"),
        ([(2, "read", [FIRST + 2 + (1 << 16), [["j", "c"]]])], "I17"),
        ([(2, "read", [FIRST + 1, []]), (3, "read", [FIRST, []])], "I32"),
    ],
)
def test_each_wrong_read_is_found(operations, invariant):
    """An old value, a missing one, a later one, an expired one, and a read that is older than the
    one before.
    """
    verdict = judged(operations)

    assert verdict.valid is False
    assert [found["invariant"] for found in verdict.evidence] == [invariant]


def test_a_read_must_see_what_was_acknowledged():
    """The write of process 1 is known from the log by client and number."""
    builder = TraceBuilder()
    builder.replicate(encode_entry(0, encode_lease_payload(CEILING_MS)))
    request = KvRequest("p1", 1, "put", "k", "a", commit_ts=FIRST)
    builder.replicate(encode_entry(1, encode_kv(request)))
    operations = history((1, "write", [[["k", "a"]], 0]), (2, "read", [FIRST - 1, [["k", None]]]))
    run = Run(nodes=(), history=operations, trace=builder.events, options={}, final_state={})

    (found,) = TimestampReads().check(run).evidence

    assert found["invariant"] == "I32"


@pytest.mark.parametrize(
    ("writes", "words"),
    [
        ([("k", "a", FIRST, 0), ("j", "b", FIRST, 0)], "the same as"),
        ([("k", "a", FIRST + 1, 0), ("j", "b", FIRST, 0)], "earlier than"),
        ([("k", "a", FIRST + (1 << 16), 0)], "above the ceiling"),
    ],
)
def test_wrong_timestamps_are_found(writes, words):
    """One that is used twice, one that falls, and one that was not leased."""
    verdict = judged([(2, "read", [FIRST - 1, []])], writes)

    assert verdict.valid is False
    assert words in verdict.evidence[0]["what"]


def test_nothing_read_is_no_pass():
    """A run without a successful read has tested nothing."""
    assert judged([]).valid == "unknown"
