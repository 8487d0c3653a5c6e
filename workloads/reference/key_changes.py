"""The operations that change the encryption keys (*data keys*) of the reference cluster, and the
administrative request that a client sends for each.

``bootstrap`` [storage key, raft key] installs the first keys, and ``rotate`` [purpose, key]
replaces one. The *cutovers* ``enable-storage`` and ``enable-raft`` turn on the encryption of values
and of log entries. Each is harmless if it is repeated before the next one.
"""

from __future__ import annotations

from base64 import b64encode
from typing import Final

from reprise.cluster.requests import Request
from reprise.harness.checkers.reference.run_keys import wrapped_data_key
from reprise.harness.history.operation import Operation

FIRST_KEYS: Final = (1, 2)
"""The data keys of the bootstrap, for storage and raft."""

CUTOVERS: Final = ("enable-storage", "enable-raft")
KEY_CHANGES: Final = ("bootstrap", "rotate", *CUTOVERS)


def key_request(operation: Operation) -> Request:
    """Return the request of an operation in `KEY_CHANGES`."""
    if operation.f == "bootstrap":
        storage, raft = operation.value
        return Request(
            "admin.BootstrapEncryption",
            {
                "storage_dek_id": storage,
                "wrapped_storage_dek": _wrapped(storage),
                "raft_dek_id": raft,
                "wrapped_raft_dek": _wrapped(raft),
            },
        )
    if operation.f == "rotate":
        purpose, key_id = operation.value
        return Request(
            "admin.RotateDEK",
            {"purpose": purpose, "new_dek_id": key_id, "wrapped_new_dek": _wrapped(key_id)},
        )
    what = "Storage" if operation.f == "enable-storage" else "Raft"
    return Request(f"admin.Enable{what}Envelope", {})


def _wrapped(key_id: int) -> str:
    return b64encode(wrapped_data_key(key_id)).decode()
