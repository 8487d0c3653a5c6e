"""The result of shrinking, in the folder ``shrunk`` of the run.

RUN/shrunk/
    scenario.toml ... report.html    the smallest run, a run folder like any other
    passing/                         the closest run that passes, also a run folder
    test_shrunk.py                   a pytest file that fails until the failure is fixed
    shrink.json                      the original run and how it was shrunk; shrink.html is rendered
                                     from it
    rate.json                        how often a system fails with other seeds
    rate-unshrunk.json               the same for RUN itself, only if that fails sooner
    answers.txt                      what was tried, so that an interrupted job can continue
"""

from contextlib import suppress
from typing import Any

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.records.failure_cause import Cause, causes_of, followers_of, signatures_of
from reprise.harness.store import NotARunFolder, RunFolder

SHRUNK, TEST_FILE, _RATE_FILE = "shrunk", "test_shrunk.py", "rate.json"
ABOUT_FILE, _UNSHRUNK_RATE_FILE = "shrink.json", "rate-unshrunk.json"


class FailureRate(msgspec.Struct, frozen=True):
    """How many `runs` of a shrunk scenario `failed` alike, with the program as it was then."""

    failed: int
    runs: int

    def write(self, shrunk: RunFolder) -> None:
        """Store it with the shrunk run."""
        write_atomically(shrunk.path / _RATE_FILE, msgspec.json.encode(self))
        (shrunk.path / _UNSHRUNK_RATE_FILE).unlink(missing_ok=True)

    def write_for_unshrunk(self, shrunk: RunFolder) -> None:
        """Store it as the rate before shrinking, which makes that run the `steadiest_run`."""
        write_atomically(shrunk.path / _UNSHRUNK_RATE_FILE, msgspec.json.encode(self))


def shrunk_run(run: RunFolder, cause: Cause | None = None) -> RunFolder:
    """Return the folder for `run` as it is shrunk for `cause`: ``shrunk`` for its main cause,
    ``shrunk-2`` for its second, and so on.
    """
    further = causes_of(run.read_results())[1:] if cause else []
    for number, other in enumerate(further, 2):
        if cause and other.signature == cause.signature:
            return RunFolder(run.path / f"{SHRUNK}-{number}")
    return RunFolder(run.path / SHRUNK)


def shrunk_for(run: RunFolder, cause: Cause) -> RunFolder | None:
    """Return `run` as it was shrunk for one of its own causes, once that has its report."""
    results = run.read_results()
    is_own = cause.words in (*signatures_of(results), *(own.words for own in followers_of(results)))
    shrunk = shrunk_run(run, cause)
    return shrunk if is_own and shrunk.report.exists() else None


def smallest_run(run: RunFolder, cause: Cause) -> RunFolder:
    """Return `run` as it is shrunk for `cause`, or else `run` itself."""
    shrunk = shrunk_run(run, cause)
    return shrunk if shrunk.results.exists() else run


def steadiest_run(run: RunFolder, cause: Cause) -> RunFolder:
    """Return the `smallest_run`, unless `run` itself is known to fail sooner with other seeds."""
    smallest = smallest_run(run, cause)
    return run if (smallest.path / _UNSHRUNK_RATE_FILE).exists() else smallest


def measured_rate(run: RunFolder, cause: Cause | None = None) -> FailureRate | None:
    """Return the rate that shrinking has measured for the `steadiest_run` of `run`, which may be a
    shrunk run itself.
    """
    shrunk = shrunk_run(run, cause).path
    for file in (shrunk / _UNSHRUNK_RATE_FILE, shrunk / _RATE_FILE, run.path / _RATE_FILE):
        with suppress(OSError, msgspec.MsgspecError):
            return msgspec.json.decode(file.read_bytes(), type=FailureRate)
    return None


class ClosestPassingRun(msgspec.Struct, frozen=True, kw_only=True):
    """The closest passing run. `left_out` says what it leaves out; the first `same` events of both
    traces are equal.
    """

    left_out: str
    valid: Any
    same: int
    parted_at_ns: int
    siblings: int
    """How many passing runs were compared."""


class Shrunk(msgspec.Struct, frozen=True, kw_only=True):
    """How a run was shrunk. Sizes are (faults, operations, nodes). `complete` says whether nothing
    more can be left out; if not, the budget was used up.
    """

    run: str
    cause: Cause
    before: tuple[int, int, int]
    after: tuple[int, int, int]
    complete: bool
    tried: int
    wall_s: float
    replays: int
    identical: int
    sibling: ClosestPassingRun | None
    siblings_tried: int = 0
    """How many runs with one thing left out were judged."""


class ShrunkFiles:
    """The files of the shrunk version of `run`; the folder is created if necessary."""

    def __init__(self, run: RunFolder, cause: Cause | None = None) -> None:
        path = shrunk_run(run, cause).path
        path.mkdir(exist_ok=True)
        self.run = RunFolder(path)
        self.answers = path / "answers.txt"
        self.test = path / TEST_FILE
        self.about = path / ABOUT_FILE
        self.page = path / "shrink.html"
        self.passing = path / "passing"

    def read(self) -> Shrunk:
        """Read ``shrink.json``. Raises NotARunFolder if it is missing or damaged."""
        try:
            return msgspec.json.decode(self.about.read_bytes(), type=Shrunk)
        except FileNotFoundError:
            raise NotARunFolder(f"{self.about} is missing: the run was not shrunk") from None
        except msgspec.MsgspecError as error:
            raise NotARunFolder(f"{self.about} is damaged: {error}") from None
