"""What counts as a kill between apply and snapshot, and how the main job gets and shows one."""

import pytest
from msgspec.structs import replace

from reprise.cluster.crash_points import ALL_POINTS
from reprise.cluster.trace import Applied, Fault, Stopped
from reprise.commands.campaign.reference.main_job import MAIN_JOB, as_main_job
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.cli import main
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.reference.replay_window import ReplayWindow
from reprise.harness.scenario import Scenario
from reprise.reports.reference.window_picture import window_picture
from reprise.workloads.reference import registry


def applied(incarnation, index, node="n1", decision="kv"):
    fields = {"term": 1, "opcode": 0, "digest": 0, "replay": False, "decision": decision}
    return Applied(node=node, incarnation=incarnation, index=index, **fields)


def stopped(incarnation, cause="kill"):
    return Stopped(node="n1", incarnation=incarnation, cause=cause, exit_code=-9)


WIPE = Fault(node="n1", incarnation=0, action="disk-wipe", target="n1")


@pytest.mark.parametrize(
    ("trace", "kills", "entries"),
    [
        ([applied(1, 1), applied(1, 2), stopped(1), applied(2, 1), applied(2, 2)], 1, 2),
        ([applied(1, 1), stopped(1), applied(2, 2)], 0, 0),
        ([applied(1, 1), stopped(1)], 0, 0),
        ([applied(1, 1, "n2"), stopped(1), applied(2, 1)], 0, 0),
        ([applied(1, 1), stopped(1, "power"), applied(2, 1)], 0, 0),
        ([applied(1, 1), stopped(1), stopped(2, "halt"), applied(3, 1)], 0, 0),
        ([applied(1, 1), stopped(1), applied(2, 1), stopped(2), applied(3, 1)], 2, 2),
        ([applied(1, 1, decision="halt"), stopped(1), applied(2, 1, decision="halt")], 0, 0),
        ([applied(1, 1), stopped(1), WIPE, applied(2, 1)], 0, 0),
    ],
)
def test_a_kill_counts_only_if_an_applied_entry_is_applied_again(trace, kills, entries):
    """That is at the same node, and in its next process."""
    run = Run(nodes=("n1", "n2"), history=[], trace=trace, options={}, final_state={})

    facts = ReplayWindow().check(run).facts

    assert (facts["kills_before_snapshot"], facts["entries_replayed_after_kills"]) == (
        kills,
        entries,
    )


@pytest.mark.slow
@pytest.mark.parametrize("durability", ["data", "every", "snapshot"])
@pytest.mark.parametrize("nodes", [1, 3])
def test_the_aimed_kill_hits_the_window_without_any_other_fault(durability, nodes):
    """So it does in every mode of replay, and in a cluster of one."""
    options = {"aimed_kill": True, "poison": "none", "durability": durability}
    scenario = Scenario(workload="registry", nodes=nodes, time_limit_s=1.5, nemesis=["none"])

    results = simulate(replace(scenario, options=options)).results

    assert (results.valid, results.facts["kills"]) == (True, 1)
    assert results.facts["kills_before_snapshot"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("world", MAIN_JOB)
def test_every_part_of_the_main_job_aims_that_kill_and_needs_it(world):
    """Options of the user do not take it away."""
    chosen = {"options": {"snapshot_threshold": 8}}
    scenario = as_main_job(Scenario(workload="registry", world=world), chosen)

    assert scenario.options["aimed_kill"]
    assert subject_of(None).searching.needed_facts(scenario, 1)["kills_before_snapshot"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("seed", [["--seed", "1"], []])
def test_the_main_job_does_not_pass_if_its_aim_fails(seed, tmp_path, monkeypatch, capsys):
    """One seed does not, and neither do many."""
    monkeypatch.setattr(registry, "aimed_kill", lambda _nodes, then, **_rows: then)
    monkeypatch.setattr("reprise.commands.campaign.search.choices.MAIN_JOB_SEEDS", 1)
    monkeypatch.setattr("os.cpu_count", lambda: 1)  # a worker would not have these patches
    calm = ["--world", "sim", "--nemesis", "none", "-o", "poison=none", "--time-limit", "1"]

    assert main(["run", *calm, *seed, "--store", str(tmp_path)]) == 2
    assert "kills_before_snapshot" in capsys.readouterr().out


def test_the_picture_has_every_crash_of_every_part_once():
    """Each step of the window has some crash point."""
    facts = {"crashes_by_point": {point: {"kills": 1} for point in (*ALL_POINTS, "none")}}

    window = window_picture([facts, facts])

    kills = window.measures[0].counts
    assert sum(kills) == 2 * (len(ALL_POINTS) + 1)
    assert all(kills)
    assert {point.name: point.step for point in window.points}["snap.trigger"] == "Snapshot begun"
