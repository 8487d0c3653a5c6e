"""`Components`: the factories of a replica's replaceable components.

A node builds its components with these factories. The defaults are the correct system; a seeded bug
(`cluster.reference.bugs`) is a `Components` with one factory replaced. The rest of a node does not
know about bugs.
"""

from collections.abc import Callable
from typing import Any

import msgspec

from reprise.cluster.reference.encryption.applier import EncryptionApplier, RowReplayGuard
from reprise.cluster.reference.encryption.key_applier import KeyApplier
from reprise.cluster.reference.encryption.node_keys import NodeKeys
from reprise.cluster.reference.encryption.registry import WriterRegistryStore, writer_registry_for
from reprise.cluster.reference.machine.machine import StateMachine
from reprise.cluster.reference.probe import Probe
from reprise.cluster.reference.storage.state_store import StateStore


class Components(msgspec.Struct, frozen=True, kw_only=True):
    """The factories of one replica's components.

    None stands for the default class of `cluster.reference.node`; `replica`, `journal` and
    `snapshots` are otherwise subclasses of it.
    """

    registry: Callable[[StateStore | None, Probe, str], WriterRegistryStore] = writer_registry_for
    applier: Callable[[WriterRegistryStore, Probe, RowReplayGuard], EncryptionApplier] = (
        EncryptionApplier
    )
    keys: Callable[..., NodeKeys] = NodeKeys
    key_applier: Callable[..., EncryptionApplier] = KeyApplier
    """The applier of a node with data keys, which `keys` creates."""
    machine: Callable[..., StateMachine] = StateMachine
    raft: Callable[..., Any] | None = None
    replica: Any = None
    journal: Any = None
    snapshots: Any = None
