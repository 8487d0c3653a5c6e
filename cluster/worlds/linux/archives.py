"""Unpack a tar archive from another machine without touching anything outside its folder.

The filters of `tarfile` do this only since Python 3.11.4, and Debian 12 has 3.11.2.
"""

from __future__ import annotations

import os
import tarfile
from contextlib import suppress
from pathlib import Path

from reprise.cluster.worlds.errors import WorldFailed

_KEPT_MODE = 0o755
"""No set-user-id, and nobody else may write."""


def unpack(archive: tarfile.TarFile, folder: Path, *, as_image: bool = False) -> None:
    """Extract the files, folders and links of `archive` into `folder`, as files of this user.

    Devices, pipes and symbolic links that lead out of `folder` are left out: they mean nothing on
    this machine. Raises WorldFailed for a member that would be written outside.

    `as_image` keeps owners, modes and all symbolic links, for a folder that will be a root.
    """
    folder.mkdir(parents=True, exist_ok=True)
    root = folder.resolve()
    # Without a filter, newer Pythons warn or apply their own; older ones ignore the attribute.
    archive.extraction_filter = lambda member, _: member
    links: list[tarfile.TarInfo] = []
    for member in archive:
        if member.issym():
            links.append(member)
        elif as_image and member.islnk() and (same := _named(links, member.linkname)):
            member.linkname = same.linkname
            links.append(member)
        elif member.isdir():
            _path_in(root, member.name).mkdir(parents=True, exist_ok=True)
        elif member.islnk():
            _new_path_in(root, member.name).hardlink_to(_path_in(root, member.linkname))
        elif member.isreg():
            path = _new_path_in(root, member.name)
            archive.extract(member, root, set_attrs=False)
            path.chmod(member.mode & _KEPT_MODE | 0o600)
            os.utime(path, (member.mtime, member.mtime))
        if as_image and (member.isdir() or member.isreg()):
            _keep_rights(_path_in(root, member.name), member)
    _make_links(root, links, keeps_all=as_image)


def _named(members: list[tarfile.TarInfo], name: str) -> tarfile.TarInfo | None:
    return next((member for member in members if member.name == name), None)


def _keep_rights(path: Path, member: tarfile.TarInfo) -> None:
    """Without root all files stay ours, and we must be able to read and remove them."""
    with suppress(OSError):
        os.chown(path, member.uid, member.gid)
    needed = 0o700 if member.isdir() else 0o400
    path.chmod(member.mode | (needed if path.stat().st_uid == os.geteuid() else 0))


def _make_links(root: Path, links: list[tarfile.TarInfo], *, keeps_all: bool) -> None:
    """Make symbolic links after all files, so that no file is written through one."""
    made: list[Path] = []
    try:
        for link in links:
            path = _new_path_in(root, link.name)
            if os.path.lexists(path):
                raise WorldFailed(f"an archive for {root} has {link.name!r} twice")
            path.symlink_to(link.linkname)
            made += [] if keeps_all else [path]
    finally:
        # Only now: where a link leads can depend on later ones.
        for path in [created for created in made if not _real(created).is_relative_to(root)]:
            path.unlink()


def _new_path_in(root: Path, name: str) -> Path:
    path = _path_in(root, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def _path_in(root: Path, name: str) -> Path:
    path = _real(root / name)
    if ".." in Path(name).parts or not path.is_relative_to(root):
        raise WorldFailed(f"an archive for {root} has {name!r}, which leads out of this folder")
    return path


def _real(path: Path) -> Path:
    return Path(os.path.realpath(path))  # `Path.resolve` raises an error at a loop of links
