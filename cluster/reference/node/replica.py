"""One Raft group of a node: the order of work between Raft, disk, state machine and outbox.

The order is the safety argument: `cluster.reference.raft.ready` explains it, and only this module
carries it out. Deterministic: every call passes the time, and effects go to the outbox as soon as
they are allowed, so a crash keeps what was sent and loses the rest.

A call from outside only steps Raft; `work` then does everything that became ready. That is how
requests that arrive together share one fsync.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence

import msgspec

from reprise.cluster.reference.encryption.payloads import Registration
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.machine.entries import (
    OPCODE_BATCH,
    OPCODE_KV,
    encode_entry,
    encode_registration_payload,
    is_raft_cutover,
    opcode_of,
)
from reprise.cluster.reference.machine.halt_check import HaltCheck, NotReady, RegistrationRefused
from reprise.cluster.reference.machine.outcome import ApplyOutcome
from reprise.cluster.reference.node.clock import no_wall_clock
from reprise.cluster.reference.node.commit_stamps import CommitStamps
from reprise.cluster.reference.node.compaction import Compaction
from reprise.cluster.reference.node.config import NodeConfig
from reprise.cluster.reference.node.crash_points import NodeProbe
from reprise.cluster.reference.node.forwarded_writes import ForwardedWrites
from reprise.cluster.reference.node.group_state import GroupState
from reprise.cluster.reference.node.halted import NodeHalted
from reprise.cluster.reference.node.member_poll import MemberPoll, capability
from reprise.cluster.reference.node.membership import PendingTransfer, save_configuration
from reprise.cluster.reference.node.outbox import Outbox
from reprise.cluster.reference.node.queries import Query
from reprise.cluster.reference.node.recovery import RecoveredGroup, open_group
from reprise.cluster.reference.node.snapshots import install_received, take_snapshot
from reprise.cluster.reference.node.trace_events import TraceEmitter
from reprise.cluster.reference.node.waiting_reads import WaitingReads
from reprise.cluster.reference.node.writer_registration import WriterRegistration
from reprise.cluster.reference.raft.core import (
    ConfigurationChange,
    NotLeader,
    NotNow,
    TooManyInFlight,
)
from reprise.cluster.reference.raft.messages import (
    Capability,
    CapabilityRequest,
    Entry,
    ForwardedWrite,
    Message,
    RegisterWriter,
)
from reprise.cluster.reference.raft.ready import Ready
from reprise.cluster.reference.storage.disk import Disk
from reprise.cluster.reference.storage.wal import LogFailed
from reprise.cluster.requests import Reply, ok, refused, unknown

__all__ = ["NodeHalted", "Outbox", "Replica"]

_ENTRY_REPLACED = unknown(
    "Unavailable", "the entry lost its place in this node's log; others may hold it"
)

NEVER = 1 << 63
"""A snapshot threshold that is never reached."""

_BATCHED_OPCODES = (OPCODE_KV, OPCODE_BATCH)


class Replica(GroupState):
    """One Raft group.

    `open` recovers it and replays committed entries, which may raise `NodeHalted`.
    """

    def __init__(
        self,
        *,
        config: NodeConfig,
        group: int,
        disk: Disk,
        parts: Components,
        probe: NodeProbe,
        outbox: Outbox,
        opened: RecoveredGroup,
        wall_ns: Callable[[], int] = no_wall_clock,
    ) -> None:
        super().__init__(
            config=config, group=group, disk=disk, parts=parts, probe=probe, opened=opened
        )
        self._snapshot_threshold = config.snapshot_threshold or NEVER
        self.halted: NodeHalted | None = None
        self._outbox = outbox
        self._proposals: dict[int, tuple[int, int]] = {}
        """Log index -> (term, request) of proposals made here and not yet applied."""
        self._snapshot_job: Generator[None, None, None] | None = None
        self._transfer: PendingTransfer | None = None
        self.poll: MemberPoll | None = None
        """The question to all members before a cutover, while it is open."""
        keys = self.machine.keys
        self._writer = (
            WriterRegistration(keys, config.election_timeout_ns) if keys and group == 0 else None
        )
        self._cutover_at = self._cutover_term = 0
        """Index and term of the raft cutover that this node appended last."""
        self._stamps = self.make_stamps(self, self._append, wall_ns) if config.mvcc else None
        self._compaction = Compaction(self) if config.mvcc and config.version_retention_ns else None
        self._forwarded = self.make_forwarded(self, outbox) if config.forward_writes else None
        self._events = TraceEmitter(config, group, probe, self.raft)
        self._reads = WaitingReads(self, outbox, self._events)

    make_stamps = CommitStamps
    make_forwarded = ForwardedWrites

    @staticmethod
    def halts_alone(halt: NodeHalted) -> bool:
        """Return whether a node serves its other groups if this one halts while the node starts."""
        return halt.repeats

    @classmethod
    def open(
        cls,
        *,
        config: NodeConfig,
        group: int,
        disk: Disk,
        parts: Components,
        probe: NodeProbe,
        outbox: Outbox,
        below: Callable[[int], int],
        now_ns: int,
        wall_ns: Callable[[], int] = no_wall_clock,
    ) -> Replica:
        """Recover group `group` from `disk` and replay committed entries.

        Raises NodeHalted and the exceptions of `recovery.open_group`.
        """
        opened = open_group(
            config=config,
            group=group,
            disk=disk,
            parts=parts,
            probe=probe,
            below=below,
            now_ns=now_ns,
        )
        replica = cls(
            config=config,
            group=group,
            disk=disk,
            parts=parts,
            probe=probe,
            outbox=outbox,
            opened=opened,
            wall_ns=wall_ns,
        )
        try:
            replica.work(now_ns)
        except BaseException:
            replica.abandon()
            raise
        return replica

    # -- messages and requests ---------------------------------------------------------------------

    def receive(self, message: Message, now_ns: int) -> None:
        """Take a peer's message; call `work` afterwards."""
        if type(message) is RegisterWriter:
            registration = Registration(message.dek_id, message.full_node_id, message.local_epoch)
            self._propose_writer(registration, now_ns)
        elif type(message) is CapabilityRequest:
            capable = self.machine.keys is not None
            self._outbox.send(self.group, capability(message, capable=capable))
        elif type(message) is Capability:
            if self.poll is not None:
                self.poll.take(message)
        elif type(message) is ForwardedWrite:
            self._propose_forwarded(message.data, now_ns)
        else:
            self.raft.step(message, now_ns)

    def take(self, now_ns: int, message: Message) -> None:
        """Take a peer's message and do the resulting work. Raises NodeHalted."""
        self.receive(message, now_ns)
        self.work(now_ns)

    def wake(self, now_ns: int) -> None:
        """Run what is due: elections, heartbeats."""
        if now_ns >= self.raft.deadline_ns:
            self.raft.wake(now_ns)

    def deadline_ns(self, now_ns: int) -> int:
        """Return when `wake` is needed next."""
        compacting = self._compaction is not None and self._compaction.running
        return now_ns if compacting or self._snapshot_job is not None else self.raft.deadline_ns

    def propose(self, request: int, payload: bytes, now_ns: int) -> None:
        """Propose a payload for `request`; the reply follows when the entry is applied here.

        Raises the exceptions of `Raft.propose`.
        """
        if self._forwarded is None or not self._forwarded.forward(payload, request, now_ns):
            self._track_proposal(request, *self._append(self._stamped(payload, now_ns), now_ns))

    def _propose_forwarded(self, data: bytes, now_ns: int) -> None:
        """Propose a write that a follower got. If that is not possible now, its outcome
        is unknown.
        """
        try:
            self._append(self._stamped(data, now_ns), now_ns)
        except (NotLeader, NotNow, TooManyInFlight):
            return

    def _append(self, data: bytes, now_ns: int) -> tuple[int, int]:
        """Append an entry to the leader's log, encrypted if need be; return its index and term.

        Raises the exceptions of `Raft.propose`.
        """
        keys = self.machine.keys
        if keys is None:
            return self.raft.propose(data, now_ns)
        self._check_cutover(data)
        if self._writer is not None and keys.encrypts("raft"):
            self._writer.require("raft")
        appended = self.raft.propose(keys.wrap(data), now_ns)
        if is_raft_cutover(data):
            self._cutover_at, self._cutover_term = appended
        return appended

    def _stamped(self, data: bytes, now_ns: int) -> bytes:
        """Return the data of an entry, with commit timestamps if the store has versions."""
        return data if self._stamps is None else self._stamps.stamped(data, now_ns)

    def _check_cutover(self, payload: bytes) -> None:
        """Refuse a proposal that could get on the wrong side of the raft cutover.

        A leader does not know of a cutover in its log before it has applied an entry of its own
        term, nor of its own one before that is applied. One of an earlier term is applied by then,
        or has lost its place. Raise NotLeader or NotNow.
        """
        raft, applied = self.raft, self.machine.applied
        if raft.role != "leader":
            raise NotLeader(raft.leader)
        if raft.term_of(applied) != raft.term:
            raise NotNow("this leader has not applied an entry of its own term yet; try again")
        if raft.term == self._cutover_term and applied < self._cutover_at:
            raise NotNow("the encryption of raft entries is about to begin; try again")

    def _register_writer(self, writer: WriterRegistration, now_ns: int) -> None:
        """Request the registrations that are due: here if this node leads, else at the leader."""
        raft = self.raft
        if not raft.leader:
            return
        for registration in writer.due(self.machine, now_ns):
            if raft.role == "leader":
                self._propose_writer(registration, now_ns)
            else:
                fields = msgspec.structs.astuple(registration)
                message = RegisterWriter(raft.id, raft.leader, raft.term, *fields)
                self._outbox.send(self.group, message)

    def _propose_writer(self, registration: Registration, now_ns: int) -> None:
        """Propose the registration of a member, unless that is not possible now: it asks again."""
        keys = self.machine.keys
        if keys is None:
            return
        data = encode_entry(0, encode_registration_payload(registration))
        try:
            self.check_registration(registration)
            self._check_cutover(data)
            self.raft.propose(keys.wrap(data), now_ns)
        except (NotLeader, NotNow, RegistrationRefused, TooManyInFlight):
            return

    def change(
        self, request: int, change: ConfigurationChange, expected_index: int, now_ns: int
    ) -> None:
        """Change the membership for `request`; the reply follows as for a proposal.

        Raises the exceptions of `Raft.change`.
        """
        index, term = self.raft.change(change, now_ns, expected_index)
        self._track_proposal(request, index, term)
        self.probe.index = index
        self.probe.reach("join.after_confchange_proposed")
        self.probe.index = 0

    def transfer(self, request: int, target: str, now_ns: int) -> Reply | None:
        """Transfer leadership to `target`; return the reply, or None if it follows later.

        Raises the exceptions of `Raft.transfer`.
        """
        raft = self.raft
        if raft.role == "leader" and target == raft.id:
            return ok({"leader": target, "term": raft.term})
        raft.transfer(target, now_ns)
        self._transfer = PendingTransfer(request, target, now_ns)
        return None

    def _track_proposal(self, request: int, index: int, term: int) -> None:
        earlier = self._proposals.get(index)
        if earlier is not None:
            self._outbox.complete(earlier[1], _ENTRY_REPLACED)
        self._proposals[index] = (term, request)

    def read(self, request: int, query: Query, now_ns: int) -> None:
        """Reply to `request` linearizably, now or later; refuse it if no leader confirms
        the read.
        """
        self._reads.add(request, query, now_ns)
        self.raft.read(request, now_ns)

    def read_here(self, request: int, query: Query, at_least: int, now_ns: int) -> None:
        """Reply to `request` from this replica's state once its applied index is `at_least` this.

        Other replicas may have newer values.
        """
        self._reads.add(request, query, now_ns)
        self._reads.indexed.append((at_least, request))
        self._reads.answer()

    def check_registration(self, registration: Registration) -> None:
        """Return if proposing `registration` now cannot halt a replica.

        Raises RegistrationRefused (definite) and NotLeader. Until a leader has applied the no-op of
        its own term, it does not know which earlier entries are committed and refuses.
        """
        raft, machine = self.raft, self.machine
        if raft.role != "leader":
            raise NotLeader(raft.leader)
        if raft.term_of(machine.applied) != raft.term:
            raise NotReady("this leader has not applied an entry of its own term yet; try again")
        HaltCheck(machine.store.get, self.log_tail()).admit(registration)

    def log_tail(self) -> Sequence[Entry]:
        """Return the entries that are not applied yet, decrypted."""
        machine, raft = self.machine, self.raft
        tail = raft.slice(machine.applied + 1, raft.last_index)
        keys = machine.keys
        if keys is None:
            return tail
        return [
            Entry(entry.index, entry.term, keys.readable(entry.index, entry.data)) for entry in tail
        ]

    # -- work --------------------------------------------------------------------------------------

    def work(self, now_ns: int) -> None:
        """Do everything that Raft has ready, then one step of a snapshot in progress.

        Raises NodeHalted.
        """
        raft = self.raft
        if self.poll is not None and self.poll.is_over(now_ns):
            poll, self.poll = self.poll, None
            poll.finish(self._outbox.complete, now_ns)
        elif self.poll is not None:
            for message in self.poll.due(raft.id, raft.term, now_ns):
                self._outbox.send(self.group, message)
        more = raft.has_ready()
        while more:
            ready = raft.ready()
            self._handle(ready, now_ns)
            # Sending messages and answering reads cause no further work.
            wrote = ready.entries or ready.committed or ready.install is not None
            more = bool(wrote) and raft.has_ready()
        # Not in `wake`: a follower that hears from its leader is never woken.
        self._reads.time_out(now_ns)
        if self._writer is not None:
            self._register_writer(self._writer, now_ns)
        if self._stamps is not None:
            self._stamps.renew(now_ns)
        if self._compaction is not None:
            self._compaction.step()
        if self._forwarded is not None:
            self._forwarded.time_out(now_ns)
        if self._transfer is not None:
            self._finish_transfer(self._transfer, now_ns)
        if self._snapshot_job is not None:
            self._continue_snapshot()
        elif self.machine.applied - self.snapshot_index >= self._snapshot_threshold:
            self.start_snapshot()

    def _handle(self, ready: Ready, now_ns: int) -> None:
        """Process one `Ready` in the order that `cluster.reference.raft.ready` prescribes."""
        send = self._outbox.send
        group = self.group
        events = self._events
        if events.tracing:
            events.standing(self.raft)
            if ready.decisions:
                events.decided(ready.decisions, votes=False)
            if ready.entries or ready.hard_state is not None:
                events.promised_early(ready)
        for message in ready.messages_now:
            send(group, message)
        for chunk in ready.chunks:
            self.stored_snapshots.files.spool_write(chunk.meta.index, chunk.offset, chunk.data)
        if ready.install is not None:
            self._abandon_proposals()
            self._drop_jobs()
            install_received(self, ready.install)
        if ready.entries or ready.hard_state is not None:
            self.journal.write(ready.entries, ready.hard_state, sync=ready.must_sync)
            if ready.entries and events.tracing:
                events.appended(ready.entries, durable=ready.must_sync)
        if ready.decisions and events.tracing:
            events.decided(ready.decisions, votes=True)
        for message in ready.messages_after:
            send(group, message)
        self.raft.advance(ready, now_ns)
        if ready.committed:
            self.probe.index = ready.committed[0].index
            self.probe.opcode = opcode_of(ready.committed[0].data)
            self.probe.reach("eng.after_send_before_apply")
            self._apply(ready.committed)
        self._reads.take(ready.reads, ready.lost_reads)

    def _apply(self, committed: Sequence[Entry]) -> None:
        """Apply in order.

        Consecutive KV entries share one synced batch; a registration gets its own.
        """
        probe = self.probe
        machine = self.machine
        if probe.tracing:
            self._events.committed(committed[-1], self.raft.counted)
        batch: list[tuple[Entry, ApplyOutcome]] = []
        for entry in committed:
            opcode = opcode_of(entry.data) if machine.keys is None else machine.opcode_of(entry)
            probe.index = entry.index
            probe.opcode = opcode
            batched = opcode in _BATCHED_OPCODES
            if batch and not batched:
                self._finish(batch)
                batch = []
                probe.index = entry.index
                probe.opcode = opcode
            probe.reach("eng.before_apply")
            outcome = machine.apply(entry)
            batch.append((entry, outcome))
            if outcome.halt:
                self._finish(batch[:-1])
                self._halt(entry, outcome)
            if not batched:
                self._finish(batch)
                batch = []
        self._finish(batch)
        probe.index = 0
        probe.opcode = -1

    def _finish(self, batch: Sequence[tuple[Entry, ApplyOutcome]]) -> None:
        """Make the effects of `batch` durable, advance the applied index, answer the proposers."""
        if not batch:
            return
        probe = self.probe
        failure = self.machine.flush()
        if failure is not None:
            self._halt(batch[0][0], failure)
        for entry, outcome in batch:
            probe.index = entry.index
            probe.opcode = outcome.opcode
            if probe.tracing:
                self._events.applied(entry, outcome)
            probe.reach("eng.after_apply_before_set_applied")
            failure = self.machine.settle()
            if failure is not None:
                self._halt(entry, failure, traced=True)
            self.raft.applied_to(entry.index)
            if outcome.decision == "configuration":
                self._configuration_applied(entry.index)
            probe.reach("eng.after_set_applied_before_resolve")
            self._resolve(entry, outcome)
            probe.reach("eng.after_resolve")

    def _configuration_applied(self, index: int) -> None:
        """Save the configuration of entry `index` in the membership file."""
        configuration = self.raft.configuration_at(index)
        self.probe.reach("join.after_confchange_applied_before_peers_file")
        save_configuration(self, configuration)
        if self.probe.tracing:
            self._events.configuration(configuration, applied=True)

    def _resolve(self, entry: Entry, outcome: ApplyOutcome) -> None:
        if self._forwarded is not None:
            self._forwarded.resolve(entry, _reply(entry, outcome))
        waiting = self._proposals.pop(entry.index, None)
        if waiting is None:
            return
        term, request = waiting
        if term != entry.term:
            reply = refused("Aborted", "another leader's entry took this place in the log")
        else:
            reply = _reply(entry, outcome)
        self._outbox.complete(request, reply)

    def _halt(self, entry: Entry, outcome: ApplyOutcome, *, traced: bool = False) -> None:
        """Stop applying: the applied index stays below `entry`.

        The commit index is persisted so that the next start halts too. A leader first sends its
        followers the commit index, so that they reach the same entry. `traced`: the entry's event
        is already in the trace, and only its index could not be stored.
        """
        probe = self.probe
        for message in self.raft.last_words():
            self._outbox.send(self.group, message)
        if probe.tracing:
            if not traced:
                self._events.applied(entry, outcome)
            self._events.halted(entry.index, outcome)
        probe.reach("eng.halt")
        self.halted = NodeHalted(
            group=self.group,
            index=entry.index,
            opcode=outcome.opcode,
            error_class=outcome.error_class,
            message=outcome.message,
        )
        try:
            self.journal.write((), self.raft.hard_state(), sync=True)
        except LogFailed as error:
            # A disk that failed the store may fail the log too. The halt came first: report it.
            raise self.halted from error
        probe.claim("D5", f"g{self.group}/wal")
        raise self.halted

    def _finish_transfer(self, transfer: PendingTransfer, now_ns: int) -> None:
        reply = transfer.outcome(self.raft, now_ns)
        if reply is not None:
            self._transfer = None
            self._outbox.complete(transfer.request, reply)

    def _abandon_proposals(self) -> None:
        for _, request in self._proposals.values():
            self._outbox.complete(request, _ENTRY_REPLACED)
        self._proposals.clear()

    # -- snapshots ---------------------------------------------------------------------------------

    def start_snapshot(self) -> bool:
        """Begin a local snapshot.

        Return False if one is in progress, nothing is new, or the replica is still recovering.
        """
        if (
            self._snapshot_job is not None
            or self.machine.recovering
            or self.machine.applied <= self.snapshot_index
        ):
            return False
        self._snapshot_job = take_snapshot(self)
        return True

    def _continue_snapshot(self) -> None:
        job = self._snapshot_job
        if job is not None and next(job, "done") == "done":
            self._snapshot_job = None

    def _drop_jobs(self) -> None:
        """Abandon a local snapshot and a compaction in progress."""
        job, self._snapshot_job = self._snapshot_job, None
        if job is not None:
            job.close()
        if self._compaction is not None:
            self._compaction.drop()

    # -- end ---------------------------------------------------------------------------------------

    def close(self) -> None:
        """Stop cleanly: persist the commit index, close all files."""
        self.journal.write((), self.raft.hard_state(), sync=True)
        self.machine.store.close()
        self._release()

    def abandon(self) -> None:
        """Release everything after a crash or a failure, writing nothing."""
        self.directory.abandon()
        self._release()

    def _release(self) -> None:
        self._drop_jobs()
        self.stored_snapshots.files.close()
        self.journal.close()


def _reply(entry: Entry, outcome: ApplyOutcome) -> Reply:
    """Return the reply to the proposer of an applied entry."""
    if outcome.error_class:
        return refused(outcome.error_class, outcome.message)
    return ok({"index": entry.index, "decision": outcome.decision, "result": outcome.result})
