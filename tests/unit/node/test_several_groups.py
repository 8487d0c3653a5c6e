"""A node with two Raft groups: their keys, their common data keys, and a group that halts."""

from __future__ import annotations

from base64 import b64encode
from typing import Any

import pytest
from node_lab import MS, Lab

from reprise.cluster.reference.encryption.payloads import (
    PURPOSE_RAFT,
    SUB_TAG_ENABLE_RAFT_ENVELOPE,
    Registration,
    Rotation,
)
from reprise.cluster.reference.group_keys import key_in
from reprise.cluster.reference.machine.entries import encode_rotation_payload
from reprise.cluster.reference.machine.sealed_rows import has_keys_of
from reprise.cluster.reference.node.halted import NodeHalted
from reprise.cluster.reference.raft.messages import SnapshotChunk, SnapshotMeta, SnapshotReply
from reprise.cluster.reference.raft.snapshot_transfer import REFUSED
from reprise.harness.checkers.reference.run_keys import KEK, wrapped_data_key

KEYS = [key_in(group, "k", 2) for group in (0, 1)]


def leading(**config: Any) -> Lab:
    lab = Lab(groups=2, **config)
    lab.kek = lambda: KEK
    lab.lead()
    return lab


def put(lab: Lab, group: int, key: str, sequence: int) -> Any:
    fields = {"client": "c", "sequence": sequence, "op": "put", "key": key, "value": "secret"}
    return lab.ask("kv", group, **fields)


def encrypted() -> Lab:
    """A node that has applied the storage cutover, with a value in each group."""
    lab = leading(encryption=True)
    texts = [b64encode(wrapped_data_key(key_id)).decode() for key_id in (1, 2)]
    names = ("storage_dek_id", "wrapped_storage_dek", "raft_dek_id", "wrapped_raft_dek")
    body = dict(zip(names, (1, texts[0], 2, texts[1]), strict=True))
    for method, given in (("BootstrapEncryption", body), ("EnableStorageEnvelope", {})):
        reply = lab.ask(f"admin.{method}", **given)
        assert reply is not None
        assert reply.status == "ok", reply
        lab.wake(200 * MS)
    for group in (0, 1):
        assert put(lab, group, KEYS[group], 1).status == "ok"
    return lab


def test_a_node_refuses_keys_of_another_group() -> None:
    """Changes, reads and transactions say which group has the key."""
    lab = leading()

    answers = [
        put(lab, 0, KEYS[1], 1),
        lab.ask("get", 0, key=KEYS[1]),
        lab.ask("txn", 0, operations=[["r", KEYS[0]], ["r", KEYS[1]]]),
    ]

    for reply in answers:
        assert reply.code == "InvalidArgument"
        assert reply.message.endswith(f"key '{KEYS[1]}' belongs to group 1")
    assert put(lab, 1, KEYS[1], 1).status == "ok"


def test_a_transaction_sent_as_kv_changes_only_keys_of_its_group() -> None:
    """The keys of its operations count, and not the empty key of the request."""
    lab = leading()
    fields = {"client": "c", "sequence": 1, "op": "txn", "key": ""}
    operations = [["w", KEYS[1], "value"]]

    refusal: Any = lab.ask("kv", 0, **fields, value=operations)
    done: Any = lab.ask("kv", 1, **fields, value=operations)

    assert (refusal.status, refusal.code) == ("refused", "InvalidArgument")
    assert refusal.message.endswith(f"key '{KEYS[1]}' belongs to group 1")
    assert done.status == "ok"
    assert lab.ask("get", 1, key=KEYS[1]).value["value"] == "value"  # type: ignore[union-attr]


def test_all_groups_encrypt_with_the_keys_of_the_node() -> None:
    """The cutover is an entry of group 0; the store of group 1 has no cleartext after it either."""
    lab = encrypted()
    assert lab.node is not None

    for group in (0, 1):
        state = lab.node.state(group)
        assert state is not None
        assert state["keys"]["cleartext"] == []
        assert state["keys"]["storage_cutover"] > 0
        assert lab.ask("get", group, key=KEYS[group]).value["value"] == "secret"  # type: ignore[union-attr]
    assert lab.node.replicas[0].machine.keys is lab.node.replicas[1].machine.keys


def test_the_log_is_not_encrypted_beside_another_one() -> None:
    """The leader refuses the cutover, and an entry that bypasses it is rejected and
    halts nobody.
    """
    lab = encrypted()
    refusal: Any = lab.ask("admin.EnableRaftEnvelope")
    writer = Registration(2, 1, 0)
    cutover = Rotation(SUB_TAG_ENABLE_RAFT_ENVELOPE, 2, PURPOSE_RAFT, b"", writer)
    entry: Any = lab.ask("inspect.propose_raw", payload=encode_rotation_payload(cutover).hex())

    assert (refusal.status, refusal.code) == ("refused", "FailedPrecondition")
    assert (entry.status, entry.code) == ("refused", "KeyEntryRejected")
    assert entry.message == refusal.message


def test_a_snapshot_is_refused_until_its_data_keys_are_there() -> None:
    """A joiner gets data keys through group 0 only, and must not install values that it cannot
    read.
    """
    sender = encrypted()
    assert sender.node is not None
    assert sender.ask("inspect.snapshot", 1).value == {"started": True}  # type: ignore[union-attr]
    for _ in range(8):
        sender.wake(10 * MS)
    snapshots = sender.node.replicas[1].stored_snapshots
    index = sender.node.replicas[1].snapshot_index
    data = snapshots.read(index, 0, 1 << 20)
    rows = sender.node.replicas[1].machine.store.scan(b"")
    joiner = Lab(name="n2", peers=("n1", "n2", "n3"), groups=2, encryption=True)
    joiner.kek = lambda: KEK
    node = joiner.start()

    meta = SnapshotMeta(index=index, term=1, voters=("n1", "n2", "n3"))
    node.receive(1, SnapshotChunk("n1", "n2", 1, meta, 0, len(data), data), joiner.now_ns)
    node.work(joiner.now_ns)

    replies = [message for message, _ in joiner.sent if isinstance(message, SnapshotReply)]
    assert [reply.next_offset for reply in replies] == [REFUSED]
    assert node.replicas[1].machine.applied == 0
    keys: Any = node.replicas[1].machine.keys
    assert not has_keys_of(rows, keys)
    assert has_keys_of(rows, sender.node.replicas[1].machine.keys)  # type: ignore[arg-type]


def test_a_group_that_halts_again_leaves_the_others_served() -> None:
    """The halt ends the process; its next start serves group 1 without group 0."""
    lab = leading()
    assert lab.register("n1", 5).status == "ok"  # type: ignore[union-attr]
    with pytest.raises(NodeHalted):
        lab.poison("n1", 4)
    lab.die()

    node = lab.start()
    lab.wake(400 * MS)

    assert [halt.group for halt in node.halted] == [0]
    assert node.state(0) is None
    assert put(lab, 1, KEYS[1], 1).status == "ok"
    refusal = put(lab, 0, KEYS[0], 2)
    assert (refusal.code, refusal.message) == ("Unavailable", "group 0 of this node has halted")
