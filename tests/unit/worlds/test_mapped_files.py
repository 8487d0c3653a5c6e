"""What a sync of a mapped file finds, and what it reads for that."""

from __future__ import annotations

import mmap
import os

import pytest

from reprise.cluster.power_loss import PAGE_BYTES
from reprise.cluster.worlds.disks.mapped_files import MappedFile
from reprise.cluster.worlds.disks.mounted.spans import Span
from reprise.cluster.worlds.linux import linux_calls

DATA_BYTES, SIZE = 4 << 20, 8 << 20


def test_only_what_has_changed_is_read_and_holes_stay(monkeypatch) -> None:
    """The first half of the file has data, the second is a hole; later it is cut."""
    descriptor = linux_calls.memfd_create("mapped")
    os.write(descriptor, b"x" * DATA_BYTES)
    os.ftruncate(descriptor, SIZE)
    file, read, pread = MappedFile(descriptor), [], os.pread
    file.writable = True
    file.copy()
    changes: dict[Span, bytes] = {}
    with mmap.mmap(descriptor, SIZE) as memory:
        memory[5 * PAGE_BYTES + 1] = memory[SIZE - 1] = 1
    monkeypatch.setattr(os, "pread", lambda *given: read.append(given[1]) or pread(*given))

    file.compare(changes.__setitem__)

    assert changes == {
        (5 * PAGE_BYTES, 6 * PAGE_BYTES): b"x" * PAGE_BYTES,
        (SIZE - PAGE_BYTES, SIZE): b"",
    }
    assert sum(read) <= 32 * PAGE_BYTES
    os.ftruncate(descriptor, 10)
    file.copy()
    os.pwrite(descriptor, b"y", 0)
    file.compare(changes.__setitem__)
    assert changes[0, 10] == b"x" * 10
    file.close()


def test_a_comparison_fills_no_hole() -> None:
    """Guests can see holes, and the first write to one changes the blocks of the file."""
    descriptor = linux_calls.memfd_create("mapped")
    os.ftruncate(descriptor, SIZE)
    os.pwrite(descriptor, b"x", 3 * PAGE_BYTES)
    file, blocks = MappedFile(descriptor), os.fstat(descriptor).st_blocks
    file.writable = True

    file.copy()
    file.compare(lambda *_: pytest.fail("nothing has changed"))

    assert os.fstat(descriptor).st_blocks == blocks
    file.close()
