"""Give the folder of a search, a job or a night a copy of another run, see `run_names`."""

from itertools import takewhile
from pathlib import Path

from reprise.harness.records.project import COPIES
from reprise.harness.records.run_names import INCLUDED, name_in_store
from reprise.harness.store import link_or_copy, link_tree


def include_run(folder: Path, run: Path) -> None:
    """Give `folder` a copy of another `run`, see `copy_run`."""
    copy_run(run, folder / INCLUDED / name_in_store(run))


def copy_run(run: Path, folder: Path) -> None:
    """Put the files of a run into `folder`, without those of its nodes. They are links, which take
    no space, where the file system has them.
    """
    for file in run.rglob("*"):
        name = file.relative_to(run)
        of_a_node = "nodes" in takewhile(lambda part: part != COPIES, name.parts)
        copy = folder / name
        if name.parts[0].startswith("cause-"):  # an image needs its links and empty folders
            if len(name.parts) == 1 and not copy.exists():
                link_tree(file, copy)
            continue
        if of_a_node or file.is_symlink() or not file.is_file():
            continue
        if copy.exists() and copy.samefile(file):
            continue
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.unlink(missing_ok=True)
        link_or_copy(file, copy)
