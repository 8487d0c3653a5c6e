"""`find_project`: used by the regression tests that ``reprise shrink`` writes. It finds the folder
of the user's program, wherever the test was copied to.
"""

from __future__ import annotations

from pathlib import Path, PurePosixPath

from reprise.commands.campaign.project.copies import kept_copy
from reprise.commands.campaign.project.files import is_readable
from reprise.harness.errors import UserMistake
from reprise.harness.records.project import has_project, read_project


def find_project(test: str | Path, file: str, place: str = ".") -> Path:
    """Return the folder that has `file`, such as ``mydb.py``, for the test in the file `test`.

    It is looked for in the folder of the test and in the current one, and in those above them; in
    each first at `place`, the usual way from the top of the project to that folder. A test that is
    still in the folder of its run prefers the current folder, because the run may be somebody
    else's, and ends with the copy that the run has kept. Raises UserMistake if there is none.
    """
    beside, here = Path(test).absolute().parent, Path.cwd()
    project = read_project(beside) if has_project(beside) else None
    starts = (here, beside) if project else (beside, here)
    ways = PurePosixPath(place).parts
    candidates = [
        folder.joinpath(*ways[skipped:])
        for start in starts
        for folder in (start, *start.parents)
        if not has_project(folder)  # its copy of the system's file lacks the other files
        for skipped in range(len(ways) + 1)
    ]
    if project:
        # The copy may begin above the repository, from which `file` counts.
        candidates.append(kept_copy(beside, project) / project.main.removesuffix(file))
    for folder in candidates:
        if is_readable(folder / file):
            return folder
    raise UserMistake(
        f"{Path(test).name} finds no {PurePosixPath(place, file)} in {beside}, in {here} or above "
        "them; run the test in your project"
    )
