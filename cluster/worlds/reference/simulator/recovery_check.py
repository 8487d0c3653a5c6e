"""Starts one node of the reference cluster on a disk as after a crash, without network, clients or
time, to see whether it recovers.

Its messages are dropped, and no crash point fires.
"""

from __future__ import annotations

from typing import Any

import msgspec

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.fatal_errors import REFUSALS
from reprise.cluster.reference.node.key_guards import KeySource
from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.reference.node.replica import NodeHalted
from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.requests import CrashOrder, Reply


class RecoveryResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result. `refusal` is empty if the node started; then `states` has the live state of each
    group.

    `halted_at` is (group, index) of the entry at which a group halted, `halt` says why.
    """

    refusal: str
    halted_at: tuple[int, int] | None = None
    states: dict[int, dict[str, Any]] = {}
    halt: NodeHalted | None = None


class _NoOutbox:
    """An outbox that drops everything."""

    def send(self, group: int, message: Message) -> None:
        """Drop the message."""

    def complete(self, request: int, reply: Reply) -> None:
        """Drop the reply."""


def check_recovery(
    disk: SimDisk, config: NodeConfig, parts: Components, kek: KeySource | None = None
) -> RecoveryResult:
    """Start a node on `disk`, return the result, and kill the node. The disk stays as recovery
    leaves it.

    A refusal to start, a halt and a defect are all returned as text: the disk or the node is the
    cause of each.
    """
    try:
        node = ReferenceNode.open(
            config,
            disk=disk,
            parts=parts,
            outbox=_NoOutbox(),
            crash_action=_fail_if_fired,
            sink=None,
            orders=(),
            below=lambda _: 0,
            now_ns=0,
            wall_ns=lambda: 0,
            kek=kek,
        )
    except NodeHalted as halt:
        return _halted(halt)
    except REFUSALS as refusal:
        return RecoveryResult(refusal=f"it refused: {type(refusal).__name__}: {refusal}")
    except Exception as defect:  # noqa: BLE001 - a defect of recovery is a finding like any other
        return RecoveryResult(refusal=f"it failed: {type(defect).__name__}: {defect}")
    states = {group: state for group in range(config.groups) if (state := node.state(group))}
    disk.kill()
    node.abandon()
    return _halted(node.halted[0]) if node.halted else RecoveryResult(refusal="", states=states)


def _halted(halt: NodeHalted) -> RecoveryResult:
    position = (halt.group, halt.index)
    return RecoveryResult(refusal=f"it halted: {halt}", halted_at=position, halt=halt)


def _fail_if_fired(order: CrashOrder) -> None:
    raise AssertionError(f"{order.point} fired, but nothing was armed")
