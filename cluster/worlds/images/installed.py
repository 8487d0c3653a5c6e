"""Decides which parts of a container image are installed programs, and which may hold data. Pure.

When a container runs without Docker, the programs are mounted from a cache, and only the rest is
copied to the node's disk, where a power loss reaches it.
"""

from __future__ import annotations

import posixpath
import re
import stat
from collections.abc import Iterator, Sequence
from tarfile import TarInfo

_FOLDERS = re.compile(
    r"(?!.*/var/).*/(s?bin|lib(32|64|exec|s)?|include|jmods|node_modules)(/.*)?"
    r"|/usr/(local/)?(share|go)(/.*)?|/var/(lib|cache)/(apt|debconf|dnf|dpkg|rpm)|/etc/(ssl|pki)"
)
_LARGE_BYTES = 1 << 20


def installed_parts(members: Sequence[TarInfo]) -> list[str]:
    """Return the outermost folders of programs, and large programs elsewhere.

    An empty folder that is called ``data``, or in which others than root may write, waits for data.
    """
    by_path = {posixpath.normpath(f"/{member.name}"): member for member in members}
    filled = {posixpath.dirname(path) for path in by_path}
    with_data = {
        folder
        for path, member in by_path.items()
        if member.isdir() and path not in filled
        if member.uid or member.mode & (stat.S_IWGRP | stat.S_IWOTH) or path.endswith("/data")
        for folder in (path, *_above(path))
    }
    parts = {path for path, member in by_path.items() if _is_installed(path, member)} - with_data
    return sorted(path for path in parts if parts.isdisjoint(_above(path)))


def _is_installed(path: str, member: TarInfo) -> bool:
    if member.isdir():
        return _FOLDERS.fullmatch(path) is not None
    name = posixpath.basename(path)
    is_program = name.endswith((".jar", ".so")) or bool(member.mode & 1 and "." not in name)
    return is_program and member.size > _LARGE_BYTES and "/var/" not in path


def _above(path: str) -> Iterator[str]:
    while path := path.rpartition("/")[0]:
        yield path
