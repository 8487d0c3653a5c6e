"""Commit timestamps of a node: only its leader gives them, they increase for ever, and leases are
renewed.
"""

import msgspec
import pytest
from key_lab import LIFE, change, lab_with_keys, settled
from node_lab import MS, Lab

from reprise.cluster.reference.encryption.stored_values import decode_value
from reprise.cluster.reference.machine.entries import (
    OPCODE_KV,
    OPCODE_LEASE,
    body_of,
    encode_entry,
    opcode_of,
)
from reprise.cluster.reference.machine.kv_requests import KvRequest, decode_kv, encode_kv
from reprise.cluster.reference.machine.row_keys import VERSION_PREFIX
from reprise.cluster.reference.raft.messages import Append, Entry, ForwardedWrite, Heartbeat
from reprise.cluster.trace import Appended

LEASE = {"mvcc": True, "clock_lease_ns": 1000 * MS}


def appended(lab):
    """The data of all entries in the order in which they were written."""
    events = [event for event in lab.trace if isinstance(event, Appended)]
    return [data for event in events for _, _, data in event.entries]


def timestamps(lab):
    """The commit timestamps in the log."""
    data = [data for data in appended(lab) if opcode_of(data) == OPCODE_KV]
    return [decode_kv(body_of(entry)).commit_ts for entry in data]


def test_the_first_write_leases_a_ceiling():
    """A leader without a lease needs no second attempt of its client."""
    lab = Lab(**LEASE)
    lab.lead()

    assert lab.put("k", 1, 1).status == "ok"

    assert [opcode_of(data) for data in appended(lab)[-2:]] == [OPCODE_LEASE, OPCODE_KV]
    assert timestamps(lab) == [(400 + 1000) << 16]


def test_leases_are_renewed_without_writes():
    """So the time of reads goes on."""
    lab = Lab(**LEASE)
    lab.lead()
    lab.put("k", 1, 1)
    before = lab.ask("txn", operations=[["r", "k"]]).value["at"]

    for _ in range(5):
        lab.wake(100 * MS)

    assert lab.ask("txn", operations=[["r", "k"]]).value["at"] >= before + (399 << 16)


@pytest.mark.parametrize("mode", ["every", "data", "snapshot"])
def test_no_restart_and_no_clock_set_back_repeats_a_timestamp(mode):
    """A new leader continues after everything that it has applied."""
    lab = Lab(**LEASE, applied_index_durability=mode)
    for incarnation in range(4):
        lab.lead()
        for write in range(3):
            assert lab.put("k", write, 1 + 3 * incarnation + write).status == "ok"
        lab.die(power=incarnation % 2 == 1)
        lab.now_ns = 0

    found = timestamps(lab)
    assert len(set(found)) == 12
    assert found[-12:] == sorted(found[-12:])


def test_a_client_cannot_choose_the_timestamp():
    """Neither by name, nor in raw bytes, and without versions a value does not expire."""
    lab = Lab(**LEASE)
    lab.lead()
    body = {"client": "c", "sequence": 1, "op": "put", "key": "k", "value": 1}
    raw = encode_kv(KvRequest("c", 1, "put", "k", 1, commit_ts=5)).hex()

    assert lab.ask("kv", **body, commit_ts=5).code == "InvalidArgument"
    assert lab.ask("inspect.propose_raw", payload=raw).status == "ok"
    assert timestamps(lab)[0] > 5

    plain = Lab()
    plain.lead()
    assert plain.ask("kv", **body, ttl_ms=5).code == "InvalidArgument"
    assert plain.ask("txn", operations=[["r", "k"]], at=5).code == "InvalidArgument"


def test_a_read_names_its_timestamp_and_can_be_repeated():
    """A later read at the same timestamp returns the same."""
    lab = Lab(**LEASE)
    lab.lead()
    lab.put("k", "old", 1)
    first = lab.ask("txn", operations=[["r", "k"]]).value
    lab.put("k", "new", 2)

    again = lab.ask("txn", operations=[["r", "k"]], at=first["at"]).value

    assert (first["result"].value, again["result"].value, again["at"]) == (
        ["old"],
        ["old"],
        first["at"],
    )


def test_a_restarted_node_can_read_what_it_has_applied():
    """Old versions are deleted up to commit timestamps, not up to leases, which a restart may not
    know yet.
    """
    lab = Lab(**LEASE, version_retention_ns=100 * MS, peers=("n1",))
    lab.lead()
    assert lab.ask("kv", client="c", sequence=1, op="put", key="k", value=1, ttl_ms=50).value
    for _ in range(10):
        lab.wake(100 * MS)
    assert lab.node.replicas[0].machine.read("k") is None
    lab.die()

    machine = lab.start().replicas[0].machine

    assert machine.read_timestamp() >= machine.versions.oldest_ts
    assert machine.versions.timestamps(b"k")


def test_an_empty_store_has_a_timestamp():
    """A read of it can be repeated: 0 would mean now."""
    lab = Lab(**LEASE)
    lab.lead()

    assert lab.ask("txn", operations=[["r", "k"]]).value["at"] > 0


def test_a_follower_forwards_writes_unstamped_and_answers_when_it_applies_them():
    """The leader stamps; the follower recognizes the entry by client and number."""
    lab = Lab(peers=("n1", "n2", "n3"), **LEASE, forward_writes=True)
    lab.start()
    lab.receive(Heartbeat("n2", "n1", 1, commit=0, read=1))

    assert lab.put("k", 1, 1) is None

    (forwarded,) = [message for message, _ in lab.sent if isinstance(message, ForwardedWrite)]
    request = decode_kv(body_of(forwarded.data))
    assert (forwarded.to, request.commit_ts) == ("n2", 0)
    stamped = encode_kv(msgspec.structs.replace(request, commit_ts=1 << 16))
    entry = Entry(1, 1, encode_entry(9, stamped))
    lab.receive(Append("n2", "n1", 1, 0, 0, 1, (entry,)))
    assert lab.answers[1].value["result"].ok


def test_a_write_repeated_at_a_follower_ends_the_earlier_request_with_unknown_outcome():
    """One request waits for each write, and none stays without a reply."""
    lab = Lab(peers=("n1", "n2", "n3"), forward_writes=True)
    lab.start()
    lab.receive(Heartbeat("n2", "n1", 1, commit=0, read=1))

    assert lab.put("k", 1, 1) is None
    assert lab.put("k", 1, 1) is None

    assert {number: reply.status for number, reply in lab.answers.items()} == {1: "unknown"}


def test_versions_are_encrypted_with_their_key_and_timestamp():
    """From the cutover on a stored version is an envelope, bound to where it stands; it stays
    readable.
    """
    lab = lab_with_keys(**LEASE)
    lab.start()
    settled(lab)
    lab.put("early", "clear", 1)
    for method, body in LIFE:
        change(lab, method, body)
    lab.put("k", "secret", 2)
    machine = lab.node.replicas[0].machine

    rows = dict(machine.store.scan(VERSION_PREFIX))

    late = [key for key in rows if key.startswith(VERSION_PREFIX + b"k")]
    assert [row[0] for row in rows.values()] == [0, 2]
    assert b"secret" not in rows[late[0]]
    keystore = machine.keys.keystore
    assert decode_value(keystore, late[0][len(VERSION_PREFIX) :], rows[late[0]]).value.endswith(
        b"secret"
    )
    assert [machine.read(key) for key in ("early", "k")] == ["clear", "secret"]
    lab.die()
    lab.start()
    assert lab.node.replicas[0].machine.read("k") == "secret"
