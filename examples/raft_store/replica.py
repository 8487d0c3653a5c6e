"""What a node keeps on its disk, and how it recovers from that.

`vote`, `epoch`, `log` and `snapshot` are synced. `store` is the state machine on disk: the changes
since the snapshot, with their index. It is not synced, since the log can repeat it.
"""

import json
from typing import Any

from events import Events
from files import Folder
from machine import Changes, Command, Machine, hash_of, state_hash_in
from process import Dice, Settings, say

Entry = list[Any]
"""A term and a command."""
Snapshot = dict[str, Any]

TRAILING_ENTRIES = 10
"""So many stay in the log behind a snapshot, for followers that lag a little."""


class Replica:
    """The log, the snapshot and the state machine of one node."""

    machine_class = Machine

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.name = settings.name
        self.dice = Dice()
        self.events = Events()
        self.folder = Folder(settings.folder)
        self.machine = self.machine_class()
        self.is_log_synced = True
        self.term, self.vote = self.first_record("vote", [0, None])
        self.begin_epoch()
        self.recover_snapshot()
        self.recover_log()
        self.recover_store()
        self.recover_members()
        say(
            f"started in epoch {self.epoch}: snapshot {self.snapshot_index}, "
            f"applied {self.applied}, log {self.last}"
        )
        state = {"applied": self.applied, "state": self.fresh_state_hash()}
        self.events.add("started", term=self.term, vote=self.vote, **self.log_end(), **state)
        self.events.flush()

    # The start

    def first_record(self, name: str, default: Any) -> Any:
        records = self.folder.read(name)
        return records[0] if records else default

    def begin_epoch(self) -> None:
        """Count this start. An empty disk also draws the number by which it is known."""
        self.disk, last_epoch = self.first_record("epoch", [self.dice.roll(), 0])
        self.epoch = last_epoch + 1
        self.folder.replace("epoch", [[self.disk, self.epoch]])

    def recover_snapshot(self) -> None:
        members = self.settings.first_members
        empty = {"index": 0, "term": 0, "members": members, "ceiling": 0, "state": {}}
        self.load_snapshot(self.first_record("snapshot", empty))

    def recover_log(self) -> None:
        (self.base, self.base_term), *self.log = self.folder.read("log") or [[0, 0]]
        # A crash during an install leaves the new snapshot beside the old log.
        if not self.has_entry(self.snapshot_index, self.snapshot_term):
            self.drop_log(self.snapshot_index, self.snapshot_term)
        self.rewrite_log()

    def recover_store(self) -> None:
        kept = []
        for index, changes in self.folder.read("store"):
            follows = index in (self.applied, self.applied + 1)
            if follows and self.snapshot_index < index <= self.last:
                kept.append([index, changes])
                self.machine.change(changes)
                self.applied = index
        self.folder.begin("store", kept)
        self.commit = self.applied
        for index in range(self.snapshot_index + 1, self.applied + 1):
            self.replay(index, self.command_at(index))

    def replay(self, index: int, command: Command) -> None:
        """Repeat an applied entry, if it does something that the store does not cover."""
        if command[0] in ("register", "clock", "restore"):
            self.machine.execute(index, command)

    def recover_members(self) -> None:
        self.find_members()

    # The vote and the log, whose first entry follows the index `base`

    def set_term(self, term: int, vote: str | None) -> None:
        self.term, self.vote = term, vote
        self.folder.replace("vote", [[term, vote]])

    @property
    def last(self) -> int:
        return self.base + len(self.log)

    def log_end(self) -> dict[str, int]:
        return {"last_index": self.last, "last_term": self.term_at(self.last)}

    def command_at(self, index: int) -> Command:
        return self.log[index - self.base - 1][1]

    def term_at(self, index: int) -> int:
        return self.base_term if index == self.base else self.log[index - self.base - 1][0]

    def has_entry(self, index: int, term: int) -> bool:
        return index <= self.last and self.term_at(index) == term

    def append(self, entries: list[Entry]) -> None:
        previous_term = self.term_at(self.last)
        for index, (term, command) in enumerate(entries, self.last + 1):
            entry = {"first": index, "index": index, "entry_term": term, "hash": hash_of(command)}
            self.events.add("appended", **entry, previous_term=previous_term, term=self.term)
            previous_term = term
        self.log += entries
        self.folder.append("log", entries)
        self.is_log_synced = False
        if any(command[0] == "members" for _, command in entries):
            self.find_members()

    def sync_log(self) -> None:
        if not self.is_log_synced:
            self.folder.sync("log")
            self.is_log_synced = True

    def truncate_log(self, last: int) -> None:
        del self.log[last - self.base :]
        self.members_after = min(self.members_after, last)
        self.rewrite_log()
        self.find_members()

    def drop_log(self, base: int, base_term: int) -> None:
        self.base, self.base_term = base, base_term
        self.log = []

    def rewrite_log(self) -> None:
        self.folder.begin("log", [[self.base, self.base_term], *self.log])

    # The members: `old_members`, unless an entry behind `members_after` names others

    def members_at(self, index: int) -> tuple[int, list[str]]:
        """Return the index of the newest change up to `index`, or 0, and the members since."""
        for at in range(index, self.members_after, -1):
            command = self.command_at(at)
            if command[0] == "members":
                return at, command[1]
        return 0, self.old_members

    def find_members(self) -> None:
        self.members_index, self.members = self.members_at(self.last)

    # The state machine and its snapshots

    def apply_next(self) -> Any:
        """Apply the next entry, and return its answer."""
        index = self.applied + 1
        answer, changes = self.machine.execute(index, self.command_at(index))
        self.store_changes(index, changes)
        self.machine.change(changes)
        self.applied = index
        return answer

    def fresh_state_hash(self) -> int:
        """Hash the machine anew, and the members, which are replicated like its rows."""
        _, members = self.members_at(self.applied)
        self.members_hash = hash_of(members) if self.applied else 0
        return self.machine.fresh_state_hash() + self.members_hash

    def report_applied(self) -> None:
        index = self.applied
        if (command := self.command_at(index))[0] == "members":
            self.members_hash = hash_of(command[1])
        state = self.machine.state_hash() + self.members_hash
        self.events.add(
            "applied", first=index, index=index, entry_term=self.term_at(index), state=state
        )

    def store_changes(self, index: int, changes: Changes) -> None:
        self.folder.append("store", [[index, changes]])

    def load_snapshot(self, snapshot: Snapshot) -> None:
        self.machine.load(snapshot)
        self.note_snapshot(snapshot)
        self.applied = self.commit = self.members_after = snapshot["index"]

    def note_snapshot(self, snapshot: Snapshot) -> None:
        self.snapshot_text = json.dumps(snapshot)
        self.snapshot_index, self.snapshot_term = snapshot["index"], snapshot["term"]
        self.old_members = snapshot["members"]

    def take_snapshot(self) -> None:
        """Save the state machine, and shorten the log and the store."""
        index = self.applied
        if index == self.snapshot_index:
            return
        _, members = self.members_at(index)
        snapshot = {"index": index, "term": self.term_at(index), "members": members}
        snapshot |= self.machine.dump()
        say(f"taking a snapshot at {index}")
        self.folder.replace("snapshot", [snapshot])
        self.events.add("snapshot", index=index, state=state_hash_in(snapshot))
        self.note_snapshot(snapshot)
        self.members_after = max(index, self.members_after)
        base = max(self.base, index - TRAILING_ENTRIES)
        self.base_term = self.term_at(base)
        del self.log[: base - self.base]
        self.base = base
        self.rewrite_log()
        self.folder.begin("store", [])

    def install_snapshot(self, snapshot: Snapshot) -> None:
        """Replace all that this node has by the snapshot of the leader."""
        say(f"installing a snapshot at {snapshot['index']}")
        self.folder.replace("snapshot", [snapshot])
        self.drop_log(snapshot["index"], snapshot["term"])
        self.rewrite_log()
        self.folder.begin("store", [])
        self.load_snapshot(snapshot)
        self.find_members()
        self.events.add("installed", index=self.applied, state=self.fresh_state_hash())
