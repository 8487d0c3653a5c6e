"""Split the history of a system with several *stores*, such as a database and a cache, into one
history for each, so that each can be checked alone.

Each store has client threads of its own, so the process of an operation tells its store.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from reprise.harness.errors import UserMistake
from reprise.harness.history.joint import BLANK
from reprise.harness.history.operation import NEMESIS, Operation


class StoreThreads(NamedTuple):
    """The `threads` of the store `name`, in a run with `concurrency` threads."""

    name: str
    threads: range
    concurrency: int

    def has(self, process: int) -> bool:
        """Return whether `process` is a client of this store, or the nemesis."""
        return process == NEMESIS or process % self.concurrency in self.threads

    def inside(self, process: int) -> int:
        """Return the number that `process` would have if the store ran alone."""
        if process == NEMESIS:
            return process
        crashes, thread = divmod(process, self.concurrency)
        return crashes * len(self.threads) + thread - self.threads.start

    def outside(self, process: int) -> int:
        """Undo `inside`."""
        if process == NEMESIS:
            return process
        crashes, thread = divmod(process, len(self.threads))
        return crashes * self.concurrency + self.threads[thread]

    def part_of(self, history: Sequence[Operation], *, places: bool) -> list[Operation]:
        """Return the store's history. See `harness.history.joint.part_of` for `places`."""
        if places:
            return [operation if self.has(operation.process) else BLANK for operation in history]
        return [operation for operation in history if self.has(operation.process)]


def history_of_store(whole: Path, store: str) -> Path:
    """Return the file with one store's part of the history in the file `whole`."""
    return whole.parent / "stores" / store / whole.name


def require_one_store(file: Path) -> None:
    """Raise UserMistake for a history of several stores, which no model explains."""
    if parts := sorted(file.parent.glob(str(history_of_store(Path(file.name), "*")))):
        raise UserMistake(f"{file} has several stores; name one of {', '.join(map(str, parts))}")
