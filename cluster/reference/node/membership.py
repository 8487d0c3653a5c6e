"""Requests for membership changes and leadership transfer, and the membership file of a replica.

Which change is allowed when is decided in `cluster.reference.raft.membership` and
`cluster.reference.raft.transfer`; this module reads requests and makes replies. The file is written
when a configuration is applied, for people who inspect a disk. The valid configuration is the one
in log and snapshot.

A change registers no writer: a new node registers itself (`writer_registration`).
"""

from collections.abc import Mapping
from typing import Any

import msgspec

from reprise.cluster.reference.node.group_state import GroupState
from reprise.cluster.reference.node.peers import Peers, save_peers
from reprise.cluster.reference.raft.configuration import Configuration, ConfigurationChange
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.requests import Reply, ok, refused, unknown

HANDOVER_TIMEOUTS = 4
"""Election timeouts to wait for a leader before a transfer ends as ``unknown``."""


def configuration_as_data(configuration: Configuration) -> dict[str, Any]:
    """Return a configuration as plain data: ``index``, ``voters``, ``outgoing``, ``learners``."""
    return {
        "index": configuration.index,
        "voters": list(configuration.voters),
        "outgoing": list(configuration.outgoing),
        "learners": list(configuration.learners),
    }


def parse_change(
    body: Mapping[str, Any], reachable: tuple[str, ...]
) -> tuple[ConfigurationChange, int]:
    """Return the requested change, and the required index of the present configuration (-1: any).

    Raises ValueError for invalid arguments, and for a new node whose address this node does not
    know.
    """
    fields = {name: value for name, value in body.items() if name != "expected_index"}
    try:
        change = msgspec.convert(fields, ConfigurationChange)
        expected_index = msgspec.convert(body.get("expected_index", -1), int)
    except msgspec.ValidationError as error:
        raise ValueError(str(error)) from error
    for name in change.adds:
        if reachable and name not in reachable:
            raise ValueError(f"this node does not know the address of {name}")
    return change, expected_index


def save_configuration(replica: GroupState, configuration: Configuration) -> None:
    """Write the membership file."""
    config = replica.config
    peers = Peers(node=config.name, voters=config.peers, configuration=configuration)
    save_peers(replica.disk, f"g{replica.group}", peers, replica.probe)


class PendingTransfer(msgspec.Struct, frozen=True):
    """A leadership transfer in progress: request number `request` waits for `target` to lead."""

    request: int
    target: str
    asked_ns: int

    def outcome(self, raft: Raft, now_ns: int) -> Reply | None:
        """Return the reply, or None while the outcome is open."""
        if raft.transferee == self.target:
            return None
        if raft.leader == self.target:
            return ok({"leader": self.target, "term": raft.term})
        if raft.role == "leader":
            if raft.summoned:
                return unknown(
                    "DeadlineExceeded",
                    f"{self.target} was asked to campaign, and does not lead yet",
                )
            return refused(
                "Aborted", f"{self.target} did not catch up in time; nothing was changed"
            )
        if raft.leader:
            return unknown("Aborted", f"{raft.leader} leads now")
        if now_ns - self.asked_ns < HANDOVER_TIMEOUTS * raft.config.election_timeout_ns:
            return None
        return unknown("DeadlineExceeded", "no leader has shown up since")
