"""The FUSE disk's connection to the kernel: mounts the file system, and reads the kernel's
requests, one at a time.

No library of FUSE is used. Those that take paths give each hard link an inode of its own, and know
no file without a name.
"""

from __future__ import annotations

import errno
import os
import signal
import socket
import stat
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from reprise.cluster.worlds.disks.mounted.held_changes import BEGINNING, HeldChanges
from reprise.cluster.worlds.disks.mounted.mount_table import FILE_SYSTEM, unmount_at
from reprise.cluster.worlds.disks.mounted.protocol import REPLY, WRITE_BYTES_MAX
from reprise.cluster.worlds.linux import entering
from reprise.cluster.worlds.waits import run_within

_NO_SETUID, _NO_DEVICES = 2, 4
_REQUEST_BYTES_MAX = WRITE_BYTES_MAX + 4096
_MOUNT_S = 30.0
_ENDING = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


class _Ended(Exception):
    """A signal has ended the wait for a request."""


class FuseConnection:
    """One mount, with the name `label` in the mount table."""

    def __init__(self, mount: Path, label: str) -> None:
        """Mount; requests wait until `serve` is called. Raises OSError."""
        self._mount = Path(os.path.realpath(mount))
        self._is_waiting = self._is_ending = False
        self._buffer = memoryview(bytearray(_REQUEST_BYTES_MAX))
        for number in _ENDING:
            signal.signal(number, self._end)
        mounting = _mount_as_root if os.geteuid() == 0 else _mount_as_user
        self._device = mounting(str(self._mount), label)
        os.chdir("/")

    def serve(self, handle: Callable[[bytes], None], changes: HeldChanges) -> None:
        """Call `handle` with each request, until the disk is unmounted or a signal ends it."""
        is_mounted = True
        try:
            while not self._is_ending:
                for held in changes.released(self._device) if changes.requests else ():
                    handle(held)
                request = self._next_request()
                if changes.should_hold(request[: BEGINNING.size].ljust(BEGINNING.size, b"\0")):
                    changes.hold(request)
                else:
                    handle(request)
        except _Ended:
            pass
        except OSError as error:
            if error.errno not in (errno.ENODEV, errno.ECONNABORTED):
                raise
            is_mounted = False
        finally:
            # The daemon is asked to end again and again, which must not cut its last work short.
            self._is_waiting = False
            signal.pthread_sigmask(signal.SIG_BLOCK, _ENDING)
            os.close(self._device)
            if is_mounted:
                unmount_at(self._mount)

    def reply(self, request: int, body: bytes = b"", error: int = 0) -> None:
        """Answer the request with this number. Any thread may call this."""
        self.send(REPLY.pack(REPLY.size + len(body), -error, request), body)

    def send(self, *parts: bytes) -> None:
        """Send one message. The kernel refuses it if its caller or its node is gone."""
        with suppress(OSError):
            os.writev(self._device, parts)

    def _next_request(self) -> bytes:
        self._is_waiting = True
        length = os.readv(self._device, [self._buffer])
        self._is_waiting = False
        return bytes(self._buffer[:length])

    def _end(self, *_: object) -> None:
        self._is_ending = True
        if self._is_waiting:
            self._is_waiting = False
            raise _Ended


def _mount_as_root(mount: str, label: str) -> int:
    """Return the device from which the requests come."""
    device = os.open("/dev/fuse", os.O_RDWR)
    owner = f"user_id={os.getuid()},group_id={os.getgid()}"
    options = f"fd={device},rootmode={stat.S_IFDIR:o},{owner},default_permissions,allow_other"
    entering.mount(label, mount, FILE_SYSTEM, _NO_SETUID | _NO_DEVICES, options)
    return device


def _mount_as_user(mount: str, label: str) -> int:
    """Do the same by fusermount3, which sends the device through a socket."""
    options = f"default_permissions,fsname={label},subtype={FILE_SYSTEM.removeprefix('fuse.')}"
    ours, theirs = socket.socketpair()
    with ours, theirs:
        done = run_within(
            _MOUNT_S,
            f"the mount of {mount}",
            ["fusermount3", "-o", options, "--", mount],
            env={**os.environ, "_FUSE_COMMFD": str(theirs.fileno())},
            pass_fds=[theirs.fileno()],
        )
        if done.returncode:
            raise OSError(errno.EPERM, done.stderr.strip().rpartition("\n")[2])
        return socket.recv_fds(ours, 1, 1)[1][0]
