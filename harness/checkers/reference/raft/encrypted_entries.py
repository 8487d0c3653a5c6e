"""Decrypts the Raft log of the reference cluster, so that checkers can read all of it. Entries are
encrypted behind the *cutover*, the entry that turns that on.

The data keys are in the log itself, wrapped by the key of all test runs
(`harness.checkers.reference.run_keys`).
"""

from collections.abc import Iterator

from reprise.cluster.reference.encryption.envelope import unwrap_payload
from reprise.cluster.reference.encryption.errors import EncryptionApplyError, RaftUnwrapFailed
from reprise.cluster.reference.encryption.key_wrapping import unwrap_key
from reprise.cluster.reference.encryption.keystore import Keystore
from reprise.cluster.reference.encryption.node_keys import FRAME_BYTES, is_framed
from reprise.cluster.reference.encryption.payloads import decode_bootstrap, decode_rotation
from reprise.cluster.reference.machine.entries import (
    OPCODE_BOOTSTRAP,
    OPCODE_ROTATION,
    body_of,
    opcode_of,
)
from reprise.harness.checkers.reference.run_keys import KEK


class EntryReader:
    """Reads the data of committed entries in log order; entries after `cutover` are encrypted."""

    def __init__(self, cutover: int) -> None:
        self._cutover = cutover
        self._keys = Keystore()

    def read(self, index: int, data: bytes) -> bytes | None:
        """Return the decrypted data of entry `index`, or None if no data key decrypts it."""
        if index > self._cutover and is_framed(data):
            try:
                data = data[:FRAME_BYTES] + unwrap_payload(self._keys, data[FRAME_BYTES:])
            except RaftUnwrapFailed:
                return None
        for key_id, wrapped in _wrapped_keys(data):
            try:
                self._keys.put_once(key_id, unwrap_key(KEK, wrapped))
            except EncryptionApplyError:
                continue  # An invalid entry installs nothing.
        return data


def _wrapped_keys(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield (id, wrapped key) of the data keys in an entry."""
    opcode = opcode_of(data)
    try:
        if opcode == OPCODE_BOOTSTRAP:
            bootstrap = decode_bootstrap(body_of(data))
            yield bootstrap.storage_dek_id, bootstrap.wrapped_storage
            yield bootstrap.raft_dek_id, bootstrap.wrapped_raft
        elif opcode == OPCODE_ROTATION:
            rotation = decode_rotation(body_of(data))
            yield rotation.dek_id, rotation.wrapped
    except EncryptionApplyError:
        return
