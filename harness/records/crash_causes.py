"""The stored result of ``reprise explore --run``, which tests the crash consistency of one program.

That command records the program's file operations, builds each *crash state* (an image of the files
that a crash could leave), and runs the user's check on it. Failures are grouped into causes:

    STORE/explore-NAME/TIME/
        results.json  report.html
        cause-1/
            data/        the image on which the check has failed
            output       what the program had printed until the crash
            check.log    what the check has printed
            cause.json   the cause, and the check for `replay`
            beside/      what lay beside the folder, if anything
            undamaged/   data and output without a crash, on which the check must pass
            project/     copies of the user's files, with project.json
"""

from pathlib import Path
from typing import Final, Literal

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.signature import Cause
from reprise.harness.migration.explorations import migrated_cause_file
from reprise.harness.migration.formats import decode_stored
from reprise.harness.store import NotARunFolder
from reprise.harness.version import FORMAT

NOT_SYNCED: Final = "not synced before it was acknowledged"
"""The output came before the operation was durable."""
REORDERED: Final = "reordered"
"""A later operation can survive without an earlier one."""
NOT_ATOMIC: Final = "not atomic"
"""A crash within a write, or between two operations, leaves what recovery cannot use."""
NOT_HANDLED: Final = "error not handled"
"""The failure needs a failed or short call."""
NO_RECOVERY: Final = "no recovery"
"""The check accepts a crash state, but ``--run`` fails on it."""
KINDS_OF_A_CRASH: Final = (NOT_SYNCED, REORDERED, NOT_ATOMIC)
"""One loss can be of several of these, depending on the point at which it does harm."""
FOR_LACK_OF_TIME = "for lack of time"
"""How a line of `Exploration.left_out` ends if a longer budget would remove it."""
CAUSE_KINDS: Final = (*KINDS_OF_A_CRASH, NOT_HANDLED, NO_RECOVERY)

STATE_KINDS: Final = {
    "kill": "with no write lost",
    "nothing": "with nothing kept",
    "torn": "with a torn write",
    "single": "with one loss",
    "zeros": "with zeros",
    "more": "with other losses",
    "second": "of a second crash",
    "error": "after an error",
}
"""The kinds of crash state, as keys of `Exploration.tried` and as text."""

UNDAMAGED: Final = "undamaged"
_CAUSE_FILE: Final = "cause.json"


class OperationSource(msgspec.Struct, frozen=True):
    """An operation, with the lines of source that have made it, the innermost first."""

    label: str
    """In `CrashCause.story` the words before it; else what the crash did to it."""
    operation: str
    source: list[str] = []
    number: int = 0
    """Its position in the recording, from 1."""
    named: int = 0
    """The index of the first line of `source` that is no wrapper of I/O."""

    @property
    def named_line(self) -> str:
        """That line, or ``""``."""
        return self.source[self.named] if self.source else ""


class CrashCause(msgspec.Struct, kw_only=True):
    """One cause, shown by the smallest of the `failures` that it explains."""

    kind: str
    symptom: str
    story: list[OperationSource]
    advice: str
    message: str = ""
    """The symptom without its particulars. All of its failures have this one."""
    rough_message: str = ""
    """See `commands.campaign.explore.symptom.Symptom`."""
    hang_s: float = 0.0
    """If the check did not end: how long it was waited for."""
    failures: int = 1
    before_first_output: bool = False
    """Whether all of its failures came before the program had printed anything."""
    minimal: bool = True
    """False if the budget ended before the fewest lost operations were found."""
    needs_zeros: bool = False
    """Whether a file has kept its new length without its new bytes."""
    repeats: bool = True
    """Whether the check has failed again when the image was stored."""
    found_after_s: float = 0.0
    """When it was named, since the beginning."""
    operations: list[OperationSource] = []
    """Those around the crash: durable, kept, lost, torn, failed or output."""
    image: str = ""
    """Its folder."""
    lines: list[str] = []
    """The named lines of the operations that are to blame."""
    entry: str = ""
    """What stands for it in the file of ``--accept``. It has no line numbers."""
    signature: Cause
    """What `entry` is the text of."""
    rough: Cause | None = None
    """The same with `rough_message`, if that differs. It covers this cause too."""
    rough_entries: dict[str, list[str]] = {}
    """The entries without a message that cover it, each with its `lines`. One that names no kind
    stands for all of `KINDS_OF_A_CRASH`.
    """
    accepted: bool = False


class Exploration(msgspec.Struct, kw_only=True):
    """The result of ``explore --run``."""

    valid: Valid
    name: str
    operations: int
    states: int
    tried: dict[str, int]
    """Crash states by kind, see `STATE_KINDS`."""
    failures: int
    causes: list[CrashCause]
    unknown: list[str] = []
    """Why a pass would prove nothing."""
    left_out: list[str] = []
    remarks: list[str] = []
    second_runs: int = 0
    error_runs: int = 0
    disk_rule: str = "ext4"
    zeros: bool = False
    """Whether states with zeros were among those to try."""
    only_kills: bool = False
    stale: list[str] = []
    """The entries of ``--accept`` that no longer occur."""
    steps: dict[str, str] = {}
    """The commands or functions: prepare, run and check."""
    command: str = ""
    wall_s: float = 0.0
    interrupted: bool = False
    run: str = ""
    report: str = ""
    format: int = FORMAT


class StoredCause(msgspec.Struct, frozen=True, kw_only=True):
    """The content of ``cause.json``."""

    cause: CrashCause
    check: str
    check_is: Literal["command", "function"]
    """A function is ``FILE:NAME``."""
    folder: str
    """Where the check has run."""
    place: str
    """The folder that held ``data`` and ``output``; a program may have stored that path."""
    command: str
    format: int = FORMAT

    def write(self, folder: Path) -> None:
        """Store it beside its image."""
        write_atomically(folder / _CAUSE_FILE, msgspec.json.format(msgspec.json.encode(self)))


def cause_folder(path: Path) -> Path | None:
    """Return `path` if it holds a cause, or the first cause of the exploration there; else None."""
    return next(
        (folder for folder in (path, path / "cause-1") if (folder / _CAUSE_FILE).is_file()), None
    )


def read_cause(folder: Path) -> StoredCause:
    """Read ``cause.json``. Raises NotARunFolder and NewerFormat."""
    try:
        content = (folder / _CAUSE_FILE).read_bytes()
        return decode_stored(content, StoredCause, folder, migrated_cause_file)
    except msgspec.MsgspecError as error:
        raise NotARunFolder(f"{folder / _CAUSE_FILE} is damaged: {error}") from None
