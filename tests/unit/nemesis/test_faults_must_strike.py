"""A run whose user has asked for a fault passes only if that fault took effect."""

import json
import re
from pathlib import Path

import pytest

import reprise
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.cli import main
from reprise.commands.cli.options import known
from reprise.harness.checkers.run import missed_faults
from reprise.harness.checkers.run.crash_facts import has_fired_alike
from reprise.harness.migration.runs import migrated_facts
from reprise.harness.scenario import At, ExactFault, Scenario, dump_scenario, load_scenario
from reprise.nemesis.catalogue import OPERATIONS
from reprise.nemesis.episodes.steps import VERBS
from reprise.reports.fault_spans import collect_fault_spans

pytestmark = pytest.mark.slow

MISSED_KILL = """
workload = "registry"
nodes = 3
seed = 1
time_limit_s = 2.0
options = { poison = "none", snapshot_threshold = 1000 }

[[faults]]
f = "arm"
targets = ["leader"]
value = { point = "snap.trigger", action = "kill" }
when = { kind = "at", time_s = 1 }
"""
ORDER = ["n1", "n2", "n3"]


def fault(f, *targets, time_s=1.0, **value):
    return ExactFault(f=f, targets=[*targets], value=value, when=At(time_s=time_s))


def disk_fault(path):
    times = {"extra_ns": 0, "duration_ns": 300_000_000}
    return fault("disk-fault", kind="eio", path=path, target="one", order=ORDER, **times)


def episode(*steps):
    return fault("episode", steps=[*steps])


def finished(*faults, **settings):
    options = {"poison": "none", "snapshot_threshold": 1000, "loss_percent": 0}
    usual = {"workload": "registry", "nodes": 3, "seed": 1, "time_limit_s": 2.5, "options": options}
    return simulate(Scenario(**{**usual, "must_strike": True, **settings}, faults=[*faults]))


@pytest.mark.parametrize(
    ("faults", "missed"),
    [
        ([fault("kill", "n1")], []),
        ([fault("kill", "n1"), fault("kill", "n1")], [1]),
        ([fault("kill", "n1"), fault("kill", "n2")], []),
        ([fault("kill", "n1"), fault("pause", "n1", time_s=1.5)], [1]),
        ([fault("kill", "n1"), fault("power-loss", "n1", time_s=1.5)], []),
        ([fault("partition", "n1"), fault("partition", "n2"), fault("heal")], []),
        ([fault("partition", "all")], [0]),
        ([fault("arm", "n1", point="reg.after_set")], []),
        ([fault("arm", "n1", point="snap.trigger"), fault("kill", "n1", time_s=1.5)], [0]),
        ([fault("arm", node, point="reg.after_set") for node in ("n1", "n2")], []),
        ([fault("kill", "n2"), *(fault("arm", n, point="reg.after_set") for n in ORDER[:2])], [2]),
        ([disk_fault("g0/wal")], []),
        ([disk_fault("g0/snap")], [0]),
        ([episode("kill follower", "await-writes 2")], []),
        ([episode("arm-point follower kill reg.after_set 1", "await-crash")], []),
        ([episode("arm-point follower kill snap.trigger 1", "await-crash", "kill leader")], [0]),
        ([episode("lead n2", "await-calm", "lead n3", "await-calm", "lead n1")], []),
        ([episode("maintain all snapshot", "await-maintenance")], []),
        ([fault("transfer", "follower")], []),
        ([fault("start", "n1"), fault("skew", "n1", drift_ppm=0)], []),
    ],
)
def test_each_fault_that_never_struck_is_named(faults, missed):
    """Another fault at the same node or moment does not stand in for it."""
    results = finished(*faults).results

    whats = [found["what"] for found in results.checkers["exact-faults"].evidence]
    assert [int(re.match(r"faults\[(\d)\].* never fired: ", what)[1]) for what in whats] == missed
    assert results.valid == ("unknown" if missed else True)


def test_a_missed_kill_is_unknown_however_the_scenario_is_given(tmp_path, monkeypatch, capsys):
    """Its replay is the same run, and the key `must_strike` allows the miss."""
    monkeypatch.chdir(tmp_path)
    Path("missed.toml").write_text(MISSED_KILL)
    Path("allowed.toml").write_text(f"must_strike = false\n{MISSED_KILL}")
    Path("plan.toml").write_text(
        'name = "plan"\n[[entries]]\nname = "a"\nrun = "missed.toml"\nbudget = "1m"\n'
    )

    assert main(["run", "--scenario", "missed.toml"]) == 2
    assert "snapshot is due (snap.trigger), never" in " ".join(capsys.readouterr().out.split())
    assert main(["replay", "store/latest", "--json", "--quiet"]) == 0
    assert json.loads(capsys.readouterr().out.splitlines()[-1])["identical"]
    assert reprise.run(scenario=MISSED_KILL).valid == "unknown"
    assert main(["nightly", "plan.toml"]) == 2
    assert main(["run", "--scenario", "allowed.toml"]) == 0


def test_what_is_made_from_a_failed_run_may_miss_its_faults():
    """Replays, regression tests and reproducers all start from its stored scenario."""
    failed = finished(fault("kill", "n1"), fault("start", time_s=1.2), bug="B-S1")

    assert failed.results.valid is False
    assert not load_scenario(dump_scenario(failed.scenario), known()).must_strike


def test_a_disk_that_failed_no_call_is_in_no_count_and_no_chart():
    """Nor are the clocks, which every run with exact faults corrects at its end."""
    done = finished(disk_fault("g0/snap"), must_strike=False)

    record = done.results.faults_struck
    spans = collect_fault_spans(done.trace, done.history, done.results.duration_ns, record)
    assert [fault["fault"] for fault in record] == [span.label for span in spans] == ["power"]
    assert done.results.facts["faults_struck"] == {"power": 1}
    assert done.results.facts["faults_without_effect"] == {"disk-eio": 1}


def test_a_pass_need_not_repeat_the_faults_that_an_earlier_release_only_counted():
    """Otherwise a cause in its memory could never be fixed."""
    passed = finished(disk_fault("g0/snap"), must_strike=False).results.facts
    old = {"power_losses": 1, "faults": {"clock-rate": 3, "disk-eio": 1}}

    assert has_fired_alike(passed, migrated_facts(old))
    assert not has_fired_alike(passed, migrated_facts({**old, "kills": 1}))


def test_the_tables_of_faults_name_operations_and_steps_that_exist():
    """A misspelt row would let its fault miss unnoticed."""
    assert missed_faults._OF_OPERATIONS.keys() <= set(OPERATIONS)
    assert {*missed_faults._OF_STEPS, *missed_faults._AIMED_STEPS} <= VERBS.keys()
