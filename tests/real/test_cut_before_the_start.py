"""The time of a night may be up before the nodes of a run even exist."""

import pytest
from billing_project import PROJECT, write

from reprise.commands.campaign.nightly.observer import NightObserver
from reprise.commands.campaign.run.cutting_off import cutting_off
from reprise.commands.campaign.subjects.single_run import run_seed
from reprise.harness.records.night_plan import PlanEntry
from reprise.harness.scenario import Scenario
from reprise.harness.store import Store

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_such_a_run_is_unknown_and_says_nothing_about_the_program(tmp_path, require) -> None:
    """Since its nodes have opened nothing, all tracked files would otherwise count."""
    require("namespaces", "makes the network of the nodes")
    require("fuse", "mounts their disks")
    write(tmp_path, PROJECT)
    scenario = Scenario(workload="jobs", system=f"{tmp_path}/system.py", world="local", nodes=1)
    store = tmp_path / "store"
    step = PlanEntry(
        name="shop",
        kind="run",
        budget_s=1,
        expect="valid",
        keep_going=False,
        fresh=True,
        scenarios=(scenario,),
    )
    observer = NightObserver(step, scenario, store / "nights/plan/night/steps/0/seen.json", store)

    with cutting_off(0.0, is_first=False):
        summary = run_seed(scenario, Store(store), "20260102T030405.678Z")
    observer.add_program(summary.run)

    assert (summary.valid, summary.is_cut_off) == ("unknown", True)
    assert (observer.program.parts, observer.program.contents) == ({}, None)
