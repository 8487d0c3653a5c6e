"""Heartbeats, their replies, and check quorum: a leader without a majority steps down.

A heartbeat carries the leader's term, the commit index (at most up to the follower's known match
index), and the number of its round. The round confirms reads (`read_index`) and reveals lost
messages (`progress`). No message is sent for a commit index alone: followers learn it from
heartbeats and appends, and a read starts a round at once.
"""

from reprise.cluster.reference.raft.messages import Heartbeat, HeartbeatReply
from reprise.cluster.reference.raft.peer import Peer
from reprise.cluster.reference.raft.quorum import agreed_value


class Heartbeats(Peer):
    """Send and handle heartbeats."""

    __slots__ = ()

    # Leader.

    def _wake_leader(self, now_ns: int) -> None:
        """Do what is due: step down, send heartbeats, continue a leadership transfer."""
        if now_ns >= self._quorum_due_ns:
            self._quorum_due_ns = self._quorum_contact_ns(now_ns) + self.config.election_timeout_ns
            if self._quorum_due_ns <= now_ns:
                self._become_follower(self.term, "", now_ns)
                return
        if now_ns >= self._heartbeat_due_ns:
            self._heartbeat_due_ns = now_ns + self.config.heartbeat_interval_ns
            self._send_heartbeats(detect_loss=True)
        self.deadline_ns = min(self._heartbeat_due_ns, self._quorum_due_ns)
        if self.transferee:
            self._continue_transfer(now_ns)

    def _quorum_contact_ns(self, now_ns: int) -> int:
        """Return the latest time since which a quorum has replied; this peer counts as `now_ns`."""
        heard_ns = {name: progress.heard_ns for name, progress in self._progress.items()}
        heard_ns[self.id] = now_ns
        return agreed_value(self.configuration, heard_ns)

    def _send_heartbeats(self, *, detect_loss: bool) -> None:
        """Send a round of heartbeats; with `detect_loss` its replies reveal lost messages."""
        self._round += 1
        for progress in self._progress.values():
            if detect_loss:
                progress.note_heartbeat(self._round)
            commit = min(progress.match, self.commit)
            self._send_now(Heartbeat(self.id, progress.name, self.term, commit, self._round))

    def _on_heartbeat_reply(self, message: HeartbeatReply, now_ns: int) -> None:
        progress = self._progress.get(message.sender)
        if progress is None:
            return
        progress.heard_ns = now_ns
        if message.read > progress.round:
            progress.round = message.read
            if self._rounds:
                self._confirm_rounds()
        if progress.take_overdue(message.read):
            if progress.state == "snapshot":
                self._send_chunk(progress)
            else:
                progress.retry()
                self._replicate_to(progress)

    # Follower.

    def _on_heartbeat(self, message: Heartbeat, now_ns: int) -> None:
        self._note_leader_contact(message.sender, now_ns)
        self._take_commit(message.commit)
        self._promise(HeartbeatReply(self.id, message.sender, self.term, message.read))
