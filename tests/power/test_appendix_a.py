"""The scenarios of registrations in ``examples/`` (A1 to A5), in all their variants.

Goal: what the seed promises holds wherever a node is struck between the effect of a registration
and its applied index: the replay changes nothing, a rollback and an identity collision halt every
replica for good, and no race lets either through the leader's check. Method: the files in
``examples/`` with their faults varied; beside the verdict, every promise is read off trace, history
and disks here once more.
"""

import re

import msgspec
import pytest
from appendix_a import (
    EXAMPLES,
    VARIANTS,
    check_equal_epoch_replay,
    equal_epoch_replay,
    events,
    example,
)

from reprise.cluster.reference.encryption.registry_rows import decode_row
from reprise.cluster.trace import Applied, Halted, Stopped
from reprise.commands.campaign.reference.simulation import simulate


def run(scenario, seed):
    finished = simulate(msgspec.structs.replace(scenario, seed=seed))
    assert finished.results.valid is True, (seed, finished.results.evidence)
    return finished


@pytest.mark.slow
@pytest.mark.parametrize("variant", VARIANTS, ids=str)
def test_equal_epoch_replays_change_nothing(variant, thorough):
    """A1': struck after the effect and before the applied index, a node replays the registration as
    a no-op.
    """
    scenario = equal_epoch_replay(*variant)
    for seed in range(100 if thorough else 2):
        check_equal_epoch_replay(run(scenario, seed), variant)


SCENARIOS = sorted(
    path.stem
    for path in EXAMPLES.glob("*.toml")
    if "Seeded bug that it catches" in path.read_text()
)


@pytest.mark.long(
    "bugs",
    gate=[
        "a1-all-nodes-twice",
        "a1-equal-epoch-replay",
        "a2-rollback-halts",
        "a3-collision-equal",
        "a3-collision-greater",
        "a3-collision-less",
    ],
)
@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    SCENARIOS,
)
def test_a_scenario_is_valid_and_catches_its_bug(name):
    """Each file names a seeded bug: without it the run is valid, and with it some seed is not."""
    (bug,) = re.findall(r"^# Seeded bug that it catches: (\S+)\.$", text_of(name), re.MULTILINE)
    run(example(name), 0)
    planted = msgspec.structs.replace(example(name), bug=bug)
    assert any(
        simulate(msgspec.structs.replace(planted, seed=seed)).results.valid is False
        for seed in range(10)
    )


def text_of(name):
    return (EXAMPLES / f"{name}.toml").read_text()


def check_halts(finished, error_class):
    """Every replica halts at one index with exit code 78, at each of three starts, and leaves the
    row as it was.
    """
    halts = events(finished, Halted)
    (index,) = {event.index for event in halts}
    assert {event.error_class for event in halts} == {error_class}
    for node in ("n1", "n2", "n3"):
        exits = [
            e.exit_code for e in events(finished, Stopped) if e.node == node and e.cause == "halt"
        ]
        assert exits[:3] == [78, 78, 78]
    refused = [e for e in events(finished, Applied) if e.index == index]
    (row,) = {event.row_before for event in refused}
    assert decode_row(row).last_seen_epoch == 5
    assert all(e.decision == "halt" and e.row_after == row and not e.row_writes for e in refused)
    assert max(event.index for event in events(finished, Applied)) == index


def check_refusals(finished, count):
    """The leader's check refused what would have halted: definitely, and nothing of it was
    committed.
    """
    asked = [op for op in finished.history if op.f == "register" and op.type != "invoke"]
    refused = [op for op in asked if "FailedPrecondition" in op.error]
    assert [op.type for op in refused] == ["fail"] * count
    for op in refused:
        wanted = (op.value["dek_id"], op.value["full_node_id"], op.value["epoch"])
        committed = {
            e.index
            for e in events(finished, Applied)
            if (e.dek_id, e.full_node_id, e.epoch_entry) == wanted
        }
        assert committed <= {op.value["index"] for op in asked if op.type == "ok"}


HALTING = {
    "a2-rollback-halts": ("LocalEpochRollback", 1),
    "a3-collision-less": ("WriterUint16Collision", 3),
    "a3-collision-equal": ("WriterUint16Collision", 3),
    "a3-collision-greater": ("WriterUint16Collision", 3),
}


@pytest.mark.parametrize("name", HALTING)
def test_rollbacks_and_collisions_halt_every_replica(name, thorough):
    """A2', A3': the entry past the check halts each replica, at every start; the check itself lets
    none through.
    """
    error_class, refusals = HALTING[name]
    for seed in range(100 if thorough else 2):
        finished = run(example(name), seed)
        check_halts(finished, error_class)
        check_refusals(finished, refusals)


@pytest.mark.slow
def test_concurrent_registrations_halt_nothing(thorough):
    """Many clients register one writer while leaders change: no replica ever halts."""
    time_limit_s, seeds = (6.0, range(100)) if thorough else (4.0, [1])
    base = example("concurrent-registrations")
    # A run shorter than the file's may draw faults that spare its leader.
    stimuli = {"concurrent_registrations": base.stimuli["concurrent_registrations"]}
    scenario = msgspec.structs.replace(base, time_limit_s=time_limit_s, stimuli=stimuli)
    changed = 0
    for seed in seeds:
        finished = run(scenario, seed)
        facts = finished.results.facts
        changed += facts["leader_changes"] > 0
        assert facts["halts"] == 0
    assert changed >= 0.9 * len(seeds)


@pytest.mark.parametrize("name", ["a1-equal-epoch-replay", "a1-all-nodes-twice"])
def test_the_example_files_are_valid_runs(name):
    """What stands in examples/ and is not run above ends valid, too."""
    run(example(name), 0)


@pytest.mark.long("bugs")
@pytest.mark.slow
def test_the_snapshot_window_is_crossed_at_every_point():
    """A5: power lost at each point of a snapshot, on a follower and on the leader; all replicas
    agree, snapshots included.
    """
    finished = run(example("a5-snapshot-window"), 1)
    registered = sum(op.f == "register" and op.type == "ok" for op in finished.history)
    written = sum(op.f == "write" and op.type == "ok" for op in finished.history)
    assert 0.65 <= registered / (registered + written) <= 0.75
    assert finished.results.facts["snapshot_hashes_compared"] > 100
