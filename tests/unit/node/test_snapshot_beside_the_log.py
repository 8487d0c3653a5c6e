"""Snapshots that are complete on disk, but missing in the log because of a crash."""

import pytest
from node_lab import Lab

from reprise.cluster.reference.node.node import ReferenceNode
from reprise.cluster.reference.probe import SimulatedCrash
from reprise.cluster.requests import CrashOrder


def snapshot_now(lab: Lab, node: ReferenceNode) -> None:
    """Take a local snapshot to its end."""
    node.replicas[0].start_snapshot()
    while node.deadline_ns(lab.now_ns) == lab.now_ns:
        node.work(lab.now_ns)


def test_a_snapshot_that_the_log_does_not_know_does_not_cost_the_one_it_knows():
    """A node dies between a snapshot's files and its record, takes an older one in its next
    incarnation, and starts again.
    """
    lab = Lab(snapshots_kept=1, snapshot_threshold=0, applied_index_durability="snapshot")
    node = lab.lead()
    for sequence in range(1, 6):
        assert lab.put("k", sequence, sequence).status == "ok"
    node.arm(CrashOrder(point="snap.raft_snap_file_written"))
    with pytest.raises(SimulatedCrash):
        snapshot_now(lab, node)
    lab.die(power=True)
    node = lab.start()
    applied = node.state(0)["applied"]
    assert applied < 6  # the hard state lags, so the store was rebuilt to before the lost snapshot
    snapshot_now(lab, node)
    assert node.state(0)["snapshot_index"] == applied
    lab.die()

    again = lab.start()

    assert again.state(0)["applied"] == applied
    lab.wake(400_000_000)
    assert lab.ask("get", key="k").value["value"] == 5
