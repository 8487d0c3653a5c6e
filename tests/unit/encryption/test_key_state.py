"""The replicated keystore: what each entry does to it, and which are rejected."""

import pytest

from reprise.cluster.reference.encryption.key_state import (
    KeyEntryRejected,
    KeyState,
    after_bootstrap,
    after_rotation,
    decode_key_state,
    key_state_rows,
)
from reprise.cluster.reference.encryption.payloads import (
    PURPOSE_RAFT,
    PURPOSE_STORAGE,
    SUB_TAG_ENABLE_RAFT_ENVELOPE,
    SUB_TAG_ENABLE_STORAGE_ENVELOPE,
    SUB_TAG_ROTATE_DEK,
    Bootstrap,
    Registration,
    Rotation,
)
from reprise.harness.checkers.reference.run_keys import wrapped_data_key as wrapped

NODE = 7
BOOTSTRAP = Bootstrap(1, wrapped(1), 2, wrapped(2), (Registration(1, NODE, 0),))
FIRST = after_bootstrap(KeyState(), 3, BOOTSTRAP)


def rotation(key_id, purpose=PURPOSE_STORAGE, key=None, proposer=None):
    row = Registration(proposer or key_id, NODE, 0)
    return Rotation(SUB_TAG_ROTATE_DEK, key_id, purpose, key or wrapped(key_id), row)


def cutover(key_id, sub_tag=SUB_TAG_ENABLE_STORAGE_ENVELOPE, purpose=PURPOSE_STORAGE):
    return Rotation(sub_tag, key_id, purpose, b"", Registration(key_id, NODE, 0))


RAFT_CUTOVER = cutover(2, SUB_TAG_ENABLE_RAFT_ENVELOPE, PURPOSE_RAFT)


def test_a_life_cycle_moves_the_active_keys_and_sets_each_cutover_once():
    """Bootstrap, both cutovers and two rotations; each index is that of its entry."""
    state = FIRST
    for index, entry in enumerate(
        (cutover(1), rotation(3), RAFT_CUTOVER, rotation(4, PURPOSE_RAFT)), start=10
    ):
        state = after_rotation(state, index, entry)

    assert (state.storage, state.raft, state.index) == (3, 4, 13)
    assert (state.storage_cutover, state.raft_cutover) == (10, 12)
    assert {key_id: key.index for key_id, key in state.keys.items()} == {1: 3, 2: 3, 3: 11, 4: 13}
    assert decode_key_state(key_state_rows(state)[0][1]) == state


def test_a_replay_changes_nothing_even_when_the_state_is_newer():
    """Each entry is applied again over the state that later entries left (HZ-2, HZ-6)."""
    entries = (cutover(1), rotation(3), RAFT_CUTOVER, rotation(4, PURPOSE_RAFT))
    state = FIRST
    for index, entry in enumerate(entries, start=10):
        state = after_rotation(state, index, entry)

    assert after_bootstrap(state, 3, BOOTSTRAP) is None
    assert [after_rotation(state, index, entry) for index, entry in enumerate(entries, 10)] == [
        None
    ] * 4


@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        (Bootstrap(1, wrapped(1), 1, wrapped(1), ()), "two data keys"),
        (Bootstrap(0, wrapped(1), 2, wrapped(2), ()), "reserved"),
        (Bootstrap(1, b"short", 2, wrapped(2), ()), "bytes"),
        (Bootstrap(1, wrapped(1), 2, wrapped(2), (Registration(5, NODE, 0),)), "key 5"),
    ],
)
def test_an_invalid_bootstrap_is_rejected(entry, reason):
    """Nothing of it takes effect, and the reason is given."""
    with pytest.raises(KeyEntryRejected, match=reason):
        after_bootstrap(KeyState(), 3, entry)


@pytest.mark.parametrize(
    "entry",
    [
        Bootstrap(5, wrapped(5), 6, wrapped(6), ()),
        Bootstrap(1, wrapped(9), 2, wrapped(2), ()),
    ],
    ids=["other ids", "other bytes"],
)
def test_a_second_bootstrap_is_rejected(entry):
    """The active keys stay (P5, P6)."""
    with pytest.raises(KeyEntryRejected, match="already"):
        after_bootstrap(FIRST, 9, entry)


@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        (rotation(1, key=wrapped(9)), "exists already"),
        (rotation(1, PURPOSE_RAFT), "exists already"),
        (rotation(0, key=wrapped(1)), "reserved"),
        (rotation(3, proposer=1), "the proposer is registered under key 1"),
        (cutover(2), "not active"),
        (cutover(1, purpose=PURPOSE_RAFT), "storage keys"),
    ],
)
def test_an_invalid_rotation_is_rejected(entry, reason):
    """None of these halts a replica (HZ-7, HZ-16)."""
    with pytest.raises(KeyEntryRejected, match=reason):
        after_rotation(FIRST, 9, entry)


@pytest.mark.parametrize("entry", [rotation(3), cutover(1), RAFT_CUTOVER])
def test_nothing_is_rotated_before_the_bootstrap(entry):
    """It is rejected and halts nobody (HZ-8)."""
    with pytest.raises(KeyEntryRejected, match="bootstrap"):
        after_rotation(KeyState(), 9, entry)


@pytest.mark.parametrize("entry", [rotation(3), cutover(1)], ids=["rotation", "cutover"])
def test_a_rejected_entry_stays_rejected_when_it_is_replayed(entry):
    """It came before the bootstrap, which a replaying replica has in its store already."""
    with pytest.raises(KeyEntryRejected, match="when it was new"):
        after_rotation(FIRST, 2, entry)
