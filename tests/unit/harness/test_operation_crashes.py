"""Which crashes of a recording are explored; and where the disk holds a program."""

from __future__ import annotations

import errno
import threading

import pytest

from reprise.cluster.worlds.disks.mounted.crash_gate import CrashGate
from reprise.cluster.worlds.disks.mounted.messages import HeldOperation
from reprise.cluster.worlds.disks.recorded_operations import FileOperation, FileRecording
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.world import DiskCrash
from reprise.commands.campaign.explore.operation_crashes import crashes_of
from reprise.commands.campaign.explore.single_node import start_failure
from reprise.harness.errors import UserMistake


def test_a_crash_is_named_by_the_operation_that_follows_it() -> None:
    """Operations count by kind from the given time; outputs name nothing, the end is after one."""
    kinds = ["sync", "write", "create", "write", "output", "fsync", "write"]
    operations = [FileOperation(kind, path="log", at_ns=at) for at, kind in enumerate(kinds)]
    recording = FileRecording(operations=operations, start=1, data="", stacks=[])

    found = crashes_of(recording, 2, power=True)

    assert {
        point: (crash.operation, crash.number, crash.after) for point, (crash, _) in found.items()
    } == {
        2: ("create", 1, False),
        3: ("write", 1, False),
        4: ("fsync", 1, False),
        5: ("fsync", 1, False),
        6: ("write", 2, False),
        7: ("write", 2, True),
    }
    assert all(crash.power for crash, _ in found.values())


def test_the_gate_counts_only_what_matches_and_strikes_once() -> None:
    """The second fsync of a log is held until it is released, and then fails; later ones pass."""
    strikes: list[HeldOperation] = []
    gate = CrashGate(strikes.append)
    gate.arm(DiskCrash("fsync", "*/log.?", number=2))
    met = [
        gate.meet(operation, path) is not None
        for operation, path in [
            ("fsync", "a/log.1"),
            ("write", "a/log.1"),
            ("fsync", "a/other"),
            ("fsync", "a/b/log.2"),
            ("fsync", "a/log.1"),
        ]
    ]
    threading.Timer(0.01, gate.release).start()
    with pytest.raises(OSError, match="killed here") as raised:
        gate.hold("fsync", "a/b/log.2")

    assert met == [False, False, False, True, False]
    assert strikes == [HeldOperation("fsync", "a/b/log.2")]
    assert raised.value.errno == errno.EIO


def test_a_cluster_that_does_not_start_alone_needs_another_phase() -> None:
    """That is one line for the user; the log is for a program that is no cluster."""
    alone = start_failure("db", 1, "no answer", "the log")
    cluster = start_failure("db", 3, "no answer", "the log")

    assert isinstance(alone, WorldFailed)
    assert str(alone) == "db did not start without crashes: no answer\nthe log"
    assert isinstance(cluster, UserMistake)
    assert str(cluster) == (
        "db does not start as a single node, where len(node.nodes) is 1: no answer; "
        "--phase cluster starts all 3 nodes"
    )
