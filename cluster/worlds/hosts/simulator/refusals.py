"""Handles the system calls that the deterministic simulator refuses or ignores, because it cannot
model them or they would reveal the real machine.

Each is noted at the node of the calling program (the *guest*), so that an error message can list
what the program asked for in vain.
"""

from __future__ import annotations

import errno
import os
import resource
from socket import AF_INET, inet_aton
from struct import pack

from reprise.cluster.worlds.disks.file_controls import control
from reprise.cluster.worlds.hosts.namespaces.namespaces import DEVICE
from reprise.cluster.worlds.hosts.simulator.disk import GuestDisk
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.system_calls import (
    ABSENT,
    IGNORED,
    NAMES,
    NUMBERS,
    PERSONALITY,
    handles,
)
from reprise.cluster.worlds.linux.abi import AT_CWD, int32

_TERMINALS = 0x54
"""A type of ioctl; it also has those for all descriptors, such as FIONREAD."""
_GET_ADDRESS, _GET_MASK = 0x8915, 0x891B
_OF_NETWORK = {0x8905, 0x8910, 0x8912, 0x8913, 0x8917, 0x8919, 0x891D, 0x8921, 0x8927, 0x8933}
_OF_NETWORK |= {0x8942, 0x8970, _GET_ADDRESS, _GET_MASK}
"""The ioctls that ask about a socket, or about the devices of its node."""
_WITH_A_PATH = ("openat2", "fchmodat2", "name_to_handle_at")
_EXACT_EVENTS = "the exact events of inotify"
_NO_LIMIT = (1 << 64) - 1


class RefusedCalls:
    """The handlers. They take no simulated time, so a refused call does not change the run."""

    def __init__(self, disks: dict[int, GuestDisk]) -> None:
        """`disks` are by the number of their device."""
        self._disks = disks

    @handles(*ABSENT.split(), timed=False)
    def _absent(self, thread: Thread, folder: int, address: int, *_: int) -> None:
        if (name := NAMES[thread.number]) in _WITH_A_PATH:
            self._note_on_disk(name, thread.path(folder, address))
        thread.refuse(name, errno.ENOSYS)

    def _note_on_disk(self, call: str, path: str) -> None:
        """Note a difference from ext4, if `path` is on a disk."""
        for disk in self._disks.values():
            if f"{os.path.realpath(path)}/".startswith(f"{disk.data}/"):
                disk.volume.differences[call] = None

    @handles(*IGNORED.split(), timed=False)
    def _ignored(self, thread: Thread, *_: int) -> None:
        thread.node.ignored[NAMES[thread.number]] = None
        thread.answer(0)

    @handles("ioctl", timed=False)
    def _control(self, thread: Thread, file: int, request: int, address: int, *_: int) -> None:
        """The others would ask or change a real file system, or tell the real time."""

        def returned(result: int) -> None:
            if result == -errno.ENOTTY:  # TCP is a Unix socket to the kernel
                _tell_address(thread, request, address)

        request &= 0xFFFFFFFF
        if request in (_GET_ADDRESS, _GET_MASK):
            thread.then = returned
        elif request >> 8 & 0xFF != _TERMINALS and request not in _OF_NETWORK:
            copy = thread.borrow(file)
            if copy >= 0 and (disk := self._disks.get(os.fstat(copy).st_dev)):
                _control_file(thread, disk, request, address)
            else:
                thread.refuse(f"ioctl {request:#x}", errno.ENOTTY)

    @handles("prctl", timed=False)
    def _keep_counter(self, thread: Thread, *_: int) -> None:
        """Guests stop only at PR_SET_TSC, which would give them the real `rdtsc`."""
        thread.node.ignored["PR_SET_TSC"] = None
        thread.answer(0)

    @handles("personality", timed=False)
    def _keep_personality(self, thread: Thread, personality: int, *_: int) -> None:
        """Without ours, the addresses of its next program would be drawn."""
        thread.rewrite({0: personality | PERSONALITY})

    @handles("setrlimit", "prlimit64", timed=False)
    def _limit(self, thread: Thread, *arguments: int) -> None:
        """Guests stop only for two limits. Processor time is real, and we write to the disks."""
        is_plain = thread.number == NUMBERS["setrlimit"]
        kind, address = arguments[:2] if is_plain else arguments[1:3]
        if not address or thread.integer(address) == _NO_LIMIT:
            return
        is_time = int32(kind) == resource.RLIMIT_CPU
        thread.node.ignored["RLIMIT_CPU" if is_time else "RLIMIT_FSIZE on the disk"] = None
        if is_time and is_plain:
            thread.answer(0)
        elif is_time:
            thread.rewrite({2: 0})

    @handles("inotify_add_watch", timed=False)
    def _watch(self, thread: Thread, _: int, address: int, *__: int) -> None:
        """The kernel reports what we do for a call: for a removal, a move to a hidden folder."""
        thread.node.ignored[_EXACT_EVENTS] = None
        self._note_on_disk(_EXACT_EVENTS, thread.path(AT_CWD, address))


def _control_file(thread: Thread, disk: GuestDisk, request: int, address: int) -> None:
    given = thread.peek(address, 4).ljust(4, b"\0")
    try:
        answer = control(request, given, disk.volume.differences)
    except OSError as error:
        thread.refuse(f"ioctl {request:#x}", error.errno or errno.ENOTTY)
        return
    if answer:
        thread.poke(address, answer)
    thread.answer(0)


def _tell_address(thread: Thread, request: int, address: int) -> None:
    devices = {"lo": ("127.0.0.1", "255.0.0.0"), DEVICE: (thread.node.address, thread.node.netmask)}
    if found := devices.get(thread.text(address)):
        thread.poke(address + 16, pack("H2x4s8x", AF_INET, inet_aton(found[request == _GET_MASK])))
    thread.answer(0 if found else -errno.ENODEV)
