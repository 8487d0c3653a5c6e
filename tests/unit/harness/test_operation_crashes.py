"""Which crashes are explored, from the ledger of a run without crashes; and where the disk holds a
program.
"""

from __future__ import annotations

import errno
import threading

import pytest

from cluster.ledger import LedgerRecord
from cluster.worlds.errors import WorldFailed
from cluster.worlds.host.power_disk.crash_gate import CrashGate
from cluster.worlds.host.power_disk.messages import Strike
from cluster.worlds.world import DiskCrash
from commands.campaign.explore.log_lines import LINE_MAX, last_error
from commands.campaign.explore.operation_crashes import crashes_of, start_failure
from harness.errors import UserMistake

LEDGER = [
    LedgerRecord(number, operation, path)
    for number, (operation, path) in enumerate(
        [
            ("create", "new"),
            ("write", "new"),
            ("fsync", "new"),
            ("fsync", "new"),
            ("rename", "log"),
            ("fsync_dir", ""),
            ("write", "log"),
        ]
    )
]


@pytest.mark.parametrize(
    ("power", "expected"),
    [
        (False, ["write 1 new", "fsync 1 new", "write 2 log"]),
        (True, ["write 1 new", "fsync 1 new", "fsync 2 new", "rename 1 log", "write 2 log"]),
    ],
)
def test_crashes_that_leave_the_same_disk_are_explored_once(
    power: bool, expected: list[str]
) -> None:
    """A kill before the fsync of a write leaves what one before the next change leaves; a power
    loss does not.
    """
    found = crashes_of(LEDGER, power=power)

    assert [f"{crash.operation} {crash.number} {path}" for crash, path in found] == expected
    assert {crash.power for crash, _ in found} == {power}


def test_the_gate_counts_only_what_matches_and_strikes_once() -> None:
    """The second fsync of a log is held until it is released, and then fails; later ones pass."""
    strikes: list[Strike] = []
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
    assert strikes == [Strike("fsync", "a/b/log.2")]
    assert raised.value.errno == errno.EIO


@pytest.mark.parametrize(
    ("log", "expected"),
    [
        ("", ""),
        ("starting\nlistening\n", "listening"),
        (
            '[ERROR] agent: error="uuid string is wrong length"\n[INFO] agent: Exit code: code=1\n',
            '[ERROR] agent: error="uuid string is wrong length"',
        ),
        ("panic: " + "x" * 10_000, "panic: " + "x" * (LINE_MAX - 7) + "..."),
    ],
)
def test_a_finding_quotes_the_last_error_of_the_log(log: str, expected: str) -> None:
    """Programs often log that they exit after they have said why."""
    assert last_error(log) == expected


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
