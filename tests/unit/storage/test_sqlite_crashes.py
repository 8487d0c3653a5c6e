"""Crashes raised inside the file callbacks of SQLite, at every kind of call, thousands of times.

Goal: after a crash at any call, no acknowledged batch is lost, the store has the state after some
batch, and SQLite leaves no error in C code, no open connection and no write to the failed disk.

Method: a disk that raises `SimulatedCrash` at the nth call. Each round opens the store, compares it
with the model, and writes batches until the crash, which is a kill or a power loss at random.
"""

from __future__ import annotations

import random
import sys
from collections import Counter

import pytest

from reprise.cluster.reference.probe import SilentProbe, SimulatedCrash
from reprise.cluster.reference.storage.directories import make_directories
from reprise.cluster.reference.storage.sim_disk import SimDisk
from reprise.cluster.reference.storage.sqlite_store import SqliteStore

KEYS = 20


def expected_rows(applied):
    """The rows after batch number `applied`: the last KEYS batches have written one key each."""
    first = max(1, applied - KEYS + 1)
    return {b"k%d" % (n % KEYS): b"%d" % n * 30 for n in range(first, applied + 1)}


def one_life(deadly, disk, draw, last, acknowledged):
    """Live until the deadline; return (last batch begun, last batch acknowledged, the deadline)."""
    doomed, deadline = deadly(disk, draw.randrange(1, 60 if draw.random() < 0.9 else 500))
    store = None
    try:
        store = SqliteStore.open(doomed, "store", SilentProbe())
        applied = store.applied_index()
        assert acknowledged <= applied <= last
        assert dict(store.scan(b"k")) == expected_rows(applied)
        last = applied
        while True:
            last += 1
            sync = draw.random() < 0.5
            row = (b"k%d" % (last % KEYS), b"%d" % last * 30)
            store.batch([row], applied_index=last, sync=sync)
            if sync:
                acknowledged = last
    except SimulatedCrash:
        if draw.random() < 0.5:
            disk.kill()
        else:
            disk.power_loss(draw.randrange)
        if store is not None:
            store.abandon()
    return last, acknowledged, deadline


def many_crashes(count, deadly, monkeypatch):
    """Crash `count` times, and return the last batch that was acknowledged."""
    unraisable = []
    monkeypatch.setattr(sys, "unraisablehook", unraisable.append)
    draw = random.Random(count)
    disk = SimDisk()
    make_directories(disk, "store")
    last = acknowledged = 0
    dead_calls = Counter()
    deaths = 0
    for _ in range(count):
        last, acknowledged, deadline = one_life(deadly, disk, draw, last, acknowledged)
        dead_calls += deadline.calls_of_the_dead
        deaths += deadline.left == 0
    assert unraisable == []
    assert dead_calls == Counter()
    assert deaths == count
    return acknowledged


@pytest.mark.slow
def test_crashes_inside_callbacks_lose_nothing(deadly, monkeypatch, thorough, left_open):
    """No incarnation loses or leaks anything."""
    count = 10_000 if thorough else 300
    assert many_crashes(count, deadly, monkeypatch) > count
    assert left_open() == []


@pytest.mark.slow
def test_a_creation_may_die_at_every_call(deadly):
    """Whatever a power loss leaves of a store that was being created, the next opening
    makes one.
    """
    calls = 0
    for seed in range(8):
        for calls in range(1, 100):
            disk = SimDisk()
            make_directories(disk, "store")
            doomed, deadline = deadly(disk, calls)
            try:
                SqliteStore.open(doomed, "store", SilentProbe()).abandon()
            except SimulatedCrash:
                disk.power_loss(random.Random(seed).randrange)
            store = SqliteStore.open(disk, "store", SilentProbe())
            assert store.scan(b"") == []
            store.close()
            if deadline.left:
                break
    assert 15 < calls < 99
