"""Raft: elections, the replication of the log, and the transfer of snapshots.

A message of the kind ``append`` is handled by the method `on_append`, and so on.
"""

import json
from typing import Any

from links import Link, Network
from process import Clock, Settings, halt, say
from replica import Entry, Replica

HEARTBEAT_S = 0.15
ELECTION_S = 0.5
SILENCE_S = 1.0
"""After so long without an answer, a link is opened again, and a snapshot is sent again."""
ENTRIES_MAX = 200
CHUNK_BYTES = 64 * 1024


class Raft(Replica):
    """A replica that agrees with others on its log."""

    def __init__(self, settings: Settings) -> None:
        self.clock = Clock()
        super().__init__(settings)
        self.network = Network(settings.addresses[self.name], self.clock, self.events)
        self.links: dict[str, Link] = {}
        self.heard_at: dict[str, float] = {}
        self.role = "follower"
        self.leader: str | None = None
        self.chunks = ""
        self.wait_for_leader()

    # Messages

    def tell(self, peer: str, kind: str, **fields: Any) -> None:
        link = self.links.get(peer)
        if link and self.clock.now - max(link.opened_at, self.heard_at.get(peer, 0)) > SILENCE_S:
            link.close()
        if not (link and link.is_open):
            link = self.links[peer] = self.network.connect(self.address_of(peer))
        if kind == "appended" and fields["match"] is not None:
            self.events.add("acknowledged", term=self.term, index=fields["match"])
        link.send({"kind": kind, "peer": self.name, "term": self.term, **fields})

    def address_of(self, peer: str) -> str:
        """A member that the command line lacks is found by its host name."""
        return self.settings.addresses.get(peer, peer)

    def hear(self, kind: str, peer: str, term: int, **fields: Any) -> None:
        self.heard_at[peer] = self.clock.now
        if term > self.term:
            self.set_term(term, None)
            self.step_down()
        # What a node passes on for its clients belongs to no term.
        if term == self.term or kind in ("request", "answer"):
            getattr(self, f"on_{kind}")(peer, **fields)
        elif kind == "append":
            self.tell(peer, "newer_term")

    def on_newer_term(self, peer: str) -> None:
        """Do nothing: the term of the message has had its effect."""

    def others(self) -> list[str]:
        return [member for member in self.members if member != self.name]

    def is_majority(self, names: set[str]) -> bool:
        return 2 * len(names.intersection(self.members)) > len(self.members)

    # Elections

    def wait_for_leader(self) -> None:
        self.timer = self.clock.now + ELECTION_S * (1 + self.dice.roll() / 2**32)

    def follow(self, peer: str) -> None:
        self.role, self.leader = "follower", peer
        self.wait_for_leader()

    def step_down(self) -> None:
        if self.role == "leader":
            self.wait_for_leader()
        self.role, self.leader = "follower", None

    def campaign(self) -> None:
        self.step_down()
        self.wait_for_leader()
        if self.name not in self.members:
            return
        self.set_term(self.term + 1, self.name)
        self.events.add("voted", term=self.term, candidate=self.name, **self.log_end())
        self.role = "candidate"
        self.votes: set[str] = set()
        for peer in self.others():
            self.tell(peer, "ask_vote", newest=[self.term_at(self.last), self.last])
        self.on_vote(self.name)

    def on_ask_vote(self, peer: str, newest: list[int]) -> None:
        if self.vote in (None, peer) and newest >= [self.term_at(self.last), self.last]:
            self.set_term(self.term, peer)
            self.wait_for_leader()
            self.give_vote(peer, newest)

    def give_vote(self, peer: str, newest: list[int]) -> None:
        offered = {"candidate_term": newest[0], "candidate_index": newest[1]}
        self.events.add("voted", term=self.term, candidate=peer, **self.log_end(), **offered)
        self.tell(peer, "vote")

    def on_vote(self, peer: str) -> None:
        if self.role == "candidate":
            self.votes.add(peer)
            if self.is_majority(self.votes):
                self.take_lead()

    def take_lead(self) -> None:
        self.role, self.leader = "leader", self.name
        self.first_of_term = self.last + 1
        self.led_since = self.clock.now
        self.next: dict[str, int] = {}
        self.match: dict[str, int] = {}
        self.snapshot_sent_at: dict[str, float] = {}
        # Rounds of messages are numbered, so that a read can wait for one that began after it.
        self.beat = 0
        self.answered_beats: dict[str, int] = {}
        self.timer = 0
        say(f"leading term {self.term}")
        votes = {"by": sorted(self.votes), "voters": self.members}
        self.events.add("leader", term=self.term, **self.log_end(), **votes)

    def may_go_on_leading(self) -> bool:
        """Return whether the leader is still a member, and hears from a majority."""
        if self.name not in self.members and self.commit >= self.members_index:
            return False
        near = {
            peer
            for peer in self.members
            if self.clock.now - max(self.led_since, self.heard_at.get(peer, 0)) < 2 * ELECTION_S
        }
        return self.is_majority({self.name, *near})

    # Replication, at the leader

    def send_beat(self) -> None:
        self.beat += 1
        self.timer = self.clock.now + HEARTBEAT_S
        for peer in self.others():
            self.replicate(peer)

    def replicate(self, peer: str) -> None:
        start = self.next.setdefault(peer, min(self.first_of_term, self.last + 1))
        if start <= self.base or peer in self.snapshot_sent_at:
            self.tell(peer, "append", before=None, entries=[], commit=0, beat=self.beat)
            return
        before = [start - 1, self.term_at(start - 1)]
        entries = self.log[start - self.base - 1 :][:ENTRIES_MAX]
        commit = self.commit
        self.tell(peer, "append", before=before, entries=entries, commit=commit, beat=self.beat)
        self.next[peer] = start + len(entries)

    def on_appended(self, peer: str, match: int | None, hint: int | None, beat: int) -> None:
        """Note how far a follower's log matches, or go back to its hint."""
        if self.role != "leader" or peer not in self.members:
            return
        self.answered_beats[peer] = max(beat, self.answered_beats.get(peer, 0))
        if match is not None:
            self.match[peer] = max(match, self.match.get(peer, 0))
            self.next[peer] = max(match + 1, self.next.get(peer, 0))
            # Only the answer to a snapshot belongs to no beat.
            if not beat:
                self.snapshot_sent_at.pop(peer, None)
        elif hint is not None:
            self.next[peer] = hint + 1
            if hint >= self.base:
                self.replicate(peer)
        if peer in self.snapshot_sent_at and self.is_snapshot_lost(peer):
            del self.snapshot_sent_at[peer]
        needs_snapshot = self.next.get(peer, self.first_of_term) <= self.base
        if needs_snapshot and peer not in self.snapshot_sent_at:
            self.send_snapshot(peer)

    def forget_progress(self, peer: str) -> None:
        """Forget what a node had; it comes back with an empty disk."""
        for progress in (self.next, self.match, self.snapshot_sent_at):
            progress.pop(peer, None)

    def advance_commit(self) -> None:
        """Commit what a majority has. The leader's own log must be synced."""
        self.match[self.name] = self.last
        self.answered_beats[self.name] = self.beat
        for index in self.match.values():
            if index >= self.first_of_term and self.has_majority_reached(self.match, index):
                self.commit = max(self.commit, index)

    def report_commit(self) -> None:
        """Tell of a commit index that the leader has found by counting."""
        index = self.commit
        holders = [name for name, match in self.match.items() if match >= index]
        if self.name in holders:
            self.events.add("acknowledged", term=self.term, index=index)
        entry = {"index": index, "entry_term": self.term_at(index)}
        self.events.add("committed", **entry, term=self.term, by=holders, voters=self.members)

    def has_majority_reached(self, progress: dict[str, int], number: int) -> bool:
        return self.is_majority({name for name, reached in progress.items() if reached >= number})

    # Replication, at a follower

    def on_append(
        self, peer: str, before: list[int] | None, entries: list[Entry], commit: int, beat: int
    ) -> None:
        self.follow(peer)
        match = hint = None
        if before is not None:
            index, term = before
            if index > self.last:
                hint = self.last
            elif index >= self.base and self.term_at(index) != term:
                hint = self.commit
            else:
                match = index + len(entries)
                self.accept(index, entries)
                self.commit = max(self.commit, min(commit, match))
        self.tell(peer, "appended", match=match, hint=hint, beat=beat)

    def accept(self, index: int, entries: list[Entry]) -> None:
        """Put entries behind `index`, and remove those of the log that contradict them."""
        while entries and (index < self.base or self.has_entry(index + 1, entries[0][0])):
            index, entries = index + 1, entries[1:]
        if entries:
            if index < self.last:
                self.truncate_log(index)
            self.append(entries)

    # The transfer of snapshots

    def send_snapshot(self, peer: str) -> None:
        size = len(self.snapshot_text)
        for at in range(0, size, CHUNK_BYTES):
            end = at + CHUNK_BYTES
            self.tell(peer, "chunk", at=at, text=self.snapshot_text[at:end], is_last=end >= size)
        self.snapshot_sent_at[peer] = self.clock.now
        say(f"sending a snapshot of {size} bytes to {peer}")

    def is_snapshot_lost(self, peer: str) -> bool:
        return self.clock.now - self.snapshot_sent_at[peer] > SILENCE_S

    def on_chunk(self, peer: str, at: int, text: str, *, is_last: bool) -> None:
        self.follow(peer)
        if at == 0:
            self.chunks = text
        elif at == len(self.chunks):
            self.chunks += text
        else:
            self.chunks = ""
        if not (is_last and self.chunks):
            return
        try:
            snapshot = json.loads(self.chunks)
        except ValueError:
            halt("the snapshot from the leader ends too early")
        index = snapshot["index"]
        if index > self.commit and not self.has_entry(index, snapshot["term"]):
            self.install_snapshot(snapshot)
        self.tell(peer, "appended", match=index, hint=None, beat=0)
