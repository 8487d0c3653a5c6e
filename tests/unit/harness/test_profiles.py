"""Profiles of faults: every one is a scenario that can run, and what the user chose stays."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.profiles import (
    KEY_PROFILES,
    PROFILES,
    VERSION_PROFILES,
    draw_profile,
)
from reprise.commands.campaign.run.options import CLUSTER_OPTIONS, check_options
from reprise.commands.campaign.search.reference.bug_score import search_blind
from reprise.commands.cli.options import _changes, known
from reprise.harness.checkers.run.named_faults import NamedFaults
from reprise.harness.scenario import PROFILE, Scenario, load_scenario
from reprise.workloads.catalogue import ON_REFERENCE, WORKLOADS
from reprise.workloads.exact import CLOSING, EXACT

NO_SETTINGS = {
    "ready_timeout_s",
    EXACT,
    CLOSING,
    "operations",
    "disk",
    "stress_disks",
    "aimed_kill",
    "aimed_power_loss",
    "aimed_snapshot",
    "cutovers",
}
"""Options that list operations, two that only real nodes have, and the main job's own faults."""


def drawn_runs(workload: str, seeds: int, **given: Any) -> list[Scenario]:
    plain = [Scenario(workload=workload, seed=seed, **given) for seed in range(seeds)]
    return [
        draw_profile(scenario, frozenset(), Tape(scenario.seed).stream("profile"))
        for scenario in plain
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workload", "profiles"),
    [
        ("register", PROFILES),
        ("mvcc", PROFILES + VERSION_PROFILES),
        ("lifecycle", PROFILES + KEY_PROFILES),
    ],
)
def test_every_profile_can_be_planned(workload: str, profiles: tuple[tuple[int, Any], ...]) -> None:
    """Each profile of a workload is drawn, those of data keys only where there are some, and all
    faults and options are accepted.
    """
    runs = drawn_runs(workload, 600)
    for run in runs[:150]:
        make_plan(run, Tape(run.seed))

    wanted = {make.__name__.strip("_").replace("_", " ") for _, make in profiles}
    if workload == "lifecycle":
        wanted.remove("damage")  # every member must agree to a cutover
    assert {run.options[PROFILE] for run in runs} == wanted


@pytest.mark.slow
@pytest.mark.parametrize("workload", ON_REFERENCE)
def test_every_option_is_drawn(workload: str) -> None:
    """A setting that a user can choose and no seed has is not tested; a new option must be drawn
    too.
    """
    entry, runs = WORKLOADS[workload], drawn_runs(workload, 400)
    options = {**CLUSTER_OPTIONS, **entry.options}
    for run in runs:
        check_options(run.options, workload, entry.options)

    drawn = {name for run in runs if run.options[PROFILE] != "main job" for name in run.options}
    assert drawn == options.keys() - NO_SETTINGS
    for name in entry.options.keys() - CLUSTER_OPTIONS.keys() - NO_SETTINGS:
        assert len({run.options[name] for run in runs if name in run.options}) > 1, name
    assert {run.nodes for run in runs} >= {1, 3, 5}
    assert {run.groups for run in runs} == ({1} if entry.one_group else {1, 2, 3})


def test_a_setting_that_must_fit_a_chosen_one_is_not_drawn() -> None:
    """A drawn longest delay could be below the shortest that the user chose."""
    for run in drawn_runs("set", 100, options={"delay_min_ms": 100}):
        assert (run.options["delay_min_ms"], run.options.get("delay_max_ms")) == (100, None)


@pytest.mark.parametrize("own", [{}, {"poison": "kek"}, {"data_key": "retired"}])
def test_no_seed_draws_data_keys_together_with_a_poison_that_rules_them_out(own) -> None:
    """One such seed ended the whole search, and blamed the user."""
    for scenario in drawn_runs("registry", 300, options=own):
        make_plan(scenario, Tape(scenario.seed))
        assert scenario.options.items() >= own.items()


def test_chosen_faults_and_fields_stay() -> None:
    """A scenario with a nemesis is left alone; a chosen rate is never replaced."""
    chosen = Scenario(workload="register", nemesis=["kill"])
    tape = Tape(1).stream("profile")

    assert draw_profile(chosen, frozenset(), tape) == chosen
    rated = Scenario(workload="register", rate=7.0)
    assert {draw_profile(rated, frozenset({"rate"}), tape).rate for _ in range(50)} == {7.0}


def test_only_faults_that_a_user_names_must_all_strike() -> None:
    """A search draws faults that may find no time in a short run; that seed is not unknown."""
    asked = Scenario(workload="set", nemesis=["kill", "partition"])
    drawn = msgspec.structs.replace(asked, options={"profile": "overwritten"})

    for scenario, judged in ((asked, True), (drawn, False)):
        checkers = make_plan(scenario, Tape(1)).test.checkers
        assert any(isinstance(checker, NamedFaults) for checker in checkers) is judged


def test_a_user_who_names_faults_for_a_stored_run_replaces_its_profile(tmp_path) -> None:
    """The named faults must strike, although a search had drawn those of the stored scenario."""
    path = tmp_path / "scenario.toml"
    path.write_text(
        'workload = "set"\nnemesis = ["kill"]\noptions = { profile = "busy", rate = 1 }\n'
    )
    stored = load_scenario(path.read_text(), known())
    values = dict.fromkeys(("nodes", "time_limit_s", "rate", "bug", "compat", "option"))

    assert _changes({**values, "nemesis": None}, stored) == {}
    assert _changes({**values, "nemesis": ["pause"]}, stored) == {
        "nemesis": ["pause"],
        "options": {"rate": 1},
    }


@pytest.mark.slow
def test_a_blind_search_finds_a_bug_that_it_was_not_told_of() -> None:
    """Stale reads are found by the usual mix of a workload, from any first seed."""
    found = search_blind("K-1", 60.0, {"seed": 7000})

    assert found.found
    assert found.seed == 7000 + found.seeds - 1


def test_a_profile_that_is_named_is_that_of_every_seed() -> None:
    """Also one that is never drawn."""
    runs = drawn_runs("lifecycle", 5, options={PROFILE: "old copies"})

    assert all("stale" in {fault.f for fault in run.faults} for run in runs)
