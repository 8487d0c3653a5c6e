"""The simulated seeds of ``reprise run`` test the three guarantees broadly.

Method: appliers that are wrong only for some rollbacks, or that hide their writes.
"""

from __future__ import annotations

import msgspec
import pytest

from reprise.cluster.reference.encryption.applier import EncryptionApplier
from reprise.cluster.reference.encryption.errors import LocalEpochRollback
from reprise.cluster.reference.encryption.key_applier import KeyApplier
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.reference.node.crash_points import CATALOGUE, SEGMENT_POINTS
from reprise.cluster.reference.node.journal import RaftJournal
from reprise.cluster.reference.storage.wal import WriteAheadLog
from reprise.cluster.trace import Halted, Started
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.event_order import scenario_by_events
from reprise.commands.campaign.reference.guarantees import needed_under_keys
from reprise.commands.campaign.reference.main_job import MAIN_JOB
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.requirements import check_requirements
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.commands.campaign.run.world_errors import UnsupportedByWorld
from reprise.commands.campaign.search.choices import MAIN_JOB_SEEDS
from reprise.commands.campaign.subjects.reference.subject import USUAL
from reprise.harness.scenario import Scenario
from reprise.workloads.reference.registry import POISONS, ROLLBACKS

pytestmark = pytest.mark.slow

UNDER_KEYS = needed_under_keys(Scenario(workload="registry", **MAIN_JOB["sim"]))


def simulated(seed, parts=None, **fields):
    fields = {**USUAL["sim"], **MAIN_JOB["sim"], **fields}
    tape = Tape(seed)
    plan = make_plan(Scenario(workload="registry", seed=seed, **fields), tape)
    return simulate_plan(msgspec.structs.replace(plan, parts=parts or plan.parts), tape)


def first_finding(**parts):
    if "applier" in parts:  # nodes with data keys extend it
        parts["key_applier"] = type("WithKeys", (parts["applier"], KeyApplier), {})
    for seed in range(MAIN_JOB_SEEDS):
        results = simulated(seed, Components(**parts)).results
        if results.valid is False:
            return results.evidence[0]["what"]
    return "every seed passed"


@pytest.mark.long("seeds")
def test_the_seeds_reach_every_crash_point_and_every_ending():
    """Only the points of membership changes need another nemesis."""
    runs = [simulated(seed).results for seed in range(MAIN_JOB_SEEDS)]

    assert {run.valid for run in runs} == {True}
    hit = {point for run in runs for point in run.facts["crash_points_hit"]}
    assert hit == {point for point in CATALOGUE | SEGMENT_POINTS if not point.startswith("join.")}
    assert {run.plan["poison"] for run in runs} == {*POISONS}
    assert {run.plan["rollback"] for run in runs if run.facts["rollbacks_halted"]} == {*ROLLBACKS}
    assert all(any(run.facts.get(fact) for run in runs) for fact in UNDER_KEYS)
    assert not any(fact.endswith("on_trust") for run in runs for fact in run.facts)


OVERLOOKED = {
    "above the first epoch": lambda row, epoch, _: epoch > row.first_seen_epoch,
    "to the first epoch": lambda row, epoch, _: epoch == row.first_seen_epoch,
    "below the first epoch": lambda row, epoch, _: epoch < row.first_seen_epoch,
    "to zero": lambda _row, epoch, _: epoch == 0,
    "by one": lambda row, epoch, _: epoch == row.last_seen_epoch - 1,
    "by many": lambda row, epoch, _: epoch < row.last_seen_epoch - 4,
    "right after a change": lambda _row, _epoch, age: age == 1,
    "long after a change": lambda _row, _epoch, age: age > 10,
}


@pytest.mark.long("bugs", gate=["by one"])
@pytest.mark.parametrize("kind", OVERLOOKED)
def test_an_applier_that_overlooks_one_kind_of_rollback_is_caught(kind):
    """It takes such an entry for a replay, and halts at all others."""

    class Overlooking(EncryptionApplier):
        def decide(self, row, registration, index, row_index):
            decision = super().decide(row, registration, index, row_index)
            epoch, age = registration.local_epoch, index - row_index
            is_overlooked = decision == "rollback" and OVERLOOKED[kind](row, epoch, age)
            return "noop_older" if is_overlooked else decision

    assert "must halt at entry" in first_finding(applier=Overlooking)


@pytest.mark.parametrize(
    ("rollback", "restarts", "restores", "snapshots"),
    [
        ("at-once", 0, 0, 0),
        ("after-kill", 5, 0, 0),
        ("after-power-loss", 5, 0, 0),
        ("after-snapshot", 0, 0, 5),
        ("after-restore", 5, 5, 5),
    ],
)
def test_every_node_goes_through_what_the_rollback_names(rollback, restarts, restores, snapshots):
    """Nothing else restarts a node or takes a snapshot in these runs."""
    calm = {"durability": "data", "snapshot_threshold": 0, "halt_strike": "none"}
    run = simulated(
        1, nemesis=["none"], options={"poison": "rollback", "rollback": rollback, **calm}
    )

    before_halt = run.trace[: [*map(type, run.trace)].index(Halted)]
    starts = [event for event in before_halt if type(event) is Started and event.incarnation > 1]
    assert run.results.valid is True
    assert len(starts) == restarts
    assert sum(event.restored and event.snapshot_index > 0 for event in starts) == restores
    assert run.results.facts["snapshots"] == snapshots


def test_a_load_without_rows_gets_the_rollback_of_a_new_one():
    """A shrunk run may have no registration left."""
    options = {"rollback": "after-kill", "put_percent": 100}

    results = simulated(1, nemesis=["none"], options=options).results

    assert results.valid is True
    assert results.facts["rollbacks_halted"] >= 3


class WritesAtReplays(EncryptionApplier):
    """Writes an unchanged row again, and reports no write."""

    def apply_registration(self, index, registration):
        result = super().apply_registration(index, registration)
        if result.decision == "noop_older":
            self._registry.set_registry_row(result.key, result.seen.value, result.seen.row_index)
        return result


class WritesAtRollbacks(EncryptionApplier):
    """The same before it halts."""

    def apply_registration(self, index, registration):
        try:
            return super().apply_registration(index, registration)
        except LocalEpochRollback as halt:
            key = self.row_key(registration)
            self._registry.set_registry_row(key, halt.seen.value, halt.seen.row_index)
            raise


@pytest.mark.parametrize("applier", [WritesAtReplays, WritesAtRollbacks])
def test_the_disk_shows_a_write_that_the_node_does_not_report(applier):
    """Neither the row nor the node's counter differs."""
    assert "wrote to its disk" in first_finding(applier=applier)


@pytest.mark.long("bugs")
def test_a_log_that_ignores_a_failed_fsync_is_caught():
    """Some seeds have failing disks."""

    class Careless(WriteAheadLog):
        def _fail(self, error):
            pass

    journal = type("CarelessJournal", (RaftJournal,), {"log": Careless})

    assert "was not fsynced" in first_finding(journal=journal)


@pytest.mark.parametrize("seed", range(4))
def test_failing_disks_are_refused_where_the_world_has_none(seed):
    """Also for a seed that would not draw them."""
    options = {"stress_disks": True}

    with pytest.raises(UnsupportedByWorld, match="with -o disk=mounted"):
        check_requirements(Scenario(workload="registry", world="local", seed=seed, options=options))


def test_a_run_with_failing_disks_gets_mounted_ones_in_a_real_world():
    """Otherwise ``replay --world local`` would refuse half of the main job's failures."""
    run = simulated(1, nemesis=["disk"])
    plan = make_plan(run.scenario, Tape(1))

    assert scenario_by_events(plan, run.history, run.trace, "local").options["disk"] == "mounted"


@pytest.mark.long("bugs")
def test_a_log_that_removes_segments_too_early_is_caught():
    """It keeps only the current one, which is nearly always enough if segments are large."""

    class Hasty(WriteAheadLog):
        def release(self, before_segment):
            super().release(self.current_segment)

    journal = type("HastyJournal", (RaftJournal,), {"log": Hasty})

    assert first_finding(journal=journal) != "every seed passed"
