"""A mounted disk, which undoes only ranges, against a model that keeps two whole copies of
a file.
"""

from __future__ import annotations

import os
import random
import tempfile
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.volume import Volume

PAGE, SECTOR = 4096, 512
PLACES = st.builds(
    lambda page, byte: page * PAGE + byte, st.integers(0, 4), st.sampled_from([0, 1, 700])
)
STEPS = st.lists(
    st.tuples(
        st.sampled_from(["write", "write", "punch", "truncate", "commit", "sync", "sync span"]),
        PLACES,
        st.sampled_from([1, 600, PAGE, 2 * PAGE + 5]),
    ),
    max_size=12,
)


def resize(content: bytearray, size: int) -> None:
    content[:] = content[:size].ljust(size, b"\0")


class Model:
    """What programs see, what is durable, and what would be after a commit of the journal."""

    def __init__(self) -> None:
        self.seen, self.durable, self.committed = bytearray(), bytearray(), bytearray()

    def step(
        self, volume: Volume, handle: int, what: str, span: tuple[int, int], byte: int
    ) -> None:
        first, end = span
        if what == "write":
            volume.write("f", handle, bytes([byte]) * (end - first), first)
            resize(self.seen, max(len(self.seen), end))
            self.seen[first:end] = bytes([byte]) * (end - first)
        elif what == "punch":
            volume.allocate("f", handle, 3, first, end - first)
            self.seen[first:end] = bytes(len(self.seen[first:end]))
        elif what == "truncate":
            volume.truncate("f", first)
            if first != len(self.seen):
                resize(self.seen, first)
                resize(self.committed, first)
        elif what == "commit":
            volume.fsync_directory("")
            self.durable[:] = self.committed
        else:
            volume.fsync("f", handle, span=None if what == "sync" else span)
            first, end = (
                (0, 1 << 20) if what == "sync" else (first // PAGE * PAGE, end + -end % PAGE)
            )
            if piece := self.seen[first:end]:
                resize(self.committed, max(len(self.committed), first + len(piece)))
                self.committed[first : first + len(piece)] = piece
            self.durable[:] = self.committed


def after_power_loss(steps, seed: int | None, *, zeros: bool = True) -> tuple[Model, bytes]:
    with tempfile.TemporaryDirectory() as folder:
        volume = Volume(
            Backing(Path(folder)),
            LedgerRecorder(),
            Device(),
            any_sync_stores_names=True,
            zeros=zeros,
        )
        handle, model = volume.create("f", os.O_RDWR, 0o644, None), Model()
        volume.fsync_directory("")
        for number, (what, first, length) in enumerate(steps, 1):
            model.step(volume, handle, what, (first, first + length), number)
        volume.power_loss(None if seed is None else random.Random(seed).randrange)
        return model, Path(folder, "files", "f").read_bytes()


@pytest.mark.slow
@given(STEPS)
def test_a_power_loss_leaves_what_was_synced_or_committed(steps):
    """Whatever was written, punched and truncated."""
    model, left = after_power_loss(steps, None)

    assert left == model.durable


@pytest.mark.slow
@given(STEPS, st.integers(0, 1000))
def test_a_torn_file_has_old_and_new_sectors_and_no_gap_in_what_was_appended(steps, seed):
    """Or nothing has survived at all. The disk is one without zeros."""
    model, left = after_power_loss(steps, seed, zeros=False)
    old = bytes(model.committed)
    if left == model.durable:
        return

    assert len(old) <= len(left) <= len(model.seen)
    assert left[len(old) :] == model.seen[len(old) : len(left)]
    for at in range(0, len(old), SECTOR):
        sector = slice(at, min(len(old), at + SECTOR))
        assert left[sector] in (old[sector], model.seen[sector])


@pytest.mark.slow
@given(STEPS, st.integers(0, 1000))
def test_zeros_never_take_the_place_of_what_was_synced(steps, seed):
    """Each byte is the stored one, or that of a later write or hole at its place."""
    model, left = after_power_loss(steps, seed)
    if left == model.durable:
        return
    old = model.committed.ljust(len(left), b"\0")

    assert len(model.committed) <= len(left) <= len(model.seen)
    for at, byte in enumerate(left):
        if byte not in (old[at], model.seen[at]):
            later = enumerate(steps[old[at] :], old[at] + 1)
            assert byte in [
                number if what == "write" else 0
                for number, (what, first, length) in later
                if what in ("write", "punch") and first <= at < first + length
            ]
