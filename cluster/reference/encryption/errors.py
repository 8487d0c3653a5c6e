"""The exceptions of encryption entries and the writer registry.

An `EncryptionApplyError` halts the replica that applies the entry: the applied index stays below
the entry, so every restart applies it again. Other errors prevent a start. The messages are part of
traces, so changing one changes fingerprints.
"""

import msgspec


class RowSeen(msgspec.Struct, frozen=True, gc=False):
    """A registry row as it was read before a decision.

    `value` has the raw bytes (empty: no row), `last_epoch` the last seen epoch (-1: no row or
    undecodable), `row_index` the raft index of the last change (0: unknown).
    """

    value: bytes = b""
    last_epoch: int = -1
    row_index: int = 0


class EncryptionApplyError(Exception):
    """An encryption entry cannot be applied; the replica halts."""

    def __init__(self, message: str, seen: RowSeen | None = None) -> None:
        super().__init__(message)
        self.seen = seen or RowSeen()


class FsmWireMalformed(EncryptionApplyError):
    """The payload has the wrong length or an invalid value: a bug of the proposer."""


class FsmWireVersionError(EncryptionApplyError):
    """The payload has a version that this program does not know: a newer node proposed it."""


class FsmWireSubtagError(EncryptionApplyError):
    """The sub-tag of the rotation is reserved or unknown to this program."""


class UnknownEncryptionOpcode(EncryptionApplyError):
    """The opcode is reserved for encryption and unknown to this program."""


class EncryptionNotWired(EncryptionApplyError):
    """An encryption entry was committed in a group without an applier: a bug of the node."""


class KekNotConfigured(EncryptionApplyError):
    """This replica has no key-encryption key; configure one and restart."""


class KekMismatch(EncryptionApplyError):
    """A data key was wrapped by another key-encryption key than this node has."""


class WriterUint16Collision(EncryptionApplyError):
    """The row belongs to another node with the same low 16 id bits and thus the same nonces."""


class LocalEpochRollback(EncryptionApplyError):
    """A new entry registers a smaller epoch than the row has: a node returned with an old disk."""


class LocalEpochExhausted(EncryptionApplyError):
    """This node has used every epoch; it must join again under a new name."""


class RegistryInconsistent(EncryptionApplyError):
    """The row is as new as the entry but has a smaller epoch: the store is inconsistent."""


class RegistryKeyMalformed(EncryptionApplyError):
    """The bytes are not a registry key."""


class RegistryValueMalformed(EncryptionApplyError):
    """A row or its index record has the wrong length: this replica's store is damaged."""


class RegistryStorageFailed(EncryptionApplyError):
    """This replica's store failed to read or write the row; other replicas are not affected."""


class KeyConflict(EncryptionApplyError):
    """Another key with that id is already loaded."""


class ReservedKeyId(EncryptionApplyError):
    """Key id 0 means that there is no key."""


class BadKeySize(EncryptionApplyError):
    """A key does not have 32 bytes."""


class UnknownKeyId(EncryptionApplyError):
    """The key with that id is not loaded."""


class WriteCountExhausted(EncryptionApplyError):
    """This process has used every nonce; after a restart it has a new epoch."""


class EnvelopeShort(EncryptionApplyError):
    """The bytes are too short for what they should be."""


class EnvelopeVersion(EncryptionApplyError):
    """A newer program wrote the envelope."""


class IntegrityError(EncryptionApplyError):
    """The bytes were changed, or belong to another key or place."""


class EncryptedValueReservedState(EncryptionApplyError):
    """The header of a stored value has bits that this program does not know."""


class RaftUnwrapFailed(EncryptionApplyError):
    """An entry behind the raft cutover cannot be decrypted; the cause tells why."""


class SidecarError(EncryptionApplyError):
    """The sidecar ``keys.json`` cannot be used as it is."""


class SidecarMalformed(SidecarError):
    """The file is not the JSON of a sidecar, or a field has an invalid value."""


class SidecarVersionError(SidecarError):
    """A newer program wrote the file."""


class SidecarKeyIdFormat(SidecarError):
    """A key id is not a decimal u32."""


class SidecarReservedKeyId(SidecarError):
    """The file has a key with id 0, which means that there is none."""


class SidecarPurposeError(SidecarError):
    """A key is neither for storage nor for raft."""


class SidecarActiveKeyMissing(SidecarError):
    """An active key is not in the file."""


class SidecarActivePurposeMismatch(SidecarError):
    """An active key has the other purpose."""


class UnsupportedStoreForWriterRegistry(Exception):
    """The store cannot make registry rows durable; a node with encryption must not start on it."""


class InsecureKekFile(Exception):
    """The key file can be read by others, or is no regular file; a node must not start with it."""


class UnsupportedFilesystem(Exception):
    """A directory cannot be fsynced, so no rename in it is ever durable."""


class EncryptionStartRefused(Exception):
    """A node must not start with these files and settings; nothing was changed."""


class EnvelopeCutoverDivergence(EncryptionStartRefused):
    """Snapshot and sidecar name different entries as the raft cutover."""


class SidecarPresentWithoutFlag(EncryptionStartRefused):
    """The node has data keys, but is started without encryption."""


class KekRequiredWithFlag(EncryptionStartRefused):
    """The node is started with encryption, but without a key-encryption key."""


class KeyServiceFailed(EncryptionStartRefused):
    """The key service did not decrypt the node's key-encryption key."""


class NodeIdCollision(EncryptionStartRefused):
    """Two members share the low 16 bits of their ids, and so would share nonces."""


class RaftEnvelopeNeedsOneGroup(EncryptionStartRefused):
    """Raft entries can be encrypted only on nodes with one group."""
