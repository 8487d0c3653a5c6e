"""A disk control shows nothing unless it has read from the disks that were put back."""

from types import SimpleNamespace

from reprise.harness.checkers.run.availability import CATCH_UP
from reprise.harness.checkers.run.disk_control import DiskControl
from reprise.harness.history.operation import NEMESIS, Operation


def verdict_with(*reads):
    started = {"process": NEMESIS, "type": "info", "f": CATCH_UP, "value": {"behind": {}}}
    write = [{"process": 0, "type": kind, "f": "add", "value": 1} for kind in ("invoke", "ok")]
    events = [*write, started, started, *reads, started]
    history = [Operation(index=index, **event) for index, event in enumerate(events)]
    return DiskControl("set").check(SimpleNamespace(history=history))


def test_a_control_without_reads_is_unknown():
    """It has not seen the data go."""
    assert verdict_with().valid == "unknown"


def test_a_control_whose_read_finds_nothing_passes():
    """The data went with the disks."""
    read = {"process": 0, "f": "read"}

    verdict = verdict_with(
        {**read, "type": "invoke", "value": None}, {**read, "type": "ok", "value": []}
    )

    assert verdict.valid is True
