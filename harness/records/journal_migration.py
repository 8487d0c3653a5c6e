"""Rebuild the *observations* of the oldest nightly runs, which stored none, from their journals and
runs, so that today's release can go on from them.

An observation says which bugs (*causes*) one entry of the nightly plan has seen, and in which
program. A signature from that time may lack its message (`SeenCause.is_partial`), and the rate of a
search is measured again, since its settings were not stored.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from reprise.harness.checkers.signature import Cause
from reprise.harness.errors import HarnessError
from reprise.harness.migration.explorations import migrated_check_or_exploration
from reprise.harness.migration.formats import decode_stored
from reprise.harness.migration.nights import signature_of_night
from reprise.harness.migration.scenarios import migrated_options
from reprise.harness.records.crash_causes import Exploration
from reprise.harness.records.failure_cause import causes_of
from reprise.harness.records.finding_summaries import finding_summaries
from reprise.harness.records.night_evidence import Observation, Sample, SeenCause, TestedProgram
from reprise.harness.records.night_folder import NightFolder
from reprise.harness.records.night_progress import RunLine
from reprise.harness.records.night_sightings import (
    explored_files,
    options_in,
    program_parts,
    seen_from,
    seen_in_exploration,
)
from reprise.harness.records.run_names import name_in_store
from reprise.harness.store import RunFolder
from reprise.harness.toml_reader import parse_toml


def observations_from_journal(night: NightFolder, entries: Mapping[str, Any]) -> list[Observation]:
    """Return an observation for each invalid run of `night`. `entries` are its plan's tables."""
    outcomes = night.progress().outcomes
    return [
        _observation(night, entry, run)
        for number, entry in enumerate(entries.values())
        for run in (outcomes[number].runs if number in outcomes else ())
        if run.valid is False
    ]


def _observation(night: NightFolder, entry: Mapping[str, Any], line: RunLine) -> Observation:
    """Return what an invalid run has shown.

    `entry` is the table in the plan. If the run is gone, its `line` still names its causes.
    """
    signatures = line.causes or filter(None, [line.cause])  # at first only the main one was stored
    seen = [
        SeenCause(
            cause=Cause(**signature_of_night(text, line.world)), what=line.words, world=line.world
        )
        for text in signatures
    ]
    program = TestedProgram()
    with suppress(HarnessError, OSError, msgspec.MsgspecError):
        run = _stored(night, Path(line.report).parent)
        if line.explored:
            content = run.results.read_bytes()
            exploration = decode_stored(
                content, Exploration, run.path, migrated_check_or_exploration
            )
            seen = [*seen_in_exploration(exploration)]
            program = TestedProgram(explored_files(run.path / "cause-1"))
        else:
            seen = _causes_of_search(night, run)
            is_file = (entry.get("search") or entry["run"]).endswith(".toml")
            given = parse_toml(run.read_scenario()) if is_file else entry.get("scenario", {})
            program = TestedProgram(program_parts(run), migrated_options(options_in(given)))
    runs = max(line.seeds, 1)
    return Observation(
        entry=entry["name"],
        program=program,
        seen=tuple(replace(cause, is_partial=True, hits=1, accept_lines=()) for cause in seen),
        search=Sample(runs=runs, is_exhaustive=line.explored),
    )


def _causes_of_search(night: NightFolder, shown: RunFolder) -> list[SeenCause]:
    results = shown.read_results()
    seen = _causes_of_run(shown)
    for group in results.search.causes if results.search else ():
        run = _stored(night, Path(group["run"]))
        if run.results.exists() and group["run"]:
            for signature, cause in _causes_of_run(run).items():
                seen.setdefault(signature, cause)
        elif group["valid"] is False:
            lost = SeenCause(cause=Cause(**group["signature"]), world=results.world)
            seen.setdefault(lost.signature, lost)
    return [*seen.values()]


def _causes_of_run(run: RunFolder) -> dict[str, SeenCause]:
    results = run.read_results()
    seen = {sign.signature: seen_from(sign) for sign in reversed(finding_summaries(results))}
    signatures = [cause.signature for cause in causes_of(results)]
    place = {"run": name_in_store(run.path), "world": results.world}
    return {
        cause.words: replace(seen.get(cause, SeenCause(cause=cause)), **place)
        for cause in signatures
    }


def _stored(night: NightFolder, run: Path) -> RunFolder:
    in_store = night.store / name_in_store(run)
    return RunFolder(in_store if in_store.exists() else night.runs / name_in_store(run))
