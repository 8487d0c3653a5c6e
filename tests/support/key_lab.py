"""One node with data keys, and the steps of their life cycle."""

from __future__ import annotations

from base64 import b64encode
from typing import Any

from node_lab import MS, Lab

from reprise.harness.checkers.reference.run_keys import KEK, wrapped_data_key


def text(key_id: int) -> str:
    """A data key, wrapped, as a request has it."""
    return b64encode(wrapped_data_key(key_id)).decode()


BOOTSTRAP = {
    "storage_dek_id": 1,
    "wrapped_storage_dek": text(1),
    "raft_dek_id": 2,
    "wrapped_raft_dek": text(2),
}


def rotation(purpose: str, key_id: int) -> dict[str, Any]:
    """The body of a rotation."""
    return {"purpose": purpose, "new_dek_id": key_id, "wrapped_new_dek": text(key_id)}


LIFE = (
    ("BootstrapEncryption", BOOTSTRAP),
    ("EnableStorageEnvelope", {}),
    ("RotateDEK", rotation("storage", 3)),
    ("EnableRaftEnvelope", {}),
    ("RotateDEK", rotation("raft", 4)),
    ("RotateDEK", rotation("storage", 5)),
)


def lab_with_keys(**config: Any) -> Lab:
    """A node with a key-encryption key, not started yet."""
    lab = Lab(encryption=True, **config)
    lab.kek = lambda: KEK
    return lab


def settled(lab: Lab) -> None:
    """Let the node elect itself and register its epochs."""
    for _ in range(4):
        lab.wake(200 * MS)


def change(lab: Lab, method: str, body: dict[str, Any]) -> None:
    """Change the data keys, which must succeed."""
    reply = lab.ask(f"admin.{method}", **body)
    assert reply is not None, method
    assert reply.status == "ok", (method, reply)
    settled(lab)
