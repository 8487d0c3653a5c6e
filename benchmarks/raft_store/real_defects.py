"""Four crash-replay bugs of real Raft stores. real.toml describes them."""

from typing import Any

from machine import Changes, Command, Machine, Outcome
from process import halt, say
from replica import Snapshot
from server import Server

WRITES = ("write", "cas", "delete", "txn")


class CommitBeforeSnapshot(Server):
    """An install stores the new commit index first. A local snapshot does so too, without harm."""

    def take_snapshot(self) -> None:
        self.sync_log()
        self.folder.replace("commit", [self.applied])
        super().take_snapshot()

    def install_snapshot(self, snapshot: Snapshot) -> None:
        self.folder.replace("commit", [snapshot["index"]])
        super().install_snapshot(snapshot)

    def recover_log(self) -> None:
        super().recover_log()
        if (commit := self.first_record("commit", 0)) > self.last:
            halt(f"the commit index {commit} is beyond the log, which ends at {self.last}")


class KeepsCleanState(Server):
    """No defect: a start prefers the state in the file `clean` to that of the newest snapshot."""

    def recover_snapshot(self) -> None:
        super().recover_snapshot()
        if clean := self.first_record("clean", None):
            self.machine.load(clean)

    def store_changes(self, index: int, changes: Changes) -> None:
        """Store nothing: each start applies the log since the snapshot."""

    def mark_clean(self) -> None:
        self.folder.replace("clean", [self.machine.dump()])

    def remove_mark(self) -> None:
        self.folder.replace("clean", [])

    def take_snapshot(self) -> None:
        self.remove_mark()
        super().take_snapshot()
        self.mark_clean()

    def install_snapshot(self, snapshot: Snapshot) -> None:
        self.remove_mark()
        super().install_snapshot(snapshot)


class MarkOutlastsInstall(KeepsCleanState):
    """A received snapshot is stored before the mark is removed."""

    def install_snapshot(self, snapshot: Snapshot) -> None:
        self.folder.replace("snapshot", [snapshot])
        super().install_snapshot(snapshot)


class MarkBeforeSnapshot(KeepsCleanState):
    """A local snapshot writes the mark before the snapshot is stored."""

    def take_snapshot(self) -> None:
        self.mark_clean()
        Server.take_snapshot(self)


class CountingMachine(Machine):
    """No defect: it counts the writes. Only its digest has the count, no answer and no event."""

    writes = 0

    def execute(self, index: int, command: Command) -> Outcome:
        self.writes += command[0] in (*WRITES, "add_once")
        return super().execute(index, command)

    def dump(self) -> dict[str, Any]:
        return {**super().dump(), "writes": self.writes}

    def load(self, snapshot: dict[str, Any]) -> None:
        super().load(snapshot)
        self.writes = snapshot.get("writes", 0)

    def digest(self) -> dict[str, int]:
        return {**super().digest(), "writes": self.writes}


class MarksOnlyCount(KeepsCleanState):
    """No defect: a start takes only the count of writes from the file `clean`. Beside this, the
    only symptom of a defect with that mark is that replicas differ.
    """

    machine_class = CountingMachine

    def recover_snapshot(self) -> None:
        Server.recover_snapshot(self)
        clean = self.first_record("clean", None)
        if clean and clean["writes"] != self.machine.writes:
            # Reprise makes nothing of this line. It tells a benchmark which defect a run has met.
            side = "ahead of" if clean["writes"] > self.machine.writes else "behind"
            say(f"the mark is {side} the snapshot")
            self.machine.writes = clean["writes"]


class IdleEpochs(Server):
    """A start replays the registrations since the last write of data, and an older one halts it."""

    def replay(self, index: int, command: Command) -> None:
        later = (self.command_at(at)[0] for at in range(index, self.applied + 1))
        if command[:2] == ["register", self.name] and {*later}.isdisjoint(WRITES):
            _, _, disk, epoch, *_ = command
            known = self.machine.tables["epochs"][self.name]
            if disk == known["disk"] and epoch < known["epoch"]:
                halt(f"the epoch of {self.name} went from {known['epoch']} to {epoch}")
        super().replay(index, command)
