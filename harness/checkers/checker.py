"""The `Checker` protocol, its input (`Run`) and its result (`Verdict`). No checker is implemented
here.

`valid` is True, False or ``"unknown"``. Merging returns the worst value, as in Jepsen: False before
unknown before True. A checker that raises yields ``unknown``, never a pass. As a truth value, a
verdict and its `valid` are true only for a pass.
"""

from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Any, Final, Literal, Protocol, cast

import msgspec

from reprise.cluster.entry_writes import WritesByIncarnation
from reprise.cluster.ledger import LedgerPart
from reprise.cluster.trace import Event, Fault, Reported
from reprise.harness.checkers.finding import Finding
from reprise.harness.history.operation import Operation
from reprise.harness.user_files import describe_error, mistake_in_file

Valid = bool | Literal["unknown"]


class _Unknown(StrEnum):
    """The text ``"unknown"``, but false, so that ``assert result.valid`` does not pass on it."""

    UNKNOWN = "unknown"

    def __bool__(self) -> bool:
        return False

    def __repr__(self) -> str:
        return repr(self.value)


UNKNOWN: Final = cast("Valid", _Unknown.UNKNOWN)


class Verdict(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one checker for one run.

    `facts` are the numbers that the verdict rests on; the results keep them by name. Each dict in
    `evidence` is one finding, with at least ``{"checker", "what"}``; `Finding` has all fields.
    """

    valid: Valid
    facts: dict[str, Any] = {}
    evidence: list[dict[str, Any]] = []

    def __post_init__(self) -> None:
        """Make `valid` one of its three values; NumPy's False, for one, is not ``False``."""
        if self.valid not in (True, False, "unknown"):
            raise TypeError(f'valid must be True, False or "unknown", not {self.valid!r}')
        valid = UNKNOWN if self.valid == "unknown" else bool(self.valid)
        msgspec.structs.force_setattr(self, "valid", valid)

    def __bool__(self) -> bool:
        return self.valid is True


class Run(msgspec.Struct, frozen=True, kw_only=True):
    """A finished run, as checkers receive it.

    `history` is in index order, `trace` in time order, and `options` are those of the workload.
    `final_state` maps node -> group -> the last inspected state of the node
    (`cluster.reference.node.inspection`); nodes that did not answer are missing. `ledgers` maps
    node -> the exported ledger of its disk, for disks that keep one. A run that `is_cut_off` lacks
    its end, and with it its last reads.
    """

    nodes: tuple[str, ...]
    history: Sequence[Operation]
    trace: Sequence[Event]
    options: Mapping[str, Any]
    final_state: Mapping[str, Any]
    ledgers: Mapping[str, Iterable[LedgerPart]] = {}
    entry_writes: WritesByIncarnation = {}
    """What the disks of the reference cluster have seen, if they are simulated or keep a ledger."""
    unmet_faults: Sequence[Fault] = ()
    """The faults of its disks that no call has met."""
    is_cut_off: bool = False
    raft_events: Sequence[Reported] = ()
    """What the nodes of a system have printed, by time. A stored run has them in its trace."""
    refused_disks: Mapping[str, Mapping[str, Any]] = {}
    """Node of the reference cluster that has failed and is down -> the dump of its disk."""


class Checker(Protocol):
    """Checks a finished run. It may describe itself in an attribute ``traits``, see `Traits`."""

    name: str

    def check(self, run: Run) -> Verdict:
        """Return the verdict without changing anything. May raise: `check_safely` turns that into
        unknown.
        """


def merge_valid(valids: Sequence[Valid]) -> Valid:
    """Return the worst of `valids`; ``"unknown"`` if there are none, because a pass must
    be earned.
    """
    if any(valid is False for valid in valids):
        return False
    if not valids or any(valid == "unknown" for valid in valids):
        return "unknown"
    return True


def verdict_word(valid: Valid) -> Literal["valid", "invalid", "unknown"]:
    """Return the word for `valid` that output and pages show."""
    return "valid" if valid is True else "invalid" if valid is False else "unknown"


def check_safely(checker: Checker, run: Run) -> Verdict:
    """Run `checker`; if it raises, return an unknown verdict with the error as evidence."""
    try:
        verdict = checker.check(run)
        if isinstance(verdict, Verdict):
            return verdict
        what = f"the checker returned {verdict!r}, not a Verdict"
    except Exception as error:  # noqa: BLE001 - a bug in a checker must show in the verdict
        what = f"the checker itself failed: {mistake_in_file(error) or describe_error(error)}"
    found = Finding(checker=checker.name, what=what, blocks_pass=True)
    return Verdict(valid="unknown", evidence=[found])
