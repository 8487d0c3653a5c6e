"""Trace events of a replica: roles, configurations, entries written, committed and applied.

Emits events and changes nothing else. `TraceEmitter.tracing` is False when nothing reads the trace;
check it first to save the call.
"""

import zlib
from collections.abc import Sequence
from typing import Any

from reprise.cluster.reference.machine.outcome import ApplyOutcome
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import NodeProbe
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.raft.configuration import Configuration
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.messages import AppendReply, Entry, VoteReply
from reprise.cluster.reference.raft.peer import NOT_COUNTED, CommitCount
from reprise.cluster.reference.raft.ready import Decision, Ready
from reprise.cluster.trace import (
    Appended,
    Committed,
    FalseClaim,
    Halted,
    ReadAnswered,
    Reconfigured,
    RoleChanged,
    Transferred,
    VoteDecided,
)


def reconfigured(configuration: Configuration, *, applied: bool, **origin: Any) -> Reconfigured:
    """Return the event of a configuration that is in force, or `applied`.

    `origin` holds the fields that all events have.
    """
    return Reconfigured(
        **origin,
        index=configuration.index,
        voters=configuration.voters,
        outgoing=configuration.outgoing,
        learners=configuration.learners,
        applied=applied,
    )


class TraceEmitter:
    """Emits the events of one replica and incarnation; remembers what it emitted last."""

    def __init__(self, config: NodeConfig, group: int, probe: NodeProbe, raft: Raft) -> None:
        self.tracing = probe.tracing
        self._node = config.name
        self._incarnation = config.incarnation
        self._group = group
        self._probe = probe
        self._role = ("", 0)
        self._commit = 0
        self._configuration = raft.log.configuration

    def standing(self, raft: Raft) -> None:
        """Emit a change of role, term or configuration."""
        role = (raft.role, raft.term)
        if role != self._role:
            self._role = role
            self._emit_role(raft)
        configuration = raft.log.configuration
        if configuration is not self._configuration:
            self._configuration = configuration
            self.configuration(configuration, applied=False)

    def _emit_role(self, raft: Raft) -> None:
        self._probe.role = raft.role
        self._probe.emit(
            RoleChanged(
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
                role=raft.role,
                term=raft.term,
                last_index=raft.last_index,
                last_term=raft.last_term,
            )
        )
        if raft.role == "leader" and raft.by_transfer:
            self._probe.emit(
                Transferred(
                    node=self._node,
                    incarnation=self._incarnation,
                    group=self._group,
                    term=raft.term,
                )
            )

    def configuration(self, configuration: Configuration, *, applied: bool) -> None:
        self._probe.emit(
            reconfigured(
                configuration,
                applied=applied,
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
            )
        )

    def appended(self, entries: Sequence[Entry], *, durable: bool) -> None:
        self._probe.emit(
            Appended(
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
                entries=tuple((entry.index, entry.term, entry.data) for entry in entries),
                durable=durable,
            )
        )

    def decided(self, decisions: Sequence[Decision], *, votes: bool) -> None:
        """Emit the granted `votes` among the decisions of the consensus, or all others.

        A vote counts from when it is durable: a node that crashes before may vote again.
        """
        for event, fields in decisions:
            is_vote = event is VoteDecided and fields["granted"] and not fields["pre"]
            if is_vote == votes:
                self._probe.emit(
                    event(
                        node=self._node, incarnation=self._incarnation, group=self._group, **fields
                    )
                )

    def promised_early(self, ready: Ready) -> None:
        """Emit a false claim for each vote and acknowledgement that is sent before what it promises
        is written.
        """
        entries, voted = ready.entries, ready.hard_state is not None
        for message in ready.messages_now:
            if isinstance(message, AppendReply):
                if message.ok and entries and message.index >= entries[0].index:
                    self._false_claim(f"entry {message.index} is acknowledged", message.index)
            elif isinstance(message, VoteReply) and message.granted and voted and not message.pre:
                self._false_claim(f"the vote for {message.to} is sent", 0)

    def _false_claim(self, what: str, index: int) -> None:
        self._probe.emit(
            FalseClaim(
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
                durable_id="D5",
                path=f"g{self._group}/wal",
                missing=f"{what} before it is written",
                index=index,
            )
        )

    def answered(self, request: int, query: Query, index: int, applied: int, raft: Raft) -> None:
        """Emit the answer to a read that had to wait for `index`."""
        self._probe.emit(
            ReadAnswered(
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
                request=request,
                keys=query.keys,
                index=index,
                applied=applied,
                role=raft.role,
                term=raft.term,
            )
        )

    def committed(self, entry: Entry, counted: CommitCount = NOT_COUNTED) -> None:
        """Emit the commit index of `entry`, if it is new."""
        if entry.index > self._commit:
            self._commit = entry.index
            by_count = counted.index == entry.index
            self._probe.emit(
                Committed(
                    node=self._node,
                    incarnation=self._incarnation,
                    group=self._group,
                    index=entry.index,
                    term=entry.term,
                    counted_term=counted.term if by_count else 0,
                    configuration=counted.configuration if by_count else 0,
                    acknowledged=counted.acknowledged if by_count else (),
                )
            )

    def applied(self, entry: Entry, outcome: ApplyOutcome) -> None:
        """Emit the outcome of an entry."""
        self._probe.emit(
            outcome.event(
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
                term=entry.term,
                replay=False,
                digest=zlib.crc32(entry.data),
            )
        )

    def halted(self, index: int, outcome: ApplyOutcome) -> None:
        """Emit that the replica halts at entry `index`."""
        self._probe.emit(
            Halted(
                node=self._node,
                incarnation=self._incarnation,
                group=self._group,
                index=index,
                opcode=outcome.opcode,
                error_class=outcome.error_class,
                message=outcome.message,
            )
        )
