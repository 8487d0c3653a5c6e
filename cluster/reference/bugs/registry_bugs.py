"""Seeded bugs of the writer registry: deliberate mistakes that a run can switch on, to show that
the checkers find them.

The registry is a replicated table of the nodes that encrypt with each key, and their epochs; a log
entry that lowers an epoch must halt the replica. Each class or function overrides one part and is
wrong in one way, as the registry that this one models once was or could be. `BUGS` says with which
replay mode and guard each one shows.
"""

import msgspec

from reprise.cluster.reference.bugs.bug import Bug, BugScenario, bug_of
from reprise.cluster.reference.bugs.strikes import instead, strike
from reprise.cluster.reference.encryption.applier import Decision, EncryptionApplier
from reprise.cluster.reference.encryption.errors import RegistryStorageFailed
from reprise.cluster.reference.encryption.identity import node16
from reprise.cluster.reference.encryption.payloads import Bootstrap, Registration, Rotation
from reprise.cluster.reference.encryption.registry import (
    StateStoreRegistry,
    WriterRegistryStore,
    writer_registry_for,
)
from reprise.cluster.reference.encryption.registry_rows import RegistryRow, registry_key
from reprise.cluster.reference.machine.halt_check import HaltCheck
from reprise.cluster.reference.node.replica import Replica
from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.storage.state_store import StateStore


class EqualEpochHalts(EncryptionApplier):
    """B-S1: the rollback test is ``<=``, so replaying the newest registration halts, at every
    restart.
    """

    def decide(
        self, row: RegistryRow | None, registration: Registration, index: int, row_index: int
    ) -> Decision:
        decision = super().decide(row, registration, index, row_index)
        return instead("rollback" if decision == "noop" else decision, of=decision, index=index)


class SmallerEpochOverwrites(EncryptionApplier):
    """B-S1b: a new entry with a smaller epoch overwrites the row, whose epoch then decreases."""

    def decide(
        self, row: RegistryRow | None, registration: Registration, index: int, row_index: int
    ) -> Decision:
        decision = super().decide(row, registration, index, row_index)
        return instead("advance" if decision == "rollback" else decision, of=decision, index=index)


class EqualEpochWrites(EncryptionApplier):
    """B-S1c: an equal epoch writes the row again, including its first epoch."""

    def row_after(
        self, decision: Decision, row: RegistryRow | None, registration: Registration
    ) -> RegistryRow | None:
        decision = instead("insert" if decision == "noop" else decision, of=decision)
        return super().row_after(decision, row, registration)


class EpochBeforeIdentity(EncryptionApplier):
    """B-S7: epochs are compared first, so a colliding node with an equal epoch passes as
    a replay.
    """

    def decide(
        self, row: RegistryRow | None, registration: Registration, index: int, row_index: int
    ) -> Decision:
        right = super().decide(row, registration, index, row_index)
        if row is not None and registration.local_epoch <= row.last_seen_epoch:
            row = RegistryRow(registration.full_node_id, row.first_seen_epoch, row.last_seen_epoch)
        return instead(super().decide(row, registration, index, row_index), of=right, index=index)


class MissingKekSkips(EncryptionApplier):
    """B-S8: without a key-encryption key, bootstrap and rotation are skipped as if they
    were done.
    """

    def apply_bootstrap(self, index: int, bootstrap: Bootstrap) -> None:
        strike(index)

    def apply_rotation(self, index: int, rotation: Rotation) -> None:
        strike(index)


class KeyWithoutDek(EncryptionApplier):
    """B-S11: the registry key omits the data key, so a node has one row for all data keys."""

    def row_key(self, registration: Registration) -> bytes:
        return instead(
            registry_key(0, node16(registration.full_node_id)), of=super().row_key(registration)
        )


class IdentityIgnored(EncryptionApplier):
    """B-S7b: identities are not compared, so a colliding node with a larger epoch takes the row."""

    def decide(
        self, row: RegistryRow | None, registration: Registration, index: int, row_index: int
    ) -> Decision:
        right = super().decide(row, registration, index, row_index)
        if row is not None:
            row = RegistryRow(registration.full_node_id, row.first_seen_epoch, row.last_seen_epoch)
        return instead(super().decide(row, registration, index, row_index), of=right, index=index)


class CloseErrorIgnored(StateStoreRegistry):
    """B-S6: a value is used although the store reported an error when the read was closed."""

    def close_read(self) -> None:
        try:
            super().close_read()
        except RegistryStorageFailed:
            strike()


class UnsyncedRow(StateStoreRegistry):
    """B-S10: the row is written without a sync, but durability is claimed."""

    def commit(self, puts: list[tuple[bytes, bytes]]) -> None:
        strike()
        self.store.batch(puts, sync=False, crash_point="reg.mid_set")


class RowsWithoutIndex(EncryptionApplier):
    """HZ-1: an older entry is not recognised by its index, so its replay looks like a rollback and
    halts.
    """

    def decide(
        self, row: RegistryRow | None, registration: Registration, index: int, row_index: int
    ) -> Decision:
        right = super().decide(row, registration, index, row_index)
        return instead(super().decide(row, registration, index, 0), of=right, index=index)


class TailNotForeseen(Replica):
    """HZ-20: a leader checks a registration against its applied rows only, not against later log
    entries.
    """

    def check_registration(self, registration: Registration) -> None:
        HaltCheck(self.machine.store.get, ()).admit(registration)
        if self.raft.last_index > self.machine.applied:
            strike()


class RegistrationsUnchecked(Replica):
    """HZ-21: the leader proposes every requested registration, including smaller epochs and foreign
    identities.
    """

    def check_registration(self, registration: Registration) -> None:
        strike()


def _close_error_ignored(store: StateStore | None, probe: Probe, path: str) -> WriterRegistryStore:
    return CloseErrorIgnored(_checked(store, probe, path), probe, path)


def _unsynced_row(store: StateStore | None, probe: Probe, path: str) -> WriterRegistryStore:
    return UnsyncedRow(_checked(store, probe, path), probe, path)


def _any_store_accepted(store: StateStore | None, probe: Probe, path: str) -> WriterRegistryStore:
    """B-S2: the factory creates a registry on any store; the first registration fails."""
    return StateStoreRegistry(store, probe, path)  # type: ignore[arg-type]


def _checked(store: StateStore | None, probe: Probe, path: str) -> StateStore:
    """Apply the real factory's check: these two bugs do not concern the kind of store."""
    writer_registry_for(store, probe, path)
    assert store is not None
    return store


_SOURCE = "design of the public writer registry that this one models"

_REGISTERING = BugScenario(workload="registry", rate=20.0, time_limit_s=15.0)

BUGS = (
    Bug(
        id="B-S1",
        title="an equal epoch halts",
        source=_SOURCE,
        caught_by=("registry",),
        scenario=_REGISTERING,
        replay="data or snapshot",
        shows="durability data or snapshot; a replayed registration without a later data entry",
        parts={"applier": EqualEpochHalts},
    ),
    Bug(
        id="B-S1b",
        title="a rollback is accepted and overwrites the row",
        source=_SOURCE,
        caught_by=("registry",),
        scenario=_REGISTERING,
        shows="any durability and guard; a new entry with a smaller epoch",
        parts={"applier": SmallerEpochOverwrites},
    ),
    Bug(
        id="B-S1c",
        title="an equal epoch writes the row",
        source=_SOURCE,
        caught_by=("registry",),
        scenario=_REGISTERING,
        shows="any guard; an equal epoch, replayed or registered twice",
        parts={"applier": EqualEpochWrites},
    ),
    Bug(
        id="B-S2",
        title="the registry accepts an unsupported store",
        source=_SOURCE,
        caught_by=(),
        scenario=None,
        shows="a node with a memory store, only in a unit test",
        parts={"registry": _any_store_accepted},
    ),
    Bug(
        id="B-S6",
        title="an error at the end of a read is ignored",
        source=_SOURCE,
        caught_by=("registry",),
        scenario=_REGISTERING,
        shows="reg.close_error armed",
        parts={"registry": _close_error_ignored},
    ),
    Bug(
        id="B-S7",
        title="the epoch is tested before the identity",
        source=_SOURCE,
        caught_by=("registry",),
        scenario=_REGISTERING,
        shows="two node ids that share 16 bits, the second with an equal epoch",
        parts={"applier": EpochBeforeIdentity},
    ),
    Bug(
        id="B-S7b",
        title="identities are not compared",
        source=_SOURCE,
        caught_by=("registry",),
        scenario=_REGISTERING,
        shows="two node ids that share 16 bits, the second with a larger epoch",
        parts={"applier": IdentityIgnored},
    ),
    Bug(
        id="B-S8",
        title="bootstrap and rotation without a key are skipped",
        source=_SOURCE,
        caught_by=("registry",),
        scenario=_REGISTERING,
        shows="a raw bootstrap or rotation entry",
        parts={"applier": MissingKekSkips},
    ),
    Bug(
        id="B-S10",
        title="the row is not synced",
        source=_SOURCE,
        caught_by=("durability",),
        scenario=_REGISTERING,
        shows="a registry row that the ledger shows unsynced; a replay repairs the data",
        parts={"registry": _unsynced_row},
    ),
    Bug(
        id="B-S11",
        title="rows of different data keys are mixed",
        source=_SOURCE,
        caught_by=("registry",),
        scenario=_REGISTERING,
        shows="one node registered under two data keys",
        parts={"applier": KeyWithoutDek},
    ),
    bug_of(
        RowsWithoutIndex,
        source=_SOURCE,
        shows="a restart with two registrations of one writer and no later data entry",
        caught_by=("registry",),
        scenario=_REGISTERING,
        replay="data or snapshot",
        guard="epoch",
        applier=RowsWithoutIndex,
    ),
    bug_of(
        TailNotForeseen,
        source=_SOURCE,
        shows="a request for a smaller epoch while a larger one is not applied yet",
        caught_by=("registry",),
        scenario=msgspec.structs.replace(_REGISTERING, seeds=80),
        replica=TailNotForeseen,
    ),
    bug_of(
        RegistrationsUnchecked,
        source=_SOURCE,
        shows="a smaller epoch or a colliding identity",
        caught_by=("registry",),
        scenario=_REGISTERING,
        replica=RegistrationsUnchecked,
    ),
)
