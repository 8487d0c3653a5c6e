"""The messages between a search and its remote workers. A `Shipment` carries the user's files to a
worker. There a *sandbox* process runs seeds with them, and each `SandboxReply` has a result and the
hashes of what the run used.
"""

from __future__ import annotations

from typing import NamedTuple


class Usage(NamedTuple):
    """The commands that runs have started, and the files that they have tried to open."""

    commands: frozenset[tuple[str, ...]] = frozenset()
    opened: frozenset[str] = frozenset()

    def joined(self, other: Usage) -> Usage:
        """Return all that is in one of the two."""
        return Usage(self.commands | other.commands, self.opened | other.opened)


class ShippedFile(NamedTuple):
    """A file of the project. One that is secret or too large has no `content`."""

    hash: str
    is_executable: bool
    content: bytes | None


class Shipment(NamedTuple):
    """All that a worker needs for the seeds of a search."""

    files: dict[str, ShippedFile]
    """By their whole paths."""
    scenario: bytes
    """Pickled: a sandbox mounts before it imports much, because libraries start threads."""
    usage: Usage
    extensions: dict[str, str]
    """The name of a workload or nemesis -> its file."""
    python_path: list[str]
    variables: dict[str, str]
    folder: str


class SandboxReply(NamedTuple):
    """How a call ended in a sandbox, what it used, and the worker's `hashes` of that."""

    value: object = None
    error: BaseException | None = None
    usage: Usage = Usage()
    hashes: dict[str, str] | None = None
    """None if they could not be taken; `error` says why."""
