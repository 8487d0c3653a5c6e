"""If a node cannot start because synced entries are gone, that loss is the finding.

Method: logs that remove too much, and a log that refuses a disk on which nothing is missing.
"""

import msgspec
import pytest

from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.journal import RaftJournal
from reprise.cluster.reference.storage.wal import LogDamaged, WriteAheadLog
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.harness.records.failure_cause import signatures_of
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.reports.job_lines import job_guarantees

pytestmark = pytest.mark.slow

CALM = {"put_percent": 50, "loss_percent": 0, "poison": "none", "snapshot_threshold": 1000}


def simulated(journal, seed=0, nodes=3, **options):
    options = {**CALM, "durability": "data", "aimed_snapshot": True, **options}
    scenario = Scenario(
        workload="registry",
        nodes=nodes,
        seed=seed,
        time_limit_s=1.0,
        nemesis=["none"],
        options=options,
    )
    tape = Tape(seed)
    plan = msgspec.structs.replace(make_plan(scenario, tape), parts=Components(journal=journal))
    return simulate_plan(plan, tape).results


def crosses(results):
    return [
        guarantee.words
        for guarantee in job_guarantees([Summary.of_run(results)], ["it"])
        if guarantee.mark == "✗"
    ]


class ForgetsOldSegments(RaftJournal):
    """After a start, it takes the segments that it has found for empty."""

    def __init__(self, log, recovered):
        super().__init__(log, recovered)
        self._last_index = {}


@pytest.mark.parametrize("durability", ["data", "every", "snapshot"])
def test_entries_that_a_snapshot_has_removed_too_early_break_synced_writes(durability):
    """The node's exit follows from that, although it is all that the trace shows."""
    for seed in range(3):
        results = simulated(ForgetsOldSegments, seed, durability=durability)

        assert crosses(results) == ["synced writes survived"]
        assert signatures_of(results) == ["durability: votes-and-log-survive"]


class RemovesASegmentInTheMiddle(WriteAheadLog):
    """It removes the last segment before the current one, whatever that holds."""

    def release(self, before_segment):
        if len(self._segments) > 2:
            self._disk.unlink(self._path(self._segments[-2]))
            self._disk.fsync_dir(self._directory)


def test_so_do_those_that_are_missing_from_a_log_that_cannot_be_opened():
    """The other segments are read one by one."""
    journal = type("Holey", (RaftJournal,), {"log": RemovesASegmentInTheMiddle})

    results = simulated(journal, stress_disks=True)

    assert crosses(results) == ["synced writes survived"]


class RefusesSeveralSegments(WriteAheadLog):
    """It takes any log with more than one segment for damaged."""

    def _present_segments(self):
        if len(numbers := super()._present_segments()) > 1:
            raise LogDamaged("too many segments")
        return numbers


def test_a_node_that_refuses_a_whole_disk_has_lost_nothing():
    """Its failure gets a line of its own."""
    results = simulated(type("Picky", (RaftJournal,), {"log": RefusesSeveralSegments}))

    assert results.valid is False
    assert results.checkers["durability"].valid is True
    assert "synced writes survived" not in crosses(results)


@pytest.mark.parametrize("nodes", [1, 3])
def test_the_correct_cluster_survives_both_crashes_of_the_aimed_snapshot(nodes):
    """A single node commits its entries by itself."""
    results = simulated(RaftJournal, nodes=nodes)

    assert results.valid is True
    assert results.facts["crash_points_hit"] == {"wal.after_fsync": 1, "snap.purged": 1}
