"""Turn the arguments of ``reprise.run`` and of the fixture `chaos` into a scenario, or into the
values of a command.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path
from typing import Any

from reprise.child_process import USUAL_SEED
from reprise.commands.campaign.subjects.known_names import WORLDS, known
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario, ScenarioError, dump_scenario, load_scenario
from reprise.harness.toml_locations import located

_PARAMETERS = {"budget": "budget_s", "options": "option"}
_KEYS = {*Scenario.__struct_encode_fields__} - {"accept"}
"""The arguments that are keys of a scenario. `accept` names a file here."""


def command_values(command: str, request: Path) -> dict[str, Any]:
    """Return the values of the parameters of `command` for the `request` of `child_process.call`.

    What its options cannot say goes into a scenario file beside the request. Raises UserMistake.
    """
    from reprise.commands.campaign.project.extensions import add_project

    given, folders = json.loads(request.read_text())
    add_project(folders)
    names = {
        parameter.name
        for parameter in import_module(f"reprise.commands.cli.{command}").command.params
    }
    given = {name: value for name, value in given.items() if value not in (None, "")}
    if not isinstance(given.get("accept", ""), str):
        raise UserMistake(f"accept: give the path of a file, not {type(given['accept']).__name__}")
    usual_seed = given.pop(USUAL_SEED, None)
    has_many_seeds = command == "run" and runs_many_seeds(given)
    if has_many_seeds:
        given.pop("world", None)
        checked_scenario(**{name: given[name] for name in _KEYS & given.keys()})
    if usual_seed is not None:
        given.setdefault("first_seed" if has_many_seeds else "seed", usual_seed)
    others = [name for name in given if _PARAMETERS.get(name, name) not in names]
    if others and "scenario" not in names:
        raise UserMistake(f"{command} has no argument {others[0]!r}")
    if (command == "run" and not has_many_seeds) or others or "scenario" in given:
        keys = {*_KEYS, *others, "scenario"}
        checked = checked_scenario(**{name: given.pop(name) for name in keys & given.keys()})
        given["scenario"] = request.with_name("scenario.toml")
        given["scenario"].write_text(dump_scenario(checked), encoding="utf-8")
    _check_types(options=given.setdefault("options", {}))
    given["options"] = list(given["options"].items())
    if isinstance(given.get("nemesis"), list):
        given["nemesis"] = tuple(given["nemesis"])
    return {**{_PARAMETERS.get(name, name): value for name, value in given.items()}, "json": True}


def runs_many_seeds(given: Mapping[str, Any]) -> bool:
    """Return whether the command ``run`` would try many seeds for these arguments of `run`: those
    of the simulated reference cluster, unless a seed or a key of a scenario is among them.
    """
    from reprise.commands.cli.run import command

    names = {parameter.name for parameter in command.params} - {"seed", "scenario", "system"}
    named = {name: value for name, value in given.items() if value not in (None, "")}
    is_simulated = named.pop("world", "sim") == "sim"
    has_options_only = all(_PARAMETERS.get(name, name) in names for name in named)
    return "workload" in named and has_options_only and is_simulated


def checked_scenario(
    workload: str = "",
    system: str = "",
    scenario: str | Path | None = None,
    folder: str | Path | None = None,
    **settings: Any,
) -> Scenario:
    """Return the scenario that the arguments of `run` describe. Raises UserMistake."""
    from reprise.commands.campaign.project.extensions import register
    from reprise.commands.campaign.project.systems import full_name
    from reprise.commands.campaign.subjects.catalogue import subject_of
    from reprise.harness.toml_writer import dumps

    _check_types(workload=workload, system=system, options=settings.get("options", {}))
    if bool(workload) == bool(scenario):
        raise UserMistake("give either a workload or a scenario, which names its workload")
    if scenario:
        settings = _scenario_keys(scenario, settings, Path(folder or ""))
        workload, named = settings.pop("workload"), settings.pop("system")
        system = system or named
    subject = subject_of(system or None)
    world = settings.get("world", subject.default_world)
    if world not in WORLDS:
        raise UserMistake(f"world: {world!r} is unknown; allowed: {', '.join(WORLDS)}")
    register([workload], settings.get("nemesis", []))
    size = subject.file_defaults() if scenario else subject.usual_size(world)
    fields = {
        **size,
        **settings,
        "world": world,
        "options": subject.with_whole_paths(dict(settings.get("options", {})), Path.cwd()),
        **({"system": full_name(system)} if system else {}),
    }
    try:
        text = dumps({"workload": workload, **fields})
    except TypeError as error:
        raise UserMistake(f"a setting has a value that no scenario can have: {error}") from None
    checked = load_scenario(text, known())
    subject.check(checked)
    return checked


def _check_types(**given: object) -> None:
    """Raise UserMistake for an argument of `run` that is used before the scenario is checked."""
    for name, value in given.items():
        kind, type_name = (Mapping, "a dict") if name == "options" else (str, "text")
        if not isinstance(value, kind):
            raise UserMistake(f"{name}: give {type_name}, not {type(value).__name__}")


def _scenario_keys(
    scenario: str | Path, settings: Mapping[str, Any], folder: Path
) -> dict[str, Any]:
    """Return the keys of a scenario file or text with `settings` over them, workload and system
    among them. Files that it names are looked for beside it; those of a text in `folder`. Raises
    UserMistake.
    """
    from reprise.commands.campaign.project.copies import stored_in_place
    from reprise.commands.campaign.project.extensions import files_in, register
    from reprise.commands.campaign.project.systems import absolute_paths
    from reprise.commands.campaign.systems.validation import found_system
    from reprise.harness.toml_reader import NotToml, parse_toml, read_toml_text

    if not isinstance(scenario, str | Path):
        raise UserMistake(f"scenario: give a path or TOML text, not {type(scenario).__name__}")
    if isinstance(scenario, str) and re.search(r"\n|^\s*workload\s*=", scenario):
        text, file = scenario.removeprefix("\ufeff"), folder / "text"
    else:
        text, file = read_toml_text(Path(scenario)), Path(scenario)
    try:
        keys, folder = parse_toml(text), file.parent
        register(*files_in(keys), folder)
        written = stored_in_place(load_scenario(text, known()), file)
    except (NotToml, ScenarioError) as error:
        raise type(error)(located(str(error), file, text)) from None
    keys["zeros"] = written.zeros
    if written.faults:
        keys["must_strike"] = written.must_strike
    options = {**absolute_paths(written.options, folder), **settings.get("options", {})}
    return {**keys, **settings, "options": options, "system": found_system(written.system, folder)}
