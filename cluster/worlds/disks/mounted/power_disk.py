"""`PowerDisk` is the harness's handle for a FUSE disk that can lose power, and so drop what a
program has not synced.

It starts the daemon and sends it requests. The daemon unmounts the disk and exits when its harness
does. If both were killed, the mount stays ("transport endpoint is not connected"); the next
start of any disk finds such mounts in the mount table, by their type and the process id in their
label, and unmounts them (`mount_table`). A daemon that does not answer is ended (`daemon_watch`).

It needs fuse3 and ``/dev/fuse``. As root the mount is open to all users, otherwise to its owner::

    with PowerDisk(Path("source"), Path("mount"), owner=(1000, 1000)) as disk:
        ...  # any program works below disk.mount
        disk.power_loss()  # after the program has ended; power_loss(seed) keeps a drawn part
        disk.fault(DeviceFault("eio", "wal"))  # eio, full, short, slow; below a path
        disk.limit(1 << 20)  # bytes in total, then ENOSPC
        disk.heal()
        disk.ledger()  # every write (with its bytes), fsync, rename and mark, in order
"""

from __future__ import annotations

import ctypes
import os
import shutil
import socket
import stat
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import IO, Literal, Self

import msgspec

from reprise.cluster.command_name import CALLED
from reprise.cluster.ledger import LedgerRecord
from reprise.cluster.mount_protocol import FORGETTING_S
from reprise.cluster.python_path import module_path
from reprise.cluster.worlds.disks.mounted.daemon_watch import DaemonWatch
from reprise.cluster.worlds.disks.mounted.device import DeviceFault
from reprise.cluster.worlds.disks.mounted.messages import (
    END_S,
    MOUNT_REFUSED,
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
    HeldOperation,
    Ledger,
    Limit,
    PowerLoss,
    PowerOn,
    Release,
    Settle,
    StatusReply,
)
from reprise.cluster.worlds.disks.mounted.mount_table import unmount_stale
from reprise.cluster.worlds.disks.mounted.private_folders import new_private_folder, remove_stale
from reprise.cluster.worlds.disks.mounted.socket_name import short_name
from reprise.cluster.worlds.errors import HostUnfit, WorldFailed, WorldUnavailable
from reprise.cluster.worlds.platforms import IN_A_CONTAINER, require_linux
from reprise.cluster.worlds.world import DiskCrash

NameRule = Literal["ext4", "posix"]
"""Which sync makes file names durable, see `PowerDisk`."""

_INSTALL = "apt-get install -y fuse3"


def require_fuse(need: str = "disks that lose power are mounted with FUSE") -> None:
    """Raise WorldMissing, with the command that helps, if FUSE is missing on this machine. The
    message begins with `need`.
    """
    require_linux()
    if not Path("/dev/fuse").exists():
        raise HostUnfit(f"{need}, and /dev/fuse is missing ({IN_A_CONTAINER})", "modprobe fuse")
    if not os.access("/dev/fuse", os.R_OK | os.W_OK):
        raise HostUnfit(
            f"{need}, and this user may not open /dev/fuse", "sudo chmod a+rw /dev/fuse"
        )
    if shutil.which("fusermount3") is None:
        raise HostUnfit(f"{need}, and fusermount3 is missing", _INSTALL)


def require_mount() -> None:
    """Raise WorldMissing unless such a disk can be mounted here, and unmounted.

    Mounts one, which takes some tenths of a second.
    """
    require_fuse()
    with tempfile.TemporaryDirectory(prefix="reprise-probe-", ignore_cleanup_errors=True) as folder:
        try:
            with closing(PowerDisk(Path(folder, "source"), Path(folder, "mount"))) as disk:
                disk.start()
        except WorldUnavailable:
            raise
        except WorldFailed as failure:
            raise HostUnfit(str(failure).removeprefix(f"{disk.mount}: ")) from None


def _mount_refused(reason: str) -> WorldUnavailable:
    """Return the error for a mount that was refused."""
    helper = shutil.which("fusermount3")
    if os.geteuid() != 0 and helper and not os.stat(helper).st_mode & stat.S_ISUID:
        return HostUnfit(f"{reason}; {helper} is not setuid", f"sudo chmod u+s {helper}")
    remedy = "" if os.geteuid() == 0 else f"sudo {CALLED} ..."
    return HostUnfit(f"{reason}; {IN_A_CONTAINER}", remedy)


class PowerDisk:
    """One disk: `source` holds the files (in ``source/files``), `mount` is the mount point.

    `owner` (user, group) owns the root of the mount, by default the current user; set it if nodes
    run as another user. `name_rule` says which sync makes file names durable: ``posix``, only an
    fsync of their directory; ``ext4``, also each sync that commits the journal (`journal`).
    With `zeros` a file can keep its new length, and have zeros in place of what was not synced.
    Methods return when the daemon has carried them out, and raise WorldFailed if it does not
    answer.
    """

    def __init__(
        self,
        source: Path,
        mount: Path,
        *,
        owner: tuple[int, int] | None = None,
        name_rule: NameRule = "posix",
        zeros: bool = True,
    ) -> None:
        self.source = source.absolute()
        self.mount = mount.absolute()
        self.may_miss_syncs = False
        """Whether a program has run on it without the filter of `unseen_calls`."""
        self._owner = owner
        self._name_rule = name_rule
        self._zeros = zeros
        self._process: subprocess.Popen[str] | None = None
        self._private: Path | None = None
        self._watch: DaemonWatch | None = None

    @property
    def failure(self) -> WorldFailed | None:
        """Why the disk was given up: its daemon did not answer, or was killed."""
        return self._watch.failure if self._watch else None

    def start(self) -> None:
        """Mount the disk; make both directories if they are missing.

        Raises WorldMissing and WorldFailed.
        """
        require_fuse()
        if os.geteuid() != 0 and not os.path.exists("/etc/mtab"):
            raise HostUnfit(
                "/etc/mtab is missing, so fusermount3 could not unmount this user's disks",
                "sudo ln -s /proc/mounts /etc/mtab",
            )
        unmount_stale()
        remove_stale()
        if os.path.ismount(self.mount):
            raise WorldFailed(f"{self.mount} is already a mount point; choose another folder")
        self.mount.mkdir(parents=True, exist_ok=True)
        self._private = new_private_folder()
        start_daemon = partial(self._start_daemon, self._private)
        self._watch = DaemonWatch(start_daemon, self._private / "control", self.mount)
        self._process = self._watch.daemon
        assert self._process.stdout is not None
        if self._process.stdout.readline() != "ready\n":
            self._watch.stop(END_S)
            messages = self._messages()
            self.close()
            if self.failure is not None:
                raise self.failure
            reason = messages[-1] if messages else "the daemon exited without a message"
            if reason.startswith(MOUNT_REFUSED):
                raise _mount_refused(reason)
            raise WorldFailed(f"{self.mount}: cannot mount a disk that can lose power: {reason}")

    def power_loss(self, seed: int | None = None, *, in_order: bool = False) -> None:
        """Cut and restore the power.

        `seed` draws which un-synced sectors and names survive (None: none). With `in_order`, and
        always under the rule ``ext4``, an append has a gap only on a disk with `zeros`. Stop the
        programs that have files open on the disk first: their handles become invalid. If a crash
        point has cut the power already, it is only restored.
        """
        self._request(PowerLoss(seed, in_order))
        time.sleep(FORGETTING_S)

    def power_on(self) -> None:
        """Restore the power if a crash point has cut it."""
        self._request(PowerOn())
        time.sleep(FORGETTING_S)

    def fault(self, fault: DeviceFault) -> None:
        """Add a device fault."""
        self._request(AddFault(fault))

    def heal(self) -> None:
        """Remove all faults and the size limit.

        Data of a failed fsync stays un-synced until the next power loss.
        """
        self._request(Heal())

    def limit(self, room_bytes: int) -> None:
        """Limit the total size of all files; 0 removes the limit. Existing files are kept."""
        self._request(Limit(room_bytes))

    def settle(self) -> None:
        """Make everything durable that is on the disk now, as if all of it were fsynced."""
        self._pass_on_mapped_pages()
        self._request(Settle())

    def note_difference(self, call: str) -> None:
        """Note a call that Linux has refused on this disk, and would not on ext4."""
        self._request(Difference(call))

    def begin_first_start(self) -> None:
        """Note from now on who writes, and when; see `first_files`."""
        self._request(BeginFirstStart())

    def end_first_start(self, *, is_trusted: bool) -> None:
        """Make durable what hooks have written and what is old; if it `is_trusted`, everything."""
        self._pass_on_mapped_pages()
        self._request(EndFirstStart(is_trusted))

    def record(
        self, file: IO[bytes], pipes: Sequence[int] = (), files_without_data: Sequence[str] = ()
    ) -> None:
        """Stream the disk into `file` until `close`, see `stream`. The file needs no name.

        The other arguments are those of a `Writeback`.
        """
        path, *others = (
            f"/proc/{os.getpid()}/fd/{descriptor}" for descriptor in (file.fileno(), *pipes)
        )
        self._request(BeginRecording(path, others, list(files_without_data)))

    def end_recording(self) -> None:
        """End that stream now."""
        self._request(BeginRecording("", [], []))

    def arm(self, crash: DiskCrash | None) -> int:
        """Hold the program at an operation, see `next_held_operation`; None: disarm. Return how
        many crashes have fired so far, with one that is not reported yet.
        """
        return int(self._request(Arm(crash)))

    def next_held_operation(self) -> HeldOperation | None:
        """Wait until an armed crash holds the program; return None when the disk is closed.

        Kill the program, then call `release`. Wait in a thread that does not use the disk itself.
        """
        process = self._process
        try:
            line = process.stdout.readline() if process and process.stdout else ""
        except ValueError:
            line = ""
        return msgspec.json.decode(line, type=HeldOperation) if line else None

    def release(self) -> None:
        """Let the held operation fail; its program must be dead."""
        # The operation may have changed names, but the kernel is told that it failed. Its cache
        # must expire first: once the operation returns, the program ends and the next can start.
        time.sleep(FORGETTING_S)
        self._request(Release())

    def ledger(self, since: int = 0, *, with_data: bool = True) -> list[LedgerRecord]:
        """Return the ledger records after number `since`, oldest first; see `recorder`.

        What was written can be many megabytes, and the caller stands still while they are sent.
        """
        reply = self._request(Ledger(since, with_data))
        return msgspec.json.decode(reply, type=list[LedgerRecord])

    def status(self) -> StatusReply:
        """Return whether the power is off, and how often it was lost."""
        return msgspec.json.decode(self._request(GetStatus()), type=StatusReply)

    def close(self) -> None:
        """Unmount the disk and end the daemon.

        The files stay in `source`. A second call does nothing.
        """
        process, self._process = self._process, None
        if process is not None:
            assert process.stdin is not None
            process.stdin.close()
            assert self._watch is not None
            self._watch.stop(END_S)
            assert process.stdout is not None
            if (
                process.returncode is not None
            ):  # or a thread may still wait in `next_held_operation`
                process.stdout.close()
        if self._private is not None:
            shutil.rmtree(self._private)
            self._private = None

    def __enter__(self) -> Self:
        """Start."""
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        """Close."""
        self.close()

    def _pass_on_mapped_pages(self) -> None:
        """Let the daemon know of the pages that programs have changed through mmap."""
        folder = os.open(self.mount, os.O_RDONLY | os.O_DIRECTORY)
        try:
            ctypes.CDLL(None).syncfs(folder)
            os.fstatvfs(folder)  # syncfs only queues the pages; this is served after them
        finally:
            os.close(folder)

    def _start_daemon(self, private: Path) -> subprocess.Popen[str]:
        with (private / "errors").open("wb") as errors:
            return subprocess.Popen(
                self._command(private),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                start_new_session=True,
                env={**os.environ, "PYTHONPATH": module_path()},
            )

    def _command(self, private: Path) -> list[str]:
        folders = ["--source", str(self.source), "--mount", str(self.mount)]
        owner = [] if self._owner is None else ["--owner", *map(str, self._owner)]
        rule = ["--name-rule", self._name_rule, *([] if self._zeros else ["--no-zeros"])]
        module = [sys.executable, "-P", "-m", "reprise.cluster.worlds.disks.mounted"]
        return [*module, *folders, "--control", str(private / "control"), *rule, *owner]

    def _messages(self) -> list[str]:
        """Return the lines that the daemon wrote to standard error."""
        assert self._private is not None
        return (self._private / "errors").read_text(errors="replace").strip().splitlines()

    def _request(self, request: DiskRequest) -> bytes:
        """Send a request; return the JSON in the reply."""
        if self._private is None or self._watch is None:
            raise WorldFailed(f"{self.mount}: the disk is not started")
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
                connection.settimeout(2 * self._watch.limit_s)  # the watch ends it earlier
                with short_name(self._private / "control") as name:
                    connection.connect(name)
                connection.sendall(msgspec.json.encode(request) + b"\n")
                with connection.makefile("rb") as lines:
                    reply = msgspec.json.decode(lines.readline(), type=DiskReply)
        except (OSError, msgspec.DecodeError) as error:
            raise self.failure or WorldFailed(
                f"{self.mount}: the daemon of the disk does not answer: {error}"
            ) from error
        if reply.error:
            raise WorldFailed(f"{self.mount}: {reply.error}")
        return bytes(reply.value)
