"""A sync that takes time leaves what one without any time would have left at its beginning."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from reprise.cluster.worlds.disks.mounted import sync_order
from reprise.cluster.worlds.disks.mounted.backing import Backing
from reprise.cluster.worlds.disks.mounted.device import Device
from reprise.cluster.worlds.disks.mounted.recorder import LedgerRecorder
from reprise.cluster.worlds.disks.mounted.volume import Volume

pytestmark = pytest.mark.slow

FILES = st.sampled_from("ab")
PLACES = st.integers(0, 12).map(lambda number: number * 1000)
SPANS = st.none() | st.tuples(PLACES, PLACES).map(lambda ends: (min(ends), max(ends) + 1))
LATER = st.integers(0, 5)
"""After how many more steps a sync ends."""
STEPS = st.lists(
    st.tuples(st.just("write"), FILES, PLACES)
    | st.tuples(st.just("truncate"), FILES, PLACES)
    | st.tuples(st.just("create"))
    | st.tuples(st.just("sync"), FILES | st.just(""), SPANS, LATER, st.booleans()),
    max_size=14,
)


def left_by(steps: list[tuple], *, takes_time: bool, ext4: bool) -> dict[str, bytes]:
    """Carry out the steps and cut the power. Under `ext4` a sync waits for the one before it."""
    with tempfile.TemporaryDirectory() as folder:
        volume = Volume(
            Backing(Path(folder)), LedgerRecorder(), Device(), any_sync_stores_names=ext4
        )
        handles = {name: volume.create(name, os.O_RDWR, 0o644, None) for name in "ab"}
        volume.settle()
        ends: list[tuple] = []
        for at, (kind, *how) in enumerate(steps):
            for end in [due for due in ends if due[0] < at or (ext4 and kind == "sync")]:
                ends.remove(end)
                end[1](*end[2:])
            if kind == "write":
                volume.write(how[0], handles[how[0]], bytes([at + 1]) * 1500, how[1])
            elif kind == "truncate":
                volume.truncate(*how)
            elif kind == "create":
                volume.release(volume.create(f"new{at}", os.O_RDWR, 0o644, None))
            else:
                name, span, later, is_killed = how
                sync = (
                    volume.begin_sync(handles[name], data_only=True, span=span)
                    if name
                    else volume.begin_directory_sync("")
                )
                end = (volume.cancel_sync, sync) if is_killed else (volume.end_sync, name, sync)
                ends.append((at + later * takes_time, *end))
        for end in ends:
            end[1](*end[2:])
        volume.power_loss(None)
        return {path.name: path.read_bytes() for path in Path(folder, "files").iterdir()}


APPENDED_MEANWHILE = [("write", "a", 0), ("sync", "a", None, 2, False), ("write", "a", 2000)]


@settings(max_examples=150, deadline=None)
@given(STEPS, st.booleans())
@example([*APPENDED_MEANWHILE, ("create",)], True)
@example([*APPENDED_MEANWHILE, ("sync", "a", (2000, 2001), 0, False)], False)
def test_a_sync_stores_what_was_there_when_it_began(steps: list[tuple], ext4: bool) -> None:
    """That holds for bytes, lengths and names, also if syncs overlap or are broken off."""
    assert left_by(steps, takes_time=True, ext4=ext4) == left_by(steps, takes_time=False, ext4=ext4)


def test_a_sync_that_waits_through_too_many_steps_counts_as_written_back(monkeypatch) -> None:
    """The steps of a file are bounded; what came after its beginning is still lost."""
    monkeypatch.setattr(sync_order, "_STEPS_MAX", 2)
    steps = [("write", "a", 0), ("sync", "a", None, 5, True), *3 * [("write", "a", 2000)]]

    assert left_by(steps, takes_time=True, ext4=True)["a"] == b"\1" * 1500
