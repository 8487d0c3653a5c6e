"""A node that encrypts registers its *epoch* in the replicated log. The epoch rises with each
process and is part of every nonce, so no other process can use the same nonces unnoticed.

After each start, key rotation and start of encryption, the node's registry row for the active data
key must have the epoch that the process uses. A leader proposes the registration itself, another
node asks the leader, both again and again until the row is applied here: an attempt whose outcome
is unknown may have succeeded.
"""

from typing import Final

from reprise.cluster.reference.encryption.errors import LocalEpochRollback
from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.encryption.registry_rows import decode_row, registry_key
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.raft.errors import NotNow

_PURPOSES: Final = ("storage", "raft")


class WriterRegistration:
    """Which epochs of this node are registered, and when to ask again."""

    def __init__(self, keys: NodeKeys, retry_ns: int) -> None:
        self._keys = keys
        self._retry_ns = retry_ns
        self._registered: dict[str, tuple[int, int]] = {}
        """Purpose -> (data key, epoch) found in the registry."""
        self._next_ns: dict[str, int] = {}
        """Purpose -> time of the next attempt."""

    def require(self, purpose: str) -> None:
        """Raise NotNow unless the epoch that this process uses for `purpose` is registered."""
        key_and_epoch = (self._keys.active(purpose), self._keys.epoch(purpose))
        if self._registered.get(purpose) != key_and_epoch:
            raise NotNow("this leader registers itself as a writer first; try again")

    def due(self, machine: StateMachine, now_ns: int) -> list[Registration]:
        """Return the registrations to request now.

        Begins an epoch where encryption is active. Raise LocalEpochRollback if another process has
        registered a later epoch of this node, and StoreFailed.
        """
        wanted = []
        for purpose in _PURPOSES:
            if not self._keys.encrypts(purpose):
                continue
            key_id, epoch = self._keys.active(purpose), self._keys.begun_epoch(purpose)
            if self._registered.get(purpose) == (key_id, epoch):
                continue
            if self._find(machine, key_id, epoch):
                self._registered[purpose] = (key_id, epoch)
                self._next_ns.pop(purpose, None)
            elif now_ns >= self._next_ns.get(purpose, 0):
                self._next_ns[purpose] = now_ns + self._retry_ns
                wanted.append(Registration(key_id, self._keys.full_id, epoch))
        return wanted

    def _find(self, machine: StateMachine, key_id: int, epoch: int) -> bool:
        keys = self._keys
        value = machine.store.get(registry_key(key_id, node16(keys.full_id)))
        if value is None:
            return False
        row = decode_row(value)
        if row.full_node_id == keys.full_id and row.last_seen_epoch > epoch:
            raise LocalEpochRollback(
                f"{keys.node} uses epoch {epoch} of data key {key_id}, and epoch "
                f"{row.last_seen_epoch} is registered: its disk is an old copy, or it runs twice"
            )
        return row.full_node_id == keys.full_id and row.last_seen_epoch == epoch
