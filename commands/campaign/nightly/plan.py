"""The plan of a nightly run: searches and runs, each with a time budget, as a TOML file.

    name = "nightly"

    [[entries]]
    name = "many seeds"
    search = "registry"              # a workload, or a scenario file next to the plan
    budget = "4m"
    [entries.scenario]               # differences from the workload's default scenario
    nemesis = ["crash-replay", "partition"]

    [[entries]]
    name = "a rollback halts"
    run = "a2-rollback-halts.toml"
    worlds = ["sim", "local"]
    budget = "1m"

The whole plan is checked before anything runs; an error is one line that names the entry.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any

import msgspec
from msgspec.structs import replace

from reprise.cluster.durations import positive_seconds_in, wait_in
from reprise.commands.campaign.project.extensions import files_in, register, register_named
from reprise.commands.campaign.project.systems import absolute_paths, load_system
from reprise.commands.campaign.subjects.catalogue import scenario_from_file, subject_of
from reprise.commands.campaign.systems.validation import found_system
from reprise.harness.checkers.accept_entries import EVERY_CAUSE
from reprise.harness.errors import UserMistake, allowed_names
from reprise.harness.records.accept_file import read_accepted
from reprise.harness.records.night_plan import Expected, Explore, NightPlan, PlanEntry
from reprise.harness.scenario import (
    Known,
    Scenario,
    ScenarioError,
    check_names,
    load_scenario,
    refuse_empty_episodes,
    with_stored_words,
)
from reprise.harness.toml_locations import located
from reprise.harness.toml_reader import NotToml, parse_toml
from reprise.harness.typed_values import converted
from reprise.workloads.antithesis import TEST_COMMANDS
from reprise.workloads.on_systems import ON_SYSTEMS

ENTRIES_MAX = 1_000
ADDRESS = r"^(https?://\S+)?$"
"""That of a webhook, or none."""
_CHANGES = tuple(name for name in Scenario.__struct_fields__ if name not in ("workload", "world"))
_NAME = r"^[A-Za-z0-9][A-Za-z0-9._+-]*\Z"
_NAME_IN_WORDS = "a letter or digit, and then letters, digits and . _ + -"
_Duration = Annotated[str, msgspec.Meta(description='a duration such as "90s", "4m" or "1h"')]


class WrittenEntry(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """One entry as written in the file, with either `search` or `run`: a workload's name or the
    path of a scenario file. ``search = true`` takes all workloads. Or it has `explore`.

    `budget` is its time (``90s``, ``4m``, ``1h``). A search uses all of it, unless it finds a
    failure and does not `keep_going`; a run that takes longer is stopped. `expect` is the expected
    verdict. `accept` replaces the plan's file of accepted causes. An `optional` entry is skipped
    on a machine that cannot run its world.
    """

    name: Annotated[str, msgspec.Meta(min_length=1, max_length=100)]
    budget: _Duration
    search: str | bool = ""
    run: str = ""
    explore: Explore | None = None
    worlds: list[str] = []
    expect: Expected = "valid"
    keep_going: bool | None = None
    accept: str = ""
    optional: bool = False
    scenario: dict[str, Any] = {}


class _File(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The whole file. `shrink` is the time for each failing run (``0s``: none), `keep` the age up
    to which nights and runs are kept (empty: for ever), `webhook` an address for the summary.
    `build` is a shell command, and `accept` the file of accepted causes.
    `bisect` is the time to find the commits of all causes (``0s``: none).
    """

    name: Annotated[str, msgspec.Meta(pattern=_NAME, max_length=100, description=_NAME_IN_WORDS)]
    build: str = ""
    accept: str = ""
    shrink: _Duration = "1m"
    bisect: _Duration = ""
    keep: _Duration = ""
    webhook: Annotated[str, msgspec.Meta(pattern=ADDRESS, description="an http(s) URL")] = ""
    entries: Annotated[list[WrittenEntry], msgspec.Meta(min_length=1, max_length=ENTRIES_MAX)]


class PlanContext(msgspec.Struct, frozen=True, kw_only=True):
    """What is needed to read a plan.

    `known` are the existing names, and `usual` replaces the reference cluster's default scenario
    fields by world. `read` returns the text of a scenario file by its path in the plan. `folder` is
    that of the plan; files that it names are found there. `accept` and `accept_all` are the options
    of the command.
    """

    known: Known
    usual: Mapping[str, Mapping[str, Any]] | None = None
    read: Callable[[str], str]
    folder: Path = Path()
    accept: Path | None = None
    accept_all: bool = False


def name_and_build(text: str) -> tuple[str, str]:
    """Return these two keys of a plan, whose entries may need the build. Raises UserMistake."""
    file = _parsed(text)
    return file.name, file.build


def accept_files(text: str, of_command: str) -> dict[str, str]:
    """Return the file of accepted causes of each entry that must not fail; ``""`` if it has none.

    The paths begin at the folder of the plan. Raises UserMistake.
    """
    file = _parsed(text)
    entries = (entry for entry in file.entries if entry.expect != "invalid")
    return {entry.name: _own_accept_file(entry) or of_command or file.accept for entry in entries}


def _own_accept_file(entry: WrittenEntry) -> str:
    return (entry.explore and entry.explore.accept) or entry.accept


def _parsed(text: str) -> _File:
    try:
        raw = parse_toml(text)
    except NotToml as error:
        raise UserMistake(f"the plan is not TOML: {error}") from None
    return converted(raw, _File)


def load_plan(text: str, about: PlanContext) -> NightPlan:
    """Return the plan in the TOML `text`. Raises UserMistake, and the errors of `about.read`."""
    file = _parsed(text)
    shared = str(about.accept.absolute()) if about.accept else file.accept
    steps: dict[str, PlanEntry] = {}
    for number, entry in enumerate(file.entries):
        try:
            step = _with_accepted(_step(entry, about), entry, shared, about)
        except UserMistake as mistake:
            raise UserMistake(f"entries[{number}] {entry.name!r}: {mistake}") from None
        if step.name in steps:
            raise UserMistake(f"entries[{number}]: there are two entries named {entry.name!r}")
        steps[step.name] = step
    if about.accept_all and not any(step.accept for step in steps.values()):
        raise UserMistake('--accept-all needs a file to write; add accept = "known.txt" at the top')
    return NightPlan(
        name=file.name,
        text=text,
        steps=tuple(steps.values()),
        shrink_s=_seconds_or_zero(file.shrink, "shrink"),
        bisect_s=_seconds_or_zero(file.bisect, "bisect") if file.bisect else None,
        keep_s=_seconds(file.keep, "keep") if file.keep else 0.0,
        build=file.build,
    )


def _step(entry: WrittenEntry, about: PlanContext) -> PlanEntry:
    if entry.explore is not None:
        return _exploration(entry, about.folder)
    if bool(entry.search) == bool(entry.run):
        raise UserMistake("it needs either search or run, or explore")
    if entry.search and len(entry.worlds) > 1:
        raise UserMistake("worlds: a search has one world; write an entry for each")
    if entry.search is True:
        return _search_of_all(entry, about)
    what = entry.search or entry.run
    about = _with_files(what, entry.scenario, about)
    scenarios = [_scenario(what, world, entry.scenario, about) for world in entry.worlds or [""]]
    if entry.search and not subject_of(scenarios[0].system).searching.can_search(
        scenarios[0].world
    ):
        raise UserMistake(
            f"search: {what} runs on {scenarios[0].world}; for the reference cluster, "
            "a search runs in simulation"
        )
    if entry.optional and (len(scenarios) > 1 or scenarios[0].simulated):
        raise UserMistake(
            'optional: it needs one world other than sim, such as worlds = ["docker"]; '
            "write an entry for each world"
        )
    in_file = parse_toml(about.read(what)) if what.endswith(".toml") else {}
    return PlanEntry(
        name=entry.name,
        kind="search" if entry.search else "run",
        budget_s=_seconds(entry.budget),
        expect=entry.expect,
        keep_going=entry.keep_going is not False,
        folder=str(about.folder.absolute()),
        fresh="seed" not in entry.scenario and not (entry.run and "seed" in in_file),
        scenarios=tuple(scenarios),
        is_optional=entry.optional,
        chosen=None if what.endswith(".toml") else frozenset(entry.scenario),
    )


def _search_of_all(entry: WrittenEntry, about: PlanContext) -> PlanEntry:
    """Check a search of all workloads with the first that fits. Which others do, only a client of
    the running system may be able to tell.
    """
    if "system" not in entry.scenario:
        raise UserMistake(
            'search = true needs scenario = { system = "..." }; '
            "for the reference cluster, name a workload"
        )
    system = found_system(str(entry.scenario["system"]), about.folder)
    named = register_named(load_system(system), system)
    mistakes = []
    for workload in (*named, *ON_SYSTEMS, TEST_COMMANDS):
        try:
            return replace(_step(replace(entry, search=workload), about), all_workloads=True)
        except UserMistake as mistake:
            mistakes.append(mistake)
    raise mistakes[0]


def _with_accepted(
    step: PlanEntry, entry: WrittenEntry, shared: str, about: PlanContext
) -> PlanEntry:
    """Give `step` its file of accepted causes: its own, else that of the command or the plan."""
    own = _own_accept_file(entry)
    if not (own or shared):
        return step
    file = about.folder.absolute() / (own or shared)
    if step.expect == "invalid" and not own:
        return step  # it must go on failing, whatever other entries accept
    lines = read_accepted(file, may_be_missing=about.accept_all) if step.scenarios else []
    if about.accept_all:
        lines.append(EVERY_CAUSE)
    return replace(
        step,
        accept=str(file),
        is_accept_shared=not own,
        accepts_all=about.accept_all,
        scenarios=tuple(
            replace(scenario, accept=[*scenario.accept, *lines]) for scenario in step.scenarios
        ),
    )


def _exploration(entry: WrittenEntry, folder: Path) -> PlanEntry:
    for key in ("search", "run", "worlds", "keep_going", "optional", "scenario"):
        if getattr(entry, key):
            raise UserMistake(f"explore and {key} exclude each other")
    return PlanEntry(
        name=entry.name,
        kind="explore",
        budget_s=_seconds(entry.budget),
        expect=entry.expect,
        keep_going=False,
        fresh=False,
        scenarios=(),
        explore=entry.explore,
        folder=str(folder.absolute()),
    )


def _with_files(what: str, changes: Mapping[str, Any], about: PlanContext) -> PlanContext:
    """Add the workload and the nemeses that an entry names as files. Raises UserMistake."""
    tables = [{"workload": what, **changes}]
    if what.endswith(".toml"):
        with suppress(NotToml):  # reported when the scenario is loaded
            tables.append(parse_toml(about.read(what)))
    for table in tables:
        workloads, nemeses = files_in(table)
        register(workloads, nemeses, about.folder)
        known = replace(
            about.known,
            workloads=about.known.workloads.union(workloads),
            nemeses=about.known.nemeses.union(nemeses),
        )
        about = replace(about, known=known)
    return about


def _scenario(what: str, world: str, changes: Mapping[str, Any], about: PlanContext) -> Scenario:
    """Return the scenario of a file or workload in `world`, with `changes`; an empty `world` means
    the default one.
    """
    if not isinstance(changes.get("system", ""), str):
        raise UserMistake(f"scenario.system: {changes['system']!r} is not allowed; allowed: text")
    if "system" in changes:
        changes = {**changes, "system": found_system(str(changes["system"]), about.folder)}
    if "options" in changes:
        changes = {**changes, "options": absolute_paths(changes["options"], about.folder)}
    if changes.get("faults"):
        changes = {"must_strike": True, **changes}
    if what.endswith(".toml"):
        text = about.read(what)
        try:
            base = load_scenario(text, about.known)
        except ScenarioError as error:
            raise UserMistake(located(str(error), what, text)) from None
        base = scenario_from_file(base, about.folder / what, changes.get("system"))
        world = world or base.world
        fields = {**msgspec.to_builtins(base), **changes, "world": world}
    else:
        subject = subject_of(changes.get("system"), about.usual)
        world = world or subject.default_world
        fields = {**subject.usual_size(world), **changes, "workload": what, "world": world}
    wrong = [name for name in changes if name not in _CHANGES]
    if wrong:
        hint = allowed_names(wrong[0], _CHANGES)
        raise UserMistake(f"scenario.{wrong[0]}: there is no such key; {hint}")
    scenario = with_stored_words(converted(fields, Scenario, "scenario"), about.known)
    if "faults" in changes:
        refuse_empty_episodes(scenario)
    check_names(scenario, about.known)
    subject_of(scenario.system).check(scenario)
    return scenario


def _seconds_or_zero(text: str, key: str) -> float:
    return 0.0 if text in ("0", "0s") else _seconds(text, key)


def _seconds(text: str, key: str = "budget") -> float:
    try:
        return positive_seconds_in(text) if key == "keep" else wait_in(text)
    except ValueError as error:
        raise UserMistake(f"{key}: {error}") from None
