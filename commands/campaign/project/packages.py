"""Identify installed Python packages: which one a file belongs to, the hash of its content, and its
release. With these, a replay, a nightly run or a remote worker can tell whether it has the same
libraries as an earlier run.
"""

from __future__ import annotations

from functools import cache
from hashlib import sha256
from pathlib import Path

from reprise.commands.campaign.project.files import PACKAGE_FOLDERS, hash_of, is_cache


def package_of(file: Path) -> Path | None:
    """Return the folder of the installed package that has `file`, or a single module itself.

    What an installer writes beside them is none: it has the paths of one machine.
    """
    for top in (file, *file.parents):
        if top.parent.name in PACKAGE_FOLDERS:
            is_of_installer = top.name.startswith("__") or top.name.endswith(("-info", ".pth"))
            return None if is_of_installer else top
    return None


def package_hash(top: Path) -> str:
    """Return the hash of all files of a package, since runs differ in the modules they import."""
    files = [top, *sorted(path for path in top.rglob("*") if not is_cache(path.relative_to(top)))]
    hashes = "".join(map(hash_of, files))
    return sha256(hashes.encode()).hexdigest()[:12] if hashes else ""


def module_name(top: Path) -> str:
    """Return the name by which a package is imported."""
    return top.name if top.is_dir() else top.name.partition(".")[0]


def release_of(top: Path) -> str:
    """Return the name and version under which a package was installed, as far as they are known."""
    return _releases(top.parent).get(top.name, module_name(top))


@cache
def _releases(folder: Path) -> dict[str, str]:
    from importlib.metadata import distributions  # noqa: PLC0415 - slow, and only nights need it

    releases: dict[str, str] = {}
    for distribution in distributions(path=[str(folder)]):
        lines = (
            distribution.read_text("RECORD") or distribution.read_text("top_level.txt") or ""
        ).splitlines()
        if tops := {line.partition(",")[0].partition("/")[0] for line in lines}:
            releases |= dict.fromkeys(tops, f"{distribution.name} {distribution.version}")
    return releases
