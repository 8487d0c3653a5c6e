"""What programs call instead of the command line: `run`, `load` and `check` of ``import reprise``."""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from commands.cli.options import WORLDS, known
from commands.cli.timestamps import start_time_now
from harness.checkers.checker import Verdict
from harness.errors import UserMistake, allowed_names
from harness.scenario import load_scenario
from harness.store import Store
from reports.results.run_data import Result, load

__all__ = ["Result", "check", "load", "run"]


def run(
    workload: str = "",
    *,
    system: str = "",
    scenario: str | Path | None = None,
    store: str | Path = "store",
    **settings: Any,
) -> Result:
    """Run `workload`, or a `scenario`, and return its result.

    `system` is a name or a file, as for ``--system``; without it the reference cluster runs in simulation.
    `scenario` is the path of a scenario file, or its text. `settings` are those of a scenario, and
    override it: `nodes`, `concurrency`, `rate`, `time_limit_s`, `seed`, `nemesis`, `options`,
    `world` ... Raises a `HarnessError` for anything unknown, and if the system does not start.
    """
    from commands.campaign.extensions import register
    from commands.campaign.run.jobs import prepare, run_seed
    from commands.campaign.subjects.catalogue import subject_of
    from commands.campaign.systems.catalogue import full_name
    from harness.toml_writer import dumps

    _check_types(workload=workload, system=system, options=settings.get("options", {}))
    if bool(workload) == bool(scenario):
        raise UserMistake("give either a workload or a scenario, which names its workload")
    if scenario:
        settings = _scenario_keys(scenario, settings)
        workload, named = settings.pop("workload"), settings.pop("system")
        system = system or named
    subject = subject_of(system or None)
    world = settings.get("world", subject.default_world)
    if subject.needs_namespaces(world) and os.geteuid() != 0:
        raise UserMistake(
            "a system needs root here; without it, start the program with: "
            "unshare --user --map-root-user --net --mount python ..."
        )
    if world not in WORLDS:
        raise UserMistake(f"world: {world!r} is unknown; allowed: {', '.join(WORLDS)}")
    register([workload], settings.get("nemesis", []))
    size = subject.file_defaults() if scenario else subject.usual_size(world)
    fields = {
        **size,
        **settings,
        "world": world,
        **({"system": full_name(system)} if system else {}),
    }
    try:
        text = dumps({"workload": workload, **fields})
    except TypeError as error:
        raise UserMistake(f"a setting has a value that no scenario can have: {error}") from None
    checked = load_scenario(text, known())
    subject.check(checked)
    prepare(checked)
    return load(run_seed(checked, Store(Path(store)), start_time_now()).run)


def _check_types(**given: object) -> None:
    """Raise UserMistake for an argument of `run` that is used before the scenario is checked."""
    for name, value in given.items():
        kind, words = (Mapping, "a dict") if name == "options" else (str, "text")
        if not isinstance(value, kind):
            raise UserMistake(f"{name}: give {words}, not {type(value).__name__}")


def _scenario_keys(scenario: str | Path, settings: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keys of a scenario file or text with `settings` over them, workload and system among
    them. Files that it names are looked for beside it. Raises UserMistake.
    """
    from commands.campaign.extensions import files_in, register
    from commands.campaign.systems.catalogue import absolute_paths
    from commands.campaign.systems.execution import found_system
    from harness.toml_reader import parse_toml, read_toml_text

    if not isinstance(scenario, str | Path):
        raise UserMistake(f"scenario: give a path or TOML text, not {type(scenario).__name__}")
    if isinstance(scenario, str) and re.search(r"\n|^\s*workload\s*=", scenario):
        text, folder = scenario.removeprefix("\ufeff"), Path()
    else:
        text, folder = read_toml_text(Path(scenario)), Path(scenario).parent
    keys = parse_toml(text)
    register(*files_in(keys), folder)
    written = load_scenario(text, known())
    options = {**absolute_paths(written.options, folder), **settings.get("options", {})}
    return {**keys, **settings, "options": options, "system": found_system(written.system, folder)}


def check(history: str | Path, model: str, **options: Any) -> Verdict:
    """Check a history file, of this or another tool, against a model, as ``reprise check`` does.

    `options` are `format_name`, `independent`, `budget_s`, `consistency_models`, `anomalies`, `initial`,
    `silent_nil`, and those of single models under the names of the command: `total_amount`,
    `allow_negative_balances`, `max_holds`, `group_size`, `linearizable`.
    """
    from commands.cli.check_file import SETTINGS, CheckOptions
    from commands.cli.check_file import check as check_file

    if not isinstance(history, str | os.PathLike):
        raise UserMistake(f"history: give the path of a file, not {type(history).__name__}")
    allowed = [*CheckOptions.__struct_fields__, *SETTINGS]
    for name in options:
        if name not in allowed:
            raise UserMistake(f"check has no option {name!r}; {allowed_names(name, allowed)}")
    given = {setting: options.pop(name) for name, setting in SETTINGS.items() if name in options}
    options["settings"] = {**options.get("settings", {}), **given}
    results = check_file(Path(history), CheckOptions(model=model, **options)).results
    return Verdict(valid=results.valid, facts=results.facts, evidence=results.evidence)
