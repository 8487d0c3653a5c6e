"""The HTML of a run's report: its text can be read without a script."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import msgspec
import pytest
from synthetic_runs import synthetic_run

from reprise.harness.records.coverage_files import Coverage, coverage_file, page_file
from reprise.harness.run_result import RunResult, Summary
from reprise.harness.store import NotARunFolder, RunFolder, Store
from reprise.reports.index_page import index_rows, render_index, write_index
from reprise.reports.loading import read_run, write_report
from reprise.reports.page import ReportData, render


def words(page: str) -> str:
    """The text of the page without markup, style and script."""
    bare = re.sub(r"<(style|script)\b.*?</\1>|<[^>]+>", " ", page, flags=re.DOTALL)
    return re.sub(r"\s+", " ", bare)


def embedded(page: str) -> Any:
    """The data of the charts."""
    found = re.search(r'<script id="data" type="application/json">(.*?)</script>', page, re.DOTALL)
    assert found is not None
    return json.loads(found[1])


def test_invalid_run_says_what_broke_first() -> None:
    """Verdict, first finding, both epochs and the crash stand in this order, and the command
    repeats the run.
    """
    page = words(render(synthetic_run(False)))
    wanted = [
        "Invalid",
        (
            "n3 halted while replaying its own registration at entry 66, "
            "after a crash at eng.after_apply_before_set_applied"
        ),
        "What went wrong",
        "equal: a replay, no change",
        "What led to it",
        "/reprise run crash-replay --world sim",
        "--seed 4711 --bug B-S1",
        "What a pass needs",
    ]
    places = [page.find(sentence) for sentence in wanted]

    assert -1 not in places
    assert sorted(places) == places


@pytest.mark.parametrize(
    ("command", "valid", "named"),
    [
        ("./reprise replay /s/set-redis/20260102T030405.678Z", False, True),
        ("./reprise replay /s/set-redis/20260102T030405.678Z", True, False),
        ("./reprise run --scenario a.toml", False, False),
    ],
)
def test_a_failing_run_that_can_be_replayed_can_be_shrunk(
    command: str, valid: bool, named: bool
) -> None:
    """The page names both commands, with the same run."""
    page = words(
        render(ReportData(results=RunResult.from_json({"valid": valid, "command": command})))
    )

    assert ("/reprise shrink /s/set-redis/20260102T030405.678Z" in page) is named


def test_valid_run_says_what_the_pass_rests_on() -> None:
    """A pass names its guarantees and what it needed, and has no section of findings."""
    page = render(synthetic_run(True))

    assert "7 checkers found no violation." in words(page)
    assert "✓ replays of an equal epoch changed nothing" in words(page)
    assert "met, 1 needed" in words(page)
    assert 'id="findings"' not in page


def test_unknown_run_says_what_is_missing() -> None:
    """Nothing that did not happen is passed over."""
    page = words(render(synthetic_run("unknown")))

    assert (
        "Inconclusive: too little happened for a pass (too few replays that changed nothing, "
        "faults at crash points, restarts)."
    ) in page
    assert page.count("missing, 1 needed") == 3


def test_the_page_loads_nothing_from_elsewhere() -> None:
    """No address but the empty icon and the names of XML stands in the page."""
    page = render(synthetic_run(False))

    assert re.findall(r"(?:src|href)=\"(?!#|data:,)[^\"]*\"|https?://", page) == []


def test_markup_in_data_is_escaped() -> None:
    """Text from the system under test can neither end the data block nor start an element."""
    hostile = "</script><script>alert(1)</script><!--"
    data = synthetic_run(False, operations=5)
    results = {**data.results.as_json(), "workload": hostile}
    results["checkers"] = {
        "registry": {"valid": False, "evidence": [{"what": hostile, "node": hostile}]}
    }
    history = [msgspec.structs.replace(operation, value=hostile) for operation in data.history]
    page = render(
        ReportData(results=RunResult.from_json(results), history=history, trace=data.trace)
    )

    assert "<script>alert" not in page
    assert hostile in embedded(page)["operations"]["texts"][0]


def test_bare_results_make_a_page() -> None:
    """A verdict alone is enough: what is missing is not shown."""
    page = words(render(ReportData(results=RunResult.from_json({"valid": "unknown"}))))

    assert "Inconclusive: a checker could not decide." in page
    assert "No facts were recorded." in page
    assert "No checker examined this run." in page


@pytest.mark.slow
def test_page_is_the_same_every_time() -> None:
    """Equal data gives equal bytes."""
    assert render(synthetic_run(False)) == render(synthetic_run(False))


def test_harness_failure_is_not_counted_as_a_checker() -> None:
    """The harness's own entries among the checkers earn no praise."""
    results = {
        "valid": True,
        "checkers": {
            "harness": {"valid": True},
            "stimuli": {"valid": True},
            "agreement": {"valid": True},
        },
    }

    assert "1 checker found no violation" in words(
        render(ReportData(results=RunResult.from_json(results)))
    )


@pytest.fixture
def store(tmp_path: Path) -> Store:
    """Three runs: valid, invalid, and one that never ended."""
    store = Store(tmp_path / "store")
    for number, valid in enumerate((True, False, None)):
        data = synthetic_run(valid, operations=20)
        run = store.create("crash-replay", f"20261124T03100{number}.000Z")
        run.write_scenario(data.scenario)
        run.history.write_bytes(msgspec.json.Encoder().encode_lines(data.history))
        if valid is not None:
            run.write_trace(data.trace)
            run.write_results(data.results)
    return store


def run_named(store: Store, number: int) -> RunFolder:
    """The run that was made as `number`."""
    return next(run for run in store.runs() if run.start_time == f"20261124T03100{number}.000Z")


def test_run_folder_becomes_a_page(store: Store) -> None:
    """Rendering from the files gives what rendering from memory gives."""
    run = run_named(store, 1)
    write_report(run)
    data = synthetic_run(False, operations=20)

    assert data.trace == read_run(run).trace
    assert embedded(render(data)) == embedded(run.report.read_text())


def test_coverage_is_linked_where_it_was_recorded(store: Store) -> None:
    """The report of a search links the page of its coverage, which is written with it; without
    coverage there is no link.
    """
    run = run_named(store, 1)
    search = {"seeds": 3, "valid": True, "seeds_not_valid": [], "causes": [], "facts": {}}
    run.write_results(RunResult.from_json({**run.read_results().as_json(), "search": search}))
    write_report(run)
    assert "All 3 seeds" in run.report.read_text()
    assert "coverage.html" not in run.report.read_text()

    found = Coverage(runs=3, cells=[], opened=[0, 0, 0], causes=[])
    coverage_file(run).write_bytes(msgspec.json.encode(found))
    write_report(run)
    assert 'href="coverage.html"' in run.report.read_text()
    assert "All runs were valid." in page_file(run).read_text()


def test_unfinished_run_has_no_page(store: Store) -> None:
    """Without results there is no verdict to show."""
    with pytest.raises(NotARunFolder, match=r"no results\.json"):
        write_report(run_named(store, 2))


def test_index_lists_the_newest_first(store: Store) -> None:
    """Every run is there, also one that never ended; only rendered ones are linked."""
    write_report(run_named(store, 1))
    found = index_rows(store)

    assert [row.verdict for row in found] == ["unfinished", "invalid", "valid"]
    assert [row.link for row in found] == ["", "crash-replay/20261124T031001.000Z/report.html", ""]


def test_index_says_what_a_run_without_results_was_to_be(store: Store) -> None:
    """Workload, world and seed of a run that never ended stand in its scenario; where that is
    damaged nothing is said.
    """
    for start, text in (("1", 'workload = "set"\nworld = "local"\nseed = 7\n'), ("2", "workload")):
        store.create("set", f"20261124T05100{start}.000Z").write_scenario(text)
    damaged, begun, *_ = index_rows(store)

    assert (begun.verdict, begun.workload, begun.world, begun.seed) == (
        "unfinished",
        "set",
        "local",
        "7",
    )
    assert (damaged.verdict, damaged.workload) == ("unfinished", "")


def test_index_says_why_a_run_failed(store: Store) -> None:
    """The first finding of a failed run stands in its line."""
    page = Path(write_index(store)).read_text()

    assert "n3 halted while replaying" in words(page)
    assert "3 runs in store" in words(page)


def test_index_says_why_a_run_proved_nothing(store: Store) -> None:
    """Unknown needs its reason as much as invalid does."""
    run = store.create("crash-replay", "20261124T041000.000Z")
    run.write_scenario("")
    run.write_results(synthetic_run("unknown", operations=20).results)

    assert index_rows(store)[0].remark.startswith("No registration was replayed")


def test_runs_of_a_system_with_different_options_can_be_told_apart(store: Store) -> None:
    """Report and list show the options that differ from the defaults, a long one without its
    middle.
    """
    options = {
        "reads": "stale",
        "binary": f"/opt/{'x' * 100}/consul-1.20",
        **dict.fromkeys("abcdef", 1),
    }
    run = store.create("set-consul", "20261124T041000.000Z")
    run.write_scenario("")
    run.write_results(RunResult.from_json({"valid": True, "system_options": options}))
    shown = "reads=stale, binary=/opt/xxxxxxx…xxxxxxxx/consul-1.20, a=1, b=1, c=1 and 3 more"

    assert shown in words(render(ReportData(results=run.read_results())))
    assert shown in words(render_index(index_rows(store), "store"))


def test_unknown_is_headed_by_its_reason() -> None:
    """Whoever reads one sentence learns what was missing, not that something was."""
    data = synthetic_run("unknown", operations=20)
    results = data.results.replace(stimuli=[])
    page = words(render(ReportData(results=results, history=data.history, trace=data.trace)))

    assert "Inconclusive: No registration was replayed: nothing can be said" in page


def test_empty_index_is_a_page() -> None:
    """A store without runs says so."""
    assert "No runs yet." in words(render_index([], "store"))


def test_the_folder_of_a_search_has_the_run_of_a_further_cause(tmp_path: Path) -> None:
    """So its link still leads there when that run has left the store."""
    data, store = synthetic_run(False, operations=20), Store(tmp_path)
    other, shown = (store.create(name, "20260102T000000.000Z") for name in ("set", "bank"))
    lost = {"checker": "set", "meaning": "nothing must be lost", "run": str(other.path), "seed": 7}
    search = Summary(valid=False, seeds=2, violations=[lost])
    for run, results in ((other, data.results), (shown, data.results.replace(search=search))):
        run.write_scenario(data.scenario)
        run.write_results(results)

    write_report(shown)
    store.remove(other)

    [link] = re.findall(r'href="([^"#]+)#findings"', shown.report.read_text())
    assert link == "runs/set/20260102T000000.000Z/report.html"
    assert 'id="findings"' in (shown.path / link).read_text()
