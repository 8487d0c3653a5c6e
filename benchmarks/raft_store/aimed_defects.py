"""Defects that only prove in a test that one planned fault can find its bug. None has a score."""

from server import Server


class LogCutBeforeSnapshot(Server):
    """A local snapshot shortens the log first, so a crash in between loses applied entries."""

    def take_snapshot(self) -> None:
        if self.applied > self.snapshot_index:
            kept = self.log[self.applied - self.base :]
            self.folder.begin("log", [[self.applied, self.term_at(self.applied)], *kept])
        super().take_snapshot()
