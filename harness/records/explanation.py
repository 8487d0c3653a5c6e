"""What later runs have found out about a stored failure. Its report tells it."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import msgspec

from cluster.decoding import prepared
from harness.store import write_atomically

EXPLANATION_FILE: Final = "explanation.json"


class Frame(msgspec.Struct, frozen=True, kw_only=True):
    """One call of a stack. `is_own` if it is in the user's program, and not in a library."""

    function: str
    file: str = ""
    line: int = 0
    source: str = ""
    is_own: bool = False

    @property
    def words(self) -> str:
        """The call as a story shows it."""
        file = "/".join(self.file.split("/")[-2:])  # a whole path would push the line out of sight
        file = self.file.partition("-packages/")[2] or file
        place = f"{file}:{self.line}" if self.line else file
        text = f"in {self.function} ({place})" if place else f"in {self.function}"
        return f"{text}: {self.source.strip()}" if self.source else text


class CrashStack(msgspec.Struct, frozen=True, kw_only=True):
    """Where a node stood when it was crashed, innermost first; or why that is not known."""

    node: str
    time_ns: int
    frames: tuple[Frame, ...] = ()
    why_missing: str = ""


class CodePlaces(msgspec.Struct, frozen=True, kw_only=True):
    """Where the nodes of the reference cluster took the steps that a trace tells of."""

    stacks: tuple[tuple[Frame, ...], ...] = ()
    """Each is innermost first. An empty one is for events that no node caused."""
    of_events: tuple[int, ...] = ()
    """For each event of the trace, the number of its stack."""


class Explanation(msgspec.Struct, frozen=True, kw_only=True):
    """The content of `EXPLANATION_FILE` in the folder of a run."""

    stacks: tuple[CrashStack, ...] = ()
    """Each has the node and the time of a `Stopped` in the trace."""
    places: CodePlaces = CodePlaces()
    needed_faults: tuple[str, ...] = ()
    """In words, the faults without which shrinking has not seen the main cause of this run."""


def read_explanation(run: Path) -> Explanation:
    """Return the explanation of a run, which is empty if no later run has added one."""
    try:
        return msgspec.json.decode(
            (run / EXPLANATION_FILE).read_bytes(), type=prepared(Explanation)
        )
    except (OSError, msgspec.DecodeError):  # a report can do without it
        return Explanation()


def add_to_explanation(run: Path, **fields: object) -> None:
    """Replace these fields in the explanation of a run. An empty one needs no file."""
    before = read_explanation(run)
    after = msgspec.structs.replace(before, **fields)
    if after != before:
        write_atomically(run / EXPLANATION_FILE, msgspec.json.encode(after))
