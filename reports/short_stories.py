"""Find the shrunk versions of a failing run, one for each cause that ``reprise shrink`` has
reduced. The report of the whole run links to them, and names the faults that each failure needs.
"""

from collections.abc import Iterator
from typing import NamedTuple

from reprise.harness.records.explanation import read_explanation
from reprise.harness.records.shrunk import SHRUNK
from reprise.harness.store import RunFolder


class ShortStory(NamedTuple):
    """The report of a shrunk run, relative to the whole run, and the faults that it needs."""

    page: str
    is_of_main_cause: bool
    needed_faults: tuple[str, ...]


def short_stories(run: RunFolder) -> Iterator[ShortStory]:
    """Yield one for each cause for which `run` was shrunk, the main cause first."""
    for folder in sorted(run.path.glob(f"{SHRUNK}*")):
        if (report := RunFolder(folder).report).exists():
            page = str(report.relative_to(run.path))
            yield ShortStory(page, folder.name == SHRUNK, read_explanation(folder).needed_faults)
