"""The ten defects that were known while the search was built. known.toml describes them."""

import time
from typing import Any

from machine import Command, Machine, Outcome
from process import halt
from server import PASSED_TIMEOUT_S, Answer, Server


class EqualEpoch(Machine):
    """A replayed registration counts as a rollback."""

    def register(self, name: str, start: dict[str, int]) -> Outcome:
        known = self.tables["epochs"].get(name)
        is_replay = known and known["disk"] == start["disk"] and start["index"] <= known["index"]
        if is_replay and self.is_rollback(known["epoch"], start["epoch"]):
            halt(f"the epoch of {name} went from {known['epoch']} to {start['epoch']}")
        return super().register(name, start)

    def is_rollback(self, known: int, replayed: int) -> bool:
        return replayed <= known


class OlderEpoch(EqualEpoch):
    """The same, but only if a later registration is stored."""

    def is_rollback(self, known: int, replayed: int) -> bool:
        return replayed < known


class CeilingSkipped(Server):
    """A start skips the entries that raise the clock."""

    def replay(self, index: int, command: Command) -> None:
        if command[0] != "clock":
            super().replay(index, command)


class SnapshotPending(Server):
    """A failed snapshot is never sent again."""

    def is_snapshot_lost(self, peer: str) -> bool:
        return False


class ServerRetries(Server):
    """A node repeats a request at the next leader."""

    def give_up(self, number: int) -> None:
        passed = self.passed[number]

        def reply_or_try_again(answer: Answer) -> None:
            if "ok" in answer:
                passed.reply(answer)
            else:
                self.passed[self.dice.roll()] = passed._replace(target=None)

        if self.clock.now - passed.since >= PASSED_TIMEOUT_S:
            super().give_up(number)
        elif self.leader and (self.role != "leader" or self.applied >= self.first_of_term):
            del self.passed[number]
            self.request(passed.command, reply_or_try_again)


class TtlDropped(Machine):
    """Snapshots lack the lifetimes of keys."""

    def dump(self) -> dict[str, Any]:
        state = {table: rows for table, rows in self.tables.items() if table != "ttl"}
        return {**super().dump(), "state": state}


class InstallMerges(Machine):
    """A snapshot is merged into the old state."""

    def load(self, snapshot: dict[str, Any]) -> None:
        old = self.tables
        super().load(snapshot)
        self.tables = {table: old[table] | rows for table, rows in self.tables.items()}


class ClockInApply(Machine):
    """Each replica reads its own clock."""

    def time_of(self, timestamp: list[int]) -> int:
        return time.time_ns() // 1000


class MembersForgotten(Server):
    """A restart takes the members from the command line."""

    def recover_members(self) -> None:
        self.old_members = self.settings.first_members
        self.members_after = self.last
        super().recover_members()


class OldDisk(Machine):
    """An epoch may be used again, so a node with a restored disk does not halt."""

    def register(self, name: str, start: dict[str, int]) -> Outcome:
        is_accepted, changes = super().register(name, start)
        return True, changes if is_accepted else [["epochs", name, start]]
