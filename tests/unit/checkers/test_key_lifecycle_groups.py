"""Which rows of another group than 0 must be encrypted, on synthetic traces."""

from __future__ import annotations

from typing import Any

import pytest

from reprise.cluster.reference.machine.entries import encode_entry
from reprise.cluster.reference.machine.kv_requests import KvRequest, encode_kv
from reprise.cluster.reference.machine.row_keys import user_key
from reprise.cluster.trace import (
    Appended,
    Applied,
    Committed,
    Event,
    Installed,
    KeysStored,
    Started,
)
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.reference.registry.key_lifecycle import KeyLifecycle

WRITES = 6


def incarnation(group: int = 1) -> dict[str, Any]:
    return {"node": "n1", "incarnation": 1, "group": group, "at_ns": 1}


def cutover() -> KeysStored:
    """The node has applied the storage cutover."""
    return KeysStored(
        **incarnation(0), index=3, storage=1, raft=2, storage_cutover=3, raft_cutover=0, epochs=()
    )


def applied(index: int) -> Applied:
    return Applied(
        **incarnation(), index=index, term=1, opcode=0, digest=0, replay=False, decision="kv"
    )


def started(snapshot: int) -> Started:
    return Started(
        **incarnation(),
        have=snapshot,
        snapshot_index=snapshot,
        restored=False,
        last_index=snapshot,
        commit=snapshot,
        row_horizon=0,
        torn_bytes=0,
    )


def cleartext_findings(*events: Event) -> list[str]:
    """What is reported if the row of the last write in group 1 is stored in cleartext."""
    entries = tuple(
        (index, 1, encode_entry(index, encode_kv(KvRequest("p0", index, "put", "k", index))))
        for index in range(1, WRITES + 1)
    )
    log = (
        Appended(**incarnation(), entries=entries, durable=True),
        Committed(**incarnation(), index=WRITES, term=1),
    )
    state = {
        "group": 1,
        "recovering": False,
        "applied": WRITES,
        "keys": {"cleartext": [user_key("k").hex()]},
    }
    run = Run(
        nodes=("n1",),
        history=[],
        trace=[*log, *events],
        options={},
        final_state={"n1": {"1": state}},
    )
    evidence = KeyLifecycle().check(run).evidence
    return [found["what"] for found in evidence if found.get("invariant") == "I15"]


@pytest.mark.parametrize(
    "events",
    [
        (applied(WRITES), cutover()),
        (cutover(), Installed(**incarnation(), index=WRITES, state_hash=0)),
        (cutover(), started(WRITES)),
    ],
    ids=[
        "written before",
        "in a snapshot of a leader",
        "in one that a crash kept from being reported",
    ],
)
def test_a_row_may_be_cleartext_from_before_the_cutover_of_its_node(
    events: tuple[Event, ...],
) -> None:
    """Each node encrypts from the moment at which it has applied the cutover, which is in another
    log.
    """
    assert cleartext_findings(*events) == []


def test_a_row_that_is_written_later_must_be_encrypted() -> None:
    """The finding names the entry after which the node had to encrypt."""
    [found] = cleartext_findings(applied(WRITES - 2), cutover(), applied(WRITES))

    assert found.endswith("written after entry 4, when n1 had applied the storage cutover")
