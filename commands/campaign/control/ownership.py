"""Change the owner of the files that ``reprise control`` has written as root in shared folders, so
that they belong to the user who started its container.

A container works as root with the user's group, so its files differ from those of ``sudo`` and of
other containers. It leaves a locked note for each folder. The kernel unlocks the note of a killed
container, and the next one that shares the folder does its work. Nothing changes while another
container uses the folder, because running nodes need their files' owners.
"""

from __future__ import annotations

import fcntl
import os
import secrets
import stat
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

UserAndGroup = tuple[int, int]
"""The ids of user and group."""

_CLOCKS_DIFFER_S = 2
"""File systems round times differently."""


@contextmanager
def writing_for(
    owner: UserAndGroup, folders: Sequence[str], notes: Path, say: Callable[[str], None]
) -> Iterator[None]:
    """Give `owner` what is written in `folders` meanwhile, and what killed containers left."""
    notes.mkdir(exist_ok=True)
    try:
        with ExitStack() as locks:
            with _locked(notes):
                for folder in folders:
                    note = notes / secrets.token_hex(8)
                    note.write_bytes(os.fsencode(folder))
                    locks.enter_context(_locked(note))
            yield
    finally:
        with _locked(notes):
            _settle(owner, folders, notes, say)


def _settle(
    owner: UserAndGroup, shared: Sequence[str], notes: Path, say: Callable[[str], None]
) -> None:
    folders = {note: Path(os.fsdecode(note.read_bytes())) for note in notes.iterdir()}
    in_use = [folder for note, folder in folders.items() if _is_locked(note)]
    lines = []
    for note, folder in folders.items():
        if not any(map(folder.is_relative_to, shared)):
            continue
        if any(folder.is_relative_to(other) or other.is_relative_to(folder) for other in in_use):
            lines.append(f"new files in {folder} stay root's while another container works there")
            continue
        if failed := hand_over(folder, owner, note.stat().st_mtime - _CLOCKS_DIFFER_S):
            lines.append(f"the owner of {len(failed)} files cannot be changed, such as {failed[0]}")
        note.unlink()
    for line in dict.fromkeys(lines):
        say(line)


def hand_over(top: Path, owner: UserAndGroup, since_s: float) -> list[Path]:
    """Give `owner` what a container has made below `top` after `since_s`, also as another user.

    No link is followed, and no folder of somebody else is entered. Return the files that failed.
    """
    failed = []

    def visit(path: Path, descriptor: int, *, is_made: bool) -> None:
        folder = os.fstat(descriptor)
        group = folder.st_gid if folder.st_mode & stat.S_ISGID else owner[1]
        for name in os.listdir(descriptor):
            try:
                found = os.lstat(name, dir_fd=descriptor)
                has_mark = found.st_uid == 0 and found.st_gid in (group, owner[1])
                # An old folder also looks new once a name in it changes, but its files do not.
                is_ours = (is_made or has_mark) and found.st_ctime >= since_s
                is_open = found.st_uid == owner[0] or found.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
                if stat.S_ISDIR(found.st_mode) and (is_ours or is_open or found.st_uid == 0):
                    with _opened(name, descriptor) as inner:
                        visit(path / name, inner, is_made=is_ours)
                # A folder comes last, so that it still has its mark if this is interrupted.
                if is_ours:
                    os.chown(name, owner[0], group, dir_fd=descriptor, follow_symlinks=False)
            except FileNotFoundError:
                continue
            except OSError:
                failed.append(path / name)

    if owner[0] != 0:
        with suppress(FileNotFoundError), _opened(top) as descriptor:
            visit(top, descriptor, is_made=False)
    return failed


@contextmanager
def _opened(path: Path | str, folder: int | None = None) -> Iterator[int]:
    descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW, dir_fd=folder)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


@contextmanager
def _locked(path: Path, flags: int = 0) -> Iterator[None]:
    with _opened(path) as descriptor:
        fcntl.flock(descriptor, fcntl.LOCK_EX | flags)
        yield


def _is_locked(note: Path) -> bool:
    with suppress(BlockingIOError), _locked(note, fcntl.LOCK_NB):
        return False
    return True
