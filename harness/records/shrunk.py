"""The result of shrinking, in the folder ``shrunk`` of the run.

RUN/shrunk/
    scenario.toml ... report.html    the smallest run, a run folder like any other
    passing/                         the closest run that passes, also a run folder
    test_shrunk.py                   a pytest file that fails until the failure is fixed
    shrink.json                      the original run and how it was shrunk; shrink.html is rendered
                                     from it
    answers.txt                      what was tried, so that an interrupted job can continue
"""

from typing import Any

import msgspec

from cluster.trace import Event
from harness.records.failure_cause import Cause
from harness.store import NotARunFolder, RunFolder


class ClosestPassingRun(msgspec.Struct, frozen=True, kw_only=True):
    """The closest passing run. `left_out` says what it leaves out; the first `same` events of both
    traces are equal.
    """

    left_out: str
    valid: Any
    same: int
    parted_at_ns: int
    common: list[Event]
    here: list[Event]
    there: list[Event]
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


class ShrunkFiles:
    """The files of the shrunk version of `run`; the folder is created if necessary."""

    def __init__(self, run: RunFolder) -> None:
        path = run.path / "shrunk"
        path.mkdir(exist_ok=True)
        self.run = RunFolder(path)
        self.answers = path / "answers.txt"
        self.test = path / "test_shrunk.py"
        self.about = path / "shrink.json"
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
