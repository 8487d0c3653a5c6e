"""`NonceFactory`: the nonces of one process for one layer, storage or raft.

Layout: ``node16 u16be ‖ local_epoch u16be ‖ write_count u64be``. No nonce repeats under one key,
because the writer registry gives (key, node16) to one node, and that node makes a larger epoch
durable before the first nonce of each process.
"""

import struct
from typing import Final

from reprise.cluster.reference.encryption.errors import WriteCountExhausted

_NONCE: Final = struct.Struct(">HHQ")
_COUNT_MAX: Final = 0xFFFFFFFFFFFFFFFF


class NonceFactory:
    """Returns each nonce once; the first has the count 1. The caller serialises the calls."""

    def __init__(self, node16: int, local_epoch: int) -> None:
        """Raise struct.error unless both are u16."""
        _NONCE.pack(node16, local_epoch, 0)
        self._node16 = node16
        self._local_epoch = local_epoch
        self._write_count = 0

    def next(self) -> bytes:
        """Return a new nonce. Raise WriteCountExhausted, from then on always."""
        if self._write_count == _COUNT_MAX:
            raise WriteCountExhausted(
                f"epoch {self._local_epoch} has no nonce left; restart the node for a new epoch"
            )
        self._write_count += 1
        return _NONCE.pack(self._node16, self._local_epoch, self._write_count)
