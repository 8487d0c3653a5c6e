"""Shrinking real failures of seeded bugs, from the run folder to the files that a person gets.

Goal: what is left fails for the same cause, every time, is small, and can be explained; whatever
ends shrinking, the next call goes on.
Method: a short run with a seeded bug, shrunk in one go, and with an interrupt or a kill in the
middle.
"""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import msgspec
import pytest
from markupsafe import escape

from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.recorded_run import schedule_of
from reprise.commands.campaign.reference.shrink.exact import shrink
from reprise.commands.campaign.reference.simulation import simulate
from reprise.commands.campaign.shrink.recorded_schedule import scenario_of
from reprise.commands.campaign.shrink.result_folder import ShrunkFolder
from reprise.commands.campaign.subjects.single_run import run_seed
from reprise.commands.cli import main
from reprise.commands.cli.options import known
from reprise.harness.records.failure_cause import causes_of, main_cause
from reprise.harness.scenario import Scenario, load_scenario
from reprise.harness.store import Store, open_run
from reprise.reports import shrink_page
from reprise.reports.loading import read_run
from reprise.reports.short_stories import short_stories
from reprise.reports.shrink_page import difference
from reprise.workloads.catalogue import ON_REFERENCE
from reprise.workloads.reference.registry import COLLIDING
from reprise.workloads.reference.registry_steps import registration

pytestmark = pytest.mark.slow

FAILING = Scenario(
    workload="append", bug="K-4", seed=2, nodes=3, rate=40.0, time_limit_s=1.0, nemesis=["none"]
)
"""Two transactions that read and write one key at once lose an update."""

LONG_S = 10_000.0

ON_THE_CLUSTER = sorted(ON_REFERENCE)
"""Taken before any test has added a workload from a file."""


def quietly(_tried: int, _words: str) -> None:
    """Nobody looks on."""


def stopping_at(number: int) -> Callable[[int, str], None]:
    """Ctrl-C after so many runs."""

    def interrupting(tried: int, _words: str) -> None:
        if tried == number:
            raise KeyboardInterrupt

    return interrupting


def recorded(scenario: Scenario, store: Path) -> Path:
    return Path(run_seed(scenario, Store(store), "begun").run)


def shrunk(run: Path, progress: Callable[[int, str], None] = quietly) -> dict[str, Any]:
    return shrink(open_run(run), known(), budget_s=LONG_S, jobs=1, progress=progress)


@pytest.fixture(scope="module")
def failed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A failing run, to be copied."""
    return recorded(FAILING, tmp_path_factory.mktemp("failed"))


@pytest.fixture
def run(failed: Path, tmp_path: Path) -> Path:
    """A failing run."""
    return Path(shutil.copytree(failed, tmp_path / "run"))


@pytest.fixture(scope="module")
def whole(failed: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The failing run after ``reprise shrink``."""
    path = Path(shutil.copytree(failed, tmp_path_factory.mktemp("whole") / "run"))
    assert main(["shrink", str(path), "--budget", "1h", "--jobs", "1", "--quiet"]) == 0
    return path


@pytest.mark.long("reference")
def test_a_lost_update_needs_three_transactions(whole: Path) -> None:
    """Or fewer, on two nodes without any fault; it is the same bug, it is the bug's, and it is
    always the same run.
    """
    folder = ShrunkFolder(open_run(whole))
    cause = main_cause(open_run(whole).read_results())
    about, scenario = folder.read(), load_scenario(folder.run.read_scenario(), known())
    faults, operations, nodes = about.after

    assert about.complete
    assert (operations <= 3, faults, nodes <= 2) == (True, 0, True)
    assert (about.replays, about.identical) == (100, 100)
    assert about.cause == cause
    assert cause in causes_of(simulate(scenario).results)
    assert simulate(msgspec.structs.replace(scenario, bug="")).results.valid is True


@pytest.mark.long("reference")
def test_interrupted_shrinking_continues_to_the_same_result(run: Path, whole: Path) -> None:
    """The second call asks nothing again that the first one knew, and both ways lead to one
    scenario.
    """
    first = shrunk(run, stopping_at(25))
    made: list[int] = []
    second = shrunk(run, lambda tried, _words: made.append(tried))
    at_once = ShrunkFolder(open_run(whole))

    assert (first["interrupted"], first["complete"], first["tried"]) == (True, False, 25)
    assert second["complete"]
    assert max(made) == at_once.read().tried - 25
    assert Path(second["scenario"]).read_text() == at_once.run.read_scenario()


def test_shrinking_leaves_a_run_that_replays_and_a_page(whole: Path) -> None:
    """A run folder that replays, and a page with all events and the difference from a
    passing run.
    """
    folder = ShrunkFolder(open_run(whole))
    page, sibling = folder.page.read_text(), folder.read().sibling

    assert main(["replay", str(folder.run.path)]) == 0
    assert main(["replay", str(folder.passing)]) == 0
    assert open_run(folder.passing).read_results().valid is not False
    assert sibling is not None
    assert f"Without {sibling.left_out} there is no violation" in page
    assert "became leader of term" in page
    assert "100 of 100 replays were identical" in page
    assert "window.REPRISE" in folder.run.report.read_text()


def test_the_page_shows_steps_that_differ_and_links_to_the_other_runs(whole: Path) -> None:
    """The first events that differ have only other hashes of states, which no words show."""
    folder = ShrunkFolder(open_run(whole))
    page = folder.page.read_text()
    steps = difference(read_run(folder.run), read_run(open_run(folder.passing)))

    assert (steps.here[0].who, steps.here[0].text) != (steps.there[0].who, steps.there[0].text)
    assert escape(steps.there[0].text) in page
    for target in ("../report.html", "passing/report.html", folder.test.name):
        assert f'href="{target}"' in page
        assert (folder.run.path / target).is_file()


def test_a_run_that_has_not_become_smaller_is_not_called_shrunk(
    whole: Path, tmp_path: Path
) -> None:
    """That happens if the budget ends before the first removal."""
    before = ShrunkFolder(open_run(whole)).read().before
    page_of_a_copy(whole, tmp_path / "copy", after=before, complete=False)

    assert [*short_stories(open_run(whole))]
    assert [*short_stories(open_run(tmp_path / "copy"))] == []


def page_of_a_copy(whole: Path, copy: Path, **changes: Any) -> str:
    """The page of the shrunk run, with `changes` to what is stored of its shrinking."""
    folder = ShrunkFolder(open_run(shutil.copytree(whole, copy)))
    folder.about.write_bytes(msgspec.json.encode(msgspec.structs.replace(folder.read(), **changes)))
    shrink_page.write_shrink_page(folder)
    return folder.page.read_text()


@pytest.mark.parametrize(
    ("tried", "words"),
    [(0, "was not compared with one that passes"), (3, "3 runs with one thing removed were tried")],
)
def test_without_a_run_that_passes_the_page_says_what_was_tried(
    whole: Path, tmp_path: Path, tried: int, words: str
) -> None:
    """It claims nothing of runs that were not made."""
    assert words in page_of_a_copy(whole, tmp_path / "run", sibling=None, siblings_tried=tried)


def test_of_too_many_events_those_before_the_failure_are_listed(
    whole: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first ones are left out."""

    def listed(page: str) -> list[str]:
        table = page.partition('id="events"')[2].partition("</table>")[0]
        return re.findall("<tr.*</tr>", table)

    every = listed(page_of_a_copy(whole, tmp_path / "all"))
    monkeypatch.setattr(shrink_page, "EVENTS_MAX", 3)
    page = page_of_a_copy(whole, tmp_path / "few")

    assert listed(page) == every[-3:]
    assert f"has {len(every) - 3} earlier events" in page


def test_the_written_test_rests_on_the_rate_of_other_seeds(whole: Path) -> None:
    """The rate is counted again here, without the seed of the shrunk run."""
    folder = ShrunkFolder(open_run(whole))
    scenario, cause = load_scenario(folder.run.read_scenario(), known()), folder.read().cause
    text = folder.test.read_text()
    [numbers] = re.findall(r"# (\d+) of (\d+) other seeds failed.* (\d+) seeds", text)
    failed, runs, count = map(int, numbers)
    seeds = range(scenario.seed + 1, scenario.seed + 1 + runs)
    results = [simulate(msgspec.structs.replace(scenario, seed=seed)).results for seed in seeds]

    assert sum(cause in causes_of(result) for result in results) == failed
    assert (1 - failed / runs) ** count < 0.01
    assert f"SEEDS = range({scenario.seed}, {scenario.seed} + {count})" in text


def run_test(text: str, store: Path) -> None:
    """Run the test that ``shrink`` has written as `text`."""
    found: dict[str, Any] = {}
    exec(text, found)
    found["test_the_failure_is_gone"](store)


def test_the_written_test_is_red_with_the_bug_and_green_without(
    whole: Path, tmp_path: Path
) -> None:
    """It needs a valid run, so another bug makes it red too, and it imports the public
    API alone.
    """
    text = ShrunkFolder(open_run(whole)).test.read_text()

    assert re.findall(r"^(?:import|from) .*", text, re.MULTILINE) == ["import reprise"]
    run_test(text.replace('bug = "K-4"', 'bug = ""'), tmp_path)
    with pytest.raises(AssertionError, match="isolation"):
        run_test(text, tmp_path)
    with pytest.raises(AssertionError, match="durability: "):
        run_test(text.replace('bug = "K-4"', 'bug = "R-A4"'), tmp_path)


@pytest.mark.long("reference")
def test_the_shrunk_run_of_the_original_rules_is_valid_with_the_repaired_ones(
    tmp_path: Path,
) -> None:
    """The stimuli of the long run are not asked of it."""
    scenario = Scenario(
        workload="registry", compat="original", seed=1, time_limit_s=6.0, stimuli={"snapshots": 5}
    )
    text = Path(shrunk(recorded(scenario, tmp_path), stopping_at(60))["test"]).read_text()

    run_test(text.replace('compat = "original"', 'compat = ""'), tmp_path)
    with pytest.raises(AssertionError, match="LocalEpochRollback"):
        run_test(text, tmp_path)


@pytest.mark.parametrize("workload", ON_THE_CLUSTER)
@pytest.mark.parametrize("kept", [0, 3])
def test_closing_operations_earn_a_pass_after_any_listed_ones(workload: str, kept: int) -> None:
    """However little is left of a run, and without a value that the listed operations have used."""
    scenario = Scenario(
        workload=workload, nodes=2, concurrency=2, time_limit_s=1.0, nemesis=["none"]
    )
    schedule = schedule_of(make_plan(scenario, Tape(0)), simulate(scenario).history)
    load = [step for step in schedule.steps if not step.last]
    small = scenario_of(msgspec.structs.replace(schedule, steps=tuple(load[len(load) - kept :])))
    options = {**small.options, "closing_operations": 64}

    results = simulate(msgspec.structs.replace(small, options=options)).results

    assert results.valid is True, results.evidence


@pytest.mark.parametrize("workload", ["registry", "lifecycle"])
def test_a_schedule_without_its_poison_halts_no_correct_cluster(workload: str) -> None:
    """Shrinking turns the option off. A poison among the listed operations would stay, and its
    correct halts would be a finding that no fix removes.
    """
    options = {"poison": "rollback"}
    scenario = Scenario(
        workload=workload, nodes=3, time_limit_s=1.0, nemesis=["none"], options=options
    )
    listed = scenario_of(schedule_of(make_plan(scenario, Tape(0)), simulate(scenario).history))
    calm = msgspec.structs.replace(listed, options={**listed.options, "poison": "none"})

    results = simulate(calm).results

    assert results.valid is True, results.evidence


@pytest.mark.parametrize("writer", COLLIDING)
def test_closing_registrations_succeed_whatever_row_the_listed_ones_have_left(writer: str) -> None:
    """A high epoch, or a writer that collides, would make the leader refuse them all. If the listed
    one had no answer, the run would then be unknown even after the fix.
    """
    listed = {**registration("register", 1, writer, 173), "at_s": 1.5}
    options = {"exact_operations": [listed], "closing_operations": 64}
    options |= {"writer_count": 1, "deks": 1, "poison": "none"}
    scenario = Scenario(
        workload="registry", nodes=1, time_limit_s=2.0, nemesis=["none"], options=options
    )

    history = simulate(scenario).history

    first, *closing = (
        operation for operation in history if (operation.f, operation.type) == ("register", "ok")
    )
    assert first.value["epoch"] == 173
    assert closing


def test_a_run_without_a_failure_is_refused(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """In one line, and nothing is written."""
    run = recorded(msgspec.structs.replace(FAILING, bug=""), tmp_path)

    assert main(["shrink", str(run), "--quiet"]) == 254
    assert "there is no failure to shrink" in capsys.readouterr().err
    assert not (run / "shrunk").exists()


@pytest.mark.long("reference")
@pytest.mark.real
def test_killed_shrinking_continues(run: Path) -> None:
    """A kill loses at most the run under way."""
    command = [
        sys.executable,
        "-P",
        "-m",
        "reprise.commands.cli",
        "shrink",
        str(run),
        "--jobs",
        "1",
    ]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as killed:
        assert killed.stderr is not None
        assert killed.stderr.readline().startswith(b"shrinking")
        killed.send_signal(signal.SIGKILL)
    answered = (run / "shrunk" / "answers.txt").read_text().count("\n") - 1
    again = shrunk(run, stopping_at(1))

    assert answered >= 1
    assert again["tried"] == answered + 1
