"""`Contents`: the hashes of the files, packages and images of which a program under test consists.
Pure.

Nightly runs compare them, because a bug can count as fixed only if the program has changed. Runs
differ in what they open, so a part that only one night knows is no change by itself. A file is new
or deleted if one night has used it, and the other has seen its folder without it.
"""

from __future__ import annotations

from pathlib import PurePosixPath
from typing import Final

import msgspec

TRACKED: Final = "tracked files"
_NAMES_SHOWN: Final = 8


class Contents(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Paths of the project begin at the folder of the system's file, wherever that is."""

    files: dict[str, str] = {}
    """File of the project -> its hash."""
    folders: dict[str, list[str]] = {}
    """All names in the folders around these files, and in those that nodes have listed."""
    written: list[str] = []
    """The files that have changed during a run. They never count."""
    packages: dict[str, str] = {}
    """Installed package -> the hash of its files."""
    releases: dict[str, str] = {}
    """Installed package -> its name and version, which are only shown."""
    installed: dict[str, str] = {}
    """Executable or library outside of the project -> its hash."""
    others: dict[str, str] = {}
    """Versions, images and `TRACKED`."""
    built: list[str] = []
    """The names of the images that the plan's build makes. Their sources count, not their ids."""

    @property
    def hashes(self) -> list[dict[str, str]]:
        """All that tells one program from another."""
        return [self.files, self.packages, self.installed, self.others]

    def changes_from(self, other: Contents) -> list[str]:
        """Return the parts that are known to be edited, new or deleted."""
        edited = [
            self.releases.get(name, name)
            for own, theirs in zip(self.hashes, other.hashes, strict=True)
            for name, part in own.items()
            if theirs.get(name, part) != part
        ]
        return [*edited, *filter(other._lacks, self.files), *filter(self._lacks, other.files)]

    def joined(self, earlier: Contents) -> Contents:
        """Return all that this and an `earlier` look at the same program have shown."""
        return Contents(
            files=self.files | earlier.files,
            folders=self.folders | earlier.folders,
            written=sorted({*self.written, *earlier.written}),
            packages=self.packages | earlier.packages,
            releases=self.releases | earlier.releases,
            installed=self.installed | earlier.installed,
            others=self.others | earlier.others,
            built=sorted({*self.built, *earlier.built}),
        )

    def _lacks(self, file: str) -> bool:
        if file in self.files or file in self.written:
            return False
        path = PurePosixPath(file)
        steps = [part for part in (path, *path.parents) if part.name not in ("", "..")]
        return any(
            step.name not in self.folders.get(str(step.parent), [step.name]) for step in steps
        )

    @property
    def words(self) -> str:
        """What is compared."""
        groups = {
            "files": [*self.files],
            "packages": [*self.releases.values()],
            "executables and libraries": [PurePosixPath(path).name for path in self.installed],
        }
        parts = [f"{kind} ({some_names(names)})" for kind, names in groups.items() if names]
        return "; ".join([*parts, *sorted(self.others), "the entry's options"])


def some_names(names: list[str]) -> str:
    """Return the first of `names`, and the number of the others."""
    names = sorted(set(names))
    more = len(names[_NAMES_SHOWN:])
    return ", ".join(names[:_NAMES_SHOWN]) + (f" and {more:,} more" if more else "")
