"""Find the shrunk versions of a failing run, one for each cause that ``reprise shrink`` has
reduced. The report of the whole run links to them, and names the faults that each failure needs.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from reprise.harness.records.explanation import read_explanation
from reprise.harness.records.shrunk import ABOUT_FILE, SHRUNK, Shrunk
from reprise.harness.store import RunFolder


class ShortStory(NamedTuple):
    """The report of a shrunk run, relative to the whole run, and the faults that it needs."""

    page: str
    is_of_main_cause: bool
    needed_faults: tuple[str, ...]


def short_stories(run: RunFolder) -> Iterator[ShortStory]:
    """Yield one for each cause for which `run` has become smaller, the main cause first."""
    for folder in sorted(run.path.glob(f"{SHRUNK}*")):
        if (report := RunFolder(folder).report).exists() and not _is_as_large(folder):
            page = str(report.relative_to(run.path))
            yield ShortStory(page, folder.name == SHRUNK, read_explanation(folder).needed_faults)


def _is_as_large(folder: Path) -> bool:
    """Return whether shrinking has removed nothing, as when its budget was too short."""
    with suppress(OSError, msgspec.MsgspecError):
        shrunk = msgspec.json.decode((folder / ABOUT_FILE).read_bytes(), type=Shrunk)
        return shrunk.before == shrunk.after and not shrunk.complete
    return False
