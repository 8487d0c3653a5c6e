"""A pass after power losses needs files that they could take."""

import pytest

from reprise.cluster.trace import Stopped, WorkLost
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.run.unused_disks import FILES, NEEDS_CONTROL, NOT_FSYNCED, UnusedDisks


@pytest.mark.parametrize(
    ("cause", "files", "valid"),
    [("power", False, "unknown"), ("power", True, True), ("kill", False, True)],
)
def test_power_losses_of_empty_disks_prove_nothing(cause, files, valid):
    """One node with a file is enough, and kills take nothing from a disk."""
    stop = Stopped(at_ns=1, node="n1", incarnation=1, cause=cause, exit_code=-9)
    state = {"n1": {"0": {FILES: files}}, "n2": {"0": {FILES: False}}}

    run = Run(nodes=("n1", "n2"), history=[], trace=[stop], options={}, final_state=state)

    assert UnusedDisks().check(run).valid == valid


def test_files_that_lost_something_are_counted():
    """A file counts once for each power loss that took something from it."""
    losses = [(("log", 0, 9), ("data", 3, 4)), (("log", 5, 7),)]
    trace = [Stopped(at_ns=1, node="n1", incarnation=1, cause="power", exit_code=-9)]
    trace += [
        WorkLost(at_ns=2, node="n1", incarnation=1, files=files, names=()) for files in losses
    ]
    nothing_left = {"n1": {"0": {FILES: False}}}

    run = Run(nodes=("n1",), history=[], trace=trace, options={}, final_state=nothing_left)
    verdict = UnusedDisks().check(run)

    assert (verdict.valid, verdict.facts) == (
        True,
        {NOT_FSYNCED: {"log": 2, "data": 1}, NEEDS_CONTROL: 1},
    )
