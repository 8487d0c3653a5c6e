"""Defects that a node can have beside its habits."""

import os
import time
from pathlib import Path

from process import halt, say
from server import Server
from serving_habits import has_reached_all


class StuckAfterInstall(Server):
    """After an install the node logs an error, and applies nothing more."""

    is_broken = False

    def install_snapshot(self, snapshot):
        if not self.is_broken:
            super().install_snapshot(snapshot)
            say("ERROR when Read Logs: attempt to read non-existent data")
        self.is_broken = True

    def settle(self):
        if not self.is_broken:
            super().settle()


class LateAfterInstall(Server):
    """After an install the node applies nothing until a timer ends, and then catches up."""

    idle_until = 0

    def install_snapshot(self, snapshot):
        super().install_snapshot(snapshot)
        self.idle_until = self.idle_until or self.clock.now + 5

    def settle(self):
        if self.clock.now >= self.idle_until:
            super().settle()


class SlowStart(StuckAfterInstall):
    """The same, and a restart takes so long that the node needs a snapshot."""

    def __init__(self, settings):
        super().__init__(settings)
        time.sleep(1.5 * (self.epoch > 1))


class WaitsForAll(Server):
    """A node takes part only once it has reached all its peers, not just a majority."""

    has_met_all = False

    def hear(self, **message):
        if self.has_met_all:
            super().hear(**message)

    def campaign(self):
        if self.has_met_all:
            super().campaign()
            return
        self.has_met_all = has_reached_all(self.settings)
        self.timer = self.clock.now + 0.5


class DiesOfZeros(Server):
    """It drops a last record that is cut short, but halts if a power loss has left zeros."""

    def recover_log(self):
        if b"\0" in self.folder.written("log"):
            halt("the log has zeros")
        super().recover_log()


class CleansUpTooMuch(Server):
    """A start after an interrupted snapshot loads the good one, and then removes `snapshot*`."""

    def recover_snapshot(self):
        super().recover_snapshot()
        if os.path.lexists("snapshot.new"):
            say("cleaning up after an interrupted snapshot")
            for path in Path().glob("snapshot*"):
                path.unlink()

    def recover_log(self):
        if self.first_record("log", [0, 0])[0] > self.snapshot_index:
            halt("the snapshot is gone")
        super().recover_log()
