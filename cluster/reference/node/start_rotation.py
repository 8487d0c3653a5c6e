"""Rotate the cluster's encryption keys once after a node's start, as soon as this node leads.

This is a client inside the node's process: it sends the admin requests over the node's own port, as
an operator would. If another node leads, it waits until this one does or its process ends; nothing
is stored.
"""

import asyncio
import os
from base64 import b64encode
from typing import Final

from reprise.cluster.reference.client import NodeConnection
from reprise.cluster.reference.encryption.aes_gcm import KEY_BYTES, NONCE_BYTES
from reprise.cluster.reference.encryption.key_wrapping import wrap_key
from reprise.cluster.reference.node.process_config import ProcessConfig
from reprise.cluster.requests import Request

_PURPOSES: Final = ("storage", "raft")
_RETRY_S: Final = 0.2
_TIMEOUT_NS: Final = 5_000_000_000
_ANY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 - compared, not bound


async def rotate_once(config: ProcessConfig, kek: bytes) -> None:
    """Create a data key for each purpose that has one; return when both are in use."""
    host, port = config.listen
    own_address = ("127.0.0.1" if host == _ANY_ADDRESS else host, port)
    connection = NodeConnection(config.node.name, own_address, config.cluster, "rotation at start")
    try:
        for purpose in _PURPOSES:
            done = False
            while not done:
                await asyncio.sleep(_RETRY_S)
                done = await _rotate(connection, purpose, kek)
    finally:
        connection.close()


async def _rotate(connection: NodeConnection, purpose: str, kek: bytes) -> bool:
    """Try once. After an unknown outcome the next try may create one more key, which
    is harmless.
    """
    present = await connection.call(Request("admin.GetSidecarState", {}), _TIMEOUT_NS)
    if present.status != "ok" or not present.value["wrapped_deks_by_id"]:
        return False
    wrapped = wrap_key(kek, os.urandom(NONCE_BYTES), os.urandom(KEY_BYTES))
    body = {
        "purpose": purpose,
        "new_dek_id": max(map(int, present.value["wrapped_deks_by_id"])) + 1,
        "wrapped_new_dek": b64encode(wrapped).decode(),
    }
    reply = await connection.call(Request("admin.RotateDEK", body), _TIMEOUT_NS)
    return reply.status == "ok"
