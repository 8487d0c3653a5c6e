"""The checker of disk images, on synthetic images: one violates each invariant."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from reprise.cluster.reference.encryption.identity import full_node_id, node16
from reprise.cluster.reference.encryption.payloads import Bootstrap, Registration
from reprise.cluster.reference.encryption.registry_rows import RegistryRow, encode_row, registry_key
from reprise.cluster.reference.machine.entries import (
    encode_bootstrap_payload,
    encode_entry,
    encode_registration_payload,
)
from reprise.cluster.trace import Appended, Applied, Committed, KeysStored
from reprise.harness.checkers.reference.durability.disk_images import (
    AcknowledgedState,
    CheckedImage,
    ImageChecker,
    StartResult,
)
from reprise.harness.checkers.reference.run_keys import wrapped_data_key

WRITER = full_node_id("w")
KEY = (1, node16(WRITER))
INCARNATION: dict[str, Any] = {"node": "n1", "incarnation": 1}


def registered(epoch: int) -> bytes:
    registration = Registration(dek_id=1, full_node_id=WRITER, local_epoch=epoch)
    return encode_entry(7, encode_registration_payload(registration))


def row(epoch: int) -> str:
    return encode_row(RegistryRow(WRITER, 1, epoch)).hex()


ROW_KEY = registry_key(*KEY).hex()
ENTRIES = ((1, 1, b""), (2, 1, registered(1)), (3, 1, registered(2)), (4, 1, b""))
TRACE = [
    Appended(**INCARNATION, entries=ENTRIES, durable=True),
    Committed(**INCARNATION, index=4, term=1),
    *[
        Applied(
            **INCARNATION,
            index=index,
            term=1,
            opcode=0,
            digest=0,
            replay=False,
            decision="kv",
            state_hash=index * 11,
        )
        for index in range(1, 5)
    ],
]
PROMISED = AcknowledgedState(
    term=1,
    vote_term=1,
    vote="n2",
    snapshot=0,
    up_to=4,
    entries={index: (1, index) for index in range(1, 5)},
    rows={KEY: 3},
)
NO_KEYS = {"index": 0, "storage": 0, "raft": 0, "storage_cutover": 0, "raft_cutover": 0}
STATE = {
    "term": 1,
    "applied": 4,
    "last_index": 4,
    "snapshot_index": 0,
    "state_hash": 44,
    "rows": {ROW_KEY: row(2)},
    "recovering": False,
}


def image(**changes: Any) -> CheckedImage:
    """A right image; `changes` are of its log, its store (``store_``), its dump, or its starts."""
    log = {
        "term": 1,
        "vote": "n2",
        "commit": 4,
        "snapshot_index": 0,
        "entries": [[index, 1, index] for index in range(1, 5)],
    }
    store = {"applied": 4, "rows": {ROW_KEY: row(2)}, "state_hash": 44, "keys": NO_KEYS}
    dump: dict[str, Any] = {"log": log, "snapshots": [], "store": store}
    first = StartResult(how="the crash", refusal="", halted_at=None, state=STATE)
    parts: dict[str, Any] = {"first": first, "again": [first]}
    for name, value in changes.items():
        place, field = (store, name[6:]) if name.startswith("store_") else (log, name)
        if name in parts:
            parts[name] = value
        elif name in dump:
            dump[name] = value
        else:
            place[field] = value
    return CheckedImage(
        node="n1", group=0, point="reg.after_set", words="", dump=dump, epochs={"1": 3}, **parts
    )


def woken(**changes: Any) -> StartResult:
    """A start that went otherwise."""
    right = image().first
    fields = {name: changes.pop(name) for name in ("refusal", "halted_at") if name in changes}
    return msgspec.structs.replace(right, **fields, state={**STATE, **changes})


def broken(seen: CheckedImage, promised: AcknowledgedState = PROMISED) -> list[str]:
    """The invariants that an image breaks."""
    return [found["invariant"] for found in ImageChecker(TRACE).judge(promised, seen)]


def test_a_correct_image_is_valid():
    """Nothing is found on it."""
    assert broken(image()) == []


@pytest.mark.parametrize(
    ("changes", "invariant"),
    [
        ({"first": woken(refusal="it refused: LogDamaged: x")}, "L1"),
        ({"first": woken(refusal="it halted: x", halted_at=(0, 3))}, "L1"),
        ({"again": [woken(refusal="it refused: x")]}, "L1"),
        ({"term": 0}, "D5"),
        ({"vote": "n3"}, "D5"),
        ({"vote": ""}, "D5"),
        ({"entries": [[1, 1, 1], [2, 1, 2], [3, 1, 3], [4, 1, 9]]}, "D5"),
        ({"store_state_hash": 45}, "I5"),
        ({"store_rows": {}}, "I5"),
        ({"store_rows": {ROW_KEY: row(1)}}, "I5"),
        ({"store_rows": {ROW_KEY: "00"}}, "I5"),
        ({"store_rows": {ROW_KEY: row(2), registry_key(7, 7).hex(): row(2)}}, "I5"),
        ({"first": woken(state_hash=45), "again": []}, "I5"),
        ({"again": [woken(applied=3)]}, "I5"),
        ({"store": {"unreadable": "StoreRefused: x"}}, "I26"),
        ({"snapshot_index": 2, "entries": [[3, 1, 3], [4, 1, 4]]}, "I26"),
        (
            {
                "snapshot_index": 2,
                "entries": [[3, 1, 3], [4, 1, 4]],
                "snapshots": [{"index": 2, "usable": False}],
            },
            "I26",
        ),
        ({"store_applied": 5}, "I26"),
    ],
)
def test_each_invariant_of_an_image_can_be_broken(changes: dict[str, Any], invariant: str):
    """One thing is wrong, and its invariant is named."""
    assert broken(image(**changes)) == [invariant]


def test_a_missing_entry_is_lost():
    """The log ends before what was vouched for; the store, ahead of it, has no log that covers it
    either.
    """
    assert broken(image(entries=[[1, 1, 1], [2, 1, 2], [3, 1, 3]])) == ["D5", "I26"]


def test_a_later_term_may_replace():
    """A log of a later term may differ from where it differs, and be shorter behind."""
    seen = image(
        term=2,
        entries=[[1, 1, 1], [2, 1, 2], [3, 2, 8]],
        store_applied=2,
        store_rows={ROW_KEY: row(1)},
        store_state_hash=22,
    )

    assert broken(seen, msgspec.structs.replace(PROMISED, rows={})) == []


def test_a_row_may_be_ahead_and_never_behind_its_claim():
    """At applied 2 the row of entry 3 may be there; once it was claimed durable it must."""
    behind = image(store_applied=2, store_rows={ROW_KEY: row(1)}, store_state_hash=22)
    ahead = image(store_applied=2)
    unclaimed = msgspec.structs.replace(PROMISED, rows={})

    assert broken(ahead) == []
    assert broken(behind, unclaimed) == []
    assert broken(behind) == ["I5"]


def test_a_snapshot_and_the_log_behind_it_cover():
    """Entries in front of a whole snapshot are not missed."""
    covered = {"entries": [[3, 1, 3], [4, 1, 4]], "snapshots": [{"index": 2, "usable": True}]}

    assert broken(image(snapshot_index=2, **covered)) == []


def test_an_expected_halt_is_valid():
    """An epoch that goes back halts every replica, and every start halts again."""
    entries = (*ENTRIES, (5, 1, registered(1)))
    trace = [
        Appended(**INCARNATION, entries=entries, durable=True),
        Committed(**INCARNATION, index=5, term=1),
        *TRACE[2:],
    ]
    halted = woken(refusal="it halted: x", halted_at=(0, 5))
    judge = ImageChecker(trace)

    assert judge.judge(PROMISED, image(first=halted, again=[halted])) == []
    assert judge.judge(PROMISED, image(first=halted))[0]["invariant"] == "L1"


KEYS = {**NO_KEYS, "index": 3, "storage": 1, "raft": 2}
FIRST_KEYS = Bootstrap(1, wrapped_data_key(1), 2, wrapped_data_key(2), ())
BOOTSTRAP = encode_entry(7, encode_bootstrap_payload(FIRST_KEYS))
WITH_KEYS = [
    KeysStored(**INCARNATION, **NO_KEYS, epochs=()),
    Appended(
        **INCARNATION,
        entries=((1, 1, b""), (2, 1, b""), (3, 1, BOOTSTRAP), (4, 1, b"")),
        durable=True,
    ),
    *TRACE[1:],
]


def broken_keys(
    *, sidecar: dict[str, Any] = KEYS, epoch: int = 3, used: int = 3, claimed: int = 0, **store: Any
) -> list[str]:
    """The invariants that an image of a node with data keys breaks; entry 3 bootstraps them."""
    awake = woken(rows={}, keys={**sidecar, "epochs": {"1": epoch}})
    seen = image(first=awake, again=[awake], **{"store_rows": {}, "store_keys": KEYS, **store})
    promised = msgspec.structs.replace(PROMISED, rows={}, keys=claimed, epochs={1: used})
    return [found["invariant"] for found in ImageChecker(WITH_KEYS).judge(promised, seen)]


def test_a_keystore_may_be_ahead_of_the_applied_index_and_never_behind_its_claim():
    """As registry rows; the hash of the state is another one then."""
    assert broken_keys() == broken_keys(store_applied=2) == []
    assert broken_keys(store_applied=2, store_keys=NO_KEYS, store_state_hash=22) == []
    assert broken_keys(store_applied=2, store_keys=NO_KEYS, store_state_hash=22, claimed=3) == [
        "I5"
    ]
    assert broken_keys(store_keys=NO_KEYS) == ["I5"]
    assert broken_keys(store_applied=2, store_keys={**KEYS, "raft": 1}) == ["I5"]


def test_a_node_keeps_its_data_keys_and_epochs():
    """A sidecar that contradicts the log or is late, and an epoch that is lost on the disk or in a
    recovery.
    """
    assert broken_keys(sidecar={**KEYS, "storage": 2}) == ["I7", "I7"]
    assert broken_keys(sidecar=NO_KEYS) == ["I22", "I22"]
    assert broken_keys(epoch=2) == ["I13", "I13"]
    assert broken_keys(epoch=4, used=4) == ["I13"]
