"""The name of a run, ``<test name>/<start time>``, which finds it wherever its folder lies.

A folder is whole: it has each other run that its page speaks of as ``runs/<name>``. So its links
and commands also work through ``latest``, in a zip, and after those runs have left the store.
"""

import re
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

INCLUDED: Final = "runs"
_NAMED: Final = re.compile(r"(?:.*/)?([^/]+/\d{8}T\d{6}[^/]*(?:/.*)?)")


def from_name_on(path: str) -> Path | None:
    """Return the end of the `path` of a run or of a file in it; None for any other path."""
    match = _NAMED.fullmatch(path)
    return Path(match[1]) if match else None


def name_in_store(run: str | Path) -> str:
    """Return the folder of a run relative to the store, which may have been moved since."""
    return "/".join(Path(run).parts[-2:])


def included_in(folder: Path) -> set[str]:
    """Return the names of the other runs whose reports `folder` has."""
    return {name_in_store(page.parent) for page in folder.glob(f"{INCLUDED}/*/*/report.html")}


def folders_around(here: Path) -> list[Path]:
    """Return where a folder that was sent is looked for: `here`, above it, and right below it."""
    return [here, *here.parents, *sorted(here.glob("*/"), reverse=True)]


def places_around(named: Path, here: Path) -> Iterator[Path]:
    """Yield where the `folders_around` may have a path that begins with a name."""
    for folder in folders_around(here):
        yield folder / INCLUDED / named
        own = _own_name(folder)
        if own and named.is_relative_to(own):
            yield folder / named.relative_to(own)
        elif not own and folder.name == named.parts[1]:
            yield folder.joinpath(*named.parts[2:])


class _OwnPaths(msgspec.Struct):
    """A run has its own path in its command, and an exploration in that of its report."""

    command: str = ""
    report: str = ""


def _own_name(folder: Path) -> Path | None:
    """Return the name under which `folder` was stored, since it may have got another one."""
    with suppress(OSError, msgspec.MsgspecError):
        results = (folder / "results.json").read_bytes()
        stored = msgspec.json.decode(results, type=_OwnPaths)
        for word in [stored.report] if stored.report else stored.command.split():
            if named := from_name_on(word.strip("'")):
                return named.parent if named.name in ("scenario.toml", "report.html") else named
    return None
