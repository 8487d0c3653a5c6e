"""A node of a small Raft store, with snapshots and changes of members.

    python -S server.py NAME FOLDER PEERS FIRST_MEMBERS SNAPSHOT_EVERY

PEERS is ``n1=ADDRESS,n2=ADDRESS``. FIRST_MEMBERS is ``n1,n2``, or ``-`` for a node that joins.
A member that joins later, and is not in PEERS, needs a name that resolves to its address.

A request is a JSON list in one line. Its answer has one key: ``ok``, ``fail`` if it had no effect,
or ``unknown``. Followers pass requests on to the leader.
"""

import sys
import time
from collections.abc import Callable
from typing import Any, NamedTuple

from machine import READS, Command
from process import Settings, halt
from raft import Raft

Answer = dict[str, Any]
Reply = Callable[[Answer], None]

PASSED_TIMEOUT_S = 1.5
REGISTER_AGAIN_S = 0.3
TICK_S = 1.0


class Read(NamedTuple):
    """A request that waits until a majority has answered a beat."""

    command: Command
    reply: Reply
    beat: int


class Passed(NamedTuple):
    """A request that is in the hands of a leader."""

    command: Command
    reply: Reply
    since: float
    target: tuple[int, str] | None
    """The term and the leader; None if that leader is known to be gone."""


class Server(Raft):
    """A Raft node that serves clients."""

    def __init__(self, settings: Settings) -> None:
        super().__init__(settings)
        self.boot = self.dice.roll()
        self.is_registered = False
        self.register_at = 0.0
        self.nonces = 0
        self.counter = 0
        self.reads: list[Read] = []
        self.proposed: dict[int, tuple[Command, Reply]] = {}
        self.passed: dict[int, Passed] = {}

    def serve(self) -> None:
        while True:
            pause_s = max(0.001, min(self.timer - self.clock.now, 0.25))
            for link, message in self.network.receive(pause_s if self.is_log_synced else 0):
                if isinstance(message, list):
                    self.request(message, link.send)
                else:
                    self.hear(**message)
            if self.role != "leader" and self.clock.now >= self.timer:
                self.campaign()
            self.review_passed()
            self.register()
            if self.role == "leader":
                self.lead()
            self.sync_log()
            self.settle()
            self.network.flush()

    # Requests

    def request(self, command: Command, reply: Reply, *, may_pass: bool = True) -> None:
        kind = command[0]
        if kind in ("status", "snapshot", "backup", "digest", "list", "nonce"):
            reply(self.answer_here(kind))
        elif self.role != "leader" and self.leader and may_pass:
            number = self.dice.roll()
            self.passed[number] = Passed(command, reply, self.clock.now, (self.term, self.leader))
            self.tell(self.leader, "request", number=number, command=command)
        elif self.role != "leader" or self.applied < self.first_of_term:
            reply({"fail": "no leader"})
        elif kind in READS:
            self.reads.append(Read(command, reply, self.beat + 1))
        elif kind in ("remove", "add"):
            self.reconfigure(command, reply)
        else:
            self.counter += 1
            self.propose([*command, [self.machine.ceiling, self.counter]])
            self.proposed[self.last] = command, reply

    def answer_here(self, kind: str) -> Answer:
        """Answer a request that is about this node."""
        if kind == "status":
            status = {"term": self.term, "role": self.role, "leader": self.leader}
            return {"ok": {**status, "is_registered": self.is_registered}}
        if kind == "snapshot":
            self.take_snapshot()
            return {"ok": None}
        if kind == "backup":
            return {"ok": self.machine.dump()}
        if kind == "digest":
            return {"ok": self.machine.digest()}
        if kind == "list":
            return {"ok": self.members}
        self.nonces += 1
        if not self.is_registered:
            return {"fail": "starting"}
        return {"ok": f"{self.name}/{self.disk}/{self.epoch}/{self.nonces}"}

    def propose(self, command: Command) -> None:
        self.append([[self.term, command]])

    def reconfigure(self, command: Command, reply: Reply) -> None:
        kind, name = command
        members = {*self.members} - {name} if kind == "remove" else {*self.members, name}
        if self.members_index > self.commit:
            reply({"fail": "another change is under way"})
        elif members == {*self.members}:
            # A deposed leader may have missed a change, so this answer needs a majority too.
            self.reads.append(Read(command, reply, self.beat + 1))
        else:
            self.forget_progress(name)
            self.propose(["members", sorted(members)])
            self.proposed[self.last] = command, reply

    # Requests that are passed on to the leader

    def on_request(self, peer: str, number: int, command: Command) -> None:
        def reply(answer: Answer) -> None:
            self.tell(peer, "answer", number=number, answer=answer)

        self.request(command, reply, may_pass=False)

    def on_answer(self, peer: str, number: int, answer: Answer) -> None:
        if number in self.passed:
            self.passed.pop(number).reply(answer)

    def review_passed(self) -> None:
        for number, passed in list(self.passed.items()):
            is_late = self.clock.now - passed.since > PASSED_TIMEOUT_S
            if is_late or passed.target != (self.term, self.leader):
                self.give_up(number)

    def give_up(self, number: int) -> None:
        """End a request whose leader was lost. A write may yet be committed."""
        passed = self.passed.pop(number)
        outcome = "fail" if passed.command[0] in READS else "unknown"
        passed.reply({outcome: "the leader was lost"})

    # The epoch, which must be new to the cluster before the node makes nonces from it

    def register(self) -> None:
        if self.leader and not self.is_registered and self.clock.now >= self.register_at:
            self.register_at = self.clock.now + REGISTER_AGAIN_S
            command = ["register", self.name, self.disk, self.epoch, self.boot]
            self.request(command, self.note_registration)

    def note_registration(self, answer: Answer) -> None:
        if answer.get("ok") is False:
            halt(f"epoch {self.epoch} was used before; is this an old copy of the disk?")
        if "ok" in answer:
            self.is_registered = True

    # Leading

    def take_lead(self) -> None:
        super().take_lead()
        if not self.last:  # so a node that joins later learns the first members too
            self.propose(["members", sorted(self.members)])
        self.tick_at = 0.0
        self.expires_at: dict[str, float] = {}

    def step_down(self) -> None:
        super().step_down()
        for read in self.reads:
            read.reply({"fail": "not the leader"})
        for command, reply in self.proposed.values():
            self.passed[self.dice.roll()] = Passed(command, reply, self.clock.now, None)
        self.reads = []
        self.proposed = {}

    def lead(self) -> None:
        if self.clock.now >= self.tick_at:
            self.tick()
        has_new_read = self.reads and self.reads[-1].beat > self.beat
        if has_new_read or not self.is_log_synced or self.clock.now >= self.timer:
            self.send_beat()

    def tick(self) -> None:
        """Raise the replicated clock, and end the keys whose lifetime is over."""
        now = self.clock.now
        self.tick_at = now + TICK_S
        self.propose(["clock", time.time_ns() // 10**6])
        self.expires_at = {
            key: self.expires_at.get(key, now + seconds)
            for key, seconds in self.machine.tables["ttl"].items()
        }
        if expired := [key for key, at in self.expires_at.items() if at <= now]:
            self.propose(["expire", expired])

    # After the log is synced

    def settle(self) -> None:
        """Commit, apply and answer."""
        if self.role == "leader":
            commit = self.commit
            self.advance_commit()
            if self.commit > commit:
                self.report_commit()
        while self.applied < self.commit:
            answer = self.apply_next()
            self.report_applied()
            if self.applied in self.proposed:
                _, reply = self.proposed.pop(self.applied)
                reply({"ok": answer})
        if self.applied - self.snapshot_index >= self.settings.snapshot_every:
            self.take_snapshot()
        if self.role == "leader":
            self.answer_reads()
            if not self.may_go_on_leading():
                self.step_down()

    def answer_reads(self) -> None:
        while self.reads and self.has_majority_reached(self.answered_beats, self.reads[0].beat):
            read = self.reads.pop(0)
            self.events.add("read", index=self.applied, term=self.term)
            read.reply({"ok": self.machine.look_up(*read.command)})


def run(server_class: type[Server], words: list[str]) -> None:
    """Serve until the process is killed, or its disk fails."""
    try:
        server_class(Settings(words)).serve()
    except OSError as error:
        halt(f"cannot go on: {error.strerror}")


if __name__ == "__main__":
    run(Server, sys.argv[1:])
