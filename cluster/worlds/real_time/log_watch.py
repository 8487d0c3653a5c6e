"""Notes at which times the logs of real nodes grow, so that the report can merge them by time; see
`cluster.worlds.log_times`.

Every world appends a node's output to ``nodes/NAME/node.log`` on this machine, so the length of
that file tells the time also for containers and other hosts, late by the time of the transport.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Self

from reprise.cluster.worlds.log_times import BLOCK_BYTES, LOG, TIMES, LogBlock, LogMarks

_INTERVAL_S = 0.005


class LogWatch:
    """Watches the logs in the `folder` of a run while it is entered.

    It has a thread of its own: a busy event loop would make the times late.
    """

    def __init__(self, folder: Path, nodes: Iterable[str]) -> None:
        self._logs = {node: folder / "nodes" / node / LOG for node in nodes}
        self._marks = {log: LogMarks() for log in self._logs.values()}
        self._looking = threading.Lock()
        self._sizes = dict.fromkeys(self._marks, 0)
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="log watch", daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self._over.set()
        self._thread.join()
        self._look()

    def block(self, node: str, start: int) -> LogBlock:
        """See `TimedLogs`."""
        log = self._logs[node]
        with self._looking:
            self._look()
            size, data = self._sizes[log], b""
            start = start if start <= size else 0
            if start < size:
                with log.open("rb") as file:
                    file.seek(start)
                    data = file.read(min(BLOCK_BYTES, size - start))
            return self._marks[log].block(start, data)

    def store(self, began_ns: int, slowdown: int = 1) -> None:
        """Write the times beside each log; the run began at `began_ns` of CLOCK_MONOTONIC."""
        for log, marks in self._marks.items():
            if self._sizes[log]:
                times = marks.encoded(self._sizes[log], began_ns, slowdown)
                log.with_name(TIMES).write_bytes(times)

    def _watch(self) -> None:
        while not self._over.wait(_INTERVAL_S):
            with self._looking:
                self._look()

    def _look(self) -> None:
        for log, marks in self._marks.items():
            try:
                size = log.stat().st_size
            except OSError:  # the node has not started yet
                continue
            if size != self._sizes[log]:
                marks.add(self._sizes[log] if size > self._sizes[log] else 0, time.monotonic_ns())
                self._sizes[log] = size
