"""The leader's check that a registration, if proposed now, would not halt the cluster.

A *registration* is a log entry by which a node declares its epoch under an encryption key. A
committed one that lowers an epoch, or whose node id collides with another's, halts every replica.
The leader therefore predicts the registry row, from the stored row and all unapplied registrations
in its log (one writer may have two in flight), and refuses a registration that would halt. A
refusal is definite: nothing was proposed. An admitted registration follows exactly these entries in
the log, so it cannot halt when it is applied.

The check is valid only on the leader, after it has applied the no-op of its own term. Before that
the caller raises `NotReady`.
"""

from collections.abc import Callable, Iterable

from reprise.cluster.reference.encryption.errors import EncryptionApplyError, RegistryValueMalformed
from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.payloads import Registration, decode_registration
from reprise.cluster.reference.encryption.registry_rows import RegistryRow, decode_row, registry_key
from reprise.cluster.reference.machine.entries import OPCODE_REGISTRATION, body_of, opcode_of
from reprise.cluster.reference.raft.messages import Entry


class RegistrationRefused(Exception):
    """The registration was not proposed. `code` is the gRPC status name of the answer."""

    code = "FailedPrecondition"


class RollbackRefused(RegistrationRefused):
    """The epoch is below the last one of the predicted row; register with a larger epoch."""


class CollisionRefused(RegistrationRefused):
    """The predicted row belongs to another node with the same low 16 bits; use another node id."""


class NotReady(RegistrationRefused):
    """This leader has not applied the no-op of its own term yet; retry."""

    code = "Unavailable"


class RowUnreadable(RegistrationRefused):
    """The stored row is damaged on the leader; repair or replace that node."""

    code = "Internal"


class HaltCheck:
    """Predicts registry rows as they will be after `tail` is applied.

    `lookup` returns the stored value of a registry key at the leader's applied index. `tail` has
    all later entries of its log, committed or not.
    """

    def __init__(self, lookup: Callable[[bytes], bytes | None], tail: Iterable[Entry]) -> None:
        self._lookup = lookup
        self._predicted: dict[bytes, RegistryRow | None] = {}
        for entry in tail:
            if opcode_of(entry.data) == OPCODE_REGISTRATION:
                self._predict(body_of(entry.data))

    def admit(self, registration: Registration) -> None:
        """Raise RegistrationRefused if `registration` would halt the cluster after the tail.

        The prediction does not change: the next check needs a new instance, with the proposed entry
        in its tail.
        """
        row = self._row(registration)
        if row is None:
            return
        if row.full_node_id != registration.full_node_id:
            raise CollisionRefused(
                f"node {registration.full_node_id:016x} collides with {row.full_node_id:016x} "
                f"under key {registration.dek_id}"
            )
        if registration.local_epoch < row.last_seen_epoch:
            raise RollbackRefused(
                f"epoch {registration.local_epoch} of node {registration.full_node_id:016x} "
                f"under key {registration.dek_id} is below {row.last_seen_epoch}"
            )

    def _predict(self, body: bytes) -> None:
        """Apply a registration of the tail to the prediction, unless it will halt."""
        try:
            registration = decode_registration(body)
            row = self._row(registration)
        except (EncryptionApplyError, RowUnreadable):
            return
        epoch = registration.local_epoch
        key = _key(registration)
        if row is None:
            self._predicted[key] = RegistryRow(registration.full_node_id, epoch, epoch)
        elif row.full_node_id == registration.full_node_id and epoch > row.last_seen_epoch:
            self._predicted[key] = RegistryRow(row.full_node_id, row.first_seen_epoch, epoch)

    def _row(self, registration: Registration) -> RegistryRow | None:
        """Return the predicted row of `registration`, or None. Raise RowUnreadable."""
        key = _key(registration)
        if key not in self._predicted:
            value = self._lookup(key)
            try:
                self._predicted[key] = None if value is None else decode_row(value)
            except RegistryValueMalformed as error:
                raise RowUnreadable(str(error)) from error
        return self._predicted[key]


def _key(registration: Registration) -> bytes:
    return registry_key(registration.dek_id, node16(registration.full_node_id))
