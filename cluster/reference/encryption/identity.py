"""Writer ids: the 64-bit id derived from a raft id, and its low 16 bits, which are part of nonces.

Source: Fowler, Noll and Vo's FNV-1a (64 bit).
"""

NO_NODE = 0
"""The full id of the empty raft id, and of no other."""

NODE_ID_MASK = 0xFFFF

_OFFSET = 0xCBF29CE484222325
_PRIME = 0x100000001B3
_MASK_64 = 0xFFFFFFFFFFFFFFFF


def fnv1a64(text: str) -> int:
    """Return the FNV-1a hash of the UTF-8 bytes of `text`, in [0, 2**64)."""
    value = _OFFSET
    for byte in text.encode():
        value = ((value ^ byte) * _PRIME) & _MASK_64
    return value


def full_node_id(raft_id: str) -> int:
    """Return the 64-bit id of the node named `raft_id`; it is `NO_NODE` only for the empty name."""
    if not raft_id:
        return NO_NODE
    return fnv1a64(raft_id) or 1


def node16(full_id: int) -> int:
    """Return the low 16 bits of a full id, which are used in registry keys and nonces."""
    return full_id & NODE_ID_MASK
