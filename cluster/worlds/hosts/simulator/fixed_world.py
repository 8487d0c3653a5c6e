"""Builds the file system that programs see in the deterministic simulator, with the same folders,
devices and /proc in every run.

The programs are called *guests*. The files that are installed on the real machine are there, but
read-only. Temporary folders are empty, except for what a command or a system's file names in them.
The run's folder is `RUN`.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path
from struct import pack

from reprise.cluster.worlds.hosts.simulator import proc_files
from reprise.cluster.worlds.hosts.simulator.guests import GuestNode, Thread
from reprise.cluster.worlds.hosts.simulator.system_calls import NUMBERS
from reprise.cluster.worlds.linux.abi import AT_CWD, BIND, PRIVATE, RECURSIVE, call, mount
from reprise.cluster.worlds.linux.entering import DEVICES, LINKS_IN_DEV

_ROOT = "/tmp/simulation"  # noqa: S108 - in a mount namespace
RUN, HIDDEN = f"{_ROOT}/run", f"{_ROOT}/supervisor"
TEMPORARY = ("/tmp", "/var/tmp", "/run", "/dev/shm")  # noqa: S108 - in a mount namespace
_NAMED = re.compile(rf"(?<![\w.])({'|'.join(TEMPORARY)})/(?=([^/\0]{{1,255}}))")
_NAME_MAY_END = re.compile(r"[\s:;,=\"']|\Z")
"""A name may also have such characters in it, so each possible end is tried."""
_NOT_INSTALLED = (*TEMPORARY, "/dev", "/proc", "/sys", "/etc/hosts", "/etc/resolv.conf")
_READ_ONLY, _AT_RECURSIVE = 1, 0x8000
_UUID_FILES_MAX = 1024
_LINKS_TO_RUN = ("/var/run/", "/var/lock/")
PROC_DEVICE = 2
"""As guests see it. Those of the simulation's folders follow; all others are 1, or installed."""


def memory_folder(path: str) -> int:
    """Mount an empty file system in memory, of a fixed size; return the number of its device."""
    os.makedirs(path, exist_ok=True)
    mount("none", path, "tmpfs", options=f"size={proc_files.MEMORY_BYTES},nr_inodes=1m")
    return os.stat(path).st_dev


def shared_memory(node: str) -> str:
    """Return the folder that the programs of a node see as /dev/shm."""
    return f"{HIDDEN}/memory/{node}"


def passing_file(text: str) -> str:
    """Return the path of a file with this text, which a guest opens in place of one in /proc."""
    file = Path(HIDDEN, "proc", "file")
    file.unlink(missing_ok=True)  # who has it open keeps it
    file.write_text(text, errors="replace")
    return str(file)


class FixedWorld:
    """The folders of a new mount namespace. Raises OSError."""

    def __init__(self) -> None:
        mount("none", "/", flags=RECURSIVE | PRIVATE)
        settings = pack("4Q", _READ_ONLY, 0, 0, 0)
        call(
            "syscall",
            NUMBERS["mount_setattr"],
            AT_CWD,
            b"/",
            _AT_RECURSIVE,
            settings,
            len(settings),
        )
        mount("proc", "/proc", "proc")
        folders = [path for path in TEMPORARY if os.path.isdir(path) and not os.path.islink(path)]
        self._real = {path: os.open(path, os.O_PATH) for path in folders}
        self.devices = {os.stat("/proc").st_dev: PROC_DEVICE}
        """Number of a device of the simulation -> the number that guests see."""
        self.uuid_files: dict[int, int] = {}
        """Inode -> device, of the files that guests got in place of the kernel's file of UUIDs."""
        self._mounts = {"/": (1, "ext4"), "/proc": (PROC_DEVICE, "proc")}
        devices = {name: os.open(f"/dev/{name}", os.O_PATH) for name in DEVICES}
        for path in ("/dev", *folders, "/sys", _ROOT):
            self.add_device(device := memory_folder(path))
            self._mounts[path] = (self.devices[device], "tmpfs")
        _fill_dev(devices)
        os.makedirs(f"{RUN}/nodes")
        os.makedirs(f"{HIDDEN}/proc")
        os.makedirs("/sys/devices/system/cpu/cpu0")
        for name in ("online", "possible", "present"):
            Path("/sys/devices/system/cpu", name).write_text("0\n")

    def add_device(self, number: int) -> None:
        """Count a device as one of the simulation."""
        self.devices[number] = len(self.devices) + 2

    def name_hosts(self, addresses: dict[str, str]) -> None:
        """Let guests find these hosts by their names, and no others."""
        lines = ["127.0.0.1 localhost", *(f"{ip} {name}" for name, ip in addresses.items())]
        Path(RUN, "hosts").write_text("\n".join([*lines, ""]))
        for file, path in ((f"{RUN}/hosts", "/etc/hosts"), (os.devnull, "/etc/resolv.conf")):
            if os.path.exists(path):
                mount(file, path, flags=BIND)

    def show_named(self, text: str) -> None:
        """Let programs that start from now on see what `text` names in temporary folders."""
        found = _NAMED.findall(text)
        names = [(at, it[: end.start()]) for at, it in found for end in _NAME_MAY_END.finditer(it)]
        for folder, name in names:
            real, shown = f"/proc/self/fd/{self._real.get(folder)}/{name}", f"{folder}/{name}"
            if os.path.lexists(shown):
                continue
            if os.path.isdir(real):
                os.mkdir(shown)
            elif os.path.isfile(real):
                Path(shown).touch()
            else:
                continue
            mount(real, shown, flags=BIND | RECURSIVE)

    def is_installed(self, path: str) -> bool:
        """Return whether a path is outside the folders of the simulation."""
        return path.startswith("/") and not path.startswith(_NOT_INSTALLED + _LINKS_TO_RUN)

    def in_place_of(self, path: str, thread: Thread, uptime_ns: int) -> str | None:
        """Return the file that a thread gets for one in /proc; ``""``: that one; None: none."""
        name, node = path.removeprefix("/proc/"), thread.node
        if proc_files.is_real(name) or not os.path.isfile(path):
            return ""
        mounts = self._mounts
        with suppress(FileNotFoundError):  # the clients have no disk
            disk = f"{RUN}/nodes/{node.name}/data"
            mounts = {**mounts, disk: (self.devices[os.stat(disk).st_dev], "ext4")}
        text = proc_files.content(name, thread, uptime_ns, mounts)
        if text is None:
            node.refused[re.sub(r"/\d+", "/N", path)] = None
            if name.startswith("sys/"):
                return None
        fixed = passing_file(text or "")
        if name == "sys/kernel/random/uuid":
            found = os.stat(fixed)
            self.uuid_files[found.st_ino] = found.st_dev
            if len(self.uuid_files) > _UUID_FILES_MAX:
                del self.uuid_files[next(iter(self.uuid_files))]
        return fixed

    def renew_uuid(self, descriptor: int, found: os.stat_result, node: GuestNode) -> None:
        """Before a guest reads an open file: if that is one of `uuid_files`, draw another UUID."""
        if self.uuid_files[found.st_ino] == found.st_dev:
            Path(f"/proc/self/fd/{descriptor}").write_text(proc_files.new_uuid(node.entropy))


def _fill_dev(devices: dict[str, int]) -> None:
    """Put these real devices, which are open, and terminals of the simulation into a new /dev."""
    for name, descriptor in devices.items():
        Path("/dev", name).touch()
        mount(f"/proc/self/fd/{descriptor}", f"/dev/{name}", flags=BIND)
        os.close(descriptor)
    for name, target in LINKS_IN_DEV.items():
        os.symlink(target, f"/dev/{name}")
    for name in ("pts", "shm"):
        os.makedirs(f"/dev/{name}", exist_ok=True)
    with suppress(OSError):  # a kernel without terminals
        mount("none", "/dev/pts", "devpts", options="newinstance,ptmxmode=0666")
