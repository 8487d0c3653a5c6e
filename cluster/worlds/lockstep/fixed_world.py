"""The machine as guests see it: the same folders, /proc, processor and randomness in every run.

The installed files are there, but cannot be changed. Temporary folders are empty, except for what a
command or a system's file names in them. The run's folder is `RUN`.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from random import Random
from struct import pack
from uuid import UUID

from cluster.worlds.lockstep.clocks import MILLISECOND_NS, SECOND_NS, WALL_CLOCKS
from cluster.worlds.lockstep.guests import PAIR, Node, Thread
from cluster.worlds.lockstep.linux import AT_CWD, BIND, PRIVATE, RECURSIVE, call, int32, mount
from cluster.worlds.lockstep.scheduler import MONOTONIC, NOW, WALL
from cluster.worlds.lockstep.system_calls import NAMES, NUMBERS, handles

_ROOT = "/tmp/simulation"  # noqa: S108 - in a mount namespace
RUN, HIDDEN = f"{_ROOT}/run", f"{_ROOT}/supervisor"
_TEMPORARY = ("/tmp", "/var/tmp", "/run", "/dev/shm")  # noqa: S108 - in a mount namespace
_NAMED = re.compile(rf"(?<![\w.])({'|'.join(_TEMPORARY)})/(?=([^/\0]{{1,255}}))")
_NAME_MAY_END = re.compile(r"[\s:;,=\"']|\Z")
"""A name may also have such characters in it, so each possible end is tried."""
_NOT_INSTALLED = (*_TEMPORARY, "/dev", "/proc", "/sys", "/etc/hosts", "/etc/resolv.conf")
_READ_ONLY, _AT_RECURSIVE = 1, 0x8000
_MEMORY_BYTES = 8 << 30
_UUID_FILES_MAX = 1024

_REAL_IN_PROC = re.compile(
    r"/proc/(sys/(?!kernel/random/)|filesystems$"
    r"|[^/]+/(task/\d+/)?((maps|exe|cmdline|environ|auxv|comm|limits|mem|task/?)$|(fd|cwd|root)\b)"
    r"|\d+/?$|self/?$|$)"
)
_PROC = {
    "stat": "cpu  1 0 1 1 0 0 0 0 0 0\ncpu0 1 0 1 1 0 0 0 0 0 0\nbtime 1800000000\n",
    "meminfo": (
        "MemTotal: 8388608 kB\nMemFree: 4194304 kB\nMemAvailable: 4194304 kB\nHugepagesize: "
        "2048 kB\n"
    ),
    "cpuinfo": "processor\t: 0\nmodel name\t: simulated\ncpu MHz\t\t: 1000.000\ncpu cores\t: 1\n\n",
    "loadavg": "0.00 0.00 0.00 1/1 1\n",
    "uptime": "1000.00 1000.00\n",
    "{}/stat": "{} (guest) S 1 1 1 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 0 100000000 1000 0 0 0 "
    "140737488347136"
    " 0 0 0 0 0 0 0 0 0 17 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n",
    "{}/statm": "25000 1000 0 0 0 0 0\n",
    "{}/status": (
        "Name:\tguest\nState:\tS (sleeping)\nPid:\t{}\nVmSize:\t100000 kB\nVmRSS:\t4000 kB\n"
    ),
}
"""The content of files in /proc; ``{}`` is the id of a process. The others that are not real are
empty.
"""
_ANSWERS = {
    "getcpu": (0, {0: bytes(4), 1: bytes(4)}),
    "getpriority": (20, {}),
    "getrusage": (0, {1: bytes(144)}),
    "sched_getaffinity": (8, {2: pack("Q", 1)}),
    "sysinfo": (0, {0: pack("Q24xQQ56xQ", 1000, _MEMORY_BYTES, _MEMORY_BYTES // 2, 1)}),
}
"""Call -> its result, and what it writes to the addresses in its arguments."""


def memory_folder(path: str) -> int:
    """Mount an empty file system in memory, of a fixed size; return the number of its device."""
    os.makedirs(path, exist_ok=True)
    mount("none", path, "tmpfs", options=f"size={_MEMORY_BYTES},nr_inodes=1m")
    return os.stat(path).st_dev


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
        folders = [path for path in _TEMPORARY if os.path.isdir(path) and not os.path.islink(path)]
        self._real = {path: os.open(path, os.O_PATH) for path in folders}
        self.devices = {os.stat("/proc").st_dev: 2}
        """Number of a device of the simulation -> the number that guests see."""
        self.uuid_files: dict[int, int] = {}
        """Inode -> device, of the files that guests got in place of the kernel's file of UUIDs."""
        for path in (*folders, "/sys", _ROOT):
            self.add_device(memory_folder(path))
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
        return path.startswith("/") and not path.startswith(_NOT_INSTALLED)

    def in_place_of(self, path: str, node: Node) -> str:
        """Return the file that a guest of `node` gets for one in /proc; ``""``: that one."""
        if _REAL_IN_PROC.match(path) or not os.path.isfile(path):
            return ""
        parts = path.split("/")[2:]
        text = _PROC.get(f"{{}}/{parts[-1]}" if len(parts) > 1 else parts[0], "")
        if parts[-2:-1] == ["random"]:
            text = _in_random(parts[-1], node)
        fixed = Path(HIDDEN, "proc", "file")
        fixed.unlink(missing_ok=True)
        fixed.write_text(text.format(parts[0]))
        if parts[-2:] == ["random", "uuid"]:
            found = fixed.stat()
            self.uuid_files[found.st_ino] = found.st_dev
            if len(self.uuid_files) > _UUID_FILES_MAX:
                del self.uuid_files[next(iter(self.uuid_files))]
        return str(fixed)

    def renew_uuid(self, descriptor: int, found: os.stat_result, node: Node) -> None:
        """Before a guest reads an open file: if that is one of `uuid_files`, draw another UUID."""
        if self.uuid_files[found.st_ino] == found.st_dev:
            Path(f"/proc/self/fd/{descriptor}").write_text(_in_random("uuid", node))


def _in_random(name: str, node: Node) -> str:
    """Return the content of a file in /proc/sys/kernel/random."""
    if name not in ("uuid", "boot_id"):
        return "256\n"  # bits of entropy, and limits of them
    boot = Random(f"{node.seed}/boot/{node.name}/{node.boots}")  # noqa: S311 - it must repeat
    draws = node.entropy if name == "uuid" else boot
    return f"{UUID(bytes=draws.randbytes(16), version=4)}\n"


class Facts:
    """The handlers of calls that would tell about the real machine."""

    def __init__(self, clock: memoryview) -> None:
        self._clock = clock

    @handles("clock_gettime")
    def _clock_time(self, thread: Thread, clock: int, address: int, *_: int) -> None:
        offset_ns = self._clock[WALL if int32(clock) in WALL_CLOCKS else MONOTONIC]
        _give(thread, address, PAIR.pack(*divmod(self._clock[NOW] + offset_ns, SECOND_NS)))

    @handles("gettimeofday")
    def _time_of_day(self, thread: Thread, address: int, *_: int) -> None:
        micros = (self._clock[NOW] + self._clock[WALL]) // 1000
        _give(thread, address, PAIR.pack(*divmod(micros, 10**6)))

    @handles("time")
    def _time(self, thread: Thread, address: int, *_: int) -> None:
        seconds = (self._clock[NOW] + self._clock[WALL]) // SECOND_NS
        _give(thread, address, pack("q", seconds), seconds)

    @handles("getrandom")
    def _random(self, thread: Thread, address: int, size: int, *_: int) -> None:
        data = thread.node.entropy.randbytes(min(size, 1 << 20))
        _give(thread, address, data, len(data))

    @handles("times")
    def _times(self, thread: Thread, address: int, *_: int) -> None:
        _give(thread, address, bytes(32), self._clock[NOW] // (10 * MILLISECOND_NS))

    @handles(*_ANSWERS)
    def _constant(self, thread: Thread, *arguments: int) -> None:
        result, written = _ANSWERS[NAMES[thread.number]]
        for at, data in written.items():
            thread.poke(arguments[at], data)
        thread.answer(result)


def _give(thread: Thread, address: int, data: bytes, result: int = 0) -> None:
    thread.poke(address, data)
    thread.answer(result)
