"""The state and the folder of a nightly run: where it continues, and the results of its entries."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from reprise.commands.campaign.judge.run_record import RunRecord
from reprise.commands.campaign.nightly import entry as nightly_entry
from reprise.commands.campaign.nightly import entry_budget, shrinking
from reprise.commands.campaign.nightly.entry import run_entry
from reprise.commands.campaign.nightly.search_progress import search_progress
from reprise.commands.campaign.repeating.interface import Conclusion
from reprise.commands.campaign.shrink.descent import CannotShrink
from reprise.commands.cli.nightly_entry import ENTRY_OUTPUT
from reprise.harness.checkers.checker import Valid
from reprise.harness.records.night_folder import GOES_ON_FOR_S, open_night, read_runs, write_run
from reprise.harness.records.night_plan import Expected, PlanEntry
from reprise.harness.records.night_progress import (
    ATTEMPTS_MAX,
    EntryBegun,
    EntryDone,
    EntryOutcome,
    EntryStopped,
    JournalLine,
    NightBegan,
    NightEnded,
    RunLine,
    fold,
    given_up,
    grade,
    took_s,
)
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario


def run(valid: Valid) -> RunLine:
    """A run that came to this verdict."""
    return RunLine(
        world="sim",
        workload="set",
        seed=1,
        seeds=1,
        valid=valid,
        wall_s=1.0,
        words="",
        report="r",
        command="c",
    )


def step(expect: Expected) -> PlanEntry:
    """An entry that is to come to this verdict."""
    return PlanEntry(
        name="one",
        kind="run",
        budget_s=1.0,
        expect=expect,
        keep_going=False,
        fresh=False,
        scenarios=(),
    )


@pytest.mark.parametrize(
    ("expect", "state", "valids", "wanted"),
    [
        ("valid", "done", [True, True], "passed"),
        ("valid", "done", [True, False], "failed"),
        ("valid", "done", [True, "unknown"], "unknown"),
        ("valid", "done", [], "unknown"),
        ("invalid", "done", [False], "passed"),
        ("invalid", "done", [False, True], "failed"),
        ("valid", "late", [True], "unknown"),
        ("valid", "late", [False], "failed"),
        ("valid", "failed", [True], "error"),
        ("invalid", "given-up", [], "error"),
    ],
)
def test_the_grade_of_an_entry(
    expect: Expected, state: str, valids: list[Valid], wanted: str
) -> None:
    """Every run must come to the expected verdict, and an entry that was not done never passes."""
    outcome = EntryOutcome(state=state, wall_s=1.0, runs=tuple(map(run, valids)))  # type: ignore[arg-type]

    assert grade(step(expect), outcome) == wanted


def test_a_search_took_what_it_took_before_a_kill_too() -> None:
    """The last process of a search that went on knows a part of the time; runs are done anew, and
    count their own.
    """
    runs = (msgspec.structs.replace(run(True), wall_s=120.0),)
    search = msgspec.structs.replace(step("valid"), kind="search")

    assert took_s(search, 57.0, runs) == 120.0
    assert took_s(search, 122.0, runs) == 122.0
    assert took_s(step("valid"), 57.0, runs) == 57.0


def test_a_journal_says_where_a_night_stopped() -> None:
    """Entries that are done stay done; being ended by a person counts against no entry."""
    done = EntryOutcome(state="done", wall_s=1.0)
    lines: list[JournalLine] = [
        NightBegan(5),
        EntryBegun(0),
        EntryDone(0, done),
        EntryBegun(1),
        EntryBegun(1),
        EntryStopped(1),
        EntryBegun(1),
    ]
    progress = fold(lines)

    assert (progress.began_s, progress.outcomes, progress.ended) == (5, {0: done}, False)
    assert progress.attempts == {0: 1, 1: 2}
    assert fold([*lines, NightEnded()]).ended


def test_an_entry_that_ends_the_night_again_and_again_is_given_up() -> None:
    """Killed twice in the middle is fine; the third time there is no fourth."""
    assert given_up(2) is None
    outcome = given_up(ATTEMPTS_MAX)

    assert outcome is not None
    assert outcome.state == "given-up"


def test_a_night_goes_on_only_as_the_same_night(tmp_path: Path) -> None:
    """The newest night of the plan goes on, unless it ended, is of another plan, or of long ago."""
    first = open_night(tmp_path, "night", "plan", 100, "20260101T000000Z")

    assert open_night(tmp_path, "night", "plan", 200, "20260101T000100Z").path == first.path
    late = 100 + GOES_ON_FOR_S
    assert open_night(tmp_path, "night", "plan", late, "20260102T000000Z").path != first.path
    other = open_night(tmp_path, "night", "another", late, "20260102T000001Z")
    assert other.path.name == "20260102T000001Z"
    with other.writing() as journal:
        journal.write(NightEnded())
    again = open_night(tmp_path, "night", "another", late, "20260102T000002Z")
    assert again.path.name == "20260102T000002Z"


def test_a_torn_line_is_cut_off_and_a_night_has_one_writer(tmp_path: Path) -> None:
    """A line that was being written when the night was killed is not there."""
    night = open_night(tmp_path, "night", "plan", 100, "20260101T000000Z")
    with night.journal.open("ab") as file:
        file.write(b'{"type":"beg')
    with night.writing() as journal:
        journal.write(EntryBegun(0))

    assert night.progress().attempts == {0: 1}


def test_a_search_remembers_its_seeds_over_processes(tmp_path: Path) -> None:
    """Each process adds to what those before were done with; a seed that was being written down is
    run again.
    """
    for seed in (7, 8):
        with search_progress(tmp_path) as (briefs, spent_s, remember):
            assert [brief.seed for brief in briefs] == list(range(7, seed))
            assert spent_s == float(seed - 7)
            remember(RunRecord(seed, True, "f", {}, 0.1), float(seed - 6))
        with max(tmp_path.glob("seeds-*")).open("ab") as file:
            file.write(b'{"brief":[9')


def test_a_run_that_was_cut_short_is_not_counted_as_finished(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """At the end of its budget a search is interrupted and stores what it has; that is no run
    finished in time.
    """

    class Entry:
        exitcode = None

        def __init__(self, **_: object) -> None: ...
        def start(self) -> None: ...
        def join(self, _limit_s: float) -> None: ...

    monkeypatch.setattr(
        entry_budget.multiprocessing, "get_context", lambda _: SimpleNamespace(Process=Entry)
    )
    cut = msgspec.structs.replace(run(True), interrupted=True)
    monkeypatch.setattr(entry_budget, "stop_process", lambda *_: write_run(tmp_path, 0, cut))
    entry = msgspec.structs.replace(step("valid"), scenarios=(Scenario(workload="set"),))

    outcome = entry_budget.run_within_budget(entry, 1, tmp_path, tmp_path, "", output=ENTRY_OUTPUT)

    assert (outcome.state, grade(entry, outcome)) == ("late", "unknown")
    assert outcome.words == "timed out after 1 s; 0 of 1 runs were finished"


def test_a_process_that_exits_before_all_runs_is_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Code of a user may end it with 0; the runs that are missing did not pass."""

    class Entry:
        exitcode = 0

        def __init__(self, **_: object) -> None: ...
        def start(self) -> None: ...
        def join(self, _limit_s: float) -> None: ...
        def is_alive(self) -> bool:
            return False

    monkeypatch.setattr(
        entry_budget.multiprocessing, "get_context", lambda _: SimpleNamespace(Process=Entry)
    )
    write_run(tmp_path, 0, run(True))
    entry = msgspec.structs.replace(step("valid"), scenarios=(Scenario(workload="set"),) * 2)

    outcome = entry_budget.run_within_budget(entry, 1, tmp_path, tmp_path, "", output=ENTRY_OUTPUT)

    assert (outcome.state, grade(entry, outcome)) == ("failed", "error")
    assert outcome.words.startswith("the process exited with 0; ")


def test_a_search_that_was_interrupted_continues_at_the_next_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Ctrl-C stores what a search has; only a search that came to its end is not run again."""
    summary = {
        "world": "sim",
        "workload": "set",
        "seed": 1,
        "valid": True,
        "evidence": [],
        "report": "",
        "command": "",
        "run": "",
    }
    ends = [True, False]
    monkeypatch.setattr(nightly_entry, "lead_session", lambda _: None)
    monkeypatch.setattr(nightly_entry, "open_run", lambda _: None)
    monkeypatch.setattr(nightly_entry, "write_report", lambda _: None)
    monkeypatch.setattr(nightly_entry, "_latencies_ns", lambda _: [])
    monkeypatch.setattr(
        nightly_entry, "_run_scenario", lambda *_, **__: Summary(**summary, interrupted=ends.pop(0))
    )
    entry = msgspec.structs.replace(step("valid"), scenarios=(Scenario(workload="set"),))

    for left in (1, 0, 0):
        run_entry(entry, 1, tmp_path, tmp_path, output=ENTRY_OUTPUT)
        assert len(ends) == left
    assert not read_runs(tmp_path)[0].interrupted


@pytest.mark.parametrize("reason", ["interrupted", "use a longer --budget"])
def test_an_unfinished_shrink_has_no_page(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reason: str
) -> None:
    """The page says that a run was shrunk; without it the next start continues. The log has the
    reason, and no traceback.
    """
    pages: list[object] = []
    ended = Conclusion(summary={}, text="", end="interrupted", write_pages=lambda: pages.append(1))
    for name in ("lead_session", "choose_copy", "known_in"):
        monkeypatch.setattr(shrinking, name, lambda *_: None)
    run = SimpleNamespace(read_results=lambda: SimpleNamespace(world="sim"))
    monkeypatch.setattr(shrinking, "open_run", lambda _: run)

    def shrink(*_: object) -> Conclusion:
        if reason != "interrupted":
            raise CannotShrink(reason)
        return ended

    repeating = SimpleNamespace(shrink=shrink)
    subject = SimpleNamespace(repeating=repeating, needs_namespaces=lambda _: False)
    monkeypatch.setattr(shrinking, "subject_of_run", lambda _: subject)

    with pytest.raises(SystemExit, match=reason):
        shrinking.shrink_run(tmp_path, 1.0, tmp_path / "log")
    assert pages == []


def test_nights_that_begin_in_one_second_get_a_folder_each(tmp_path):
    """Their names keep their order."""
    nights = [open_night(tmp_path, "night", plan, 100, "20260101T000059Z") for plan in "abc"]

    assert [night.path.name[-7:] for night in nights] == ["000059Z", "000100Z", "000101Z"]
