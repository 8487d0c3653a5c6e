"""A watchdog in the harness for the daemon of a FUSE disk: notices that the daemon is stopped,
deadlocked or killed, and ends the disk and its run.

Whatever touches such a disk waits in the kernel, the harness too. So a thread that never touches it
asks the daemon for its status again and again.
"""

from __future__ import annotations

import signal
import socket
import subprocess
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from pathlib import Path

import msgspec

from reprise.cluster.long_waits import LONG_S, say_waiting
from reprise.cluster.worlds.disks.mounted.messages import GetStatus
from reprise.cluster.worlds.disks.mounted.mount_table import unmount_at
from reprise.cluster.worlds.disks.mounted.socket_name import short_name
from reprise.cluster.worlds.errors import DaemonKilled, WorldFailed
from reprise.cluster.worlds.linux.machine_speed import slowness
from reprise.cluster.worlds.linux.watchdog import TICK_S, WATCHDOG

ANSWER_S = 60.0
"""How long a daemon may be silent. Generous, because a power loss of many files takes long."""
HURRIED_S = 1.5
"""The same after Ctrl-C."""
_KILLED_S = 1.0


class DaemonWatch:
    """Watches the daemon of the disk at `mount`, which listens at `control`, until `stop`.

    Its thread also calls `start`, because the end of that thread wakes a stopped daemon. A thread
    whose call the daemon has read would not end, even if the harness is killed.
    """

    def __init__(
        self, start: Callable[[], subprocess.Popen[str]], control: Path, mount: Path
    ) -> None:
        self.failure: WorldFailed | None = None
        """Why the disk was given up."""
        self.limit_s = ANSWER_S * slowness()
        self._control, self._mount = control, mount
        self._started: Future[subprocess.Popen[str]] = Future()
        self._watchdog = WATCHDOG.get()
        self._silent_s = 0.0
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._watch, args=[start], daemon=True)
        self._thread.start()

    @property
    def daemon(self) -> subprocess.Popen[str]:
        """Its process. Raises what `start` has raised."""
        return self._started.result()

    def stop(self, end_s: float) -> None:
        """Wait up to `end_s` for the daemon to end by itself; then end it, and its mount.

        Raises WorldFailed if that stays.
        """
        was_silent = self._silent_s >= HURRIED_S
        try:
            self.daemon.wait(0 if self.failure else end_s)
            self._report_signal()
        except subprocess.TimeoutExpired:
            if was_silent:  # so the nodes have waited for it, which must not be held against them
                self._report()
        finally:
            self._over.set()
            self._end_disk()
            self._thread.join()

    def _watch(self, start: Callable[[], subprocess.Popen[str]]) -> None:
        try:
            self._started.set_result(start())
        except Exception as error:  # noqa: BLE001 - `daemon` raises it
            self._started.set_exception(error)
            return
        while not (self.failure or self._over.wait(TICK_S)):
            if self.daemon.poll() is not None:
                self._report_signal()
                break
            if self._answers():
                self._silent_s = 0.0
            elif self._is_late():
                self._report()
        if self.failure:
            with suppress(WorldFailed):  # `stop` tries again
                self._end_disk()

    def _answers(self) -> bool:
        """Ask once, and wait for the answer until that is late."""
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
                connection.settimeout(TICK_S)
                with short_name(self._control) as name:
                    connection.connect(name)
                connection.sendall(msgspec.json.encode(GetStatus()) + b"\n")
                while not (self._over.is_set() or self._is_late()):
                    with suppress(TimeoutError):
                        while connection.recv(1 << 16):
                            pass
                        return True
                    self._count_silence()
        except OSError:  # it is starting or ending
            self._count_silence()
        return False

    def _count_silence(self) -> None:
        before_s, self._silent_s = self._silent_s, self._silent_s + TICK_S
        if before_s < LONG_S <= self._silent_s:
            say_waiting(f"the daemon of the disk {self._mount}")

    def _is_late(self) -> bool:
        is_hurried = self._watchdog is not None and self._watchdog.is_interrupted()
        return self._silent_s >= (HURRIED_S if is_hurried else self.limit_s)

    def _report(self) -> None:
        message = (
            f"{self._mount}: the daemon of the disk has not answered for {self._silent_s:.0f} s, "
            "and was ended; unless it was stopped or the machine is overloaded, "
            "this is a bug in Reprise"
        )
        self._give_up(WorldFailed(message))

    def _report_signal(self) -> None:
        """Give the disk up if a signal that `stop` has not sent has ended the daemon."""
        if self.daemon.returncode >= 0 or self._over.is_set():
            return
        number = signal.Signals(-self.daemon.returncode)
        what = f"{self._mount}: the daemon of the disk was killed by {number.name}"
        if number in (signal.SIGKILL, signal.SIGTERM):
            advice = "if the machine ran out of memory, free some, and run the command again"
            self._give_up(DaemonKilled(f"{what}; {advice}"))
        else:
            self._give_up(WorldFailed(f"{what}; this is a bug in Reprise"))

    def _give_up(self, failure: WorldFailed) -> None:
        self.failure = self.failure or failure
        if self._watchdog is not None:
            self._watchdog.give_up(self.failure)

    def _end_disk(self) -> None:
        self.daemon.kill()
        unmount_at(self._mount)
        with suppress(subprocess.TimeoutExpired):  # a user cannot always abort its connection
            self.daemon.wait(_KILLED_S)
