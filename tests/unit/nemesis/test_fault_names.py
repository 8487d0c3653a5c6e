"""A fault has one name for users, and runs store the words that they always had."""

import pytest

from reprise.commands.campaign.subjects.known_names import known
from reprise.commands.campaign.systems.fault_choice import check_faults
from reprise.harness.fault_names import STORED, shown_step, stored_nemeses, stored_step, stored_word
from reprise.harness.history.operation import Operation
from reprise.harness.scenario import (
    Scenario,
    ScenarioError,
    dump_scenario,
    load_scenario,
    with_fault_names,
)
from reprise.nemesis.catalogue import NEMESES, OPERATIONS
from reprise.nemesis.episodes.steps import VERBS
from reprise.reports.wording import injection_phrase

EXACT = """workload = "set"
[[faults]]
f = "{f}"
when = {{ kind = "event", event = "fault", action = "{verb}" }}
[[faults]]
f = "episode"
value = {{ steps = ["{verb} leader", "await-log all partition"] }}
when = {{ kind = "after", f = "{f}" }}
"""


def test_no_stored_word_changes_when_it_is_read_again():
    """Otherwise a stored run would replay with another fault."""
    for place, words in (("nemesis", NEMESES), ("operation", OPERATIONS), ("step", VERBS)):
        assert [stored_word(word, place) for word in words] == [*words]
        assert {getattr(stored, place) for stored in STORED.values()} <= {*words, ""}
    assert [stored_step(shown_step(verb)) for verb in VERBS] == [*VERBS]


def test_names_and_old_words_give_the_same_scenario():
    """That holds for exact faults, steps and the moments that wait for a fault."""
    named = load_scenario(EXACT.format(f="power", verb="partition"), known())

    assert named == load_scenario(EXACT.format(f="power-loss", verb="cut"), known())
    assert named.faults[0].f == "power-loss"
    assert named.faults[1].value["steps"] == ["cut leader", "await-log all partition"]


def test_a_system_lists_its_faults_by_their_names():
    """Old words work beside them."""
    scenario = Scenario(workload="set", system="etcd")

    assert check_faults(scenario, usual=["bad-link", "clock"]) == ["packet", "clock"]


def test_a_nemesis_of_a_user_keeps_its_name():
    """It may be called like one of our operations."""
    assert stored_nemeses(["skew", "bad-link"], {"skew"}) == ["skew", "packet"]


def test_a_mistake_offers_only_the_names():
    """Nobody learns an old word from it."""
    with pytest.raises(ScenarioError, match=r"did you mean 'wrong-clock'(?!.*realtime)"):
        load_scenario('workload = "set"\nnemesis = ["wrongclock"]', known())


def test_a_scenario_with_names_loads_as_the_stored_one():
    """A shrunk scenario is written so."""
    stored = load_scenario(EXACT.format(f="power-loss", verb="cut"), known())
    text = with_fault_names(dump_scenario(stored))

    assert "power-loss" not in text
    assert '"cut' not in text
    assert load_scenario(text, known()) == stored
    assert with_fault_names(text) == text


def test_a_page_tells_an_episode_with_the_names():
    """So it does in the notes of what the steps have hit."""
    value = {"steps": ["cut leader", "heal"], "seen": ["1.00 s: cut n2"]}

    told = injection_phrase(Operation(f="episode", value=value))

    assert told == "episode partition leader → heal (1.00 s: partition n2)"
