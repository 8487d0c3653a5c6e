"""Entries of a nightly plan that test other systems."""

from __future__ import annotations

from pathlib import Path

import pytest

from reprise.commands.campaign.nightly.plan import PlanContext, load_plan
from reprise.commands.campaign.subjects.reference.subject import USUAL
from reprise.commands.cli import main
from reprise.commands.cli.options import known
from reprise.harness.errors import UserMistake

PLAN = """
name = "systems"

[[entries]]
name = "redis"
run = "set"
budget = "1m"
scenario = { system = "redis", options = { appendfsync = "FSYNC" } }
"""
ABOUT = PlanContext(known=known(), usual=USUAL, read=lambda _: "")


def test_an_entry_has_the_size_of_its_system() -> None:
    """It runs in the world local, with one node."""
    [step] = load_plan(PLAN.replace("FSYNC", "no"), ABOUT).steps
    [scenario] = step.scenarios

    assert (scenario.system, scenario.world, scenario.nodes) == ("redis", "local", 1)


def test_a_wrong_option_of_a_system_is_refused_before_the_night() -> None:
    """The message names the entry."""
    with pytest.raises(UserMistake, match=r"entries\[0\] 'redis': option appendfsync: 'often'"):
        load_plan(PLAN.replace("FSYNC", "often"), ABOUT)


def test_a_system_can_be_searched() -> None:
    """Its seeds run in real time, one after the other."""
    plan = PLAN.replace("FSYNC", "no").replace("run =", "search =")
    [step] = load_plan(plan, ABOUT).steps

    assert (step.kind, step.scenarios[0].world) == ("search", "local")


OWN_FILES = """
name = "own"

[[entries]]
name = "own"
run = "./ids.py"
budget = "1m"
scenario = { system = "./db.toml", nemesis = ["./slow.py"], options = { conf = "./db.conf" } }

[[entries]]
name = "from a file"
run = "one.toml"
budget = "1m"
"""
SCENARIO = """
workload = "./ids.py"
name = "one"
system = "./db.toml"
"""


def test_files_are_found_beside_the_plan(tmp_path: Path) -> None:
    """A night is started by cron, in another folder: system, workload, nemesis and paths in
    options.
    """
    (tmp_path / "db.toml").write_text(
        '[system]\ncommand = ["db"]\nprotocol = "redis"\noptions = { conf = "" }\n'
    )
    (tmp_path / "ids.py").write_text("from reprise.workloads.jobs import workload\n")
    (tmp_path / "slow.py").write_text(
        "from reprise.nemesis.catalogue import NEMESES\nnemesis = NEMESES['kill']\n"
    )
    (tmp_path / "one.toml").write_text(SCENARIO)
    about = PlanContext(
        known=known(),
        usual=USUAL,
        read=lambda name: (tmp_path / name).read_text(),
        folder=tmp_path,
    )

    own, from_a_file = (step.scenarios[0] for step in load_plan(OWN_FILES, about).steps)

    assert own.system == from_a_file.system == str(tmp_path / "db.toml")
    assert own.options == {"conf": f"{tmp_path}/./db.conf"}
    assert (own.workload, own.nemesis, from_a_file.nodes) == ("./ids.py", ["./slow.py"], 1)


def test_a_plan_can_ask_for_the_default_search_in_real_time() -> None:
    """It goes on after a failure."""
    plan = PLAN.replace("FSYNC", "no").replace('run = "set"', 'search = true\nworlds = ["local"]')
    [step] = load_plan(plan, ABOUT).steps

    assert (step.all_workloads, step.keep_going, step.scenarios[0].world) == (True, True, "local")


def test_the_file_of_accepted_causes_is_read_before_the_night(tmp_path: Path) -> None:
    """That of an entry replaces that of the plan, and a wrong line is refused with its number."""
    (tmp_path / "own.txt").write_text("counter: bounds (too high)\n")
    (tmp_path / "all.txt").write_text("# a comment\nnonsense\n")
    about = PlanContext(known=known(), usual=USUAL, read=str, folder=tmp_path)
    plan = 'accept = "all.txt"' + PLAN.replace("FSYNC", "no")

    [step] = load_plan(f'{plan}accept = "own.txt"', about).steps
    assert step.scenarios[0].accept == ["counter: bounds (too high)"]
    with pytest.raises(UserMistake, match=r"all\.txt:2 is no cause"):
        load_plan(plan, about)


@pytest.mark.slow
def test_a_new_plan_begins_with_the_system_in_its_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That entry searches all its workloads."""
    monkeypatch.chdir(tmp_path)

    assert (main(["new", "system", "shop"]), main(["new", "plan", "night"])) == (0, 0)
    first = load_plan(Path("night.toml").read_text(), ABOUT).steps[0]
    assert (first.scenarios[0].system, first.all_workloads) == (str(tmp_path / "shop.py"), True)
