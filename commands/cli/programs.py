"""The Python API behind ``import reprise``: `run`, `search`, `replay`, `shrink`, `explore` and
`check`. Each does what the command of that name does, and returns its result as a value.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from reprise.child_process import Answer, call
from reprise.commands.campaign.extras import fetch_compiler
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.cli.accepting import with_accepted, write_accepted
from reprise.commands.cli.call_arguments import checked_scenario, runs_many_seeds
from reprise.commands.cli.exit_codes import Exit
from reprise.forked_explore import explore as explore_in_fork
from reprise.harness.checkers.checker import UNKNOWN, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.finding import STIMULUS
from reprise.harness.errors import RunFailed, UserMistake, allowed_names
from reprise.harness.records.fix_evidence import Lack
from reprise.harness.scenario import Scenario, dump_scenario
from reprise.harness.store import Store, open_run
from reprise.reports.results.run_data import Result, load

__all__ = ["Result", "check", "explore", "load", "replay", "run", "search", "shrink"]


def run(
    workload: str = "",
    *,
    system: str = "",
    scenario: str | Path | None = None,
    store: str | Path = "store",
    folder: str | Path | None = None,
    accept: str | Path | None = None,
    accept_all: bool = False,
    must_reach: Mapping[str, Any] | None = None,
    idle: Collection[str] = (),
    **settings: Any,
) -> Result:
    """Run a `workload` or a `scenario`, write the report, and return the `Result`.

    `system` is a name or a file, as for ``--system``. Without a system, the reference cluster runs
    in simulation. It then tries up to 100 seeds, unless you give `seed` or a scenario.

    `scenario` is the path of a scenario file, or the text of such a file. Paths in a text are
    relative to `folder`, which defaults to the current folder. `settings` are keys of a scenario,
    and override those in the file: `nodes`, `concurrency`, `rate`, `time_limit_s`, `seed`,
    `nemesis`, `options`, `world` and so on. `store` is the results folder.

    `accept` is a file of causes that do not fail the run. `accept_all` adds the causes of this run
    to that file.

    ``reprise shrink`` writes two further arguments into a regression test. `must_reach` names the
    faults of the original failure, and a run that passes without reaching them is unknown. `idle`
    lists the checkers that had nothing to judge in that failure, with their reasons. A run that has
    read its data back, and is unknown only for these reasons, is valid.

    Raises a `HarnessError` if an argument is wrong, or if the system does not start.
    """
    from reprise.cluster.systems.compose.loading import forget_deployments
    from reprise.commands.campaign.subjects.catalogue import subject_of
    from reprise.commands.campaign.subjects.single_run import prepare, run_seed
    from reprise.reports.loading import write_report

    given = {
        "workload": workload,
        "system": system,
        "scenario": scenario,
        "folder": folder,
        **settings,
    }
    forget_deployments()
    if not isinstance(accept, str | Path | None):
        raise UserMistake(f"accept: give the path of a file, not {type(accept).__name__}")
    file = Path(accept) if accept else None
    checked = with_accepted(checked_scenario(**given), file, accept_all=accept_all)
    if must_reach or idle:
        return _reaching(must_reach or {}, idle, checked, partial(run, store=store, folder=folder))
    if runs_many_seeds(given):
        given |= {"store": store, "accept": accept, "accept_all": accept_all}
        return _of_many_seeds(_in_child("run", **given))
    if subject_of(checked.system).needs_namespaces(checked.world) and os.geteuid() != 0:
        given |= {"accept": accept, "accept_all": accept_all}
        return load(_in_child("run", store=store, **given).data["run"])  # in a user namespace
    prepare(checked)
    summary = run_seed(checked, Store(Path(store)), start_time_now())
    if file and accept_all:
        write_accepted(file, [summary])
    stored = Path(summary.run)
    write_report(open_run(stored))
    return load(stored)


def _reaching(
    faults: Mapping[str, Any],
    idle: Collection[str],
    checked: Scenario,
    run_once: Callable[..., Result],
) -> Result:
    """Run `checked`; if it passes without a crash among `faults`, also its neighbouring crashes."""
    from reprise.commands.campaign.judge.fixes import is_only_idle
    from reprise.commands.campaign.judge.run_record import record_of
    from reprise.commands.campaign.repeating.neighbours import deciding_run
    from reprise.commands.campaign.shrink.reached_crashes import NOT_REACHED, lack_of_faults

    def attempt(scenario: Scenario, **_: bool) -> tuple[Result, Lack | None, Mapping[str, Any]]:
        result = run_once(scenario=dump_scenario(scenario))
        if is_only_idle(record_of(open_run(result.folder).read_results()), idle):
            result.data = {**result.data, "valid": True, "evidence": []}
        return result, lack_of_faults(result.valid, result.facts, faults), result.facts

    result, lack, _ = deciding_run(checked, faults, attempt)
    if lack and result.valid is True:
        evidence = [finding("regression test", STIMULUS, NOT_REACHED)]
        result.data = {**result.data, "valid": UNKNOWN, "evidence": evidence}
    return result


def search(workload: str = "", **given: Any) -> Result:
    """Make many runs, as ``reprise search`` does.

    `seeds` is the number of runs, and `budget` is a time such as ``"10m"``. The function also takes
    `jobs`, `keep_going`, `wide` and the arguments of `run`.

    Returns the `Result` of the run that the command's output names, with the verdict and the totals
    of the whole search.
    """
    return _of_many_seeds(_in_child("search", workload=workload, **given))


def _of_many_seeds(answer: Answer) -> Result:
    result = load(answer.data["run"])
    result.data = {**result.data, **answer.data}
    return result


def replay(run: Result | str | Path, **given: Any) -> Answer:
    """Repeat a stored run, as ``reprise replay`` does. The answer is true if it was reproduced.

    `run` is a `Result` or the folder of a run. `times`, `world` and `system` work like the
    command's options.
    """
    return _in_child("replay", run=getattr(run, "folder", run), **given)


def shrink(run: Result | str | Path, **given: Any) -> Answer:
    """Reduce a failing run to a smaller scenario, as ``reprise shrink`` does.

    `run` is a `Result` or the folder of a run. `budget`, `jobs` and `system` work like the
    command's options.

    The answer is true if the smaller scenario fails reliably. Its ``data["scenario"]`` is the file
    of that scenario.
    """
    return _in_child("shrink", run=getattr(run, "folder", run), **given)


def explore(
    run: str | Callable[[Path], object],
    check: str | Callable[[Path, str], object],
    prepare: str | Callable[[Path], object] | None = None,
    **given: Any,
) -> Answer:
    """Check every crash state of a program, as ``reprise explore --run`` does. The answer is true
    if all states pass.

    `prepare` creates the initial data, `run` is the program that crashes, and `check` examines each
    state that a crash can leave. Each is a command, or a function that gets the data folder and
    runs in a forked child. A `check` function also gets the output of `run` as text. It fails by
    raising an exception or returning False.

    The further arguments are `depth`, `errors`, `only`, `accept`, `accept_all`, `exempt`, `budget`,
    `names`, `zeros` and `store`.
    """
    return _answered(explore_in_fork({"run": run, "check": check, "prepare": prepare, **given}))


def _in_child(command: str, **given: Any) -> Answer:
    return _answered(call(command, given))


def _answered(answer: Answer) -> Answer:
    if not answer.data:
        raise (UserMistake if answer.exit_code == Exit.MISTAKE else RunFailed)(answer.text)
    return answer


def check(history: str | Path, model: str, **options: Any) -> Verdict:
    """Check a history file, of this or another tool, against a model, as ``reprise check`` does.

    `options` are `format_name`, `independent`, `budget_s`, `consistency_models`, `anomalies`,
    `initial`, `silent_nil`, and those of single models under the names of the command:
    `total_amount`, `allow_negative_balances`, `max_holds`, `group_size`, `linearizable`.
    """
    from reprise.commands.cli.check_file import SETTINGS, CheckOptions
    from reprise.commands.cli.check_file import check as check_file
    from reprise.harness.checkers.linearizable.compiled import providing_compiler

    if not isinstance(history, str | os.PathLike):
        raise UserMistake(f"history: give the path of a file, not {type(history).__name__}")
    allowed = [*CheckOptions.__struct_fields__, *SETTINGS]
    for name in options:
        if name not in allowed:
            raise UserMistake(f"check has no option {name!r}; {allowed_names(name, allowed)}")
    given = {setting: options.pop(name) for name, setting in SETTINGS.items() if name in options}
    options["settings"] = {**options.get("settings", {}), **given}
    with providing_compiler(fetch_compiler):
        results = check_file(Path(history), CheckOptions(model=model, **options)).results
    return Verdict(valid=results.valid, facts=results.facts, evidence=results.evidence)
