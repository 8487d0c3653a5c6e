"""Scenarios: all settings of a run, as a short TOML file.

`load_scenario` reads one, `dump_scenario` writes one. An invalid file is refused with one line that
names the key, its value, what is allowed and the closest match; nothing is guessed or ignored.
Workloads, worlds, nemeses and bugs are names here; callers pass those that exist as `Known`.

    workload = "registry"
    seed = 7

    [[faults]]
    f = "arm"
    targets = ["leader"]
    value = { point = "reg.after_set", nth = 3, action = "kill" }
    when = { kind = "after", f = "register", nth = 2 }
"""

import re
from collections.abc import Iterable, Mapping
from collections.abc import Set as AbstractSet
from typing import Annotated, Any, Literal

import msgspec
from msgspec.structs import replace

from reprise.cluster.masking.written import with_passwords
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.fault_names import (
    fault_name,
    listed_faults,
    shown_value,
    shown_word,
    stored_nemeses,
    stored_step,
    stored_word,
)
from reprise.harness.history.joint import JOINABLE, may_join
from reprise.harness.history.operation import Kind
from reprise.harness.migration.scenarios import migrated_scenario
from reprise.harness.toml_reader import NotToml, parse_toml
from reprise.harness.toml_writer import dumps
from reprise.harness.triggers import EVENTS, Trigger, chain_of, conditions_of
from reprise.harness.typed_values import WrongValue, converted

REFERENCE = "reprise"
"""The value of `system` for the reference cluster. Any other is a name or a
file (docs/systems.md).
"""

NODES_MAX = 99
GROUPS_MAX = 16
CONCURRENCY_MAX = 10_000
RATE_HZ_MAX = 1_000_000
SECONDS_MAX = 10_000_000

THERE = "there"
"""A target of a fault that waits for an event: the node at which the event happened."""

CRASH_REPLAY = "crash-replay"
"""The nemesis that crashes nodes of the reference cluster so that they replay their logs."""
NO_NEMESIS = "none"
"""The nemesis that stands for no faults; with an empty list the run chooses its nemeses."""

PROFILE = "profile"
"""The option that names the mix of faults which a search of the reference cluster drew."""
TRIAL = "trial"
"""The kind of run that has no faults, and lasts until the system has served for a second."""
FAULT_ROUND = "fault round"
"""The kind of run that has the kinds of fault which the seeds of a search lack."""
DISK_CONTROL = "disk control"
"""The kind of run which shows that a system keeps its data on the disks that faults reach."""


ALL_NEMESES = "all"
SURVIVABLE = "survivable"
"""The nemeses that stand for all that the world supports, and for those of them that the cluster
must survive without a refusal.
"""

Count = Annotated[int, msgspec.Meta(ge=0)]
Ordinal = Annotated[int, msgspec.Meta(ge=1)]
Percent = Annotated[int, msgspec.Meta(ge=0, le=100)]
Seconds = Annotated[float, msgspec.Meta(ge=0, le=SECONDS_MAX)]


class ScenarioError(UserMistake):
    """A scenario is invalid.

    The text is one line with the key, its value and what is allowed.
    """


class _When(
    msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, tag_field="kind"
):
    """The moment of a fault; the key ``kind`` tells which of them it is."""


class At(_When, frozen=True, kw_only=True, tag="at"):
    """`time_s` seconds after the start of the run."""

    time_s: Seconds


class After(_When, frozen=True, kw_only=True, tag="after"):
    """`delay_s` seconds after the `nth` event with this `f` and `type` in the history."""

    f: str
    type: Kind = "ok"
    nth: Ordinal = 1
    delay_s: Seconds = 0.0


class OnEvent(Trigger, frozen=True, kw_only=True, tag_field="kind", tag="event"):
    """`delay_s` seconds after a trigger fired (see `harness.triggers`)."""

    delay_s: Seconds = 0.0


class InOrder(_When, frozen=True, kw_only=True, tag="order"):
    """`delay_s` seconds after clients have `invoked` and `completed` so many operations, and so
    many faults have `begun` and are `done`.

    A position in the order of events instead of a time: it keeps its meaning in a world where
    everything takes longer.
    """

    invoked: Count = 0
    completed: Count = 0
    begun: Count = 0
    done: Count = 0
    delay_s: Seconds = 0.0


class ExactFault(
    msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True
):
    """One fault: the nemesis operation `f` on `targets` with the arguments `value`, at the moment
    `when`.

    `targets` are names of nodes, or words that the nemesis resolves at that moment (``leader``
    ...). ``there`` is the node of the event that the fault waited for.
    """

    f: str
    when: At | After | OnEvent | InOrder
    targets: list[str] = []
    value: dict[str, Any] = {}


class StateAim(
    msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True
):
    """The crash states that a run tries of its own recording: each kind of moment in one `stage`.

    The other keys tell of a state that has failed there.
    """

    stage: str
    kind: str = ""
    """This kind comes first, at several moments."""
    loss: Literal["kill", "power loss", "partial loss"] = "kill"
    second_life: bool = False
    upgrade: bool = False
    """Whether the next version has started on it."""
    causes: tuple[str, ...] = ()
    """The run ends at the first state that has one of these."""
    effects: tuple[str, ...] = ()
    """What must happen in the stage for a pass, such as ``snapshots installed``."""


class Drawn(
    msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True
):
    """What the search of a system has planned for one seed, beside the usual keys."""

    kind: str = ""
    """The kind of run. Its faults were not asked for, so they need not all fire."""
    episodes: tuple[str, ...] = ()
    """The kinds of its first episodes; further ones are random."""
    entries: tuple[str, ...] = ()
    """In place of these: the names of its planned faults, see `nemesis.episodes.planned_faults`."""
    is_repeat: bool = False
    """Whether these have had their turn, so that their details are left to chance."""
    messages_tried: dict[str, tuple[str, ...]] = {}
    """Planned fault -> the kinds of message at which earlier seeds have crashed its service. This
    seed takes all the others.
    """
    all_lead: bool = False
    """Whether each node leads once before the closing crash."""
    writes_max: Count = 0
    """The most writes that a step of an episode waits for; 0: no limit."""
    budget_s: Seconds = 0.0
    """An episode that lasts beyond this time skips its further faults; 0: none does."""
    burst: Annotated[int, msgspec.Meta(ge=1, le=CONCURRENCY_MAX)] = 1
    """How many operations begin at once."""
    waiting_rate: Annotated[float, msgspec.Meta(ge=0, le=RATE_HZ_MAX)] = 0.0
    """The highest rate while the run waits for a failover or a start; 0: no limit."""
    ends_early: bool = False
    """Whether a simulation makes no further faults once its history is invalid."""
    lasting_exits: tuple[str, ...] = ()
    """The messages of exits that have kept a node of an earlier seed down for the whole timeout."""
    states: StateAim | None = None


class Scenario(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The settings of a run.

    `groups` is the number of Raft groups that every node has; each group has a part of the keys.
    `rate` is operations per second of all clients together. `nemesis` lists random faults, `faults`
    exact ones; a scenario has one kind only. `bug` is the id of a seeded bug, `compat` the name of
    a behaviour to imitate; both may be empty. `options` belong to the workload. `stimuli` are facts
    with their smallest value, in addition to those that the workload needs. `name` is the test name
    in the store; empty means the workload's name. `keep_disks` keeps the disks of real nodes also
    if the run passes. Without `keep_program` the run keeps no copies of the user's files.
    With `zeros` a power loss can keep the new length of a file without its new bytes.
    With `must_strike` a run passes only if each of its exact faults took effect.
    `accept` has the entries of the accepted causes (`harness.checkers.accept_entries`).
    """

    workload: str
    name: str = ""
    system: str = REFERENCE
    world: str = "sim"
    nodes: Annotated[int, msgspec.Meta(ge=1, le=NODES_MAX)] = 5
    groups: Annotated[int, msgspec.Meta(ge=1, le=GROUPS_MAX)] = 1
    concurrency: Annotated[int, msgspec.Meta(ge=1, le=CONCURRENCY_MAX)] = 5
    rate: Annotated[float, msgspec.Meta(gt=0, le=RATE_HZ_MAX)] = 20.0
    time_limit_s: Annotated[float, msgspec.Meta(gt=0, le=SECONDS_MAX)] = 15.0
    seed: Count = 0
    nemesis: list[str] = []
    bug: str = ""
    compat: str = ""
    keep_disks: bool = False
    keep_program: bool = True
    zeros: bool = True
    must_strike: bool = False
    accept: list[str] = []
    options: dict[str, Any] = {}
    stimuli: dict[str, Count] = {}
    drawn: Drawn = Drawn()
    faults: list[ExactFault] = []

    @property
    def kind(self) -> str:
        """The kind of run or the profile that a search drew; ``""`` if none did."""
        return self.drawn.kind or str(self.options.get(PROFILE, ""))

    @property
    def simulated(self) -> bool:
        """Whether its runs take place in virtual time, and thus repeat exactly."""
        return self.world == "sim"


class Known(msgspec.Struct, frozen=True, kw_only=True):
    """The names that a scenario may use. `faults` are the operations of all nemeses."""

    workloads: frozenset[str]
    worlds: frozenset[str]
    nemeses: frozenset[str]
    bugs: AbstractSet[str]
    compats: frozenset[str]
    faults: AbstractSet[str]
    variables: Mapping[str, str] = {}
    """The environment, which may have the passwords that a stored scenario lacks."""


_ALWAYS_DUMPED = ("name", "nemesis", "bug", "compat", "options", "stimuli", "faults")
"""`dump_scenario` of every release writes these keys, also where they are empty."""


def load_scenario(text: str, known: Known) -> Scenario:
    """Return the scenario written in the TOML `text`. Raises ScenarioError."""
    try:
        raw = parse_toml(text)
    except NotToml as error:
        raise ScenarioError(f"the scenario is not TOML: {error}") from None
    spelled = raw.get("concurrency")
    if isinstance(spelled, str) and isinstance(raw.get("nodes", 5), int):
        raw["concurrency"] = parse_concurrency(spelled, raw.get("nodes", 5))
    if _is_dumped(raw):
        raw = migrated_scenario(raw)
    elif raw.get("faults"):
        raw.setdefault("must_strike", True)  # a person has asked for each of them
    scenario = with_stored_words(_converted(raw), known)
    scenario = replace(scenario, options=with_passwords(scenario.options, known.variables))
    _refuse_dates("options", scenario.options)
    for number, fault in enumerate(scenario.faults):
        _refuse_dates(f"faults[{number}].value", fault.value)
    check_names(scenario, known)
    if not _is_dumped(raw):  # a stored run must open, whatever its release has let pass
        refuse_empty_episodes(scenario)
    return scenario


def refuse_empty_episodes(scenario: Scenario) -> None:
    """Raise ScenarioError for an episode without steps, with which a run would test nothing."""
    for number, fault in enumerate(scenario.faults):
        if fault.value.get("steps") == []:
            raise ScenarioError(
                f"faults[{number}].value.steps: the episode has no steps; "
                'add one such as "kill leader", or remove this fault'
            )


def with_stored_words(scenario: Scenario, known: Known) -> Scenario:
    """Return `scenario` with the words that runs store for its faults (`harness.fault_names`)."""
    # Any other operation that a fault waits for may be a client's, whatever it is called.
    operations = {fault.f: stored_word(fault.f, "operation") for fault in scenario.faults}
    faults = []
    for fault in scenario.faults:
        value = dict(fault.value)
        if isinstance(steps := value.get("steps"), list):
            value["steps"] = [
                stored_step(step) if isinstance(step, str) else step for step in steps
            ]
        when = _stored_moment(fault.when, operations)
        faults.append(replace(fault, f=operations[fault.f], value=value, when=when))
    return replace(scenario, nemesis=stored_nemeses(scenario.nemesis, known.nemeses), faults=faults)


def _stored_moment(when: Any, operations: Mapping[str, str]) -> Any:
    if isinstance(when, After | Trigger) and when.f in operations:
        when = replace(when, f=operations[when.f])
    if not isinstance(when, Trigger):
        return when
    if when.event == "fault":
        when = replace(when, action=stored_word(when.action, "event"))
    return replace(when, after=_stored_moment(when.after, operations))


def with_fault_names(dumped: str) -> str:
    """Return a text of `dump_scenario` with the names of its faults. It loads as the same."""
    raw = parse_toml(dumped)
    raw["nemesis"] = [shown_word(word, "nemesis") for word in raw["nemesis"]]
    moments = [fault["when"] for fault in raw["faults"]]
    for when in moments:
        moments += filter(None, [when.get("after")])
    names = {fault["f"]: shown_word(fault["f"], "operation") for fault in raw["faults"]}
    awaited = {when.get("f") for when in moments}  # a client's operation may have such a name
    for table in (*raw["faults"], *moments):
        if (name := names.get(table.get("f"))) and name not in awaited:
            table["f"] = name
        if table.get("event") == "fault" and "action" in table:
            table["action"] = shown_word(table["action"], "event")
        if "value" in table:
            table["value"] = shown_value(table["value"])
    return dumps(raw)


def _is_dumped(raw: Mapping[str, Any]) -> bool:
    """Return whether Reprise wrote these keys, for a run or a regression test, and no person."""
    values = [raw.get(key) for key in _ALWAYS_DUMPED]
    return None not in values and not all(values)


def check_values(scenario: Scenario) -> None:
    """Raise ScenarioError for the first value in `scenario` that is not allowed in a file.

    msgspec checks values when it decodes, not when a struct is constructed.
    """
    _converted(msgspec.to_builtins(scenario))


def _converted(raw: dict[str, Any]) -> Scenario:
    try:
        scenario = converted(raw, Scenario)
    except WrongValue as error:
        raise ScenarioError(str(error)) from None
    if scenario.rate < 1 / SECONDS_MAX:  # the pause between two operations is a duration too
        raise ScenarioError(
            f"rate: {scenario.rate} is not allowed; allowed: {1 / SECONDS_MAX:.7f} or more"
        )
    return scenario


def dump_scenario(scenario: Scenario) -> str:
    """Return `scenario` as TOML with every key, so that later defaults do not change the meaning of
    an old file.

    Raises ScenarioError if TOML cannot represent an option.
    """
    try:
        return dumps(msgspec.to_builtins(scenario))
    except TypeError as error:
        raise ScenarioError(f"the scenario cannot be written: {error}") from None


def parse_concurrency(text: str, nodes: int) -> int:
    """Return the number of clients for ``"7"`` or ``"2n"`` (two per node). Raises ScenarioError."""
    match = re.fullmatch(r"([1-9][0-9]{0,99})(n?)", text)
    if match is None:
        raise ScenarioError(
            f"concurrency: {text!r} is not allowed; allowed are a number such as 10, "
            "or a multiple of the nodes such as 2n"
        )
    return int(match[1]) * (nodes if match[2] else 1)


def workloads_in(name: str) -> tuple[str, ...]:
    """Return the workloads of a joint run such as ``register+set``; of any other, its one."""
    parts = name.split("+")
    is_joint = len({*parts}) == len(parts) and all(map(may_join, parts))
    return tuple(parts) if is_joint else (name,)


def _check_joint(name: str, known: Known) -> None:
    """Raise ScenarioError if `name` has a ``+``, and is neither known nor that of a joint run."""
    if "+" in name and name not in known.workloads and len(workloads_in(name)) == 1:
        raise ScenarioError(
            f"workload: {name!r} is not allowed; + joins any of these, each once: "
            f"{', '.join(JOINABLE)}, and files with a promise"
        )


def check_names(scenario: Scenario, known: Known) -> None:
    """Raise ScenarioError for the first unknown name in `scenario`."""
    _check_joint(scenario.workload, known)
    for workload in workloads_in(scenario.workload):
        _check_name("workload", workload, known.workloads)
    _check_name("world", scenario.world, known.worlds)
    for number, name in enumerate(scenario.nemesis):
        _check_fault(f"nemesis[{number}]", name, known.nemeses)
    if NO_NEMESIS in scenario.nemesis and len(scenario.nemesis) > 1:
        others = listed_faults(name for name in scenario.nemesis if name != NO_NEMESIS)
        raise ScenarioError(
            f"nemesis: {NO_NEMESIS!r} means no faults; it cannot be combined with {others}"
        )
    if scenario.bug:
        _check_name("bug", scenario.bug, known.bugs)
    if scenario.compat:
        _check_name("compat", scenario.compat, known.compats)
    for number, fault in enumerate(scenario.faults):
        _check_fault(f"faults[{number}].f", fault.f, known.faults)
        if isinstance(fault.when, OnEvent):
            _check_trigger(f"faults[{number}].when", fault.when)


def _check_trigger(where: str, trigger: Trigger) -> None:
    """Raise ScenarioError for the first field of `trigger` that its kind of event does not have."""
    for condition in chain_of(trigger):
        _check_name(f"{where}.event", condition.event, EVENTS)
        kind, given = EVENTS[condition.event], conditions_of(condition)
        for name, value in given.items():
            if name not in kind.fields:
                has = ", ".join(kind.fields) or "none"
                raise ScenarioError(
                    f"{where}.{name}: the event {condition.event!r} has no such key; it has: {has}"
                )
            if kind.fields[name]:
                _check_name(f"{where}.{name}", value, kind.fields[name])
        if kind.needed and kind.needed not in given:
            raise ScenarioError(
                f"{where}.{kind.needed}: this key is missing and needed with the event "
                f"{condition.event!r}"
            )
        where += ".after"


def _check_name(key: str, name: str, allowed: Iterable[str]) -> None:
    if name not in allowed:
        raise ScenarioError(f"{key}: {name!r} is unknown; {allowed_names(name, allowed)}")


def _check_fault(key: str, word: str, stored: AbstractSet[str]) -> None:
    if word not in stored:
        hint = allowed_names(word, {*map(fault_name, stored)})
        raise ScenarioError(f"{key}: {word!r} is unknown; {hint}")


def _refuse_dates(key: str, value: object) -> None:
    """Raise ScenarioError for dates and times: TOML has them, operation values do not."""
    if isinstance(value, dict):
        for name, item in value.items():
            _refuse_dates(f"{key}.{name}", item)
    elif isinstance(value, list):
        for number, item in enumerate(value):
            _refuse_dates(f"{key}[{number}]", item)
    elif not isinstance(value, str | int | float):
        raise ScenarioError(
            f"{key}: {value} is a {type(value).__name__}; "
            "allowed: text, number, true, false, lists and tables of these"
        )
