"""Defects that were written without knowledge of the search. blind.toml lists them.

Their score is blind only as long as those who work on the search do not read this file.
"""

import time
from itertools import count
from typing import Any

from machine import Command, Machine, Outcome
from process import Settings, say
from raft import ELECTION_S
from server import Answer, Passed, Reply, Server

SLOW_SYNC_S = 2 * ELECTION_S
SESSION_IDLE_MS = 3000


# Late messages


class PassedNumberReused(Server):
    """A request that is passed on gets the lowest free number, even one that was given up."""

    def request(self, command: Command, reply: Reply, *, may_pass: bool = True) -> None:
        is_local = command[0] in ("status", "snapshot", "backup", "digest", "list", "nonce")
        if is_local or self.role == "leader" or not (self.leader and may_pass):
            super().request(command, reply, may_pass=may_pass)
            return
        number = next(free for free in count() if free not in self.passed)
        self.passed[number] = Passed(command, reply, self.clock.now, (self.term, self.leader))
        self.tell(self.leader, "request", number=number, command=command)


class EarlierReignCounts(Server):
    """A leader takes a follower's reply from an earlier term for one to its present beats."""

    def hear(self, kind: str, peer: str, term: int, **fields: Any) -> None:
        super().hear(kind, peer, term, **fields)
        # Its match is worthless, but the reply seems to show that the follower is there.
        if kind == "appended" and term < self.term:
            self.on_appended(peer, None, None, fields["beat"])


# Hanging disks


class SlowSyncFailsWrites(Server):
    """After a slow sync, a leader refuses the writes that wait, though they stay in the log."""

    def sync_log(self) -> None:
        if self.is_log_synced:
            return
        began = time.monotonic()
        super().sync_log()
        if time.monotonic() - began > SLOW_SYNC_S:
            for _, reply in self.proposed.values():
                reply({"fail": "the disk is too slow"})
            self.proposed = {}


class SlowDiskNeverStands(Server):
    """A node does not campaign after a slow sync. Only a fast one ends that, and needs a leader."""

    is_disk_slow = False

    def sync_log(self) -> None:
        if self.is_log_synced:
            return
        began = time.monotonic()
        super().sync_log()
        self.is_disk_slow = time.monotonic() - began > SLOW_SYNC_S
        if self.is_disk_slow:
            say("the disk is slow; leaving the lead to others")

    def campaign(self) -> None:
        if self.is_disk_slow:
            self.step_down()
            self.wait_for_leader()
        else:
            super().campaign()


# Members


class OldestChangeAtStart(Server):
    """A start takes the first change of members behind the snapshot, and not the last."""

    def recover_members(self) -> None:
        super().recover_members()
        # Only one change can be under way, but the log may hold many that are over.
        for index in range(self.members_after + 1, self.last + 1):
            kind, *words = self.command_at(index)
            if kind == "members":
                self.members_index, self.members = index, words[0]
                return


class VotesBySnapshotSize(Server):
    """A candidate takes the size of the cluster from its snapshot, not from its log."""

    def on_vote(self, peer: str) -> None:
        if self.role == "candidate":
            self.votes.add(peer)
            if 2 * len(self.votes.intersection(self.members)) > len(self.old_members):
                self.take_lead()


# Repeated requests


class OutageEndsSessions(Machine):
    """The leader's ticks keep the sessions alive, so they expire while there is no leader."""

    def execute(self, index: int, command: Command) -> Outcome:
        renewed_at = self.ceiling
        answer, changes = super().execute(index, command)
        if command[0] == "clock" and self.ceiling - renewed_at > SESSION_IDLE_MS:
            changes = [["sessions", session, None] for session in self.tables["sessions"]]
        return answer, changes


class SeenTakenForDone(Server):
    """A node answers the repeat of a request that it has accepted, whatever became of that."""

    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.accepted: dict[str, int] = {}

    def request(self, command: Command, reply: Reply, *, may_pass: bool = True) -> None:
        if command[0] != "add_once":
            super().request(command, reply, may_pass=may_pass)
            return
        session, number = str(command[1]), command[2]
        if self.accepted.get(session) == number:
            newest, position = self.machine.tables["sessions"].get(session, [0, None])
            reply({"ok": position if newest == number else None})
            return

        def note(answer: Answer) -> None:
            # A refused request may come again. One with an unknown outcome is overlooked.
            if "fail" in answer and self.accepted.get(session) == number:
                del self.accepted[session]
            reply(answer)

        self.accepted[session] = number
        super().request(command, note, may_pass=may_pass)
