"""Faults of a simulated disk, each active for all paths with a prefix.

`sim_disk` applies them. A flipped bit is a single event and not a rule: see `SimDisk.flip_bit`.
"""

import errno
from dataclasses import dataclass

from reprise.cluster.reference.storage.disk import DiskFault


@dataclass(slots=True)
class DiskFaultRule:
    """One fault, active for all paths that begin with `prefix`."""

    kind: str
    prefix: str
    amount: int = 0
    once: bool = False
    is_met: bool = False
    """Whether it has changed the outcome of a call."""


class DiskFaults:
    """The active faults; `rules` is empty if there are none."""

    def __init__(self) -> None:
        self.rules: list[DiskFaultRule] = []

    def fail_fsync(self, prefix: str, *, once: bool = False) -> None:
        """Fail every fsync below `prefix` with EIO, or only the next one (`once`)."""
        self.rules.append(DiskFaultRule("fsync", prefix, once=once))

    def fill_up(self, prefix: str, *, kept_bytes: int = 0) -> None:
        """Fail every write below `prefix` with ENOSPC after its first `kept_bytes` bytes."""
        self.rules.append(DiskFaultRule("full", prefix, kept_bytes))

    def shorten_reads(self, prefix: str, *, bytes_max: int) -> None:
        """Limit reads below `prefix` to `bytes_max` bytes, as a failing device may do."""
        self.rules.append(DiskFaultRule("read", prefix, bytes_max))

    def misdirect(self, prefix: str, *, bytes_back: int) -> None:
        """Let the next write below `prefix` land `bytes_back` bytes before its place."""
        self.rules.append(DiskFaultRule("misdirect", prefix, bytes_back, once=True))

    def slow_fsync(self, prefix: str, *, extra_ns: int) -> None:
        """Delay every fsync below `prefix` by `extra_ns`."""
        self.rules.append(DiskFaultRule("slow", prefix, extra_ns))

    def heal(self) -> None:
        """End all faults; what a failed fsync dropped stays lost."""
        self.rules.clear()

    def fsync_delay(self, path: str) -> int:
        """Return the extra duration of an fsync of `path` in ns. Raise DiskFault."""
        delay_ns = 0
        for rule in list(self.rules):
            if not path.startswith(rule.prefix):
                continue
            if rule.kind == "slow":
                rule.is_met = True
                delay_ns += rule.amount
            elif rule.kind == "fsync":
                rule.is_met = True
                if rule.once:
                    self.rules.remove(rule)
                raise DiskFault(errno.EIO, "fsync failed", path)
        return delay_ns

    def landing(self, path: str, offset: int) -> int:
        """Return where a write at `offset` of `path` lands."""
        for rule in self.rules:
            if rule.kind == "misdirect" and path.startswith(rule.prefix):
                rule.is_met = True
                self.rules.remove(rule)
                return max(0, offset - rule.amount)
        return offset

    def fitting(self, path: str, data: bytes) -> tuple[bytes, bool]:
        """Return the part of `data` that can be written to `path`, and whether the disk is full."""
        for rule in self.rules:
            if rule.kind == "full" and path.startswith(rule.prefix):
                rule.is_met = True
                return data[: rule.amount], True
        return data, False

    def readable(self, path: str, length: int) -> int:
        """Return the maximum number of bytes that a read of `length` bytes from `path` returns."""
        for rule in self.rules:
            if rule.kind == "read" and path.startswith(rule.prefix):
                rule.is_met |= rule.amount < length
                length = min(length, rule.amount)
        return length
