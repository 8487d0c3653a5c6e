"""Profiles of faults: every one is a scenario that can run, and what the user chose stays."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from cluster.worlds.tape import Tape
from commands.campaign.run.plan import make_plan
from commands.campaign.search.bug_score import search_blind
from commands.campaign.search.profiles import (
    KEY_PROFILES,
    PROFILES,
    VERSION_PROFILES,
    draw_profile,
)
from commands.cli.options import _changes, known
from harness.checkers.run.named_faults import NamedFaults
from harness.scenario import PROFILE, Scenario, load_scenario


@pytest.mark.slow
@pytest.mark.parametrize(
    ("workload", "profiles"),
    [
        ("register", PROFILES),
        ("lifecycle", PROFILES + KEY_PROFILES),
        ("mvcc", PROFILES + VERSION_PROFILES),
    ],
)
def test_every_profile_can_be_planned(workload: str, profiles: tuple[tuple[int, Any], ...]) -> None:
    """Over 300 seeds each profile of a workload is drawn, those of data keys and versions only where
    there are some, and all faults and options are accepted.
    """
    drawn = set()
    for seed in range(300):
        scenario = Scenario(workload=workload, seed=seed)
        mixed = draw_profile(scenario, frozenset(), Tape(seed).stream("profile"))
        make_plan(mixed, Tape(seed))
        drawn.add(mixed.options[PROFILE])

    wanted = {make.__name__.strip("_").replace("_", " ") for _, make in profiles}
    if workload == "lifecycle":
        wanted.remove("damage")  # every member must agree to a cutover
    if workload == "register":
        wanted.add("damage beside")  # it may have two groups
    assert drawn == wanted


def test_chosen_faults_and_fields_stay() -> None:
    """A scenario with a nemesis is left alone; a chosen rate is never replaced."""
    chosen = Scenario(workload="register", nemesis=["kill"])
    tape = Tape(1).stream("profile")

    assert draw_profile(chosen, frozenset(), tape) == chosen
    rated = Scenario(workload="register", rate=7.0)
    assert {draw_profile(rated, frozenset({"rate"}), tape).rate for _ in range(50)} == {7.0}


def test_some_runs_have_two_groups() -> None:
    """Where groups share data keys or halts of their node, or one log is damaged; a number that the user
    chose stays.
    """

    def groups(workload: str, *message: str) -> set[int]:
        plain = Scenario(workload=workload)
        tape = Tape(1).stream("profile")
        drawn = [draw_profile(plain, frozenset(message), tape) for _ in range(100)]
        assert all(one.groups == 2 for one in drawn if one.options[PROFILE] == "damage beside")
        return {one.groups for one in drawn}

    assert groups("lifecycle") == groups("registry") == groups("register") == {1, 2}
    assert groups("lifecycle", "groups") == groups("register", "groups") == groups("mvcc") == {1}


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
    """Stale reads are found by the usual mix of a workload."""
    assert search_blind("K-1", 60.0).found
