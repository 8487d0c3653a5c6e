"""Convert stored results into what a nightly run remembers: the bugs (*causes*) that were seen, and
the versions, files and options of the program that was tested.

The results are those of runs, or of ``explore``, which tests the crash states of one program.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from posixpath import commonpath
from typing import Any, Final

from reprise.cluster.masking.written import without_passwords
from reprise.harness.records.crash_causes import Exploration
from reprise.harness.records.finding_summaries import FindingSummary
from reprise.harness.records.night_evidence import SeenCause
from reprise.harness.records.project import read_project
from reprise.harness.run_result import RunResult
from reprise.harness.store import RunFolder

SCENARIO_KEYS: Final = {"bug": "", "compat": "", "zeros": True}
"""The keys of a scenario that count as options of the program, with their defaults."""


def options_in(scenario: Mapping[str, Any]) -> dict[str, Any]:
    """Return `TestedProgram.options` for the keys of a scenario."""
    keys = {name: scenario.get(name, default) for name, default in SCENARIO_KEYS.items()}
    return {**without_passwords(scenario.get("options", {})), **keys}


def program_parts(run: RunFolder) -> dict[str, str]:
    """Return `TestedProgram.parts` as far as a stored run tells them."""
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


def seen_from(summary: FindingSummary) -> SeenCause:
    """Return the cause of `summary`, without its run and the lines that accept it."""
    return SeenCause(
        cause=summary.signature,
        what=summary.what,
        promise=summary.promise,
        is_accepted=summary.is_accepted,
    )


def seen_in_exploration(found: Exploration) -> tuple[SeenCause, ...]:
    """Return the causes of an exploration. Their signatures are the lines that accept them."""
    return tuple(
        SeenCause(
            cause=cause.signature,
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
