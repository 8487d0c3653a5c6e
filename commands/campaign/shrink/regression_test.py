"""Write ``test_shrunk.py``: the shrunk scenario as a test that runs in any copy of the project."""

from __future__ import annotations

import os
from pathlib import Path
from pprint import pformat
from typing import Final

import msgspec

from reprise.commands.campaign.judge.run_record import reasons_for_unknown
from reprise.commands.campaign.project.copies import relative_paths
from reprise.commands.campaign.project.extensions import is_file as is_extension
from reprise.commands.campaign.project.systems import is_file
from reprise.commands.campaign.run.outcome import stored_text
from reprise.commands.campaign.shrink.reached_crashes import faults_to_reach
from reprise.commands.campaign.shrink.seed_count import NOT_MEASURED, seed_count
from reprise.commands.campaign.systems.joint_scenarios import with_renamed
from reprise.harness.checkers.signature import cause_in
from reprise.harness.records.failure_cause import Cause, findings_of
from reprise.harness.records.project import Project, read_project
from reprise.harness.records.shrunk import TEST_FILE, FailureRate
from reprise.harness.scenario import Scenario, with_fault_names, workloads_in
from reprise.harness.store import RunFolder, hide_from_pytest
from reprise.workloads.exact import CLOSING, EXACT

_TEST: Final = '''"""The smallest run of a failure, written by ``reprise shrink``.

It fails until the failure is fixed. Run it with pytest where Reprise is installed.
"""

import reprise

FAILURE = {failure!r}
{project}
# The first seed has failed. An edit of the program can change what a seed does, so there are more.
{reason}
SEEDS = range({seed}, {seed} + {seeds})

SCENARIO = {scenario}

# A seed that passes without these faults proves nothing.
FAULTS = {faults}
{idle}

def test_the_failure_is_gone(tmp_path):
    """No seed is invalid, and not all are unknown."""
    passed = 0
    for seed in SEEDS:
        result = reprise.run(
            scenario=SCENARIO, {folder}seed=seed, must_reach=FAULTS, {may_be_idle}store=tmp_path
        )
        findings = [f"{{found['checker']}}: {{found['what']}}" for found in result.findings]
        about = "\\n".join([*findings, f"seed {{seed}}{of}", f"run: {{result.folder}}"])

        assert FAILURE not in result.causes, about
        assert result.valid is not False, f"it fails in another way than {{FAILURE}}\\n{{about}}"
        passed += result.valid is True

    assert passed{enough}, f"{too_few} proved anything\\n{{about}}"
'''

_PROJECT: Final = """
# The paths in the scenario are relative to this folder.
PROJECT = reprise.find_project(__file__, {arguments})
"""

_IDLE: Final = """
# These checkers had nothing to judge in the failure, so a seed can pass without them.
IDLE = [
{reasons}]
"""


def write_test(
    run: RunFolder, scenario: Scenario, cause: Cause, others: FailureRate = NOT_MEASURED
) -> Path:
    """Write the test for the stored shrunk `run`, which had `scenario`, and return its file.

    `others` is the failure rate with other seeds.
    People read and edit both the test and the scenario file, so these get the names of the faults.
    """
    run.write_scenario(with_fault_names(run.read_scenario()))
    project = read_project(run.path)
    project = project and _from_its_repository(project)
    arguments = [] if project is None else [project.main, project.place]
    given = ", ".join(repr(argument) for argument in arguments if argument != ".")
    seeds = seed_count(scenario, others)
    # A recording whose stage took no effect is unknown, and one that did is not enough.
    is_recorded = scenario.drawn.states is not None
    is_exact = bool(scenario.faults) and not is_recorded and run.results.exists()
    faults = faults_to_reach(run.read_results().facts) if is_exact else {}
    idle = _idle_checkers(run, scenario)
    lines = [f"    {reason!r},\n" for reason in idle]
    text = _TEST.format(
        idle=_IDLE.format(reasons="".join(lines)) if idle else "",
        may_be_idle="idle=IDLE, " if idle else "",
        faults=pformat(faults, sort_dicts=False),
        failure=_signature(cause, run),
        project=_PROJECT.format(arguments=given) if project else "",
        folder="folder=PROJECT, " if project else "",
        of=", program in {PROJECT}" if project else "",
        seed=scenario.seed,
        seeds=seeds.count,
        enough=" > len(SEEDS) // 2" if is_recorded else "",
        too_few="too few seeds have" if is_recorded else "no seed has",
        reason="\n".join(f"# {sentence.capitalize()}." for sentence in seeds.sentences()),
        scenario=_literal(with_fault_names(stored_text(_portable(scenario, project, run)))),
    )
    (file := run.path / TEST_FILE).write_text(text, encoding="utf-8")
    hide_from_pytest(run.path)
    return file


def _idle_checkers(run: RunFolder, scenario: Scenario) -> list[str]:
    """The reference cluster needs none, since its closing operations earn a pass."""
    if EXACT not in scenario.options or CLOSING in scenario.options or not run.results.exists():
        return []
    return [*reasons_for_unknown(run.read_results())]


def _from_its_repository(project: Project) -> Project:
    """Return `project` with paths that begin within the repository of its main file.

    A file outside, such as a program in the folder next to it, moves the root above the repository.
    A test with that root would fail in a clone, and run the original in a second checkout.
    """
    root = Path(project.root)
    from_the_outside = reversed((root / project.main).parents)
    top = next((folder for folder in from_the_outside if os.path.exists(folder / ".git")), root)  # noqa: PTH110 - never raises
    if root.is_relative_to(top):
        return project
    return msgspec.structs.replace(
        project,
        root=str(top),
        place=".",
        main=os.path.relpath(root / project.main, top),
        extensions={
            name: os.path.relpath(root / file, top) for name, file in project.extensions.items()
        },
    )


def _signature(cause: Cause, run: RunFolder) -> str:
    """Return the signature as `run` has it: `cause` may lack a part of it."""
    findings = findings_of(cause, run.read_results()) if run.results.exists() else []
    return (cause_in(findings[0]) if findings else cause).signature.words


def _portable(scenario: Scenario, project: Project | None, run: RunFolder) -> Scenario:
    """Return `scenario` with the paths of the project relative to its root."""
    for name in filter(is_extension, workloads_in(scenario.workload)):
        if project is not None and name in project.extensions:
            scenario = with_renamed(scenario, name, f"./{project.extensions[name]}")
        else:  # it lies apart from the system
            scenario = with_renamed(scenario, name, str(run.path.absolute() / Path(name).name))
    if project is None:
        return scenario
    return msgspec.structs.replace(
        scenario,
        system=f"./{project.main}" if is_file(scenario.system) else scenario.system,
        options=relative_paths(scenario.options, project.root),
    )


def _literal(text: str) -> str:
    """Return `text` as a Python literal, over several lines if possible."""
    return repr(text) if "'''" in text or text.endswith("'") else f"r'''\n{text}'''"
