"""Store the state of a bisection between nightly runs, in one file for each bug (*cause*).

A nightly run searches for the commit that has introduced a new bug. Its time may not be enough, so
the next night goes on from the runs that are kept here.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.migration.formats import decode_stored
from reprise.harness.records.bisection import Bisection, Runs
from reprise.harness.records.night_causes import KnownCause
from reprise.harness.records.night_evidence import digest
from reprise.harness.records.night_memory import memory_folder
from reprise.harness.version import FORMAT


class KeptBisection(msgspec.Struct, kw_only=True):
    """It has a `result`, and a `reason` if the last night could not work on it."""

    good: str = ""
    bad: str = ""
    basis: str = ""
    """A hash of the reproducer, the build and the release with which the runs were `made`."""
    made: dict[str, Runs] = {}
    result: Bisection | None = None
    reason: str = ""
    turns: int = 0
    """How many nights have made runs for it."""
    format: int = FORMAT


def read_bisection(store: Path, plan: str, cause: KnownCause) -> KeptBisection:
    """Return that of `cause`. One that is missing or damaged is empty, and so is made again."""
    try:
        file = _file(store, plan, cause)
        return decode_stored(file.read_bytes(), KeptBisection, file, migrate=dict)
    except (FileNotFoundError, msgspec.MsgspecError):
        return KeptBisection()


def write_bisection(store: Path, plan: str, cause: KnownCause, kept: KeptBisection) -> None:
    """Store that of `cause`."""
    file = _file(store, plan, cause)
    file.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(file, msgspec.json.encode(kept))


def _file(store: Path, plan: str, cause: KnownCause) -> Path:
    """A cause that comes back, or that outlives its guilty hunks, gets a new bisection."""
    earlier_bugs = [blame.commit for blame in cause.origin.hidden_by]
    name = digest([cause.entry, cause.signature, cause.good_commit, *earlier_bugs])
    return memory_folder(store, plan) / "bisections" / f"{name}.json"
