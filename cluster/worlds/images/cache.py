"""A cache of unpacked container images, so that nodes can run without Docker. The files of each
image id are exported from Docker once::

    CACHE/images/<id>/root/        the files, with their owners
                      image.json   a `CachedImage`, written last; locked by users of the image

Only their owner may enter: images have programs that set the user id.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import tarfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from reprise.cluster.long_waits import named_wait
from reprise.cluster.systems.compose.deployment import Container
from reprise.cluster.systems.compose.engine import IMAGE_S, output_of
from reprise.cluster.user_cache import cache_folder
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.images.installed import installed_parts
from reprise.cluster.worlds.linux.archives import unpack
from reprise.cluster.worlds.waits import lock_within

BYTES_MAX = 10_000_000_000
"""Above this size the images go that were not used for the longest time."""
_ABOUT = "image.json"


class CachedImage(msgspec.Struct, frozen=True):
    """An image in the cache."""

    root: str
    installed: list[str]
    """See `installed_parts`."""
    size_bytes: int


_in_use: dict[Path, CachedImage] = {}
"""Those that this process has locked until its end."""


def images_for(containers: Mapping[str, Container]) -> dict[str, CachedImage]:
    """Return the image of each node. Raises WorldFailed."""
    images = {}
    for node, container in containers.items():
        try:
            with named_wait(f"the image of {node} to be unpacked"):
                images[node] = _image(container.image_id)
        except (ValueError, OSError, tarfile.TarError) as error:
            raise WorldFailed(f"the image of {node} cannot be unpacked: {error}") from error
    return images


def _image(image_id: str) -> CachedImage:
    cache = cache_folder() / "images"
    folder = cache / image_id.rpartition(":")[2]
    if folder not in _in_use:
        cache.mkdir(mode=0o700, parents=True, exist_ok=True)
        with (cache / "lock").open("w") as lock:
            lock_within(IMAGE_S, f"the images in {cache}", lock)
            _remove_unfinished(cache)
            if not folder.exists():
                _export(image_id, folder)
            about = folder / _ABOUT
            about.touch()
            fcntl.flock(os.open(about, os.O_RDONLY), fcntl.LOCK_SH)
            _in_use[folder] = _read(about)
            make_room(cache, BYTES_MAX)
    return _in_use[folder]


def _read(about: Path) -> CachedImage:
    image = msgspec.json.decode(about.read_bytes(), type=CachedImage)
    return msgspec.structs.replace(image, root=str(about.with_name("root")))  # it may have moved


def _export(image_id: str, folder: Path) -> None:
    """Docker exports only containers, so this makes one that never starts."""
    folder.mkdir()
    name = _container_for(folder)
    try:
        output_of(["docker", "create", "--name", name, "--network", "none", image_id, "none"])
        with _exporting(name) as export:
            with tarfile.open(fileobj=export.stdout, mode="r|") as archive:
                unpack(archive, folder / "root", as_image=True)
                members = archive.getmembers()
            export.communicate()
        if export.returncode:
            raise ValueError(f"docker export has ended with exit code {export.returncode}")
    finally:
        _remove_container(folder)
    image = CachedImage("", installed_parts(members), sum(member.size for member in members))
    (new := folder / "new.json").write_bytes(msgspec.json.encode(image))
    new.rename(folder / _ABOUT)


@contextmanager
def _exporting(container: str) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["docker", "export", container], stdout=subprocess.PIPE) as export:
        limit = threading.Timer(IMAGE_S, export.kill)
        limit.start()
        try:
            yield export
        finally:
            limit.cancel()
            limit.join()
            export.kill()


def _container_for(folder: Path) -> str:
    return f"reprise-export-{folder.name[:12]}-{folder.stat().st_ino}"


def _remove_container(folder: Path) -> None:
    with suppress(ValueError):  # there is none
        output_of(["docker", "rm", "--volumes", _container_for(folder)])


def _remove_unfinished(cache: Path) -> None:
    """Remove what a process has left that was killed during an export."""
    for folder in cache.iterdir():
        if folder.is_dir() and not (folder / _ABOUT).exists():
            _remove_container(folder)
            shutil.rmtree(folder)


def make_room(cache: Path, bytes_max: int) -> None:
    """Remove the oldest images that nobody uses, until all have at most `bytes_max`."""
    abouts = sorted(cache.glob(f"*/{_ABOUT}"), key=lambda about: about.stat().st_mtime_ns)
    sizes = {about: _read(about).size_bytes for about in abouts}
    for about in abouts:
        if sum(sizes.values()) <= bytes_max:
            return
        with about.open("rb") as file, suppress(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            about.unlink()
            shutil.rmtree(about.parent)
            del sizes[about]
