"""The aimed faults alone find a bug of each guarantee, whatever the seed.

The load only writes keys and no nemesis runs, so nothing else can replay a registration.
"""

import msgspec
import pytest

from reprise.cluster.reference.encryption.applier import EncryptionApplier
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.journal import RaftJournal
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.guarantees import EARNING
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.reports.job_lines import job_guarantees

pytestmark = pytest.mark.slow


def simulated(seed, parts=None, compat="", **options):
    calm = {"put_percent": 100, "snapshot_threshold": 8, "loss_percent": 0, "poison": "none"}
    scenario = Scenario(
        workload="registry",
        nodes=3,
        seed=seed,
        # Each seed ends its load at another distance from the next snapshot.
        time_limit_s=1.0 + seed / 20,
        rate=20.0,
        nemesis=["none"],
        compat=compat,
        options={**EARNING, **calm, **options},
    )
    tape = Tape(seed)
    plan = make_plan(scenario, tape)
    return simulate_plan(msgspec.structs.replace(plan, parts=parts or plan.parts), tape).results


def broken(results):
    lines = job_guarantees([Summary.of_run(results)], ["one seed"])
    return [line.words for line in lines if line.mark == "✗"]


def test_the_aimed_kill_replays_one_older_and_one_equal_epoch():
    """No snapshot comes between the two entries."""
    for seed in range(24):
        results = simulated(seed, aimed_power_loss=False)

        assert results.valid is True
        assert results.facts["replayed_older_epochs"] == results.facts["replayed_equal_epochs"] == 1


@pytest.mark.parametrize("poison", ["none", "rollback"])
def test_the_original_rules_break_only_the_replay_of_an_older_epoch(poison):
    """The replica that is stuck at that replay is not blamed for the rollback too."""
    for seed in range(6):
        results = simulated(seed, compat="original", poison=poison)

        assert broken(results) == ["replays of an older epoch changed nothing"]


class KnowsOnlyTheFirstEpoch(EncryptionApplier):
    """Takes an epoch for equal only while its row has never risen."""

    def decide(self, row, registration, index, row_index):
        decision = super().decide(row, registration, index, row_index)
        has_risen = row is not None and row.first_seen_epoch != row.last_seen_epoch
        return "inconsistent" if decision == "noop" and has_risen else decision


def test_the_equal_epoch_is_replayed_over_a_row_that_has_risen():
    """A new row would not show this bug."""
    for seed in range(4):
        results = simulated(seed, Components(applier=KnowsOnlyTheFirstEpoch))

        assert broken(results) == ["replays of an equal epoch changed nothing"]


def test_a_commit_that_no_majority_has_on_disk_breaks_synced_writes(monkeypatch):
    """The checker of Raft sees it first, but the user's guarantee gets the cross."""
    monkeypatch.setattr(Raft, "_must_sync", lambda _raft, entries, _hard_state: not entries)

    assert "synced writes survived" in broken(simulated(0))


class SyncsNoEntries(RaftJournal):
    """Syncs only terms and votes."""

    def write(self, entries, hard_state, *, sync):
        return super().write(entries, hard_state, sync=sync and not entries)


def test_only_the_aimed_power_loss_shows_entries_that_were_silently_not_synced():
    """The run then ends soon, instead of waiting at each further step."""
    parts = Components(journal=SyncsNoEntries)
    for seed in range(4):
        spared = simulated(seed, parts, snapshot_threshold=1000, aimed_power_loss=False)
        results = simulated(seed, parts, snapshot_threshold=1000)

        assert (spared.valid, results.valid) == (True, False)
        marks = {
            line.words: line.mark for line in job_guarantees([Summary.of_run(results)], ["it"])
        }
        assert marks["synced writes survived"] != "✓"
        assert results.duration_ns < 30 * 10**9
