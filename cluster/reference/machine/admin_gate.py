"""The answers of a node that runs without encryption to the admin methods of encryption.

A method that changes something (a *mutator*) checks leadership, then a *gate* that allows changes,
then its arguments. Here the gate is always closed: every mutator is refused before its arguments
are checked, so no client can put an encryption entry into the log. Every answer is definite:
nothing was proposed.
"""

from collections.abc import Callable
from typing import Any

import msgspec

from reprise.cluster.reference.encryption.identity import full_node_id

MUTATORS = (
    "BootstrapEncryption",
    "RotateDEK",
    "RegisterEncryptionWriter",
    "EnableStorageEnvelope",
    "EnableRaftEnvelope",
)


class AdminNode(msgspec.Struct, frozen=True, kw_only=True):
    """The node that received the call.

    `leads`: a quorum has confirmed it as the leader. `leader` is the leader that it knows, or
    ``""``.
    """

    node: str
    leads: bool
    leader: str = ""


class AdminAnswer(msgspec.Struct, frozen=True):
    """A gRPC status name, a message, and the response if the status is ``OK``."""

    code: str
    message: str = ""
    value: dict[str, Any] | None = None
    definite: bool = True


def answer_admin(method: str, asked: AdminNode) -> AdminAnswer:
    """Return the answer of `method`, ``Unimplemented`` if it is not in `METHODS`."""
    answer = _ANSWERS.get(method)
    if answer is None:
        return AdminAnswer("Unimplemented", f"no admin method {method!r}; {', '.join(METHODS)}")
    return answer(asked)


def _mutator(node: AdminNode) -> AdminAnswer:
    return _not_leader(node) or AdminAnswer("FailedPrecondition", "proposer not configured")


def _sidecar(node: AdminNode) -> AdminAnswer:
    return _not_leader(node) or AdminAnswer("FailedPrecondition", "this node has no sidecar")


def _capability(node: AdminNode) -> AdminAnswer:
    value = {
        "encryption_capable": False,
        "sidecar_present": False,
        "full_node_id": full_node_id(node.node),
        "local_epoch": 0,
    }
    return AdminAnswer("OK", value=value)


def _not_leader(node: AdminNode) -> AdminAnswer | None:
    if node.leads:
        return None
    hint = f"the leader is {node.leader}" if node.leader else "no known leader"
    return AdminAnswer("FailedPrecondition", f"not the leader; {hint}")


_ANSWERS: dict[str, Callable[[AdminNode], AdminAnswer]] = {
    "GetCapability": _capability,
    "GetSidecarState": _sidecar,
    "ResyncSidecar": _sidecar,
    **dict.fromkeys(MUTATORS, _mutator),
}

METHODS = tuple(_ANSWERS)
