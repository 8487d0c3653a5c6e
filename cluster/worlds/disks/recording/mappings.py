"""Records what a traced program writes to files through mmap. Such writes make no system call, so
the mapped files are compared with copies.
"""

from __future__ import annotations

import os
from functools import partial

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mapped_files import MappedFile
from reprise.cluster.worlds.disks.mounted.caller import mapped_span
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.disks.recording.files import UNNAMED, RecordedFile, RecordedFiles
from reprise.cluster.worlds.disks.recording.tracer import RecordingTracer, TracedCall
from reprise.cluster.worlds.linux.abi import read_file

_COMPARISONS_MAX = 5


class Mappings:
    """The files that a program has mapped from a descriptor that can write."""

    def __init__(self, files: RecordedFiles, tracer: RecordingTracer) -> None:
        self._files, self._tracer = files, tracer
        self._mapped: dict[RecordedFile, MappedFile] = {}

    def has(self, file: RecordedFile) -> bool:
        """Return whether `file` was mapped."""
        return file in self._mapped

    def add(self, file: RecordedFile, *, writable: bool) -> None:
        """Note a new mapping."""
        mapped = self._mapped.setdefault(file, MappedFile(file.descriptor))
        if writable and not mapped.writable:
            mapped.writable = True
            mapped.copy()

    def protect(self, call: TracedCall, address: int, size: int) -> None:
        """Note that memory becomes writable."""
        if not all(mapped.writable for mapped in self._mapped.values()):
            for file, _ in self.at(call, address, size):
                self.add(file, writable=True)

    def at(self, call: TracedCall, address: int, size: int) -> list[tuple[RecordedFile, Span]]:
        """Return the files that a thread has at these addresses, each with its bytes."""
        maps = os.fsdecode(read_file(f"/proc/{call.thread}/maps")) if self._mapped else ""
        addresses = (address, address + size + -size % PAGE_BYTES)
        spans = ((file, mapped_span(maps, file.identity[1], addresses)) for file in self._mapped)
        return [(file, span) for file, span in spans if span is not None]

    def changed(self, file: RecordedFile, *span: Span) -> None:
        """Note that a system call has changed `span` of a file, or any part."""
        if file in self._mapped:
            self._mapped[file].copy(*span)

    def compare(self) -> None:
        """Add a write for each page that has changed.

        Other threads go on writing, so only a comparison that finds nothing shows one moment.
        """
        for _ in range(_COMPARISONS_MAX if len(self._tracer.threads) > 1 else 1):
            before = len(self._files.operations)
            for file, mapped in [*self._mapped.items()]:
                mapped.compare(partial(self._written, file))
                if not os.fstat(file.descriptor).st_nlink and file.entry[1] != UNNAMED:
                    del self._mapped[file]
            if len(self._files.operations) == before:
                return

    def _written(self, file: RecordedFile, span: Span, _: bytes) -> None:
        data = os.pread(file.descriptor, span[1] - span[0], span[0])
        self._files.add("write", file, data, offset=span[0], mapped=True)
