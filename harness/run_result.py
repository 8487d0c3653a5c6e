"""The typed results of a run (`RunResult`), of a search over many seeds (`Summary`), and of
``reprise check`` (`CheckResult`): verdict, findings and counts.

``results.json`` and ``--json`` hold them as flat objects; see `RunResult.as_json`. To store
something new about a run, add a field with a default to `RunResult`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, NamedTuple, Self

import msgspec

from reprise.harness.checkers.acceptance import MASKED, Sighting
from reprise.harness.checkers.checker import Valid
from reprise.harness.checkers.checker_result import CheckerResult
from reprise.harness.checkers.finding import STIMULUS, Finding
from reprise.harness.checkers.run.cut_off import BUDGET
from reprise.harness.checkers.signature import Cause
from reprise.harness.checkers.stored_traits import stored_traits
from reprise.harness.version import FORMAT

_OF_ANY_TEST: Final = (
    "workload",
    "world",
    "seed",
    "nodes",
    "bug",
    "compat",
    "fingerprint",
    "command",
    "checkers",
    "evidence",
)
_OF_ONE_RUN: Final = (
    "format",
    "plan",
    "notes",
    "duration_ns",
    "started",
    "stimuli",
)
_OF_A_SYSTEM: Final = (
    "system_options",
    "program",
    "promise",
    "promise_source",
    "disk_rule",
    "zeros",
)
_OF_ONE_RUN_OF_A_SYSTEM: Final = ("versions", "stepped_aside", "first_start_ns")
_OF_A_COMPOSE_FILE: Final = ("node_groups", "idle_stores", "not_honoured")
_OF_A_SEARCH: Final = (
    "seeds_unknown",
    "seeds_not_valid",
    "causes",
    "accepted",
    "thin",
    "runs",
    "set_aside",
    "cut_off",
    "wall_s",
    "interrupted",
)
"""Each of these groups is written whole where it applies, also the fields that are empty."""
_LONG_FIELDS: Final = ("facts", "stimuli", "checkers", "evidence")
"""They come last in JSON, so that a reader sees the others first."""


class RunResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one test, which its ``results.json`` holds."""

    # The verdict.
    valid: Valid = "unknown"
    checkers: dict[str, CheckerResult] = {}
    evidence: list[dict[str, Any]] = []
    """The findings of all checkers, the first of each kind before the others."""
    sightings: list[Sighting] = []
    """All its causes, accepted or not."""
    accepted: list[dict[str, Any]] = []
    """The fields of a `harness.records.cause_groups.CauseGroup` for each accepted cause."""
    is_read_back: bool = True
    """Of a run with causes: whether its data was read after its faults."""
    not_exercised: list[str] = []
    """The guarantees about which a valid run says nothing."""

    # What was tested.
    format: int = FORMAT
    name: str = ""
    workload: str = ""
    world: str = ""
    seed: int = 0
    nodes: list[str] = []
    groups: int = 1
    plan: dict[str, Any] = {}
    """What the seed chose where the scenario left a choice."""
    bug: str = ""
    compat: str = ""
    environment: dict[str, str] = {}
    """The versions of the code and of what it ran on."""
    release: str = ""
    """The number of Reprise with its commit, if that was known."""
    commit: dict[str, Any] = {}
    """The `harness.records.night_evidence.Commit` of what was tested, if it has one."""

    # What happened.
    facts: dict[str, Any] = {}
    """The numbers that checkers and harness have counted."""
    notes: list[list[Any]] = []
    fingerprint: str = ""
    """A hash of everything that happened in a simulated run; empty for a real one."""
    duration_ns: int = 0
    slowdown: int = 1
    """How many real seconds each second of the run took, because its machine was slow."""
    events: int = 0
    faults_struck: list[dict[str, Any]] | None = None
    """The fields of a `harness.checkers.run.fired_faults.FiredFault` for each fault that took
    effect; None if that was not recorded.
    """
    stimuli: list[dict[str, Any]] = []

    # How it was stored.
    command: str = ""
    """The command that repeats the run."""
    started: str = ""
    search: Summary | None = None
    """The totals of the search that stored this run as its most interesting one."""
    job: dict[str, Any] = {}
    """Read it with `harness.records.job.stored_job`."""

    # Only runs of systems have the following.
    system: str = ""
    system_options: dict[str, Any] = {}
    """The options that differ from their defaults."""
    program: str = ""
    services: dict[str, str] = {}
    """Each further service, with what its program says about its version."""
    node_groups: dict[str, list[str]] = {}
    images: dict[str, str] = {}
    """Of a compose file: the nodes of each service, and the image id of each node."""
    idle_stores: list[str] = []
    """The stores whose client supports none of the workloads."""
    how_to_separate: str = ""
    """Advice for services that were checked as one store, and may be several."""
    not_honoured: list[str] = []
    """What a compose file or a fault has asked for, and the run could not do."""
    versions: dict[str, list[list[Any]]] = {}
    promise: str = ""
    promise_source: str = ""
    disk_rule: str = ""
    zeros: bool = False
    """Whether the disks of a system could keep a new length without the new bytes."""
    refused: dict[str, list[str]] = {}
    ignored: dict[str, list[str]] = {}
    """By node: what its programs asked of the simulator in vain, with an error and without."""
    may_not_repeat: str = ""
    """Which programs the machine of a simulated run cannot make repeat, and why."""
    folders: dict[str, str] = {}
    """Where simulated nodes saw Reprise, its virtual environment, and folders that had moved."""
    stepped_aside: list[str] = []
    """The checkers that were left out because the system does not promise what they check."""
    first_start_ns: int = 0
    """How long it took to prepare all nodes and to start them."""
    crash_state: dict[str, Any] = {}
    """Read it with `harness.records.cluster_states.crash_of`."""

    @property
    def code_version(self) -> str:
        """The version of the code that made the run."""
        return self.environment.get("code", "an unknown version")

    @property
    def accepted_entries(self) -> list[str]:
        """The entries that its accepted causes need."""
        return [entry for group in self.accepted for entry in group["entries"]]

    @property
    def is_complete(self) -> bool:
        """Whether the faults that it needed fired, and all checkers have judged its data."""
        return self.is_read_back and all(
            result.valid != "unknown" for result in self.checkers.values()
        )

    @property
    def is_masked(self) -> bool:
        """Whether it is unknown only because an accepted cause has stopped its system."""
        return MASKED in self.checkers and self._has_shown_too_little()

    @property
    def is_cut_off(self) -> bool:
        """Whether a search ended the run before its end."""
        return BUDGET in self.checkers and not self.checkers[BUDGET].user_defined

    @property
    def blocks_pass(self) -> bool:
        """Whether it is unknown for a reason that the program, its client or a defect gave. Its
        search does not pass, however many other seeds do.
        """
        return any(
            not stored_traits(name, checker).time_may_settle
            or any(Finding.of(found).blocks_pass for found in checker.evidence)
            for name, checker in self._undecided().items()
        )

    @property
    def needs_more_time(self) -> bool:
        """Whether a second try may replace it."""
        return MASKED not in self.checkers and self._has_shown_too_little()

    def _has_shown_too_little(self) -> bool:
        """Return whether it is unknown only because too little happened.

        That is not so if a checker has a doubt about a rule, for example because its search gave
        up: the violation may be in this very history.
        """
        has_doubt = any(
            Finding.of(found).invariant not in ("", STIMULUS)
            for checker in self._undecided().values()
            if not checker.user_defined
            for found in checker.evidence
        )
        return self.valid == "unknown" and not self.blocks_pass and not has_doubt

    def _undecided(self) -> dict[str, CheckerResult]:
        """Return the checkers that make this run unknown."""
        if self.valid != "unknown":
            return {}
        return {name: result for name, result in self.checkers.items() if result.valid == "unknown"}

    def replace(self, **changes: Any) -> Self:
        """Return a copy with `changes`."""
        return msgspec.structs.replace(self, **changes)

    @classmethod
    def from_json(cls, fields: Mapping[str, Any]) -> Self:
        """Return the result with these `fields`; one that is missing or null has its default.

        Raises msgspec.ValidationError if a field has the wrong type.
        """
        given = {name: value for name, value in fields.items() if value is not None}
        return msgspec.convert(given, cls)

    def as_json(self) -> dict[str, Any]:
        """Return the object that is stored and printed. A field that has its default is left out,
        unless results of this kind always have it.
        """
        always, blank = self._fields_always_written(), type(self)()
        fields = msgspec.structs.asdict(self)
        return {
            name: _as_json(fields[name])
            for name in sorted(fields, key=_LONG_FIELDS.__contains__)
            if name in always or fields[name] != getattr(blank, name)
        }

    def _fields_always_written(self) -> set[str]:
        is_one_run = not isinstance(self, Summary) or bool(self.name)
        return {
            *("valid", "facts"),
            *(_OF_ANY_TEST if self.workload else ()),
            *(_OF_ONE_RUN if is_one_run else ()),
            *(_OF_A_SYSTEM if self.system else ()),
            *(_OF_ONE_RUN_OF_A_SYSTEM if self.system and is_one_run else ()),
            *(_OF_A_COMPOSE_FILE if self.images or self.node_groups else ()),
            *(("is_read_back",) if self.sightings else ()),
            *(("refused", "ignored") if self.refused or self.ignored else ()),
        }


def _as_json(value: Any) -> Any:
    if isinstance(value, RunResult | CheckerResult):
        return value.as_json()
    if isinstance(value, Sighting | Cause):
        return msgspec.to_builtins(value)
    if isinstance(value, list):
        return [*map(_as_json, value)]
    if isinstance(value, dict):
        return {name: _as_json(entry) for name, entry in value.items()}
    return value


class Summary(RunResult, frozen=True, kw_only=True):
    """What ``run`` and ``search`` print: a stored run with its folder, or the most interesting run
    of a search with the verdict and the totals of all seeds.
    """

    run: str = ""
    report: str = ""
    seeds: int | None = None
    """How many seeds a search has tried; None for a single run."""
    seeds_unknown: int = 0
    seeds_not_valid: list[int] = []
    seeds_not_listed: int = 0
    """How many further seeds were not valid; the list has only the first thousand."""
    causes: list[dict[str, Any]] = []
    """The fields of a `harness.records.cause_groups.CauseGroup` for each cause that is not
    accepted.
    """
    violations: list[dict[str, Any]] = []
    """Each rule that a search has broken, also as a consequence, with a seed and its run."""
    cells: dict[str, int] = {}
    checked_twice: int = 0
    seeds_with: dict[str, int] = {}
    """Fact -> number of runs in which it was above zero."""
    happened: dict[str, int] = {}
    """What the runs of a system went through, with its number; `never` has a sentence for what they
    did not.
    """
    never: list[str] = []
    never_yet: list[str] = []
    """The first sentences of `never`: those that more time would mend."""
    gaps: list[str] | None = None
    """The sentences of `never` that `everyday` does not say too; None if nothing tells."""
    thin: dict[str, Any] = {}
    """Of a valid search that ended before each of its kinds of fault had fired: the ``missing``
    kinds, and a ``budget`` that should do. It may also have the ``untried`` entries, lack
    ``crash_states``, and say what took the ``time``.
    """
    traceback_runs: dict[str, str] = {}
    """For each traceback that the program has survived in a search: a run that was kept."""
    is_too_short: bool = False
    """Whether a search is unknown only for lack of time, and has seeds that passed."""
    everyday: dict[str, dict[str, str]] = {}
    """The planned faults: service, perhaps with a role -> fault, perhaps with a crash site ->
    ``tried``, ``tried earlier``, ``in part``, ``not yet``, ``never completed``, ``no effect`` or
    ``nothing to strike``.
    """
    crash_states: dict[str, Any] = {}
    """Read it with `harness.records.cluster_states.counts_of`."""
    confirmed: bool | None = None
    """Of a simulated failure: whether it was run again, and was the same."""
    error: str = ""
    """What went wrong in a search that had already found something."""
    losses_that_matter: str = ""
    """Of a simulated system that failed after a power loss: which lost changes that needs."""
    passed: Summary | None = None
    """In an unknown search: the totals of the seeds that were valid."""
    runs: dict[str, int] = {}
    """How many runs a search has ``begun``, and how many of these were ``valid``, ``invalid``,
    ``unknown``, ``not_started`` and ``cut_off``.
    """
    set_aside: list[dict[str, Any]] = []
    """The runs beside the `seeds`, in groups; see `commands.campaign.search.accounts.RunGroup`."""
    cut_off: int = 0
    """As in `runs`."""
    wall_s: float = 0.0
    disk_control_s: float = 0.0
    """The part of `wall_s` that disk controls have had."""
    cpu_s: float = 0.0
    cpu_parts: dict[str, float] = {}
    """Of a simulated system: the CPU seconds of ``start-up``, and after that of ``supervisor``,
    ``clients`` and ``nodes``.
    """
    interrupted: bool = False
    coverage: str = ""
    failed: str = ""
    """Of a part of a job: why it could not be run."""

    @classmethod
    def of_run(cls, results: RunResult, **more: Any) -> Self:
        """Return the summary that has the fields of `results`, and `more`."""
        return cls(**{**msgspec.structs.asdict(results), **more})

    @property
    def is_search(self) -> bool:
        """Whether this sums up a search, be it of one seed."""
        return self.seeds is not None

    @property
    def seed_count(self) -> int:
        """How many seeds it stands for."""
        return 1 if self.seeds is None else self.seeds

    @property
    def not_valid_count(self) -> int:
        """How many seeds were invalid or unknown."""
        return len(self.seeds_not_valid) + self.seeds_not_listed

    @property
    def kept_runs(self) -> list[str]:
        """The folder of `run`, and then those of the other runs that a search has kept."""
        groups = (*self.causes, *self.violations, *self.accepted, *self.set_aside)
        windows = [window for group in self.causes for window in group.get("windows", ())]
        others = [group["run"] for group in (*groups, *windows)]
        return [run for run in dict.fromkeys([self.run, *others]) if run]

    def _fields_always_written(self) -> set[str]:
        is_failure = self.valid is False or bool(self.accepted)
        return {
            *super()._fields_always_written(),
            *(_OF_A_SEARCH if self.runs else ()),
            *(("violations",) if self.runs and is_failure else ()),
            *(("happened", "never", "never_yet") if self.gaps is not None else ()),
            *(("cells", "checked_twice", "seeds_with", "cpu_s") if self.coverage else ()),
        }


class Reproduction(Summary, frozen=True, kw_only=True):
    """A run that was to repeat the failure of another, perhaps in another world."""

    again: bool = False
    """Whether it has failed for the same `cause`."""
    cause: Cause = Cause("", "")
    causes_there: list[Cause] = []
    """Why it has failed."""
    likeness: float = 0.0
    """How similar the events of the two runs are, from 0 to 1."""
    carried_from: str = ""
    """The folder of the first run."""

    def _fields_always_written(self) -> set[str]:
        return {*super()._fields_always_written(), "again", "causes_there", "likeness"}


class Guarantee(NamedTuple):
    """What valid runs kept, and the numbers that show it; none if they did not exercise it."""

    words: str
    evidence: str

    @property
    def mark(self) -> str:
        return "✓" if self.evidence else "–"


class BrokenGuarantee(Guarantee):
    """A guarantee that a job has broken; `evidence` says where."""

    __slots__ = ()
    mark = "✗"


class UndecidedGuarantee(Guarantee):
    """A guarantee whose checker has doubts or no verdict, or that another failure may concern."""

    __slots__ = ()
    mark = "?"


class CheckResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of ``reprise check`` for one history file."""

    valid: Valid = "unknown"
    file: str = ""
    format: str = ""
    """The format of the history."""
    stored_format: int = FORMAT
    """The format of ``results.json`` itself."""
    model: str = ""
    words: str = ""
    """What the model demands."""
    operations: int = 0
    notes: list[str] = []
    torn: str = ""
    """An incomplete last line, which was ignored."""
    wall_s: float = 0.0
    error: str = ""
    """Why the file could not be read."""
    facts: dict[str, Any] = {}
    evidence: list[dict[str, Any]] = []

    def as_json(self) -> dict[str, Any]:
        """Return the object that is stored and printed. A file that could not be read has only its
        name and the error.
        """
        fields = msgspec.structs.asdict(self)
        if self.error:
            return {name: fields[name] for name in ("valid", "file", "error")}
        return {name: value for name, value in fields.items() if name != "error"}
