"""Builds the root file system of a container that runs without Docker: fills the node's disk from
the image, and lists what is mounted into it.

Each file has on the disk the path that it has in the container, and so has each volume. Nothing of
the host is mounted: a node gets a copy. Methods raise OSError.
"""

from __future__ import annotations

import filecmp
import os
import shutil
import stat
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from hashlib import file_digest
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from reprise.cluster.ledger import legible
from reprise.cluster.systems.compose.antithesis import OUTPUT_FILE, OUTPUT_FOLDER, OUTPUT_VARIABLE
from reprise.cluster.systems.compose.deployment import Container, Mount, hosts_file
from reprise.cluster.systems.compose.host_files import is_stored
from reprise.cluster.worlds.assertion_writes import MOUNTED_FILE
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.file_tree import entries_below, files_below
from reprise.cluster.worlds.images.cache import CachedImage
from reprise.cluster.worlds.images.resolver import RESOLV_CONF
from reprise.cluster.worlds.linux.entering import below, without_links

if TYPE_CHECKING:
    from reprise.cluster.worlds.linux.entering import Entry

FILLED = ".dockerenv"
"""Programs tell by this file that they are in a container. It is the last that a disk is filled
with, so what is newer is the node's own.
"""


class ContainerLayout(msgspec.Struct, frozen=True):
    """What the nodes of a run share; each table is by node."""

    containers: Mapping[str, Container]
    images: Mapping[str, CachedImage]
    addresses: Mapping[str, str]
    data_of: Callable[[str], str]
    """Returns where the disk of a node is mounted."""

    def path_in(self, node: str, path: str) -> str:
        """Return where a path leads in the image of a node."""
        return without_links(path, self.images[node].root.__add__)


class NodeFiles:
    """The files of one node."""

    def __init__(
        self,
        node: str,
        site: ContainerLayout,
        *,
        disk: str,
        beside: str,
        assertions: str = f"/{MOUNTED_FILE}",
    ) -> None:
        """`disk` has the real files of its disk. `beside` gets what no power loss reaches: changes
        of installed programs, and copies that are read-only. Programs report to `assertions`.
        """
        self.container = container = site.containers[node]
        self._node, self._site, self.disk, self._beside = node, site, disk, beside
        self._image = site.images[node]
        self.changed = f"{beside}/changed"
        """The folder for what has changed of the image, and is not on the disk."""
        has_output = container.environment.get(OUTPUT_VARIABLE) == OUTPUT_FOLDER
        self._output = f"{beside}/output" if has_output else ""
        self._assertions = assertions
        self._mounts = {site.path_in(node, mount.target): mount for mount in container.mounts}
        folder = site.path_in(node, container.folder)
        if _is_within(folder, self._image.installed) and not _is_within(folder, self._mounts):
            self._mounts[folder] = Mount(kind="volume", target=folder)  # programs keep data there
        self._mounts = dict(sorted(self._mounts.items()))
        self._installed = [
            path for path in self._image.installed if not _is_within(path, self._mounts)
        ]
        self._settled: set[tuple[str, bytes]] = set()

    def fill(self, *, only_mounts: bool = False) -> None:
        """Give a new or wiped disk its files, which are durable at once."""
        if os.path.lexists(f"{self.disk}/{FILLED}"):
            return
        mask = os.umask(0o022)
        try:
            if not only_mounts:
                self._fill_root()
            for target, mount in self._mounts.items():
                if mount.kind != "tmpfs" and mount.kept_by is None:
                    self._fill_mount(target, mount)
            self._make_output_folder()
            Path(self.disk, FILLED).touch()
        finally:
            os.umask(mask)

    def mounts(self) -> list[tuple[str, str, bool]]:
        """Return those of the compose file, as in `Entry`."""
        own = [(self._source(at, mount), at, mount.read_only) for at, mount in self._mounts.items()]
        return [*own, (self._output, OUTPUT_FOLDER, False)] if self._output else own

    def entry(self) -> Entry:
        """Return what a process needs to enter the container."""
        container, merged = self.container, f"{self._beside}/merged"
        installed = [(merged + path, path, container.read_only) for path in self._installed]
        return {
            "root": self._site.data_of(self._node),
            "layers": (self._image.root, self._beside),
            "mounts": [*installed, *self.mounts()],
            "read_only": container.read_only,
            "user": container.user,
            "further_groups": [*container.further_groups],
            "folder": container.folder,
        }

    def settle(self) -> None:
        """Let all that was written among the installed programs so far count as synced."""
        self._settled = self._written_beside()

    def out_of_reach(self) -> list[str]:
        """Return the files that have changed since `settle`, where no power loss reaches them."""
        return sorted({legible(path) for path, _ in self._written_beside() ^ self._settled})

    def _written_beside(self) -> set[tuple[str, bytes]]:
        """Return paths with a hash of their content: a write to mapped memory changes no time."""
        layer, found = self.changed, set()
        for path, _ in files_below(layer):
            with suppress(FileNotFoundError, PermissionError):  # the node may be running
                if path.parent.name != "__pycache__":
                    with path.open("rb") as file:
                        content = file_digest(file, "sha256").digest()
                    found.add((str(path).removeprefix(layer), content))
        return found

    def removed_programs(self) -> list[str]:
        """Return what the container has removed of the installed programs."""
        removed = []
        for path, found in entries_below(self.changed):
            name = os.path.relpath(path, self.changed)
            if _hides(path, found) and os.path.lexists(f"{self._image.root}/{name}"):
                removed.append(name)
        return removed

    def remove_unchanged(self) -> None:
        """Leave on the disk only what the node has changed, for the stored run."""
        for target, mount in self._mounts.items():
            if mount.kind == "bind":
                _remove_copies(mount.source, below(self.disk, target))
        remove_unchanged(self.disk)

    def _fill_root(self) -> None:
        root, site = self._image.root, self._site
        left_out = {*self._installed, *self._mounts, f"/{FILLED}"}
        _copy(root, self.disk, lambda path: path.removeprefix(root) in left_out)
        os.chmod(self.disk, 0o755)  # noqa: S103 - every user must pass the root folder
        for name, text in (
            ("hosts", hosts_file(self._node, site.containers, site.addresses)),
            ("hostname", f"{self.container.names[0]}\n"),
            ("resolv.conf", RESOLV_CONF),
        ):
            Path(_cleared_path(self.disk, f"/etc/{name}")).write_text(text, encoding="utf-8")

    def _make_output_folder(self) -> None:
        if self._output and not os.path.exists(self._output):
            os.makedirs(self._output)
            os.chmod(self._output, 0o777)  # noqa: S103 - any user of the image may write there
            os.symlink(self._assertions, f"{self._output}/{OUTPUT_FILE}")

    def _fill_mount(self, target: str, mount: Mount) -> None:
        destination = _cleared_path(self._copies(mount) or self.disk, target)
        if mount.kind == "text":
            Path(destination).write_text(mount.source, encoding="utf-8")
            return
        source = os.path.realpath(mount.source) if mount.kind == "bind" else self._content(mount)
        own = (os.path.realpath(self.disk), os.path.realpath(self._beside))

        def is_ours(path: str) -> bool:
            return mount.kind == "bind" and (path in own or is_stored(Path(path)))

        if os.path.exists(source):
            _copy(source, destination, is_ours)
        else:
            os.mkdir(destination)
        if mount.kind == "bind":
            self._make_inner_folders(mount.source, destination)

    def _make_inner_folders(self, source: str, destination: str) -> None:
        """Docker makes each missing folder that is mounted, so a mount around it shows it."""
        for container in self._site.containers.values():
            for inner in container.mounts:
                if inner.kept_by and inner.source.startswith(f"{source}/"):
                    path = below(destination, inner.source.removeprefix(source))
                    if not os.path.lexists(path):
                        os.makedirs(path)

    def _content(self, volume: Mount) -> str:
        """Return the folder as which a volume begins: the first with files that it covers."""
        sharing = [
            (node, mount)
            for node, container in self._site.containers.items()
            for mount in container.mounts
            if mount.kept_by == (self._node, volume.target)
        ]
        covered = [
            below(self._site.images[node].root, mount.target)
            for node, mount in [(self._node, volume), *sharing]
            if not mount.begins_empty
        ]
        folders = [*filter(os.path.isdir, covered)]
        return next(filter(os.listdir, folders), folders[0] if folders else "")

    def _copies(self, mount: Mount) -> str:
        """Return the folder for a mount that needs no disk; else ``""``."""
        return f"{self._beside}/copies" if mount.read_only else ""

    def _source(self, target: str, mount: Mount) -> str:
        site = self._site
        if mount.kind == "tmpfs":
            return ""
        if mount.kept_by is not None:
            return below(site.data_of(mount.kept_by[0]), site.path_in(*mount.kept_by))
        if copies := self._copies(mount):
            return below(copies, target)
        return site.data_of(self._node) + without_links(target, self.disk.__add__)


def filled(
    node: str, site: ContainerLayout, source: Path, disk: Path, *, only_mounts: bool = False
) -> NodeFiles:
    """Fill the `disk` that has this `source` folder. Raises WorldFailed."""
    try:
        (source / "image").mkdir(mode=0o700)
        files = NodeFiles(node, site, disk=str(disk), beside=str(source / "image"))
        files.fill(only_mounts=only_mounts)
    except OSError as error:
        raise WorldFailed(f"{node}: its files cannot be copied: {error}") from error
    return files


def remove_unchanged(disk: str) -> None:
    """Remove the files that are as they were when `disk` was filled."""
    with suppress(FileNotFoundError):  # it was never filled, or wiped
        filled_ns = os.lstat(f"{disk}/{FILLED}").st_ctime_ns
        for path, found in reversed([*entries_below(disk)]):
            if stat.S_ISDIR(found.st_mode):
                if not os.listdir(path):
                    os.rmdir(path)
            elif found.st_ctime_ns <= filled_ns:
                os.unlink(path)


def _remove_copies(source: str, destination: str) -> None:
    """Files of the host may be private, and ``chown -R`` in an entrypoint makes them look new."""
    inside = [str(path) for path, _ in files_below(destination)]
    for copy in (destination, *inside):
        with suppress(OSError):  # the host has no such file
            if filecmp.cmp(source + copy.removeprefix(destination), copy, shallow=False):
                os.unlink(copy)


def _hides(path: Path, found: os.stat_result) -> bool:
    """Return whether this is how overlayfs marks what was removed from its lower layer."""
    if stat.S_ISDIR(found.st_mode):
        return any(name.endswith(".overlay.opaque") for name in os.listxattr(path))
    return stat.S_ISCHR(found.st_mode)


def _is_within(path: str, folders: Collection[str]) -> bool:
    return any(f"{path}/".startswith(f"{folder}/") for folder in folders)


def _cleared_path(root: str, path: str) -> str:
    """Return where `path` is below `root`, after making room for it."""
    destination = Path(below(root, path))
    if destination.is_dir():
        shutil.rmtree(destination)
    destination.unlink(missing_ok=True)
    destination.parent.mkdir(parents=True, exist_ok=True)
    return str(destination)


def _copy(source: str, target: str, is_left_out: Callable[[str], bool]) -> None:
    """Copy files, folders and links with their owners, always in the same order.

    No copy sets the user id: others can reach the folder of a run.
    """
    found = os.lstat(source)
    mode = stat.S_IMODE(found.st_mode)
    if os.path.islink(target) or os.path.isfile(target):
        return  # the node has removed only `FILLED`
    if stat.S_ISDIR(found.st_mode):
        os.makedirs(target, exist_ok=True)
        for name in sorted(os.listdir(source)):
            if not is_left_out(f"{source}/{name}"):
                _copy(f"{source}/{name}", f"{target}/{name}", is_left_out)
    elif stat.S_ISLNK(found.st_mode):
        os.symlink(os.readlink(source), target)
    elif stat.S_ISREG(found.st_mode):
        shutil.copyfile(source, target)
        mode &= ~(stat.S_ISUID | stat.S_ISGID)
    else:
        return  # a socket or a device would lead to the host
    with suppress(OSError):  # without root all files are ours
        os.lchown(target, found.st_uid, found.st_gid)
    if not stat.S_ISLNK(found.st_mode):
        os.chmod(target, mode)
        os.utime(target, ns=(found.st_atime_ns, found.st_mtime_ns))
