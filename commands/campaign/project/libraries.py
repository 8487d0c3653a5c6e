"""Name the installed programs and libraries that took part in a run, with their hashes. A *guest*
is a process in the simulator.

If a replay differs, these say whether that has a reason. What no guest opened does not count.
"""

from __future__ import annotations

import os
import re
from collections import defaultdict
from collections.abc import Iterable
from hashlib import sha256
from pathlib import Path
from typing import Final

from reprise.cluster.ledger import legible
from reprise.commands.campaign.project.files import (
    PACKAGE_FOLDERS,
    hash_of,
    is_ours,
    is_readable,
    source_of,
)
from reprise.commands.campaign.project.packages import package_of
from reprise.commands.campaign.project.references import SCRIPTS, script_of

PROGRAM, LIBRARY, SYSTEM_FILE = "program ", "library ", "the system's file"
"""How keys of `RunResult.environment` begin that stand for a part of the program."""
_OF_PYTHON: Final = re.compile(r"/lib(64)?/python3[.\d]*/")
_CODE: Final = re.compile(r"\.(py|jar|so(\.\d+)*)$")


def program_hashes(executed: Iterable[str]) -> dict[str, str]:
    """Return the hashes of the files among `executed`."""
    hashes = {path: hash_of(path) for path in sorted(map(Path, executed)) if path.is_absolute()}
    return {PROGRAM + legible(path.name): found for path, found in hashes.items() if found}


def library_hashes(opened: Iterable[str]) -> dict[str, str]:
    """Return a hash for each shared library, Java archive and package of Python among `opened`."""
    parts = defaultdict(set)
    for path in {source_of(Path(name)) for name in opened}:
        if _CODE.search(path.name) and not is_ours(path) and (found := hash_of(path)):
            parts[_library_of(path)].add(found)
    parts.pop("", None)
    return {
        LIBRARY + legible(name): sha256("".join(sorted(hashes)).encode()).hexdigest()[:12]
        for name, hashes in sorted(parts.items())
    }


def installed_among(files: Iterable[Path]) -> list[str]:
    """Return the packages, executables and libraries to which `files` belong, except Reprise's."""
    found = set()
    for file in files:
        if is_ours(file) or not is_readable(file):
            continue
        if top := package_of(file):
            found.add(top)
        elif _OF_PYTHON.search(str(file)):  # its executable stands for these
            continue
        elif _CODE.search(file.name) or file.suffix in SCRIPTS or _is_executable(file):
            found.add(file.resolve())
    return sorted(filter(str.isprintable, map(str, found)))


def _is_executable(file: Path) -> bool:
    """The mode alone does not tell: some machines give it to /etc/hosts, which differs on each."""
    return os.access(file, os.X_OK) and script_of(file).startswith((b"\x7fELF", b"#!"))


def _library_of(path: Path) -> str:
    """Return ``""`` for Python's own modules, for which its program stands, and for the user's."""
    for folder, name in zip(path.parts, path.parts[1:], strict=False):
        if folder in PACKAGE_FOLDERS:
            return "" if name.startswith("reprise") else name.removesuffix(".py")
    return "" if path.suffix == ".py" or "lib-dynload" in path.parts else path.name
