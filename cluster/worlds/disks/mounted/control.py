"""The control thread in the daemon of a FUSE disk. It carries out the requests of the harness:
power losses, disk faults, armed crashes and queries.

It ends the daemon when the harness exits. Standard input is a pipe from the harness, which the
kernel closes in any case when the harness exits.
"""

from __future__ import annotations

import os
import random
import select
import selectors
import signal
import socket
import sys
import threading
import time
import traceback
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.worlds.disks.mounted.first_files import WriteContext
from reprise.cluster.worlds.disks.mounted.hook_callers import is_hook
from reprise.cluster.worlds.disks.mounted.messages import (
    END_S,
    AddFault,
    Arm,
    BeginFirstStart,
    BeginRecording,
    Difference,
    DiskReply,
    DiskRequest,
    EndFirstStart,
    GetStatus,
    Heal,
    Ledger,
    Limit,
    PowerLoss,
    PowerOn,
    Release,
    Settle,
    StatusReply,
    lost_work,
)
from reprise.cluster.worlds.disks.mounted.mount_table import unmount_at
from reprise.cluster.worlds.disks.mounted.operations import Operations
from reprise.cluster.worlds.disks.mounted.socket_name import short_name
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.linux import entering

_RETRY_S = 0.05
_SET_DEATH_SIGNAL = 1


def end_with_harness(mount: Path) -> None:
    """Let this daemon and its mount end with the harness, even if it is stopped or deadlocked."""

    def watch() -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # FUSE's loop handles them
        hung_up = select.poll()
        hung_up.register(sys.stdin.fileno(), select.POLLHUP)
        hung_up.poll()
        time.sleep(END_S + 1)  # a harness that lives is first
        with suppress(WorldFailed):
            unmount_at(mount)
        os._exit(1)

    # A stopped daemon could not run that thread, so the end of the harness wakes it.
    entering.call("prctl", _SET_DEATH_SIGNAL, signal.SIGCONT, 0, 0, 0)
    threading.Thread(target=watch, daemon=True).start()


class Control:
    """The control socket and its thread. Call `begin` once the mount works."""

    def __init__(self, path: str) -> None:
        """Listen at `path`, in a directory that only this user can enter."""
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        with short_name(Path(path)) as name:
            self._listener.bind(name)
        self._listener.listen()
        self._operations: Operations | None = None

    def begin(self, operations: Operations) -> None:
        """Start the thread, and print ``ready``."""
        self._operations = operations
        threading.Thread(target=self._run, daemon=True).start()
        sys.stdout.write("ready\n")
        sys.stdout.flush()

    def _run(self) -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # FUSE's loop handles them
        with selectors.DefaultSelector() as waiting:
            waiting.register(sys.stdin.fileno(), selectors.EVENT_READ)
            waiting.register(self._listener, selectors.EVENT_READ)
            while True:
                for key, _ in waiting.select():
                    if key.fileobj is self._listener:
                        with suppress(ConnectionError):  # the harness has stopped waiting
                            self._serve(self._listener.accept()[0])
                    elif not os.read(sys.stdin.fileno(), 1):
                        self._end()

    def _serve(self, connection: socket.socket) -> None:
        """Answer one request of one connection."""
        with connection, connection.makefile("rwb") as lines:
            line = lines.readline()
            if not line:
                return
            try:
                request = msgspec.json.decode(line, type=DiskRequest)
                value = msgspec.json.encode(self._carry_out(request))
                mistake = self._operations.mistake if self._operations else ""
                reply = DiskReply(mistake, msgspec.Raw(value))
            except Exception:  # noqa: BLE001 - reported to the harness; the daemon must go on
                reply = DiskReply(error=traceback.format_exc())
            lines.write(msgspec.json.encode(reply) + b"\n")

    def _carry_out(self, request: DiskRequest) -> Any:
        operations = self._operations
        assert operations is not None
        if isinstance(request, Release):
            operations.gate.release()
            return None
        with operations.alone:
            volume = operations.volume
            match request:
                case PowerLoss(None):
                    volume.power_loss(None)
                case PowerLoss(seed, in_order):
                    below = random.Random(seed).randrange  # noqa: S311 - no secret
                    volume.power_loss(below, in_order=in_order)
                case Arm(crash):
                    return operations.gate.arm(crash)
                case Settle():
                    volume.settle()
                case BeginFirstStart():
                    by_hook = partial(_is_called_by_hook, operations)
                    volume.begin_first_start(WriteContext(time.monotonic_ns, by_hook))
                case EndFirstStart(is_trusted):
                    volume.end_first_start(is_trusted=is_trusted)
                case BeginRecording(""):
                    volume.end_recording()
                case BeginRecording():
                    _record(operations, request)
                case Difference(call):
                    volume.differences[call] = None
                case PowerOn():
                    volume.power_on()
                case AddFault(fault):
                    volume.device.faults.append(fault)
                    operations.healed.clear()
                case Heal():
                    volume.device.faults.clear()
                    volume.device.room_bytes = 0
                    operations.healed.set()
                case Limit(room_bytes):
                    volume.device.room_bytes = room_bytes
                case Ledger(since, with_data):
                    return volume.recorder.since(since, with_data=with_data)
                case GetStatus():
                    return StatusReply(
                        volume.off,
                        volume.losses,
                        volume.written_back,
                        volume.recorder.newest,
                        lost_work(*volume.lost, volume.zeroed, volume.first_files),
                        volume.device.errors,
                        volume.file_syncs,
                        [*volume.differences],
                    )
        return None

    def _end(self) -> None:
        """Unmount and exit. Repeat the signal, because FUSE's loop misses one between
        two requests.
        """
        assert self._operations is not None
        self._operations.healed.set()
        self._operations.gate.release()
        while not self._operations.ended.is_set():
            os.kill(os.getpid(), signal.SIGTERM)
            self._operations.ended.wait(_RETRY_S)
        threading.Event().wait()


def _record(operations: Operations, request: BeginRecording) -> None:
    volume, changes = operations.volume, operations.changes
    if request.pipes:
        changes.begin(*request.pipes)
    Path(request.path).touch(0o644)  # the daemon has no umask
    file = Path(request.path).open("wb")  # noqa: SIM115 - the volume closes it
    volume.record(file, request.files_without_data, changes.note_page)


def _is_called_by_hook(operations: Operations) -> bool:
    return is_hook(operations.caller.thread)
