"""Builds the `Order` with which a node's program is started in Linux namespaces: its command, user,
environment and mounts. The init process of the namespaces (`first`) carries it out.
"""

from __future__ import annotations

import os
import pwd
import re
import stat
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.hosts.namespaces.unprivileged import exists_here
from reprise.cluster.worlds.system.programs import which

if TYPE_CHECKING:
    from reprise.cluster.worlds.hosts.namespaces.first import Order


_SHARED_MEMORY = "/dev/shm"  # noqa: S108 - not a file
_INSTALLED = ("bin", "lib", "libexec", "sbin", "share")
"""What belongs to a program that was installed into a folder of its own, such as a
home directory.
"""
BOOT_ID = "/proc/sys/kernel/random/boot_id"
_FIRST_LINE_BYTES = 256
_DROPPED_VARIABLES = ("http_proxy", "https_proxy", "all_proxy", "no_proxy")


class HostSettings(msgspec.Struct, frozen=True, kw_only=True):
    """What all programs of one host share."""

    host: str
    data: Path
    """The mounted disk, where programs start."""
    names: Path
    """The file for /etc/hosts."""
    boot_id: Path | None = None
    """The file that programs read in place of the kernel's."""
    groups: list[str]
    """Folders of the control group for limits."""
    short: Path | None = None
    """A link on the way to `data`, which programs see as a folder."""


def make_order(
    surroundings: HostSettings,
    command: Sequence[str],
    *,
    user: str,
    environment: Mapping[str, str],
    open_files: int,
    is_hook: bool = False,
    unset_variables: Sequence[str] = (),
) -> Order:
    """Return the order for `command`. Raises WorldFailed for an unknown program or user.

    The data directory is given to `user`. For `unset_variables`, see `Service`.
    """
    data = surroundings.data
    variables = {
        name: value
        for name, value in os.environ.items()
        if name.lower() not in _DROPPED_VARIABLES
        and not any(re.fullmatch(pattern, name) for pattern in unset_variables)
    }
    owner, alias = None, False
    if user:
        found = find_account(user)
        owner = found.pw_uid, found.pw_gid, os.getgrouplist(user, found.pw_gid)
        alias = not exists_here(found.pw_uid)
        if not alias:
            os.chown(data, *owner[:2])
        variables |= {"HOME": str(data), "USER": user, "LOGNAME": user}
    variables |= dict(environment)
    program = which(command[0], variables.get("PATH"))
    if program is None:
        raise WorldFailed(f"{command[0]} is not installed on this host, or not in PATH")
    searched = _searched(program, variables.get("PATH", os.defpath))
    binds = [(str(surroundings.names), "/etc/hosts"), (os.devnull, "/etc/resolv.conf")]
    if surroundings.boot_id is not None:
        binds.append((str(surroundings.boot_id), BOOT_ID))
    return {
        "host": surroundings.host,
        "binds": binds,
        "shared_memory": not data.resolve().is_relative_to(_SHARED_MEMORY),
        "short": str(surroundings.short or ""),
        "user": owner,
        "alias": alias,
        "groups": surroundings.groups,
        "open_files": open_files,
        "directory": str(data),
        "passages": []
        if owner is None or alias
        else _passages([data, *_installed([*searched, *_behind(program)])], owner),
        "program": str(Path(program).absolute()),
        "command": list(command),
        "is_hook": is_hook,
        "environment": {**variables, "PATH": os.pathsep.join(searched)},
    }


def find_account(user: str) -> pwd.struct_passwd:
    """Return the account of `user`. Raises WorldFailed."""
    try:
        return pwd.getpwnam(user)
    except KeyError:
        raise WorldFailed(f"this host has no user {user!r}: create it, or name another") from None


def _searched(program: str, path: str) -> list[str]:
    """Return the folders of `path`, after that of `program` if it is missing: what it starts may be
    there.
    """
    folder, folders = str(Path(program).absolute().parent), path.split(os.pathsep)
    return folders if folder in folders else [folder, *folders]


def _behind(program: str) -> Iterator[str]:
    """Yield the folders in which `program` and the interpreter of a script really are: the Python
    of a virtual environment is a link, often into a home directory.
    """
    yield str(Path(program).resolve().parent)
    with suppress(OSError), Path(program).open("rb") as file:
        if interpreter := re.match(rb"#![ \t]*(/[^\s\0]+)", file.read(_FIRST_LINE_BYTES)):
            yield str(Path(os.fsdecode(interpreter[1])).resolve().parent)


def _installed(searched: Sequence[str]) -> Iterator[Path]:
    """Yield the folders of programs, each with those of the libraries and data beside it."""
    for folder in map(Path, searched):
        beside = _INSTALLED if folder.name in ("bin", "sbin") else ()
        yield from filter(Path.is_dir, [folder, *(folder.parent / name for name in beside)])


def _passages(folders: Iterable[Path], owner: tuple[int, int, list[int]]) -> list[tuple[str, str]]:
    """Return those of `folders` that the user cannot reach, each behind the folder that
    is closed.
    """
    user, _, groups = owner
    passages = {
        str(folder.absolute()): _closed_folder(folder.absolute(), user, groups)
        for folder in folders
    }
    return [(closed, folder) for folder, closed in passages.items() if closed]


def _closed_folder(path: Path, user: int, groups: Sequence[int]) -> str:
    """Return the uppermost folder above `path` that `user` may not enter; ``""`` if there
    is none.
    """
    for folder in reversed(path.parents):
        found = folder.stat()
        if user == found.st_uid:
            needed = stat.S_IXUSR
        else:
            needed = stat.S_IXGRP if found.st_gid in groups else stat.S_IXOTH
        if not found.st_mode & needed:
            return str(folder)
    return ""
