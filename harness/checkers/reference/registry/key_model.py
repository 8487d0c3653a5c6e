"""The reference model of the replicated keystore: what each committed entry does to the data keys.

An independent implementation of the rules in docs/reference-cluster.md, in log order, so that no
entry is a replay. It shares only the byte formats with the cluster. `reference_model` checks the
writers' rows.
"""

from bisect import bisect_right
from typing import Final

import msgspec

from reprise.cluster.reference.encryption.payloads import (
    PURPOSE_STORAGE,
    SUB_TAG_ENABLE_RAFT_ENVELOPE,
    SUB_TAG_ENABLE_STORAGE_ENVELOPE,
    Bootstrap,
    Registration,
    Rotation,
)
from reprise.harness.checkers.reference.run_keys import is_wrapped_key

KeyChange = Bootstrap | Rotation

KEY_AGES: Final = ("first", "newer", "retired")
"""A data key is active since the bootstrap, active since a rotation, or has been replaced."""


class KeyVersion(msgspec.Struct, frozen=True):
    """Active keys and cutovers from entry `index` on; 0: none."""

    index: int = 0
    storage: int = 0
    raft: int = 0
    storage_cutover: int = 0
    raft_cutover: int = 0


class KeyModel:
    """The data keys after each entry of the log of `group`, one of `groups`.

    Only group 0 has data keys, and the log is encrypted only where it is the only one.
    """

    def __init__(self, group: int = 0, groups: int = 1) -> None:
        self._group = group
        self._groups = groups
        self.versions = [KeyVersion()]
        self._keys: dict[int, tuple[int, bytes]] = {}
        """Id -> (purpose, wrapped bytes) of every installed key."""

    def at(self, index: int) -> KeyVersion:
        """Return the state after all entries up to `index`."""
        return self.versions[
            bisect_right(self.versions, index, key=lambda version: version.index) - 1
        ]

    def age_of(self, key_id: int, index: int) -> str:
        """Return which of `KEY_AGES` a key has after entry `index`; ``""`` if it does not exist."""
        first, newer, retired = KEY_AGES
        was_active = [
            key_id in (version.storage, version.raft)
            for version in self.versions[1:]
            if version.index <= index
        ]
        if not any(was_active):
            return ""
        if not was_active[-1]:
            return retired
        return first if was_active[0] else newer

    def decide(self, change: KeyChange) -> str:
        """Return ``keys`` (it takes effect), ``noop`` (it did before) or ``rejected``."""
        if self._group:
            return "rejected"
        if isinstance(change, Bootstrap):
            return self._decide_bootstrap(change)
        if change.sub_tag == SUB_TAG_ENABLE_RAFT_ENVELOPE and self._groups > 1:
            return "rejected"
        newest = self.versions[-1]
        if not self._keys or change.proposer.dek_id != change.dek_id:
            return "rejected"
        if change.wrapped:
            present = self._keys.get(change.dek_id)
            if present is None:
                return "keys" if change.dek_id and is_wrapped_key(change.wrapped) else "rejected"
            return "noop" if present == (change.purpose, change.wrapped) else "rejected"
        storage = change.sub_tag == SUB_TAG_ENABLE_STORAGE_ENVELOPE
        if storage != (change.purpose == PURPOSE_STORAGE):
            return "rejected"
        if newest.storage_cutover if storage else newest.raft_cutover:
            return "noop"
        active = newest.storage if storage else newest.raft
        return "keys" if change.dek_id == active else "rejected"

    def take(self, index: int, change: KeyChange) -> None:
        """Apply an entry that takes effect."""
        newest = self.versions[-1]
        fields: dict[str, int]
        if isinstance(change, Bootstrap):
            self._keys = dict(_keys_of(change))
            fields = {"storage": change.storage_dek_id, "raft": change.raft_dek_id}
        elif change.sub_tag == SUB_TAG_ENABLE_STORAGE_ENVELOPE:
            fields = {"storage_cutover": index}
        elif change.sub_tag == SUB_TAG_ENABLE_RAFT_ENVELOPE:
            fields = {"raft_cutover": index}
        else:
            self._keys[change.dek_id] = (change.purpose, change.wrapped)
            purpose = "storage" if change.purpose == PURPOSE_STORAGE else "raft"
            fields = {purpose: change.dek_id}
        self.versions.append(msgspec.structs.replace(newest, index=index, **fields))

    def _decide_bootstrap(self, change: Bootstrap) -> str:
        keys = _keys_of(change)
        if self._keys:
            same = all(self._keys.get(key_id) == key for key_id, key in keys)
            return "noop" if same else "rejected"
        ids = {key_id for key_id, _ in keys}
        rows = {row.dek_id for row in change.rows}
        valid = len(ids) == 2 and 0 not in ids and rows <= ids
        wrapped = all(is_wrapped_key(key) for _, (_, key) in keys)
        return "keys" if valid and wrapped else "rejected"


def writers_of(change: KeyChange) -> tuple[Registration, ...]:
    """Return the registrations that an entry contains."""
    return change.rows if isinstance(change, Bootstrap) else (change.proposer,)


def _keys_of(change: Bootstrap) -> list[tuple[int, tuple[int, bytes]]]:
    return [
        (change.storage_dek_id, (PURPOSE_STORAGE, change.wrapped_storage)),
        (change.raft_dek_id, (3 - PURPOSE_STORAGE, change.wrapped_raft)),
    ]
