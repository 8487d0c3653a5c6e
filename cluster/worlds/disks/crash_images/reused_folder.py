"""`ReusedFolder` holds one image after another, and writes only what differs: what the recorded run
has touched, and what the program has changed since the last image.

Its files are plain copies that nothing else uses meanwhile. So a program may do anything to them,
and sees the file system of the machine. Hard links would let it write into other states; overlayfs
copies a whole file for one write, and refuses to rename old folders.
"""

from __future__ import annotations

import os
import stat
from collections import Counter
from collections.abc import Collection, Iterable
from contextlib import suppress

import msgspec

from reprise.cluster.worlds.disks.crash_images.content import Content
from reprise.cluster.worlds.disks.crash_images.image_files import (
    empty,
    remove,
    write_image,
    write_window,
)
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.disks.crash_images.old_bytes import WINDOW_BYTES
from reprise.cluster.worlds.disks.crash_images.old_files import SharedFiles
from reprise.cluster.worlds.disks.extended_attributes import extended_of
from reprise.cluster.worlds.disks.mounted.sparse_file import data_spans, punch
from reprise.cluster.worlds.linux.change_watch import ChangeWatch


class Leftovers(msgspec.Struct):
    """How a folder differs from the shared files with this `mark`."""

    mark: int
    stale: set[str]
    """The paths at which it may differ."""
    renamed: set[str] = set()
    """Those of them that have come or gone."""
    held: dict[str, tuple[int, set[int]]] = {}
    """Those of them that are known to be an old file: its number, and its changed windows."""


class ReusedFolder:
    """A `folder` that is as `leftovers` say; without them, it may hold anything."""

    def __init__(self, folder: str, leftovers: Leftovers | None = None) -> None:
        self._folder, self._leftovers = folder, leftovers
        self._watch: ChangeWatch | None = None

    def lay_out(self, image: CrashImage) -> None:
        """Let the folder hold `image`. No program may use it any more."""
        left, shared = self.leftovers(), image.shared
        self._leftovers = None  # in case this fails half way
        written: Collection[str] = ()
        if shared is not None and left is not None and left.mark == shared.mark:
            with suppress(PermissionError):  # a program has set what this user may not undo
                written = self._write_differences(image, shared, left)
        if not written:
            self.close()
            empty(self._folder)
            write_image(image, self._folder)
        if shared is not None:
            self._watch_from_now(image, shared, written)

    def leftovers(self) -> Leftovers | None:
        """Return what is known of the folder, once its programs have ended."""
        left = self._leftovers
        if self._watch is None or left is None:
            return left
        if (changes := self._watch.take()) is None:
            self.close()
            return None
        left.renamed |= changes.renamed
        for path in changes.touched | changes.renamed:
            left.stale.add(path)
            left.held.pop(path, None)
        return left

    def close(self) -> None:
        """Stop watching. From now on nothing is known of the folder."""
        if self._watch is not None:
            self._watch.close()
        self._watch = self._leftovers = None

    def _write_differences(
        self, image: CrashImage, shared: SharedFiles, left: Leftovers
    ) -> set[str]:
        """Return the paths that it has looked at, always with the root."""
        lasting = shared.lasting_folders
        stale = left.stale | _own_paths(image, shared)
        if lost := left.renamed & lasting:
            below = tuple(f"{folder}/" for folder in lost)
            stale |= {path for path in (*shared.entries, *lasting) if path.startswith(below)}
        stale |= {"", *map(os.path.dirname, stale), *lasting.intersection(image.folders)}
        part = image.with_shared(stale)
        old = _old_files(part, shared)
        for path in sorted(stale):  # each folder first, so that no path leads through a link
            real = os.path.join(self._folder, path)
            if path in lasting and path not in lost:
                _open_folder(real)
            elif path not in old:
                remove(real)
        mended = {path for path in old if self._mend(part, path, left.held.get(path))}
        for path in old - mended:
            remove(f"{self._folder}/{path}")
        files = {path: file for path, file in part.files.items() if path not in mended}
        write_image(msgspec.structs.replace(part, files=files), self._folder)
        return stale

    def _mend(self, image: CrashImage, path: str, held: tuple[int, set[int]] | None) -> bool:
        """Make the file at `path` that of `image`; return whether there is one that can be."""
        real, (number, mode, content) = f"{self._folder}/{path}", image.files[path]
        try:
            found = os.lstat(real)
        except FileNotFoundError:
            return False
        owner = image.owners.get(path, (os.geteuid(), os.getegid()))
        if not stat.S_ISREG(found.st_mode) or found.st_nlink > 1:
            return False
        if (found.st_uid, found.st_gid) != owner:
            return False
        os.chmod(real, 0o600)
        extended = image.extended.get(path, ())
        if extended_of(real) != extended or len(_attribute_names(real)) != len(extended):
            return False
        file = os.open(real, os.O_RDWR | os.O_NOFOLLOW)
        try:
            os.ftruncate(file, content.size)
            if held is not None and held[0] == number:
                _mend_windows(file, content, held[1] | content.changed_windows())
            else:
                _mend_windows(file, content, {*content.windows(), *_windows_with_data(file)})
            os.fchmod(file, mode)
            os.utime(file)
        finally:
            os.close(file)
        return True

    def _watch_from_now(
        self, image: CrashImage, shared: SharedFiles, written: Collection[str]
    ) -> None:
        """Without a watch of each lasting folder, the next image is written whole."""
        lasting, old = shared.lasting_folders, _old_files(image, shared)
        if self._watch is not None and (ours := self._watch.take()) is not None:
            paths = {*written, *ours.touched}
        else:
            self.close()
            paths = {*lasting, *shared.entries, *old}
            with suppress(OSError):
                self._watch = ChangeWatch(self._folder) if shared.entries or old else None
        watch = self._watch
        if watch is None or not all(watch.add(path, is_folder=True) for path in paths & lasting):
            self.close()
            return
        sizes = {path: shared.entries[path].size for path in paths if path in shared.entries}
        sizes |= {path: image.files[path][2].size for path in old}
        # If the watches run out, the rest is compared each time, which is cheap for small files.
        files = sorted(sizes.keys() - lasting, key=lambda path: -sizes[path])
        unwatched = {path for path in files if not watch.add(path, is_folder=False)}
        held = {
            path: (image.files[path][0], image.files[path][2].changed_windows())
            for path in old - unwatched
        }
        self._leftovers = Leftovers(shared.mark, _own_paths(image, shared) | unwatched, held=held)


def _own_paths(image: CrashImage, shared: SharedFiles) -> set[str]:
    """Return what `image` has in the lasting folders, beside these and the shared files."""
    lasting, paths = shared.lasting_folders, (*image.folders, *image.links, *image.files)
    return {path for path in paths if os.path.dirname(path) in lasting} - lasting


def _old_files(image: CrashImage, shared: SharedFiles) -> set[str]:
    """Return the files that are worth mending: old ones, with one name, in a lasting folder."""
    names = Counter(number for number, _, _ in image.files.values())
    return {
        path
        for path, (number, _, content) in image.files.items()
        if content.is_old and names[number] == 1 and os.path.dirname(path) in shared.lasting_folders
    }


def _open_folder(real: str) -> None:
    """Make a folder like a new one, but for its entries."""
    with suppress(FileNotFoundError):  # a folder around it was removed
        with suppress(PermissionError):
            os.chown(real, os.geteuid(), os.getegid())
        os.chmod(real, 0o700)
        for name in _attribute_names(real):
            os.removexattr(real, name)


def _attribute_names(real: str) -> list[str]:
    """Return the extended attributes and access lists; labels belong to this machine."""
    with suppress(OSError):  # its file system has none
        return [name for name in os.listxattr(real) if name != "security.selinux"]
    return []


def _windows_with_data(file: int) -> Iterable[int]:
    for first, end in data_spans(file, (0, os.fstat(file).st_size)):
        yield from range(first // WINDOW_BYTES, -(-end // WINDOW_BYTES))


def _mend_windows(file: int, content: Content, windows: Iterable[int]) -> None:
    for window in sorted(windows):
        first = window * WINDOW_BYTES
        if os.pread(file, WINDOW_BYTES, first) != content.window(window):
            punch(file, (first, min(first + WINDOW_BYTES, content.size)))
            write_window(file, content, window)
