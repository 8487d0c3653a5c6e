"""A program that runs a command in a mount namespace in which overlays cover all file systems, so
that its writes reach only a temporary folder. `commands.campaign.bisect.overlay` starts it.

Without root, Linux puts no overlay on a folder that has mounts below it. Such a folder is rebuilt
from its entries instead. Whatever can get no overlay is read-only.
"""

from __future__ import annotations

import errno
import json
import os
import signal
import socket
import stat
import sys
import tempfile
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from hashlib import sha256
from itertools import islice
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

from reprise.cluster.worlds.disks.mounted.mount_table import mount_points
from reprise.cluster.worlds.linux import abi, entering
from reprise.commands.campaign.bisect.overlay_network import enter_network, relay

_OF_THE_KERNEL: Final = (Path("/proc"), Path("/sys"), Path("/dev"))
_SHARED_MEMORY: Final = Path("/dev/shm")  # noqa: S108 - it gets an overlay
_SET_PARENT_DEATH_SIGNAL: Final = 1
_OF_A_DEAD_MOUNT: Final = (errno.ENOTCONN, errno.ECONNABORTED, errno.ENOENT)
_FOREIGN_FOLDERS_MAX: Final = 10_000
"""So many folders of other users are made writable in an overlay without root."""
TRAFFIC: Final = "traffic"
"""In the layers: the log of the build's network."""


class View(NamedTuple):
    """What the command sees. The paths are absolute, and have no links."""

    layers: str
    """The folder that gets the changes. A later command with the same folder sees them too."""
    checkout: str
    clone: str
    """It takes the place of the `checkout`."""
    today: str
    """A link to the `checkout`, alone in its folder. It keeps leading to today's files."""
    carried: Sequence[str] = ()
    """These paths in the `checkout` keep today's content, under an overlay."""
    shared: Sequence[str] = ()
    """These get no overlay, so their sockets work and their changes last."""
    writable: Sequence[str] = ()
    """Folders in which the command is likely to write."""
    folder: str = "/"
    """The current folder of the command."""
    is_build: bool = True
    """Then it has a network of its own, and all processes that it starts end with it."""
    opened_ports: Sequence[int] = ()
    """See `enter_network`."""


def main() -> None:
    """Take a `View` as JSON, and then the words of the command."""
    view, command = View(*json.loads(sys.argv[1])), sys.argv[2:]
    try:
        if os.geteuid() != 0:
            entering.stand_for(os.getuid(), os.getgid())
        entering.call("unshare", abi.NEW_MOUNTS)
        entering.mount("none", "/", flags=abi.RECURSIVE | abi.PRIVATE)
        with Path(view.layers, TRAFFIC).open("ab", buffering=0) as traffic:
            entering.change_root(_Tree(view).build())
            os.chdir(view.folder)
            if view.is_build:
                _become_first_process(view.opened_ports, traffic)
        for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
            signal.signal(ignored_by_python, signal.SIG_DFL)
        os.execvp(command[0], command)  # noqa: S606 - that is the job
    except OSError as error:
        sys.exit(str(error))


def _become_first_process(opened_ports: Sequence[int], traffic: BinaryIO) -> None:
    """Return in the first process of a new namespace. When that ends, Linux kills the others.

    Its parent stays in the network of this machine, as the relay.
    """
    entering.call("unshare", abi.NEW_PROCESSES)
    outer, inner = socket.socketpair()
    if child := os.fork():
        inner.close()
        relay(outer, child, opened_ports, traffic)
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        os._exit(code if code >= 0 else 128 - code)
    entering.call("prctl", _SET_PARENT_DEATH_SIGNAL, signal.SIGKILL.value, 0, 0, 0)
    entering.mount("proc", "/proc", "proc")
    enter_network(inner, opened_ports)


class _Tree:
    """The new root folder. Methods raise OSError."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._root = f"{view.layers}/root"
        self._mounts = {*map(Path, mount_points())}
        self._sockets = _bound_sockets()

    def build(self) -> str:
        """Mount everything, and return the root."""
        view = self._view
        # A folder that cannot hold changes must be an error, or everything would be read-only.
        self._overlay(Path(tempfile.mkdtemp(dir=view.layers)), self._made(self._root))
        self._show(Path("/"))
        if _SHARED_MEMORY.is_dir():
            self._show(_SHARED_MEMORY.resolve())
        entering.mount("today", self._inside(Path(view.today).parent), "tmpfs")
        self._bind(self._inside(view.checkout), view.today)
        self._bind(view.clone, view.checkout)
        for path in view.carried:
            self._bind(self._inside(view.today / Path(path).relative_to(view.checkout)), path)
        for path in view.shared:
            self._bind(path, path)
        return self._root

    def _show(self, path: Path) -> None:
        """Let `path` and all below it appear in the new root."""
        below = {mount for mount in self._mounts if path in mount.parents}
        if path in _OF_THE_KERNEL:
            self._bind(str(path), path)
            return
        try:
            self._overlay(path, self._inside(path))
        except OSError:
            if below:
                self._rebuild(path)
            else:
                self._protect(path)
            return
        for mount in sorted(below):
            if below.isdisjoint(mount.parents):
                self._show(mount)

    def _overlay(self, folder: Path, target: str) -> None:
        upper = self._changes_of(folder)
        if upper.is_dir() and not any(upper.iterdir()):  # or a build may have removed some since
            self._copy_folders_up(folder, upper)
        work = tempfile.mkdtemp(dir=self._view.layers)
        layers = [os.open(path, os.O_PATH | os.O_DIRECTORY) for path in (folder, upper, work)]
        names = zip(("lowerdir", "upperdir", "workdir"), layers, strict=True)
        options = [f"{name}=/proc/self/fd/{layer}" for name, layer in names]  # paths have commas
        # Without `volatile`, the end of the command would sync the whole disk of this machine.
        options += ["index=off", "volatile"]
        options.append("redirect_dir=on" if entering.has_many_users() else "userxattr")
        try:
            entering.mount("overlay", target, "overlay", options=",".join(options))
        finally:
            for layer in layers:
                os.close(layer)
        if os.statvfs(target).f_flag & os.ST_RDONLY:
            raise OSError(f"{self._view.layers} cannot hold the changes of an overlay")

    def _copy_folders_up(self, folder: Path, upper: Path) -> None:
        """Linux cannot do that for a folder whose owner does not exist in this user namespace."""
        wanted = [path for path in map(Path, self._view.writable) if path.is_relative_to(folder)]
        steps = {step for path in wanted for step in (path, *path.parents)}
        folders = sorted(step for step in steps if folder in step.parents)
        if not entering.has_many_users():
            folders += islice(_foreign_folders_below(wanted), _FOREIGN_FOLDERS_MAX)
        for step in folders:
            _make_like(step, upper / step.relative_to(folder))

    def _rebuild(self, folder: Path) -> None:
        try:
            entries = [*folder.iterdir()]
        except OSError:  # the command could not look into it either
            return
        copy = self._changes_of(folder)
        self._bind(str(copy), folder)
        for entry in entries:
            # An entry may be gone or closed, or be there from the command before.
            with suppress(OSError):
                if entry.is_symlink():
                    (copy / entry.name).symlink_to(entry.readlink())
                elif entry.is_dir():
                    (copy / entry.name).mkdir()
                elif entry.is_file():
                    (copy / entry.name).touch()
            if os.path.exists(copy / entry.name) and not (copy / entry.name).is_symlink():  # noqa: PTH110 - never raises
                self._show(entry)

    def _protect(self, path: Path) -> None:
        try:
            entering.mount(str(path), self._inside(path), flags=abi.BIND)
        except OSError:  # then it is not there at all
            return
        try:
            entering.protect(self._inside(path))
        except OSError as error:
            # The disk of a run that is ending may have lost its daemon, or its folder. Nothing can
            # be written there any more.
            if error.errno not in _OF_A_DEAD_MOUNT:
                raise
        # An overlay cuts a socket off from its daemon, but a read-only mount does not.
        for name in self._sockets if self._view.is_build else ():
            if name.is_relative_to(path):
                with suppress(OSError):  # it is gone
                    entering.mount(os.devnull, self._inside(name), flags=abi.BIND)
        if self._view.is_build and _is_socket(path):
            entering.mount(os.devnull, self._inside(path), flags=abi.BIND)

    def _changes_of(self, folder: Path) -> Path:
        changes = Path(self._view.layers, sha256(os.fsencode(folder)).hexdigest()[:16])
        _make_like(folder, changes)
        return changes

    def _bind(self, source: str, path: str | Path) -> None:
        target = Path(self._inside(path))
        if not target.exists():
            self._made(target.parent)
            target.mkdir() if Path(source).is_dir() else target.touch()
        entering.mount(source, str(target), flags=abi.BIND | abi.RECURSIVE)

    def _inside(self, path: str | Path) -> str:
        return entering.below(self._root, str(path))

    @staticmethod
    def _made(folder: str | Path) -> str:
        Path(folder).mkdir(parents=True, exist_ok=True)
        return str(folder)


def _bound_sockets() -> set[Path]:
    rows = os.fsdecode(Path("/proc/net/unix").read_bytes()).split("\n")
    names = {name for row in rows for name in row.split(maxsplit=7)[7:] if name.startswith("/")}
    return {Path(os.path.realpath(name)) for name in names}


def _is_socket(path: Path) -> bool:
    with suppress(OSError):
        return path.is_socket()
    return False


def _foreign_folders_below(tops: Iterable[Path]) -> Iterator[Path]:
    """Yield the folders of other users or groups in which we may write, the nearest first.

    On GitHub's runners, all of Python is like that.
    """
    pending, own = deque(tops), (os.geteuid(), os.getegid())
    seen = {*pending}
    while pending:
        with suppress(OSError), os.scandir(pending.popleft()) as entries:
            for entry in entries:
                path = Path(entry)
                if path in seen or not entry.is_dir(follow_symlinks=False):
                    continue
                with suppress(OSError):
                    found = entry.stat()
                    if (found.st_uid, found.st_gid) != own and os.access(path, os.W_OK):
                        seen.add(path)
                        pending.append(path)
                        yield path


def _make_like(original: Path, folder: Path) -> None:
    """Make `folder` if it is missing, with the mode and, as far as we may, the owner."""
    found = original.stat()
    if stat.S_ISDIR(found.st_mode) and not os.path.lexists(folder):
        folder.mkdir()
        folder.chmod(stat.S_IMODE(found.st_mode) | stat.S_IRWXU)
        with suppress(OSError):
            os.chown(folder, found.st_uid, found.st_gid)
