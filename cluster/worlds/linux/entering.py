"""Enters a container without Docker: makes its mounts, makes the node's disk the root folder of
this process, and becomes the user of the image.

`cluster.worlds.hosts.namespaces.first` loads this file without packages, and once the root folder
has changed nothing more can be imported. Functions raise OSError.
"""

from __future__ import annotations

import ctypes
import errno
import os
import time

TYPE_CHECKING = False
"""As in `typing`, whose import would slow down each start."""
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, TypedDict

    class Entry(TypedDict):
        """What a process needs to be in a container."""

        root: str
        layers: tuple[str, str]
        """The arguments of `mount_layers`."""
        mounts: list[tuple[str, str, bool]]
        """Source (``""``: a tmpfs), target, and whether it is read-only; outer ones first."""
        read_only: bool
        user: str
        further_groups: list[str]
        folder: str


_READ_ONLY, _REMOUNT, _BIND, _RECURSIVE = 1, 32, 0x1000, 0x4000
_LOCKED_FLAGS = os.ST_NOSUID | 4 | 8
"""nosuid, nodev and noexec, which a user namespace may not take from a mount."""
_DETACH, _NEW_USERS, _SET_DUMPABLE, _DROP_CAPABILITY = 2, 0x10000000, 4, 24
_PIVOT_ROOT = {"x86_64": 155, "aarch64": 41}
_CAPABILITIES = (0, 1, 3, 4, 5, 6, 7, 8, 10, 13, 18, 29, 31)
"""Those that Docker leaves to root, without CAP_MKNOD: no control group guards devices here."""
_LINKS_MAX = 40
_THREADS_END_S, _POLL_S = 5.0, 0.005
DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
"""A read-only mount does not protect devices, so programs get no others."""
LINKS_IN_DEV = {
    "fd": "/proc/self/fd",
    "ptmx": "pts/ptmx",
    **{name: f"/proc/self/fd/{at}" for at, name in enumerate(("stdin", "stdout", "stderr"))},
}
_libc = ctypes.PyDLL(None, use_errno=True)


def without_links(path: str, host_path_of: Callable[[str], str]) -> str:
    """Return where `path` leads in a container; `host_path_of` finds its files on this machine.

    The kernel would follow an absolute link to a file of this machine.
    """
    done, left, links = "", path.split("/")[::-1], 0
    while left:
        name = left.pop()
        if name == "..":
            done = done.rpartition("/")[0]
        elif name not in ("", "."):
            try:
                target = os.readlink(host_path_of(f"{done}/{name}"))
            except OSError:
                done += f"/{name}"
                continue
            if (links := links + 1) > _LINKS_MAX:
                raise OSError(errno.ELOOP, os.strerror(errno.ELOOP), path)
            done = "" if target.startswith("/") else done
            left += target.split("/")[::-1]
    return done or "/"


def below(root: str, path: str) -> str:
    """Return the file that `path` names for a process with this `root`."""
    return root + without_links(path, root.__add__)


def mount_layers(image: str, folder: str) -> None:
    """Show `image` at ``merged`` in `folder`, which gets what is changed there.

    Some file systems cannot hold the changes. Then a write fails, so it is not lost in silence.
    """
    for name in ("merged", "changed", "work"):
        os.makedirs(f"{folder}/{name}", exist_ok=True)
    layers = [os.open(path, os.O_PATH) for path in (image, f"{folder}/changed", f"{folder}/work")]
    lower, upper, work = (
        f"/proc/self/fd/{descriptor}" for descriptor in layers
    )  # paths may have commas
    # Without `volatile` each end of a container would sync the whole disk of this machine.
    options = f"lowerdir={lower},upperdir={upper},workdir={work},index=off,volatile"
    try:
        rights = "" if has_many_users() else ",userxattr"
        mount("image", f"{folder}/merged", "overlay", options=options + rights)
    except OSError:
        mount(image, f"{folder}/merged", flags=_BIND)
        protect(f"{folder}/merged")
    for layer in layers:
        os.close(layer)


def mount_machine(root: str) -> None:
    """Give `root` a /dev, /proc and /sys through which this machine cannot be changed."""
    dev, proc, sys = (_mount_point(root, path) for path in ("/dev", "/proc", "/sys"))
    mount("dev", dev, "tmpfs", options="mode=755")
    for name in DEVICES:
        mount(f"/dev/{name}", _mount_point(dev, name, is_folder=False), flags=_BIND)
    for name, target in LINKS_IN_DEV.items():
        os.symlink(target, f"{dev}/{name}")
    mount("shm", _mount_point(dev, "shm"), "tmpfs")
    mount("pts", _mount_point(dev, "pts"), "devpts", options="newinstance,ptmxmode=0666")
    mount("/proc", proc, flags=_BIND | _RECURSIVE)
    for name in ("sys", "sysrq-trigger", "irq", "bus", "fs"):
        if os.path.exists(path := f"{proc}/{name}"):
            mount(path, path, flags=_BIND | _RECURSIVE)
            protect(path)
    mount("sys", sys, "sysfs", _READ_ONLY | _LOCKED_FLAGS)


def mount_all(entry: Entry) -> None:
    """Make the mounts of a container, in namespaces of its own for mounts and network."""
    root = entry["root"]
    # Opened first, because a mount may cover the source of a later one.
    sources = [os.open(source, os.O_PATH) if source else -1 for source, _, _ in entry["mounts"]]
    protected = [root] if entry["read_only"] else []
    for source, (_, target, is_read_only) in zip(sources, entry["mounts"], strict=True):
        mount_point = _mount_point(root, target, is_folder=source < 0 or os.path.isdir(source))
        if source < 0:
            mount("tmpfs", mount_point, "tmpfs")
        else:
            mount(f"/proc/self/fd/{source}", mount_point, flags=_BIND)
            os.close(source)
        protected += [mount_point] if is_read_only else []
    _mount_point(root, entry["folder"])
    for mount_point in protected:
        protect(mount_point)
    _write("/proc/sys/net/ipv4/ip_unprivileged_port_start", "0")  # as Docker does


def change_root(root: str) -> None:
    """Make `root` that of this mount namespace, and let go of all other files."""
    os.chdir(root)
    call("syscall", _PIVOT_ROOT[os.uname().machine], b".", b".")
    call("umount2", b".", _DETACH)
    os.chdir("/")


def join(pid: int, kinds: tuple[str, ...]) -> None:
    """Enter these namespaces of a running process."""
    spaces = [os.open(f"/proc/{pid}/ns/{kind}", os.O_RDONLY) for kind in kinds]
    for space in spaces:
        call("setns", space, 0)
        os.close(space)


def become_user(entry: Entry, word: str, environment: dict[str, str], root: str = "") -> str:
    """Become the container's user, complete `environment`, and return the program `word`.

    `root` becomes the root folder meanwhile: after a chroot no user namespace can be made.
    """
    user, group, groups, home = _account(entry["user"], entry["further_groups"], root)
    environment.setdefault("HOME", home)
    os.umask(0o022)
    is_real = has_many_users()
    if not is_real and (user or group):
        stand_for(user, group)
    os.chroot(root or "/")
    os.chdir(entry["folder"])
    for capability in range(64):
        if capability not in _CAPABILITIES and _libc.prctl(_DROP_CAPABILITY, capability, 0, 0, 0):
            break  # this kernel has no more
    if is_real:
        os.setgroups(groups)
        os.setgid(group)
        os.setuid(user)
        call("prctl", _SET_DUMPABLE, 1, 0, 0, 0)  # or a tracer could not read its memory
    folders = [] if "/" in word else environment.get("PATH", "").split(":")
    found = (f"{folder}/{word}" for folder in folders)
    return next(
        (
            candidate
            for candidate in found
            if os.path.isfile(candidate) and os.access(candidate, os.X_OK)
        ),
        word,
    )


def has_many_users() -> bool:
    """Return whether other user ids than ours exist here; without root they do not."""
    with open("/proc/self/uid_map", "rb") as ranges:
        return ranges.read().split()[2:] != [b"1"]


def stand_for(user: int, group: int) -> None:
    """Enter a user namespace in which `user` and `group` stand for our own."""
    maps = {"uid_map": f"{user} {os.getuid()} 1", "gid_map": f"{group} {os.getgid()} 1"}
    _enter_user_namespace()
    # Without root the kernel takes a map of groups only after `setgroups` is denied.
    for name, text in {"setgroups": "deny", **maps}.items():
        _write(f"/proc/self/{name}", text)


def _enter_user_namespace() -> None:
    """The kernel refuses this while there is a second thread, and one that was told to end may
    still be there, even after it was joined.
    """
    end_s = time.monotonic() + _THREADS_END_S
    while True:
        try:
            call("unshare", _NEW_USERS)
        except OSError as error:
            if error.errno != errno.EINVAL or time.monotonic() > end_s:
                raise
            time.sleep(_POLL_S)
        else:
            return


def mount(source: str, target: str, kind: str = "", flags: int = 0, options: str = "") -> None:
    """Mount; the error names the target."""
    words = [os.fsencode(word) for word in (source, target, kind)]
    try:
        call("mount", *words, flags, options.encode() or None)
    except OSError as error:
        error.filename = target
        raise


def call(function: str, *arguments: Any) -> int:
    """Call a function of the C library; the error has its name."""
    result: int = getattr(_libc, function)(*arguments)
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, f"{function}: {os.strerror(number)}")
    return result


def _account(given: str, further: list[str], root: str) -> tuple[int, int, list[int], str]:
    """Return user, group, all groups and the home folder for ``user`` or ``user:group``."""
    name, _, group = given.partition(":")
    users, groups = _rows(below(root, "/etc/passwd"), 7), _rows(below(root, "/etc/group"), 4)
    user = _number(name or "0", users, "user")
    row = next((row for row in users if row[2] == str(user)), ["-", "", "", "0", "", "/"])
    listed = [] if group else [entry[2] for entry in groups if row[0] in entry[3].split(",")]
    numbers = [_number(name, groups, "group") for name in (group or row[3], *listed, *further)]
    return user, numbers[0], sorted({*numbers}), row[5]


def _rows(file: str, length: int) -> list[list[str]]:
    if not os.path.isfile(file):
        return []
    with open(file, "rb") as lines:
        rows = [os.fsdecode(line).strip().split(":") for line in lines]
    return [row for row in rows if len(row) == length]


def _number(name: str, rows: list[list[str]], what: str) -> int:
    number = next((row[2] for row in rows if row[0] == name), name)
    if not number.isdecimal():
        raise OSError(f"the image has no {what} {name}")
    return int(number)


def _mount_point(root: str, path: str, *, is_folder: bool = True) -> str:
    mount_point = below(root, path)
    if not os.path.exists(mount_point):
        os.makedirs(mount_point if is_folder else os.path.dirname(mount_point), exist_ok=True)
        if not is_folder:
            _write(mount_point, "")
    return mount_point


def protect(path: str) -> None:
    """Make the mount at `path` read-only."""
    locked = os.statvfs(path).f_flag & _LOCKED_FLAGS
    mount("none", path, flags=_REMOUNT | _BIND | _READ_ONLY | locked)


def _write(path: str, text: str) -> None:
    with open(path, "wb") as file:
        file.write(text.encode())
