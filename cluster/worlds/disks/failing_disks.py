"""Finds the injected disk faults that had no effect: those during which no write or sync of the
node failed. It compares the disk's count of errors at the beginning and the end of each fault.
"""

from collections.abc import Collection
from typing import Final

from reprise.cluster.trace import Fault

DISK_ERRORS: Final = ("disk-eio", "disk-full", "disk-small")
"""The actions of the faults that make calls fail."""


class FailingDisks:
    """The faults that are in force, each with the number of errors that its disk had before."""

    def __init__(self) -> None:
        self._faults: list[tuple[Fault, int]] = []

    def begin(self, fault: Fault, errors: int) -> None:
        """Note a fault of a disk that has had so many `errors`."""
        if fault.action in DISK_ERRORS:
            self._faults.append((fault, errors))

    def has_fault(self, node: str) -> bool:
        """Return whether a fault of the disk of `node` is in force."""
        return any(fault.target == node for fault, _ in self._faults)

    def end(self, node: str, errors: int, actions: Collection[str] = DISK_ERRORS) -> list[Fault]:
        """End these faults of the disk of `node`, and return those that have added no error."""
        ended = [
            (fault, before)
            for fault, before in self._faults
            if fault.target == node and fault.action in actions
        ]
        self._faults = [entry for entry in self._faults if entry not in ended]
        return [fault for fault, before in ended if before == errors]
