"""`Observation`: what the runs of one nightly run have shown about bugs (*causes*), as it is
stored.

It says which program was tested, which causes were seen, and how many runs were clean.
`night_causes` derives from all observations whether a cause is new, open or fixed.

Each *entry* of the nightly plan writes one for each part of its work: the reproducers of known
causes that it tries first, its search or each of its runs, and the runs that measure the rates of
new causes.
"""

from __future__ import annotations

from hashlib import sha256
from pathlib import PurePosixPath
from typing import Any

import msgspec
from msgspec.structs import force_setattr

from reprise.cluster.masking.mask import Mask
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.traits import PromiseKind
from reprise.harness.records.night_contents import Contents
from reprise.harness.version import FORMAT


class Commit(msgspec.Struct, frozen=True):
    """The state of the user's repository. `id` is empty outside of one."""

    id: str = ""
    subject: str = ""
    is_dirty: bool = False

    @property
    def words(self) -> str:
        """The short id, marked if tracked files had changes."""
        return self.id[:7] + (" (dirty)" if self.is_dirty else "")

    def masked(self, mask: Mask) -> Commit:
        """Return it without the secrets that its subject quotes."""
        return Commit(self.id, mask.text(self.subject), self.is_dirty)

    @classmethod
    def of(cls, fields: object) -> Commit:
        """Return the commit that results have stored; an empty one if they are damaged."""
        try:
            return msgspec.convert(fields, cls)
        except msgspec.ValidationError:
            return cls()


class TestedProgram(msgspec.Struct, frozen=True):
    """What was tested: the hash or version of each file and image, and the entry's options."""

    parts: dict[str, str] = {}
    """What stored runs tell of it. It is compared if one of two programs has no `contents`."""
    options: dict[str, Any] = {}
    contents: Contents | None = None

    @property
    def hash(self) -> str:
        """One hash of all; empty if no run has told what the program is."""
        if self.contents is None:
            return digest([self.parts, _without_folders(self.options)]) if self.parts else ""
        return digest([self.contents.hashes, _without_folders(self.options)])

    @property
    def words(self) -> str:
        """What is compared."""
        return (self.contents or Contents(others=self.parts)).words

    def changes_from(self, other: TestedProgram) -> list[str]:
        """Return what is known to have changed.

        A part that only one of them has is no change, because runs differ in what they open.
        """
        if not self.parts or not other.parts:
            return []
        if self.contents and other.contents:
            names = self.contents.changes_from(other.contents)
        else:
            names = [
                name for name, part in self.parts.items() if other.parts.get(name, part) != part
            ]
        if _without_folders(self.options) != _without_folders(other.options):
            names.append("the entry's options")
        return names

    def differs_from(self, other: TestedProgram) -> bool:
        """Return whether the program is known to have changed."""
        return bool(self.changes_from(other))


class SeenCause(msgspec.Struct, frozen=True, kw_only=True):
    """A cause that runs have shown. `run` is the folder of the first, relative to the store."""

    cause: Cause
    signature: str = ""
    """`cause` as text."""
    is_partial: bool = False
    """Whether only that text is certain, and it may lack the message."""
    what: str = ""
    """The finding, with the program's own line if it has one."""
    run: str = ""
    world: str = ""
    """Empty for an exploration."""
    promise: PromiseKind = "data"
    """The kind of promise that it breaks."""
    is_accepted: bool = False
    accept_lines: tuple[str, ...] = ()
    """The lines that accept it in a file of accepted causes."""
    hits: int = 0
    """How many of the runs of `Observation.search` had it."""
    consequences: tuple[Cause, ...] = ()
    """The other signatures of the same bug, see `harness.records.cause_families`."""
    beside: tuple[Cause, ...] = ()
    """The other causes that `run` shows."""

    def __post_init__(self) -> None:
        force_setattr(self, "signature", self.cause.words)

    def has(self, cause: Cause) -> bool:
        """Return whether this is `cause`. Words do not always tell where their parts end."""
        return cause == self.cause or (self.is_partial and cause.words == self.signature)

    @property
    def can_run(self) -> bool:
        """Whether it has a scenario to run again."""
        return bool(self.run and self.world)


class Sample(msgspec.Struct, frozen=True, kw_only=True):
    """Runs of one `source` with fresh seeds: of one reproducer, or of a search with one setting.

    `hits` had the cause. `clean` runs passed after their faults had fired and their data was read
    back. All other `runs` proved nothing, for example because another cause came first.
    """

    source: str = ""
    runs: int = 0
    hits: int = 0
    clean: int = 0
    first_seed: int = 0
    last_seed: int = -1
    budget_s: float = 0.0
    """Of a search. Its seeds grow longer, so those of a shorter one find less."""
    is_exhaustive: bool = False
    """Whether one run tries all cases, as an exploration does."""


class Observation(msgspec.Struct, frozen=True, kw_only=True):
    """What one part of an entry's work has shown."""

    entry: str
    release: str = ""
    """See `harness.code_version.release`."""
    commit: Commit = Commit()
    program: TestedProgram = TestedProgram()
    accept: tuple[str, ...] | None = None
    """The lines of the file of accepted causes; None if they are not known."""
    seen: tuple[SeenCause, ...] = ()
    search: Sample | None = None
    """The entry's own runs, unless it repeats the same seeds every night."""
    reproduced: dict[str, Sample] = {}
    """Signature -> the runs of its reproducer."""
    without_evidence: dict[str, int] = {}
    """Signature -> the clean runs of `search` that lacked its faults or its rule."""
    problems: dict[str, str] = {}
    """Signature -> why its reproducer gave no result."""
    format: int = FORMAT


def digest(value: object) -> str:
    """Return a short hash of anything that JSON can hold."""
    return sha256(msgspec.json.encode(value, order="sorted")).hexdigest()[:12]


def _without_folders(value: object) -> object:
    """Shorten the paths in options, because a checkout in another folder is the same program."""
    if isinstance(value, dict):
        return {name: _without_folders(item) for name, item in value.items()}
    if isinstance(value, list):
        return [_without_folders(item) for item in value]
    is_path = isinstance(value, str) and value.startswith(("/", "./", "../"))
    return PurePosixPath(str(value)).name if is_path else value
