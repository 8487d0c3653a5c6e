"""Make the stored files of a node fit for an archive or the artifact of a CI job.

An upload ends at a socket, an unreadable file or a name with a colon. It also follows links, which
would publish files from outside the run. A replay starts from empty disks, and needs none of these.
"""

from __future__ import annotations

import os
import re
import stat
from contextlib import suppress
from pathlib import Path
from typing import Final
from urllib.parse import quote

CHANGES_FILE: Final = "changed-files.txt"
_REFUSED: Final = re.compile('[":<>|*?\\\\\x00-\x1f\udc80-\udcff]')
"""The last range stands for bytes that are not UTF-8."""
_TOO_OPEN: Final = stat.S_IWOTH | stat.S_ISUID
"""Nobody else may change a stored disk, or become the user of a node through it."""
_NAME_BYTES_MAX: Final = 240
"""This leaves room for a number."""


def make_portable(node: Path) -> None:
    """Change what an upload would refuse in the folder `node`, and list each change there."""
    node = node.resolve()
    changes: list[str] = []
    links = []
    device = node.stat().st_dev
    pending = [node]
    while pending:
        path = pending.pop()
        try:
            found = path.lstat()
            if stat.S_ISDIR(found.st_mode) and found.st_dev != device:
                continue  # what is still mounted is not ours to change
            path = _settle(path, found.st_mode, node, changes)
            if stat.S_ISDIR(found.st_mode):
                pending += sorted(path.iterdir(), reverse=True)
            elif stat.S_ISLNK(found.st_mode):
                links.append(path)
        except OSError as error:
            changes.append(f"{path.relative_to(node)}: left as it is: {error.strerror}")
    # A link may lead through others, so all are rewritten before any is judged.
    for change_link in (_make_relative, _remove_if_astray):
        for link in links:
            try:
                change = change_link(link, node)
            except OSError as error:
                change = f"left as it is: {error.strerror}"
            if change:
                changes.append(f"{link.relative_to(node)}: {change}")
    if changes:
        with suppress(OSError), (node / CHANGES_FILE).open("ab") as file:  # it may be another's
            file.writelines(f"{line}\n".encode(errors="backslashreplace") for line in changes)


def _settle(path: Path, mode: int, node: Path, changes: list[str]) -> Path:
    """Remove or rename one entry of a folder, or change its mode; return its path afterwards."""
    if stat.S_IFMT(mode) not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFLNK):
        path.unlink()
        changes.append(f"{path.relative_to(node)}: removed a socket, pipe or device")
        return path
    if _REFUSED.search(name := path.name):
        path = path.rename(_free_name(path))
        changes.append(f"{path.relative_to(node)}: its name was {name!r}")
    needed = stat.S_IRWXU if stat.S_ISDIR(mode) else stat.S_IRUSR
    too_open = _TOO_OPEN | (stat.S_IWGRP if mode & stat.S_IWOTH else 0)
    if stat.S_ISREG(mode) and path.stat().st_nlink > 1:  # its other name may be the user's file
        too_open = 0
    new_mode = stat.S_IMODE(mode) & ~too_open | needed
    if new_mode != stat.S_IMODE(mode) and not stat.S_ISLNK(mode):
        path.chmod(new_mode)
        # The harness has opened the entries of the node's own folder for the user of the program.
        if path.parent != node or mode & needed != needed:
            changes.append(f"{path.relative_to(node)}: its mode was {stat.S_IMODE(mode):03o}")
    return path


def _escaped(name: str) -> str:
    return _REFUSED.sub(lambda refused: quote(os.fsencode(refused[0])), name)


def _free_name(path: Path) -> Path:
    name = _escaped(path.name).encode()[:_NAME_BYTES_MAX].decode(errors="ignore")
    free, number = path.with_name(name), 1
    while os.path.lexists(free):
        number += 1
        free = path.with_name(f"{name}~{number}")
    return free


def _make_relative(link: Path, node: Path) -> str:
    """Let a link to one of the node's own files survive a move of the run."""
    old = str(link.readlink())
    new = _escaped(old)
    # The node has seen its folder in another place: in simulation, over SSH or by a short path.
    if own := re.fullmatch(rf"/.*?\bnodes/(?:\w+/)?{re.escape(node.name)}/+(.*)", new):
        new = os.path.relpath(node / own[1], link.parent)
    if new == old:
        return ""
    link.unlink()
    link.symlink_to(new)
    return f"it was a link to {old!r}"


def _remove_if_astray(link: Path, node: Path) -> str:
    """Remove a link that leads nowhere, out of the node's folder, or to a folder around itself."""
    old, target = link.readlink(), Path(os.path.realpath(link))
    is_inside = not old.is_absolute() and target.is_relative_to(node)
    if is_inside and link.exists() and not link.is_relative_to(target):
        return ""
    link.unlink()
    return f"removed a link to {str(old)!r}"
