"""Defects that need an action of an operator. operator.toml has the reports that they retell.

Their score is blind only as long as those who work on the search do not read this file.
"""

import os
from typing import Any

from machine import TABLES, Command, Machine, Outcome
from process import halt, say
from replica import Snapshot
from server import Answer, Server

IS_NEW = os.environ.get("STORE_VERSION") == "new"


class LeavingLeaderAsserts(Server):
    """A leader that removes itself ends if another entry follows before that is committed."""

    def advance_commit(self) -> None:
        if self.name not in self.members and self.last > self.members_index:
            halt("the log of a leaving leader must end with its removal")
        super().advance_commit()


class RollbackNeedsEntry(Server):
    """To undo a change of members, a node seeks the earlier ones in its log, not its snapshot."""

    def truncate_log(self, last: int) -> None:
        if self.members_index > last:
            kept = self.log[: last - self.base]
            # A log that was never shortened still begins with the first members.
            if self.base and all(command[0] != "members" for _, command in kept):
                halt(f"the log has no members from before the change at {self.members_index}")
        super().truncate_log(last)


class HeartbeatBeyondLog(Server):
    """A follower ends when the leader tells it to commit entries that it once had."""

    def tell(self, peer: str, kind: str, **fields: Any) -> None:
        if kind == "append":
            fields["settled"] = min(self.commit, self.match.get(peer, 0))
        super().tell(peer, kind, **fields)

    def hear(self, kind: str, peer: str, term: int, **fields: Any) -> None:
        settled = fields.pop("settled", 0)
        if term >= self.term and settled > self.last:
            halt(f"told to commit {settled}, but the log ends at {self.last}")
        super().hear(kind, peer, term, **fields)


class SwappingMachine(Machine):
    """No defect: the new version knows a second kind of entry for a compare-and-set."""

    def execute(self, index: int, command: Command) -> Outcome:
        if IS_NEW and command[0] == "swap":
            command = ["cas", *command[1:]]
        return super().execute(index, command)


class UnknownEntrySkipped(Server):
    """A new leader logs a kind of entry that the old version passes over and counts as applied."""

    machine_class = SwappingMachine

    def propose(self, command: Command) -> None:
        if IS_NEW and command[0] == "cas":
            command = ["swap", *command[1:]]
        super().propose(command)


class NewerSnapshotRefused(Machine):
    """Snapshots of the new version have a further table, and the old version cannot load them."""

    def dump(self) -> dict[str, Any]:
        dump = super().dump()
        return {**dump, "state": {**dump["state"], "settings": {}}} if IS_NEW else dump

    def load(self, snapshot: Snapshot) -> None:
        if not IS_NEW and (unknown := snapshot["state"].keys() - TABLES):
            halt(f"the snapshot has the unknown table {min(unknown)}")
        super().load(snapshot)


class RestoredAtZero(Server):
    """Restored data gets the index 0, so an empty node is sent the log without that data."""

    def begin_epoch(self) -> None:
        # Only a restore leaves a snapshot in a folder from which no node has started.
        if not self.folder.read("epoch") and (snapshot := self.first_record("snapshot", None)):
            self.folder.replace("snapshot", [{**snapshot, "index": 0, "term": 0}])
        super().begin_epoch()


class RestoredTermForgotten(Server):
    """Terms begin anew after a restore, so a log with nothing but the backup looks the newest."""

    def begin_epoch(self) -> None:
        # Only a restore leaves a term in a folder from which no node has started.
        if self.term and not self.folder.read("epoch"):
            self.set_term(0, None)
        super().begin_epoch()


class ForcedSnapshotAtZero(Server):
    """A snapshot that is asked for after a start, before any entry is applied, gets the index 0."""

    knows_position = False

    def apply_next(self) -> Any:
        self.knows_position = True
        return super().apply_next()

    def install_snapshot(self, snapshot: Snapshot) -> None:
        self.knows_position = True
        super().install_snapshot(snapshot)

    def answer_here(self, kind: str) -> Answer:
        if kind != "snapshot" or self.knows_position:
            return super().answer_here(kind)
        _, members = self.members_at(self.applied)
        say("taking a snapshot at 0")
        snapshot = {"index": 0, "term": 0, "members": members, **self.machine.dump()}
        self.folder.replace("snapshot", [snapshot])
        return {"ok": None}

    def recover_log(self) -> None:
        base, _ = self.first_record("log", [0, 0])
        if base > self.snapshot_index:
            halt(f"the snapshot ends at {self.snapshot_index}, but the log begins after {base}")
        super().recover_log()
