"""Log replication and commitment (paper sections 5.3 and 5.4.2).

Leader: appends are pipelined up to a limit. After a rejection, it sends one append at a time,
starting after the last entry on which the logs may agree. Only entries of the leader's own term are
committed by counting replicas (Figure 8), and the leader's own copy counts once it is fsynced.

Follower: an append is accepted if the previous entry matches; the reply is sent after the fsync.
"""

from reprise.cluster.reference.raft.errors import RaftInvariantBroken
from reprise.cluster.reference.raft.log import NO_TERM
from reprise.cluster.reference.raft.messages import Append, AppendReply, Entry
from reprise.cluster.reference.raft.peer import CommitCount, Peer
from reprise.cluster.reference.raft.progress import Progress
from reprise.cluster.reference.raft.quorum import agreed_value
from reprise.cluster.trace import MatchLost, Truncated


class Replication(Peer):
    """Send and handle appends, and advance the commit index."""

    __slots__ = ()

    # Leader: sending.

    def _replicate_to_all(self) -> None:
        self._replicated = self.log.last_index
        for progress in self._progress.values():
            self._replicate_to(progress)

    def _replicate_to(self, progress: Progress) -> None:
        """Send the entries that the follower lacks, as far as its state and the limits allow."""
        log = self.log
        while progress.state != "snapshot" and not progress.paused:
            first = progress.next
            sending_ahead = progress.state == "replicate"
            if sending_ahead and (
                first > log.last_index or len(progress.window) >= self.config.appends_in_flight_max
            ):
                return
            previous_term = log.term_at(first - 1)
            if previous_term == NO_TERM:
                self._start_snapshot(progress)
                return
            last = first - 1 if self.config.empty_probes and not sending_ahead else log.last_index
            entries = log.take(first, last, self.config.append_bytes_max)
            self._send_now(
                Append(
                    self.id,
                    progress.name,
                    self.term,
                    first - 1,
                    previous_term,
                    self.commit,
                    entries,
                )
            )
            if sending_ahead:
                progress.next = first + len(entries)
                progress.window.append(progress.next - 1)
            else:
                progress.paused = True

    # Leader: replies.

    def _on_append_reply(self, message: AppendReply, now_ns: int) -> None:
        progress = self._progress.get(message.sender)
        if progress is None:
            return
        progress.heard_ns = now_ns
        match = progress.match
        if message.ok:
            self._on_acknowledged(progress, message.index, now_ns)
        else:
            agreement, _ = self.log.last_agreement(message.hint_index, message.hint_term)
            if progress.reject(message.index, agreement):
                self._replicate_to(progress)
                if agreement < match == message.index:
                    self._report_match_lost(progress.name, match, agreement)
        if progress.match < match:
            self._report_match_lost(progress.name, match, progress.match)

    def _report_match_lost(self, follower: str, before: int, index: int) -> None:
        self._decided(MatchLost, follower=follower, before=before, index=index)

    def _on_acknowledged(self, progress: Progress, index: int, now_ns: int) -> None:
        if index > self.log.last_index:
            what = f"{progress.name} acknowledged {index}, the log ends at {self.log.last_index}"
            raise RaftInvariantBroken(self.id, what)
        advanced = progress.acknowledge(index)
        if progress.state == "probe":
            if index == progress.match:
                progress.replicate()
        elif progress.state == "snapshot" and progress.match >= self.log.offset:
            progress.replicate()
        if advanced and index > self.commit:
            self._commit_by_count(now_ns)
        if self.role != "leader":
            return
        if self.transferee == progress.name:
            self._request_campaign()
        if progress.next <= self.log.last_index:
            self._replicate_to(progress)

    # Leader: commitment.

    def _commit_by_count(self, now_ns: int) -> None:
        """Commit what is durable on a quorum, if `_may_commit` allows it, and act on it."""
        index = self._quorum_commit_index()
        if self._may_commit(index):
            self._take_commit(index)
            holders = [name for name, other in self._progress.items() if other.match >= index]
            if self.log.stable >= index:
                holders.append(self.id)
            configuration = self.configuration.index
            self.counted = CommitCount(index, self.term, configuration, tuple(holders))
            self._unblock_reads()
            self._after_commit(now_ns)

    def _quorum_commit_index(self) -> int:
        """Return the highest index that is durable on a quorum, which may include this node."""
        matches = {name: progress.match for name, progress in self._progress.items()}
        matches[self.id] = self.log.stable
        return agreed_value(self.configuration, matches)

    def _may_commit(self, index: int) -> bool:
        """Whether counting replicas may commit `index`: it is new and of this term (Figure 8)."""
        return index > self.commit and self.log.term_at(index) == self.term

    # Follower.

    def _on_append(self, message: Append, now_ns: int) -> None:
        self._note_leader_contact(message.sender, now_ns)
        if self._pending_install is not None:
            return  # The log is about to be replaced; the leader will send again.
        self._promise(self._append_outcome(message))
        if self.log.truncated is not None:
            self._report_truncation(*self.log.truncated, message.sender)

    def _report_truncation(self, first: int, last: int, old_term: int, sender: str) -> None:
        self.log.truncated = None
        new_term = self.log.term_at(first)
        self._decided(
            Truncated, first=first, last=last, old_term=old_term, new_term=new_term, sender=sender
        )

    def _append_outcome(self, message: Append) -> AppendReply:
        """Append the entries if the previous one matches; return the reply."""
        log = self.log
        previous = message.prev_index
        entries = message.entries
        if previous < self.commit:
            # A late or repeated append, or the final append of a halting leader that has not
            # received all acknowledgements. Committed entries match in any case; later ones may be
            # new.
            known = self.commit - previous
            if known >= len(entries):
                return AppendReply(self.id, message.sender, self.term, True, self.commit, 0, 0)
            entries = entries[known - 1 :]
        elif log.term_at(previous) != message.prev_term:
            index, term = log.last_agreement(previous, message.prev_term)
            return AppendReply(self.id, message.sender, self.term, False, previous, index, term)
        if entries:
            self._take_entries(entries, message.sender)
        last = previous + len(message.entries)
        self._take_commit(min(message.commit, self._matched_up_to(last)))
        return AppendReply(self.id, message.sender, self.term, True, last, 0, 0)

    def _matched_up_to(self, last: int) -> int:
        """Return how far this log is known to be the leader's after an append that ends
        at `last`.
        """
        return last

    def _take_entries(self, entries: tuple[Entry, ...], sender: str) -> None:
        """Append the new entries; the first conflicting one replaces the log from its index on."""
        log = self.log
        for position, entry in enumerate(entries):
            index = entry.index
            if log.term_at(index) == entry.term:
                continue
            if index <= self.commit:
                what = (
                    f"{sender} replaces entry {index} of term {log.term_at(index)} by one of term"
                    f" {entry.term}, but {self.commit} is committed"
                )
                raise RaftInvariantBroken(self.id, what)
            if index <= log.last_index:
                log.cut(index)
            log.extend(entries[position:] if position else entries)
            return
