"""Read the bugs that the nightly runs of one plan have found, for a page of ``reprise
serve``. Each night lists all, so only the newest is read.
"""

from pathlib import Path

import msgspec

from reprise.harness.migration.formats import NewerFormat, decode_stored
from reprise.harness.migration.nights import migrated_night_results
from reprise.reports.night_bug_rows import BugRow, bugs_phrase, rows_of_cards
from reprise.reports.night_cause_rows import CauseRow
from reprise.reports.site.folder_view import inside
from reprise.reports.wording import start_phrase


class NightCauses(msgspec.Struct, frozen=True):
    """The bugs of the night in the folder `path` of the store; `phrase` counts them."""

    plan: str
    path: str
    phrase: str
    bugs: list[BugRow]
    causes: list[CauseRow]


class _Results(msgspec.Struct):
    bugs: list[BugRow] = []
    causes: list[CauseRow] = []


def newest_causes(root: Path, plan: str) -> NightCauses | None:
    """Return the causes in the newest night of `plan` that can be read; None if it has none."""
    folder = inside(root, f"nights/{plan}")
    for night in sorted(folder.glob("*"), reverse=True) if folder else ():
        path = f"nights/{plan}/{night.name}"
        file = inside(root, f"{path}/results.json")
        if file is None:
            continue
        try:
            results = decode_stored(file.read_bytes(), _Results, file, migrated_night_results)
        except (OSError, msgspec.MsgspecError, NewerFormat):
            continue  # the list of runs says what is wrong with this night
        bugs = results.bugs or rows_of_cards(results.causes)
        phrase = f"{bugs_phrase(bugs)}; night of {start_phrase(night.name)}"
        return NightCauses(plan, path, phrase, bugs, results.causes) if bugs else None
    return None
