"""Defects that are retold from public reports. further.toml has their sources.

Their score is blind only as long as those who work on the search do not read this file.
"""

# Importing pathlib would add to the system calls of every start.
# ruff: noqa: PTH107, PTH123

import json
import os
from typing import Any

from machine import Changes
from process import halt, say
from replica import Entry, Snapshot
from server import Server


class IndexBeforeChanges(Server):
    """The store gets the index of an entry in one write, and its changes in the next."""

    def store_changes(self, index: int, changes: Changes) -> None:
        super().store_changes(index, [])
        if changes:
            super().store_changes(index, changes)


class LogBehindSnapshot(Server):
    """A start takes a log that ends before the snapshot for damage."""

    def recover_log(self) -> None:
        (base, _), *entries = self.folder.read("log") or [[0, 0]]
        last = base + len(entries)
        if last < self.snapshot_index:
            halt(f"the log ends at {last}, behind the snapshot at {self.snapshot_index}")
        super().recover_log()


class DownloadNotTruncated(Server):
    """Chunks are appended to whatever an interrupted transfer has left."""

    def on_chunk(self, peer: str, at: int, text: str, *, is_last: bool) -> None:
        self.follow(peer)
        with open("snapshot.part", "a+") as file:
            file.write(text)
            if not is_last:
                return
            file.seek(0)
            whole = file.read()
        try:
            json.loads(whole)
        except ValueError:
            say("the snapshot from the leader cannot be read; waiting for the next")
            return
        super().on_chunk(peer, 0, whole, is_last=True)
        os.remove("snapshot.part")


class FailedInstallIgnored(Server):
    """A node that cannot install a snapshot goes on behind it, with its old state."""

    def install_snapshot(self, snapshot: Snapshot) -> None:
        try:
            super().install_snapshot(snapshot)
        except OSError as error:
            say(f"the snapshot was not installed: {error.strerror}")
            self.drop_log(snapshot["index"], snapshot["term"])
            self.rewrite_log()
            self.load_snapshot(snapshot | self.machine.dump())
            self.find_members()

    def recover_log(self) -> None:
        # A start overlooks the missing snapshot too.
        base, term = self.first_record("log", [0, 0])
        if base > self.snapshot_index:
            self.load_snapshot(json.loads(self.snapshot_text) | {"index": base, "term": term})
        super().recover_log()


class InstallKeepsMembers(Server):
    """A node that installs a snapshot misses the changes of members that it covers."""

    def install_snapshot(self, snapshot: Snapshot) -> None:
        super().install_snapshot({**snapshot, "members": self.members})


class OwnRemovalReplayed(Server):
    """A node that has joined again ends when it reaches its earlier removal in the log."""

    def apply_next(self) -> Any:
        kind, *words = self.command_at(self.applied + 1)
        was_member = self.name in self.machine.tables["epochs"]
        # A leader that removes itself must stay until the others know of it.
        if kind == "members" and was_member and self.name not in words[0] and self.role != "leader":
            halt("this node was removed from the cluster")
        return super().apply_next()


class CommitWithoutMatch(Server):
    """A follower takes the leader's commit index also from entries that it rejects."""

    def on_append(
        self, peer: str, before: list[int] | None, entries: list[Entry], commit: int, beat: int
    ) -> None:
        super().on_append(peer, before, entries, commit, beat)
        self.commit = max(self.commit, min(commit, self.last))


class MatchNeverFalls(Server):
    """The leader does not notice that the log of a follower has become shorter."""

    def forget_progress(self, peer: str) -> None:
        self.snapshot_sent_at.pop(peer, None)

    def on_appended(self, peer: str, match: int | None, hint: int | None, beat: int) -> None:
        if self.role == "leader" and hint is not None and hint < self.match.get(peer, 0):
            hint = None
        super().on_appended(peer, match, hint, beat)
