"""Example scenarios on real processes: the same files, crash points and verdicts as in simulation.

The other examples and modes, and all of them in containers, are in test_examples_on_real_nodes.py.
"""

import pytest
from appendix_a import events
from real_examples import run_example, run_replay_variant

from reprise.cluster.trace import HitPoint

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_an_equal_epoch_replay_on_processes_changes_nothing(tmp_path):
    """A process exits between effect and applied index, its files show that, and its replay is a
    no-op.
    """
    finished = run_example("a1-equal-epoch-replay", tmp_path)
    (hit,) = events(finished, HitPoint)
    (dump,) = [op for op in finished.history if op.f == "dump" and op.value.get("disks")]
    assert list(dump.value["disks"]) == [hit.node]
    assert dump.value["disks"][hit.node]["groups"]["0"]["store"]["applied"] < hit.index


@pytest.mark.long("reference")
def test_a_replay_after_a_power_loss_of_all_processes_changes_nothing(tmp_path):
    """Every node loses its power at the crash point, and rebuilds its store."""
    run_replay_variant(("snapshot", "power", "all", False), tmp_path)
