"""Trace events of Raft logs that are made by hand. Times are in milliseconds."""

from typing import Any

from reprise.cluster.trace import (
    Appended,
    Applied,
    Committed,
    Event,
    SnapshotTaken,
    Started,
    Stopped,
)


def event(kind: Any, ms: int, node: str = "n1", incarnation: int = 1, **fields: Any) -> Event:
    return kind(at_ns=ms * 1_000_000, node=node, incarnation=incarnation, **fields)


def started(ms: int, **fields: Any) -> Event:
    numbers = ("have", "snapshot_index", "last_index", "commit", "row_horizon", "torn_bytes")
    return event(Started, ms, **{**dict.fromkeys(numbers, 0), "restored": False, **fields})


def appended(ms: int, first: int, last: int, term: int = 1, **fields: Any) -> Event:
    entries = tuple((index, term, b"") for index in range(first, last + 1))
    return event(Appended, ms, entries=entries, **{"durable": True, **fields})


def applied(ms: int, index: int, **fields: Any) -> Event:
    usual = {"term": 1, "opcode": 0, "digest": 0, "replay": False, "decision": "kv"}
    return event(Applied, ms, index=index, **usual | fields)


def kill_and_replay() -> list[Event]:
    """n1 is killed at 300 ms with each mark at another entry. It replays 3 and 4, and lacks 7."""
    return [
        started(0),
        appended(10, 1, 6),
        event(Committed, 20, index=5, term=1),
        *(applied(30 + index, index) for index in (1, 2, 3, 4)),
        event(SnapshotTaken, 100, index=2, size_bytes=9, state_hash=0),
        appended(200, 7, 7, term=2, durable=False),
        event(Stopped, 300, cause="kill", exit_code=-9),
        started(
            400, incarnation=2, have=4, snapshot_index=2, restored=True, last_index=6, commit=5
        ),
        appended(400, 3, 6, incarnation=2),
        *(applied(410 + index, index, incarnation=2, replay=index < 5) for index in (3, 4, 5)),
    ]
