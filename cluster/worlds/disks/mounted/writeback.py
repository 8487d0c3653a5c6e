"""Forces the kernel to write changed pages of memory-mapped files to the FUSE disks of a cluster,
while these record their operations.

A kill keeps what a program has written to a mapping, but a disk sees that only when the kernel
writes it back. So a thread of the harness asks for that in *rounds*, each over all disks at once.
If a round brings no page, the recordings were complete when it began; see `complete_times`.

A round is made every `_PERIOD_S`, and when a disk that has mapped files holds a change back for it
(`held_changes`). The daemons cannot make rounds themselves: one that is killed while it waits for
its own mount would never end.
"""

from __future__ import annotations

import ctypes
import os
import select
import threading
import time
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from typing import IO, Final

from reprise.cluster.worlds.disks.mounted.messages import GOT_PAGE, HOLDS_CHANGE
from reprise.cluster.worlds.disks.mounted.power_disk import PowerDisk
from reprise.cluster.worlds.disks.mounted.spans import Span

_PERIOD_S: Final = 0.05
_ROUNDS_IN_A_ROW: Final = 4
"""A thread that writes to its mapping all the time lets no round come back empty."""
_PIPE_BYTES: Final = 1 << 16


class Writeback:
    """The thread that forces writebacks. Call `record` for each disk, then `begin`, and `end`
    before a disk is unmounted.
    """

    def __init__(self, files_without_data: Sequence[str] = ()) -> None:
        """See `System.files_without_data`."""
        self.rounds: list[Span] = []
        """When each began and ended, by CLOCK_MONOTONIC."""
        self._without_data = files_without_data
        self._open = ExitStack()
        self._folders: list[int] = []
        self._answers: dict[int, int] = {}
        """The pipe on which a disk tells its news -> that on which it waits."""
        self._is_over = False
        self._thread = threading.Thread(target=self._run, daemon=True)

    def record(self, disk: PowerDisk, file: IO[bytes]) -> None:
        """Let `disk` stream into `file`."""
        (news, its_news), (its_answers, answers) = self._pipe(), self._pipe()
        self._answers[news] = answers
        self._folders.append(os.open(disk.mount, os.O_RDONLY | os.O_DIRECTORY))
        self._open.callback(os.close, self._folders[-1])
        disk.record(file, (its_news, its_answers), self._without_data)

    def begin(self) -> None:
        """Begin to make rounds."""
        self._thread.start()

    def end(self) -> None:
        """Make no further round. The disks then hold nothing back."""
        self._is_over = True
        if self._thread.is_alive():
            self._thread.join()
        self._open.close()

    def _pipe(self) -> tuple[int, int]:
        ends = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        for end in ends:
            self._open.callback(os.close, end)
        return ends

    def _run(self) -> None:
        pipes = select.poll()
        for pipe in self._answers:
            pipes.register(pipe, select.POLLIN)
        syncfs = ctypes.CDLL(None).syncfs
        waiting: set[int] = set()
        while not self._is_over:
            pipes.poll(0 if waiting else _PERIOD_S * 1000)
            self._read_news(waiting)
            for _ in range(_ROUNDS_IN_A_ROW):
                served, began_ns = set(waiting), time.monotonic_ns()
                with suppress(OSError):  # a disk is without power
                    if not any(map(syncfs, self._folders)):
                        # FUSE's syncfs only queues the pages. This request is served after them.
                        for folder in self._folders:
                            os.fstatvfs(folder)
                        self.rounds.append((began_ns, time.monotonic_ns()))
                if not self._read_news(waiting):
                    break
            waiting -= served
            for pipe in served:
                with suppress(BlockingIOError):
                    os.write(self._answers[pipe], b".")

    def _read_news(self, waiting: set[int]) -> bool:
        """Add the disks that hold a change to `waiting`; return whether any has got a page."""
        got_page = False
        for pipe in self._answers:
            with suppress(BlockingIOError):
                news = os.read(pipe, _PIPE_BYTES)
                got_page |= GOT_PAGE in news
                if HOLDS_CHANGE in news:
                    waiting.add(pipe)
        return got_page
