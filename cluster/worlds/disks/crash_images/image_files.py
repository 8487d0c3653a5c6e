"""Writes an *image*, the files that a crash could have left, to a real folder, so that the program
can recover from it. It also reads an image from a folder, and compares the two.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from reprise.cluster.worlds.disks.crash_images.content import Content
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.disks.crash_images.old_bytes import WINDOW_BYTES
from reprise.cluster.worlds.disks.crash_images.old_files import old_files_of
from reprise.cluster.worlds.disks.crash_images.replayed_disk import ReplayedDisk
from reprise.cluster.worlds.disks.extended_attributes import extended_of, give_extended
from reprise.cluster.worlds.disks.recorded_operations import FileRecording
from reprise.cluster.worlds.file_tree import entries_below, files_below
from reprise.cluster.worlds.linux.sparse_files import data_blocks


@contextmanager
def opened_disk(
    recording: FileRecording, *, ext4: bool, zeros: bool = True
) -> Iterator[ReplayedDisk]:
    """Yield the disk of `recording`, which reads its bytes as it needs them."""
    with open(recording.data, "rb", buffering=0) as data:
        read = partial(os.pread, data.fileno())
        old = old_files_of(recording, read)
        yield ReplayedDisk(recording, read, ext4=ext4, zeros=zeros, old=old)


def write_image(image: CrashImage, folder: str) -> None:
    """Fill `folder`, which has none of its files and links, with `image`."""
    image = image.whole()
    for path in image.folders:
        os.makedirs(f"{folder}/{path}", 0o700, exist_ok=True)
    for path in ("", *image.folders):
        give_extended(f"{folder}/{path}", image.extended.get(path, ()))
    for path, target in image.links.items():
        os.symlink(target, f"{folder}/{path}")
    first_names: dict[int, str] = {}
    for path, (number, mode, content) in image.files.items():
        if number in first_names:
            os.link(first_names[number], f"{folder}/{path}")
            continue
        first_names[number] = f"{folder}/{path}"
        file = os.open(first_names[number], os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            os.ftruncate(file, content.size)
            for window in content.windows():
                write_window(file, content, window)
            give_extended(file, image.extended.get(path, ()))
            os.fchmod(file, mode)
        finally:
            os.close(file)
    for path in ("", *image.folders, *image.links, *image.files):
        if path in image.owners:
            with suppress(OSError):  # without root all files are ours
                os.lchown(f"{folder}/{path}", *image.owners[path])
    for path, time_ns in image.modified_ns.items():
        with suppress(FileNotFoundError):  # the name has survived a power loss, but not its file
            os.utime(f"{folder}/{path}", ns=(time_ns, time_ns), follow_symlinks=False)
    for path, mode in reversed(image.folders.items()):
        os.chmod(f"{folder}/{path}", mode)
    os.chmod(folder, image.mode)


def write_window(file: int, content: Content, window: int) -> None:
    """Write the data of one window of `content`, but not its holes."""
    for first, _, data in content.pieces((window * WINDOW_BYTES, (window + 1) * WINDOW_BYTES)):
        done = 0
        while done < len(data):
            done += os.pwrite(file, data[done:], first + done)


def read_image(folder: str, *, only: Collection[str] | None = None) -> CrashImage:
    """Return what `folder` holds, or `only` these paths in it."""
    image = CrashImage(mode=stat.S_IMODE(os.stat(folder).st_mode))
    paths = sorted(os.listdir(folder) if only is None else only)
    for path in paths:
        real = f"{folder}/{path}"
        with suppress(FileNotFoundError):  # a running program may remove it
            found = os.lstat(real)
            mode = stat.S_IMODE(found.st_mode)
            image.owners[path] = found.st_uid, found.st_gid
            if not stat.S_ISLNK(found.st_mode) and (extended := extended_of(real)):
                image.extended[path] = extended
            if stat.S_ISDIR(found.st_mode):
                image.folders[path] = mode
                if only is None:
                    paths.extend(f"{path}/{name}" for name in sorted(os.listdir(real)))
            elif stat.S_ISLNK(found.st_mode):
                image.links[path] = os.readlink(real)
            elif stat.S_ISREG(found.st_mode):
                image.files[path] = (found.st_ino, mode, _content_of(real, found.st_size))
                image.modified_ns[path] = found.st_mtime_ns
    return image


def _content_of(path: str, size: int) -> Content:
    content = Content()
    with open(path, "rb", buffering=0) as file:
        for offset, block in data_blocks(file.fileno()):
            content.write(offset, block)
    content.resize(size)
    return content


def empty(folder: str) -> None:
    """Make `folder` an empty folder, whatever a program has done to it."""
    remove(folder)
    os.mkdir(folder)


def remove(path: str) -> None:
    """Remove whatever is at `path`."""
    if os.path.islink(path) or not os.path.isdir(path):
        with suppress(FileNotFoundError):
            os.unlink(path)
        return
    try:
        shutil.rmtree(path)
    except OSError:
        os.chmod(path, 0o700)
        for entry, status in entries_below(path):
            if stat.S_ISDIR(status.st_mode):
                entry.chmod(0o700)
        shutil.rmtree(path)


def differences(image: CrashImage, folder: str, uncertain: list[int]) -> list[str]:
    """Return the files of `folder` that are not as in `image`, except for those `uncertain`."""
    image = image.whole()
    found = [str(path.relative_to(folder)) for path, _ in files_below(folder)]
    different = [] if 0 in uncertain else sorted({*found} ^ image.files.keys())
    for path in found:
        if path in image.files and image.files[path][0] not in uncertain:
            content = image.files[path][2]
            with suppress(PermissionError), open(f"{folder}/{path}", "rb", buffering=0) as file:
                if os.fstat(file.fileno()).st_size != content.size or any(
                    data and os.pread(file.fileno(), end - first, first) != data
                    for at in (window * WINDOW_BYTES for window in content.windows())
                    for first, end, data in content.pieces((at, at + WINDOW_BYTES))
                ):
                    different.append(path)
    return different
