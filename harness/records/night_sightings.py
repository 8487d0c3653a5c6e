"""Read the causes and the program of stored runs and explorations."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from posixpath import commonpath
from typing import Any, Final

from msgspec.structs import replace

from harness.checkers.finding import Finding
from harness.checkers.finding_order import after_meaning, summary
from harness.checkers.signature import Cause, cause_in
from harness.checkers.stored_traits import stored_traits
from harness.records.crash_causes import Exploration
from harness.records.night_evidence import SeenCause
from harness.records.project import read_project
from harness.records.shrunk import shrunk_run
from harness.run_result import RunResult
from harness.store import RunFolder

SCENARIO_KEYS: Final = {"bug": "", "compat": "", "zeros": True}
"""The keys of a scenario that count as options of the program, with their defaults."""


def name_in_store(run: str | Path) -> str:
    """Return the folder of a run relative to the store, which may have been moved since."""
    return "/".join(Path(run).parts[-2:])


def options_in(scenario: Mapping[str, Any]) -> dict[str, Any]:
    """Return `Program.options` for the keys of a scenario."""
    keys = {name: scenario.get(name, default) for name, default in SCENARIO_KEYS.items()}
    return {**scenario.get("options", {}), **keys}


def program_parts(run: RunFolder) -> dict[str, str]:
    """Return `Program.parts` as far as a stored run tells them."""
    results, project = run.read_results(), read_project(run.path)
    parts = parts_in_results(results)
    if project and results.system:
        named = project.files.keys() - {*project.only_watched}
        root = commonpath([Path(name).parent for name in (project.main, *named)])
        parts |= {str(Path(name).relative_to(root)): project.files[name] for name in sorted(named)}
    return parts


def parts_in_results(results: RunResult) -> dict[str, str]:
    """Return the versions, images and executables of a run."""
    if not results.system:
        return {"reference cluster": results.code_version}
    parts = {"system": f"{results.system} {results.program}".strip()}
    parts |= {f"service {name}": version for name, version in results.services.items()}
    parts |= {f"image {node}": image for node, image in results.images.items()}
    for name, part in results.environment.items():
        # The hash of a Python package covers only the modules that this one run has imported.
        is_one_file = name.startswith("library ") and (".so" in name or name.endswith(".jar"))
        if is_one_file or name.startswith("program "):
            parts[name] = part
    return parts


def finding_with(signature: str, results: RunResult) -> Finding | None:
    """Return the first finding with `signature`; one that is not accepted, if there is one."""
    findings = [Finding.of(one) for one in results.evidence]
    findings = [one for one in findings if cause_in(one).signature.words == signature]
    return min(findings, key=lambda one: one.is_accepted, default=None)


def shrunk_for(run: RunFolder, signature: str) -> RunFolder | None:
    """Return `run` as it was shrunk for the cause with `signature`, if it was."""
    found = finding_with(signature, run.read_results())
    if found is None or found.is_accepted:
        return None
    shrunk = shrunk_run(run, cause_in(found))
    return shrunk if shrunk.report.exists() else None


def seen_in(run: RunFolder, cause: Cause) -> SeenCause:
    """Return `cause` as the stored `run` shows it."""
    results = run.read_results()
    found = finding_with(cause.words, results)
    seen = SeenCause(cause=cause, run=name_in_store(run.path), world=results.world)
    if found is None:
        return seen
    traits = stored_traits(found.checker, results.checkers.get(found.checker, {}))
    return replace(seen, what=after_meaning(summary(found), found.meaning), promise=traits.promise)


def seen_in_exploration(found: Exploration) -> tuple[SeenCause, ...]:
    """Return the causes of an exploration. Their signatures are the lines that accept them."""
    return tuple(
        SeenCause(
            cause=cause.signature,
            rough=cause.rough,
            what=f"{cause.kind}: {cause.symptom}",
            run="/".join(Path(cause.image).parts[-3:]),
            is_accepted=cause.accepted,
            accept_lines=(cause.entry,),
            hits=1,
        )
        for cause in found.causes
    )


def explored_files(cause: Path) -> dict[str, str]:
    """Return the hashes of the files that the exploration with this `cause` has used, by path."""
    project = read_project(cause)
    if project is None:
        return {}
    return {str(Path(project.root, name)): part for name, part in project.files.items()}
