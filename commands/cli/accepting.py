"""The options ``--accept`` and ``--accept-all`` of runs and searches. They name a file of known
causes of failure that shall not fail a run. The first reads it into the scenario; the second adds
the causes that were found.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import msgspec

from reprise.harness.checkers.accept_entries import EVERY_CAUSE
from reprise.harness.errors import UserMistake
from reprise.harness.records.accept_file import add_accepted, read_accepted
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario


def with_accepted(scenario: Scenario, file: Path | None, *, accept_all: bool) -> Scenario:
    """Return `scenario` with the entries of `file` in place of its own. Raises UserMistake."""
    if file is None:
        if accept_all:
            raise UserMistake("--accept-all needs --accept FILE, the file to write")
        return scenario
    entries = read_accepted(file, may_be_missing=accept_all)
    if accept_all:
        add_accepted(file, [])  # a folder that is not writable must not cost a whole search
        entries.append(EVERY_CAUSE)
    return msgspec.structs.replace(scenario, accept=entries)


def write_accepted(file: Path, summaries: Iterable[Summary]) -> str:
    """Add the causes of `summaries` to `file`, and return that in words. Raises UserMistake."""
    new = add_accepted(file, [entry for summary in summaries for entry in summary.accepted_entries])
    return "\n  ".join([f"added to {file}:", *new]) if new else f"nothing was added to {file}"
