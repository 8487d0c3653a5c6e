"""`RunRecord`: what a search remembers of one *attempt*, which is one of its runs: a seed, a
recording, a crash state or a control. It has the verdict, the causes of failure and the counts,
without history or trace. `RunRecord.outcome` sorts it into passed, failed, masked, unknown, error
or cut off.

The values of states and kinds are stored by nights, and printed in JSON.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import force_setattr

from reprise.cluster.worlds.errors import SETUP_TIMED_OUT
from reprise.harness.checkers.acceptance import Sighting
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.finding_order import summary
from reprise.harness.checkers.run.cut_off import BUDGET, OVERDUE_WORK, WAITED
from reprise.harness.checkers.run.episode_facts import PLANNED_DONE, PLANNED_IN_PART
from reprise.harness.checkers.run.expired_waits import WAITED_OUT
from reprise.harness.checkers.run.survived_errors import SURVIVED_TRACEBACKS
from reprise.harness.checkers.run.unused_disks import NEEDS_CONTROL
from reprise.harness.checkers.signature import Cause
from reprise.harness.generator import SECOND_NS
from reprise.harness.records.cause_groups import signatures_in
from reprise.harness.records.coverage import Cell
from reprise.harness.records.crash_windows import CrashPlaces
from reprise.harness.records.finding_summaries import FindingSummary, finding_summaries
from reprise.harness.run_result import RunResult

AttemptOutcome = Literal["passed", "failed", "masked", "unknown", "error", "cut off"]
"""An attempt is *masked* if a cause that is accepted, or not its own, kept it from a verdict."""

AttemptKind = Literal[
    "seed", "trial", "recording", "control", "crash state", "disk control", "fault round"
]
"""An aimed run is a seed that has judged crash states of its own."""
SEED: Final = "seed"
RECORDING: Final = "recording"
"""A seed whose file operations are recorded for crash states."""
CONTROL: Final = "control"
"""The state of a crash that its recording has really survived."""
DISK_CONTROL: Final = "disk control"
"""It shows that the data is on the disks. This is also the state of one that has a verdict."""
FAULT_ROUND: Final = "fault round"
"""It has the kinds of fault that the seeds lack. It is also the state of one without a finding."""

CauseAndAcceptance = tuple[Cause, bool]
"""A signature, and whether it is accepted. That depends on the faults before each finding."""


AttemptState = Literal[
    "",
    "trial",
    "replaced",
    "late",
    "not started",
    "error",
    "cut off",
    "unchecked",
    "crash state",
    "disk control",
    "fault round",
]
COUNTED: Final = ""
"""It gives its seed a verdict. No run in another state does."""
TRIAL: Final = "trial"
"""It tried whether joint workloads share data, and shows nothing against the program."""
REPLACED: Final = "replaced"
"""It proved nothing, and its second try counts in its place."""
LATE: Final = "late"
"""It was simulated ahead of the seed at which the search stopped."""
NOT_STARTED: Final = "not started"
ERROR: Final = "error"
"""It raised an exception, or its worker died."""
CUT_OFF: Final = "cut off"
"""The search ended first; its history so far has no violation."""
UNCHECKED: Final = "unchecked"
"""The search ended first, and had no time to check its history."""

CRASH_STATE: Final = "crash state"
"""It began from a crash in a recording, and has a verdict."""

OF_RECORDINGS: Final = (CONTROL, CRASH_STATE)
"""The kinds of attempt that begin from a crash in a recording."""
CUT_CAUSE: Final = Cause(BUDGET, "unknown")


class RunRecord(msgspec.Struct, frozen=True, omit_defaults=True):
    """What is remembered of an attempt.

    `cause` is empty if the run was valid, `run` (its folder) if it was not stored.
    """

    seed: int
    valid: Valid
    fingerprint: str
    facts: dict[str, Any]
    cpu_s: float
    cause: str = ""
    opened: tuple[Cell, ...] = ()
    """Cells that no earlier run covered."""
    run: str = ""
    checked: bool = False
    """Whether it was run twice to check determinism."""
    longer: bool = False
    """Whether it is a second try, see `Attempt.longer`."""
    cpu_parts: dict[str, float] = {}
    """See `Finished.cpu_parts`."""
    state: AttemptState = msgspec.field(default=COUNTED, name="aside")
    kind: AttemptKind = SEED
    goals: tuple[str, ...] = ()
    """Those that it was made for, apart from planned faults."""
    what: str = ""
    """Of a run without results: why. Of a trial or a crash state: what it found. Of a seed that was
    cut off: its overdue work.
    """
    first_start_s: float = 0.0
    waited_s: float = 0.0
    """See `harness.checkers.run.cut_off.WAITED`."""
    waited_out: tuple[str, ...] = ()
    """See `harness.checkers.run.expired_waits`."""
    further_causes: tuple[str, ...] = ()
    blocks_pass: bool = False
    """Whether it is unknown for a reason that no number of valid seeds makes up for."""
    sightings: tuple[Sighting, ...] = ()
    is_complete: bool = False
    is_masked: bool = False
    needs_more_time: bool = False
    """See `RunResult` for these four."""
    causes: tuple[Cause, ...] = ()
    """Those that are not accepted, the main one first. `cause` and `further_causes` are their
    texts.
    """
    signs: tuple[FindingSummary, ...] = ()
    """The first finding of each cause, accepted or not, and of each consequence."""
    user_checkers: tuple[str, ...] = ()
    """The names of the user's own checkers that have judged it."""
    undecided: tuple[str, ...] = ()
    """Of an unknown run whose data was read back: its `reasons_for_unknown`."""
    crash: CrashPlaces | None = None
    """Of a crash state: where its nodes stood."""
    spare_run: str = ""
    """Its folder, if that is held only for a window, see `commands.campaign.search.spare_runs`."""

    def __post_init__(self) -> None:
        if self.causes:
            force_setattr(self, "cause", self.causes[0].stored)
            force_setattr(self, "further_causes", tuple(cause.stored for cause in self.causes[1:]))

    @property
    def accepted_causes(self) -> tuple[Cause, ...]:
        """The signatures of its accepted causes."""
        return tuple(
            dict.fromkeys(sighting.signature for sighting in self.sightings if sighting.is_accepted)
        )

    @property
    def seen(self) -> frozenset[CauseAndAcceptance]:
        """All its causes."""
        return frozenset((sighting.signature, sighting.is_accepted) for sighting in self.sightings)

    @property
    def outcome(self) -> AttemptOutcome:
        """How it has ended."""
        if self.state in (CUT_OFF, UNCHECKED):
            return "cut off"
        if self.state in (NOT_STARTED, ERROR):
            return "error"
        if self.valid == "unknown":
            return "masked" if self.is_masked else "unknown"
        return "passed" if self.valid else "failed"

    @property
    def is_judged(self) -> bool:
        """Whether it has shown what its faults did."""
        return self.outcome in ("passed", "failed")

    @property
    def needs_disk_control(self) -> bool:
        """Whether its pass, or that of its crash states, holds only if the data is on the disks."""
        return self.outcome == "passed" and NEEDS_CONTROL in self.facts

    @property
    def covered(self) -> tuple[str, ...]:
        """The goals that it has tried: no planned fault of which a round has missed. An accepted
        cause would stop a second attempt too.
        """
        if self.is_judged:
            done, in_part = self.facts.get(PLANNED_DONE, {}), self.facts.get(PLANNED_IN_PART, {})
            return (*self.goals, *(name for name in done if done[name] > in_part.get(name, 0)))
        return self.goals if self.outcome == "masked" and self.accepted_causes else ()

    @property
    def tracebacks(self) -> Mapping[str, int]:
        """What the program has logged and survived in it, if it has passed."""
        is_told = self.outcome == "passed" and self.state in (COUNTED, FAULT_ROUND)
        return self.facts.get(SURVIVED_TRACEBACKS, {}) if is_told else {}

    @property
    def may_be_replaced(self) -> bool:
        """Whether it proved nothing, and has nothing that a second try could hide."""
        is_lost_state = self.outcome == "error" and self.kind in OF_RECORDINGS
        return self.needs_more_time or self.may_start_later or is_lost_state

    @property
    def speaks_of_program(self) -> bool:
        """Whether its causes are the program's. Those of a control may be the recording's."""
        return self.state != TRIAL and self.kind != CONTROL

    @property
    def may_start_later(self) -> bool:
        """Whether a failed start may be bad luck: `setup` timed out, or others have worked."""
        return self.state == NOT_STARTED and (SETUP_TIMED_OUT in self.what or bool(self.goals))

    @property
    def is_failure(self) -> bool:
        """Whether it makes its search invalid."""
        return self.valid is False and self.speaks_of_program

    @property
    def is_finding(self) -> bool:
        """Whether it alone keeps its search from passing."""
        return self.is_failure or self.blocks_pass


def record_of(results: RunResult, run: str = "", kind: AttemptKind = SEED) -> RunRecord:
    """Return the record of a run that was judged; `run` is its folder if it is stored."""
    is_cut_off = results.is_cut_off and not (results.valid is False or results.blocks_pass)
    state: AttemptState = CRASH_STATE if kind in OF_RECORDINGS else COUNTED
    what = results.facts.get(OVERDUE_WORK, "")
    if state == CRASH_STATE and results.valid is not True:
        what = next(map(summary, results.evidence), "")
    is_undecided = results.valid == "unknown" and results.is_read_back
    return RunRecord(
        seed=results.seed,
        valid=results.valid,
        fingerprint="" if results.is_cut_off else results.fingerprint,
        facts=results.facts,
        cpu_s=0.0,
        causes=(CUT_CAUSE,) if is_cut_off else tuple(signatures_in(results)),
        signs=finding_summaries(results),
        run=run,
        state=CUT_OFF if is_cut_off else state,
        kind=kind,
        what=what,
        first_start_s=results.first_start_ns / SECOND_NS,
        waited_s=0.0 if results.is_masked else results.facts.get(WAITED, 0.0),
        waited_out=tuple(results.facts.get(WAITED_OUT, ())),
        blocks_pass=results.blocks_pass,
        sightings=tuple(results.sightings),
        is_complete=results.is_complete,
        is_masked=results.is_masked,
        needs_more_time=results.needs_more_time and not results.is_cut_off,
        user_checkers=tuple(
            name for name, checker in results.checkers.items() if checker.user_defined
        ),
        undecided=reasons_for_unknown(results) if is_undecided else (),
    )


def reasons_for_unknown(results: RunResult) -> tuple[str, ...]:
    """Return each checker that has returned unknown, with its reason."""
    return tuple(
        f"{name}: {'; '.join(map(summary, checker.evidence))}"
        for name, checker in results.checkers.items()
        if checker.valid == "unknown"
    )
