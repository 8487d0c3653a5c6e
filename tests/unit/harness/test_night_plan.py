"""Plans of nightly runs: what a file may contain, and that errors are found before
anything runs.
"""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from reprise.commands.campaign.nightly.plan import PlanContext, load_plan
from reprise.commands.campaign.subjects.reference.subject import USUAL
from reprise.commands.cli.options import known
from reprise.harness.errors import UserMistake

EXAMPLES = Path(__file__).parents[3] / "examples"


def read(name: str) -> str:
    """The text of an example."""
    return (EXAMPLES / name).read_text(encoding="utf-8")


ABOUT = PlanContext(known=known(), usual=USUAL, read=read)


def entry(text: str) -> str:
    """A plan with one entry that says `text`."""
    return f'name = "night"\n[[entries]]\nname = "one"\nbudget = "1m"\n{text}\n'


@pytest.mark.slow
def test_the_example_is_a_quarter_of_an_hour() -> None:
    """The plan in `examples/` can be loaded; its searches, which use all of their time, leave some
    for the runs, which end earlier.
    """
    plan = load_plan(read("nightly.toml"), ABOUT)

    assert 600 < sum(step.budget_s for step in plan.steps if step.kind == "search") <= 720
    in_containers = [step for step in plan.steps if step.scenarios[0].world == "docker"]
    assert in_containers == [step for step in plan.steps if step.is_optional] != []


@pytest.mark.slow
def test_the_example_covers_the_life_of_data_keys() -> None:
    """One search changes them under faults, and another rolls back under each age."""
    steps = load_plan(read("nightly.toml"), ABOUT).steps
    searched = [step.scenarios[0] for step in steps if step.kind == "search"]

    assert "lifecycle" in {scenario.workload for scenario in searched}
    assert "in-turn" in {scenario.options.get("data_key") for scenario in searched}


def test_a_workload_gets_the_usual_size_and_the_changes() -> None:
    """What an entry does not say of its scenario is what `run` and `search` would take."""
    [step] = load_plan(entry('search = "set"\nscenario = { nodes = 3 }'), ABOUT).steps

    assert step.chosen == {"nodes"}
    [scenario] = step.scenarios

    assert (scenario.workload, scenario.world, scenario.nodes) == ("set", "sim", 3)
    assert scenario.time_limit_s == USUAL["sim"]["time_limit_s"]
    assert step.fresh


def test_the_scenario_of_an_entry_may_have_a_space_in_its_name() -> None:
    """It keeps that name."""
    [step] = load_plan(entry('run = "set"\nscenario.name = "bank transfers"'), ABOUT).steps

    assert step.scenarios[0].name == "bank transfers"


def test_a_scenario_file_goes_through_its_worlds() -> None:
    """The same file in each world of the list."""
    text = entry('run = "a2-rollback-halts.toml"\nworlds = ["sim", "local"]')
    [step] = load_plan(text, ABOUT).steps

    assert [scenario.world for scenario in step.scenarios] == ["sim", "local"]


@pytest.mark.parametrize(
    ("keys", "in_file", "fresh"),
    [
        ('run = "a.toml"', "", True),
        ('run = "a.toml"', "seed = 3", False),
        ('search = "a.toml"', "seed = 3", True),
        ('search = "a.toml"\nscenario = { seed = 3 }', "", False),
    ],
)
def test_an_entry_gets_new_seeds_unless_one_is_named(keys: str, in_file: str, fresh: bool) -> None:
    """A stored scenario always has a seed: a run repeats it, a search does not."""
    about = msgspec.structs.replace(ABOUT, read=lambda _: f'workload = "set"\n{in_file}')

    assert load_plan(entry(keys), about).steps[0].fresh is fresh


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ('name = "night"', "entries: this key is missing"),
        (entry(""), "entries[0] 'one': it needs either search or run"),
        (entry('search = "set"\nworlds = ["local"]'), "a search runs in simulation"),
        (entry('run = "set"\noptional = true'), "optional: it needs one world other than sim"),
        (entry('run = "set"\nworlds = ["local", "docker"]\noptional = true'), "needs one world"),
        (entry('search = "sett"'), "did you mean 'set'?"),
        (entry('search = "set"\nexpect = "fine"'), "entries[0].expect: 'fine' is unknown; allowed"),
        (entry('search = "set"\nbudgets = 3'), "did you mean 'budget'? allowed: accept, budget"),
        (entry('search = "set"\nscenario = { rat = 3 }'), "did you mean 'rate'?"),
        (entry('search = "set"\nscenario = { rate = "fast" }'), "scenario.rate: 'fast' is not"),
        (entry('search = "set"\nscenario = { options = { keyz = 3 } }'), "no option 'keyz'"),
        (entry('run = "set"\nworlds = ["mars"]'), "world: 'mars' is unknown"),
        (
            entry('run = "set"\nworlds = ["local"]\nscenario = { nemesis = ["disk"] }'),
            "does not support",
        ),
        (entry('run = "set"').replace("1m", "soon"), "budget: 'soon' is not a duration"),
        (entry('run = "set"') + entry('run = "set"').partition("\n")[2], "two entries named 'one'"),
    ],
)
def test_a_wrong_plan_is_refused_in_one_line(text: str, words: str) -> None:
    """The line says which entry, what stood there, and where it can be known what was meant."""
    with pytest.raises(UserMistake) as mistake:
        load_plan(text, ABOUT)

    assert words in str(mistake.value)
    assert "\n" not in str(mistake.value)
