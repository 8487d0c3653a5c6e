"""A search takes the files of a first start once, and other runs say that they trust them."""

import pytest

from reprise.commands.campaign.search.attempt_result import AttemptResult
from reprise.commands.campaign.search.mode import SearchMode
from reprise.commands.campaign.search.planner import Planner
from reprise.commands.campaign.systems.faults import untrusted_nodes
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.checkers.run.episode_facts import FIRST_FILES_LOST
from reprise.harness.checkers.run.unused_disks import TRUSTED_FILES
from reprise.harness.planned_fault_names import AFTER_FIRST_START
from reprise.harness.run_result import Summary
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.reports.services import limit_phrases
from tests.unit.systems.test_everyday_faults import OUTBOX, finish, listed, planner, record_of

ENTRY = f"system: {AFTER_FIRST_START}"
ETCD = {"system": "etcd", "workload": "set", "nodes": 3, "world": "local"}
LOST = {"counts": {FIRST_FILES_LOST: 1}}


def long_search(earlier=(), **fields):
    mode = SearchMode(profiles=True, is_long=True)
    return Planner(Scenario(**ETCD | fields), None, mode, earlier)


def finished_seeds(search, count):
    seeds = []
    for _ in range(count):
        finish(search, attempt := search.next_attempt(), **LOST)
        seeds.append(attempt.scenario)
    return seeds


@pytest.mark.parametrize("world", ["local", "sim"])
def test_one_seed_of_a_search_begins_with_the_entry_and_only_that_one_distrusts(world):
    """In real time it is the short first seed. Repeats of the list leave it out."""
    search = long_search(world=world)

    seeds = finished_seeds(search, 180)

    (seed,) = [seed for seed in seeds if ENTRY in seed.drawn.entries]
    assert seed.drawn.entries[0] == ENTRY
    assert (seed is seeds[0]) == (world == "local")
    assert seed in seeds[:60]
    assert any(seed.drawn.is_repeat for seed in seeds)
    assert [seed for seed in seeds if untrusted_nodes(resolve(seed))] == [seed]


def test_a_search_that_is_continued_knows_that_its_first_seed_had_the_entry():
    """It has only the record of that seed."""
    search = long_search()
    record = finish(search, search.next_attempt(), **LOST)

    assert long_search([record]).checklist.table()["system"][AFTER_FIRST_START] == "tried"


def test_a_second_try_has_a_seed_of_its_own():
    """A failure with an accepted cause would keep the other entries of its seed from their turn."""
    search = long_search()
    first = search.next_attempt()
    search.learn_from_seed(AttemptResult(first, record_of({}, valid="unknown"), []))

    entries = [plan.drawn.entries for plan in finished_seeds(search, 60)]

    assert [entry for entry in entries if ENTRY in entry] == [(ENTRY,)]


@pytest.mark.parametrize(("completion", "state"), [(LOST, "tried"), ({}, "nothing to strike")])
def test_the_entry_counts_as_tried_only_if_it_took_such_a_file(completion, state):
    """Either way it is done."""
    search = long_search()

    finish(search, search.next_attempt(), **completion)

    assert search.checklist.table()["system"][AFTER_FIRST_START] == state


def test_a_system_without_power_losses_does_not_get_the_entry():
    """Neither does its first seed."""
    assert ENTRY not in listed(**ETCD | {"system": "nats"})
    assert not long_search(system="nats").next_attempt().scenario.drawn.entries


@pytest.mark.parametrize(
    ("episode", "nodes"),
    [
        ({"steps": ["power all"]}, set()),
        ({"steps": ["first-power all"]}, {"n1"}),
        ({"steps": ["first-power all"], "order": ["db-1"]}, {"db-1"}),
        ({"steps": ["first-power db", "first-power n1"]}, {"db-1", "n1"}),
        ({"steps": ["first-power db:one"]}, {"db-1"}),
    ],
)
def test_a_scenario_distrusts_the_services_that_its_steps_name(episode, nodes):
    """A role is one of the episode's service."""
    faults = [ExactFault(f="episode", when=At(time_s=0.0), value=episode)]
    scenario = Scenario(workload="jobs", system=OUTBOX, world="local", nodes=1, faults=faults)

    assert untrusted_nodes(resolve(scenario, planner().searching.system(scenario))) == nodes


@pytest.mark.parametrize(
    ("valid", "state", "is_said"),
    [
        (True, "not yet", True),
        (True, "tried", False),
        (True, "tried earlier", False),
        (False, "not yet", False),
    ],
)
def test_a_search_names_the_trusted_files_until_it_has_tested_them(valid, state, is_said):
    """A failure has other things to say."""
    facts = {TRUSTED_FILES: {"web": dict.fromkeys("edcba", 1)}}
    summary = Summary(valid=valid, facts=facts, everyday={"web": {AFTER_FIRST_START: state}})

    assert limit_phrases(summary) == is_said * [
        (
            "power losses kept files that the first start of web never synced "
            '(a, b, c and 2 more); the step "first-power web" tests them: see docs/power-loss.md'
        )
    ]
