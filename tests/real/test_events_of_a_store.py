"""The example store prints events: they show a mistake at its first restart, and raise no alarm for
the correct store.
"""

import shutil
from pathlib import Path

import pytest
import unreliable_lines

import reprise
from reprise.cluster.raft_events import KINDS, kind_of
from reprise.cluster.trace import Reported
from reprise.harness.store import RunFolder

pytestmark = [pytest.mark.real, pytest.mark.slow]

EXAMPLE = Path(__file__).parents[2] / "examples/raft_store"
RESTARTS = ["power follower", "await-writes 35", "restore touched", "await-calm"]
FAILOVER = ["power leader", "await-leader", "restore touched", "await-calm"]


def run(folder, steps, *, world="sim", source=EXAMPLE, snapshot_every=20):
    """Return the result of one episode."""
    episode = {"f": "episode", "when": {"kind": "at", "time_s": 0.3}, "value": {"steps": steps}}
    return reprise.run(
        "append",
        system=str(source / "system.py"),
        world=world,
        faults=[episode],
        options={"snapshot_every": snapshot_every},
        rate=50.0,
        concurrency=3,
        time_limit_s=0.5,
        seed=1,
        store=folder / "store",
    )


def planted(folder, file, old, new):
    """Return a copy of the example with one mistake."""
    source = Path(shutil.copytree(EXAMPLE, folder / "planted"))
    text = (source / file).read_text()
    assert old in text
    (source / file).write_text(text.replace(old, new))
    return source


def raft_findings(result):
    """Return the signatures of the causes that the events have shown."""
    evidence = RunFolder(Path(result.folder)).read_results().evidence
    return [
        (found["invariant"], found.get("message"))
        for found in evidence
        if found["checker"].startswith("raft") and not found.get("is_consequence")
    ]


@pytest.mark.long("runs")
def test_the_correct_store_prints_every_kind_and_raises_no_alarm_with_spoilt_lines(tmp_path):
    """They come late, are garbled or lost in a kill, or lack fields."""
    result = run(tmp_path, [*RESTARTS, *FAILOVER])

    trace = RunFolder(Path(result.folder)).read_trace()
    assert result.valid is True
    assert {kind_of(event.body) for event in trace if isinstance(event, Reported)} == {*KINDS}
    assert result.facts["restarts_compared"] == 2
    assert [what for seed in range(20) for what in unreliable_lines.alarms(trace, seed)] == []


@pytest.mark.long("runs", gate=["sim"])
@pytest.mark.parametrize("world", ["sim", "local"])
def test_a_vote_that_is_not_stored_shows_at_the_first_restart(world, tmp_path):
    """No client sees anything wrong."""
    source = planted(tmp_path, "replica.py", "[[term, vote]]", "[[term, None]]")

    result = run(tmp_path, FAILOVER, world=world, source=source)

    assert raft_findings(result) == [("persistence", "vote")]


@pytest.mark.long("runs")
def test_an_acknowledgement_before_the_fsync_shows_when_one_follower_loses_power(tmp_path):
    """The others still have the entry, so no client sees the loss."""
    early = "self.network.flush()\n            self.sync_log()\n"
    source = planted(tmp_path, "server.py", "self.sync_log()\n", early)
    steps = ["arm-disk follower power before fsync log 1", "await-crash", "restore touched"]

    result = run(tmp_path, [*steps, "await-calm"] * 3, source=source)

    assert raft_findings(result) == [("persistence", "entry")]


@pytest.mark.long("runs")
def test_a_state_that_a_restart_changes_breaks_the_guarantee_of_replays(tmp_path):
    """The ceiling of the clock is no part of `local_state`."""
    source = planted(tmp_path, "replica.py", '"register", "clock", ', '"register", ')
    steps = ["kill follower", "restore touched", "await-calm"]

    result = run(tmp_path, steps, source=source, snapshot_every=10000)

    assert raft_findings(result) == [("I6", "after a restart")]
