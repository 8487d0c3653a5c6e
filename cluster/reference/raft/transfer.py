"""Leadership transfer without waiting for an election timeout (thesis section 3.10).

The leader refuses proposals, replicates its whole log to the chosen voter and asks it to campaign
at once. That election needs no pre-vote, and voters grant it despite recent contact with the
leader. The leader steps down when it sees the new term. If it does not within an election timeout,
it continues to lead; a delayed request to campaign may still replace it later.
"""

from reprise.cluster.reference.raft.errors import ChangeRefused, NotLeader, NotNow
from reprise.cluster.reference.raft.messages import TimeoutNow
from reprise.cluster.reference.raft.peer import Peer
from reprise.cluster.reference.raft.progress import Progress


class LeadershipTransfer(Peer):
    """Transfer leadership to a chosen voter."""

    __slots__ = ()

    # Leader.

    def transfer(self, target: str, now_ns: int) -> None:
        """Start to transfer leadership to `target`.

        The transfer is over when `transferee` is empty again; `leader` then shows the result. Raise
        NotLeader, NotNow (another transfer is running) or ChangeRefused (`target` is not another
        voter), without effect.
        """
        if self.role != "leader":
            raise NotLeader(self.leader)
        if self.transferee:
            raise NotNow(f"leadership is on its way to {self.transferee} already")
        if target == self.id or not self._may_lead(target):
            raise ChangeRefused(f"{target} is no other voter")
        self.transferee = target
        self.summoned = False
        self._transfer_due_ns = now_ns + self.config.election_timeout_ns
        self.deadline_ns = min(self.deadline_ns, self._transfer_due_ns)
        self._request_campaign()

    def _continue_transfer(self, now_ns: int) -> None:
        """Repeat the request, which may have been lost, or end the transfer after its timeout."""
        if now_ns >= self._transfer_due_ns:
            self.transferee = ""
            return
        self._request_campaign()
        self.deadline_ns = min(self.deadline_ns, self._transfer_due_ns)

    def _may_lead(self, target: str) -> bool:
        return target in self.configuration.voters

    def _request_campaign(self) -> None:
        """Ask the transferee to campaign if it has the whole log. Repeating this is harmless."""
        progress = self._progress.get(self.transferee)
        if progress is not None and self._has_whole_log(progress):
            self.summoned = True
            self._send_now(TimeoutNow(self.id, progress.name, self.term))

    def _has_whole_log(self, progress: Progress) -> bool:
        return progress.match == self.log.last_index

    # Transferee.

    def _on_timeout_now(self, message: TimeoutNow, now_ns: int) -> None:
        self._note_leader_contact(message.sender, now_ns)
        if self._pending_install is None and self._may_campaign():
            self._become_candidate(now_ns, transfer=True)
