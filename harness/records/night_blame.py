"""What a nightly run has learnt about where its causes of failure come from, as it is stored.

`night_bugs` joins causes into bugs by this evidence, and parts them again.
"""

from __future__ import annotations

import msgspec

from reprise.harness.records.night_evidence import digest
from reprise.harness.version import FORMAT


class Blame(msgspec.Struct, frozen=True, kw_only=True):
    """The commit that has brought a cause."""

    commit: str
    subject: str = ""
    author: str = ""
    hunks: tuple[str, ...] = ()
    """The `Hunk.place` of each hunk that must be reverted to cure it, once these are known."""
    rewritten_by: str = ""
    """A later commit that has changed these lines, and has kept the bug."""

    @property
    def cure(self) -> str:
        """What is equal for the causes that one revert cures; empty without hunks."""
        return digest([self.commit, self.hunks]) if self.hunks else ""

    def differs_from(self, other: Blame) -> bool:
        """Return whether the two are known to be different changes."""
        has_other_hunks = bool(self.hunks and other.hunks) and self.hunks != other.hunks
        return self.commit != other.commit or has_other_hunks


class Origin(msgspec.Struct, frozen=True, kw_only=True):
    """What is known of the origin of one cause."""

    blame: Blame | None = None
    is_bisected: bool = False
    """Whether its own bisection has found `blame`. Otherwise the cure of another cause fits it."""
    not_cured_by: tuple[str, ...] = ()
    """Each `Blame.cure` after which it still shows."""
    passes_without: tuple[str, ...] = ()
    """The cures after all of which a few repeats of its run have passed."""
    hidden_by: tuple[Blame, ...] = ()
    """The earlier bugs with its signature, whose hunks are gone. Its bisection leaves these out."""


class TracedCause(msgspec.Struct, frozen=True, kw_only=True):
    """Tonight's `origin` of the cause with this `entry` and `signature`."""

    entry: str
    signature: str
    origin: Origin
    has_lost_blame: bool = False
    """Whether it still shows although its guilty hunks are gone, and so begins as a new cause."""


class Tracing(msgspec.Struct, frozen=True, kw_only=True):
    """The causes whose origin one night has worked on."""

    causes: tuple[TracedCause, ...] = ()
    format: int = FORMAT
