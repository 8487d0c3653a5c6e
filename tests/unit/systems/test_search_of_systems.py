"""A search runs a system with one seed after the other, and keeps the runs that did not pass."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from commands.campaign.search.many_seeds import SearchState
from commands.campaign.search.parallel_runs import RunBrief
from commands.campaign.systems import search
from commands.campaign.systems.search import search_system
from commands.cli import main
from harness.errors import RunFailed
from harness.scenario import Scenario
from harness.store import Store

SCENARIO = Scenario(workload="set", system="redis", world="local", seed=5)


@pytest.fixture
def found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    """A function that searches a system whose runs end with these verdicts; None: it did not start."""

    def searched(*verdicts: Any, **options: Any) -> tuple[dict[str, Any], list[int]]:
        left = list(verdicts)

        def run(scenario: Scenario, store: Store, start_time: str) -> dict[str, Any]:
            if (valid := left.pop(0)) is None:
                raise RunFailed("it did not start")
            if valid == "Ctrl-C":
                raise KeyboardInterrupt
            folder = store.create("set", start_time)
            folder.write_scenario("")
            (folder.path / "seed").write_text(str(scenario.seed))
            verdict = {"valid": valid, "evidence": []}
            results = {"valid": valid, "checkers": {"set": verdict}, "seed": scenario.seed}
            folder.write_results(results)
            return {**results, "run": str(folder.path)}

        monkeypatch.setattr(search, "run_real", run)
        usual = {"seeds": len(verdicts), "budget_s": None, "stop_at_first": True, **options}
        summary = search_system(
            SCENARIO, Store(tmp_path), "20260102T030405.678Z", progress=lambda *_: None, **usual
        )
        kept = [int(path.read_text()) for path in tmp_path.glob("set/*/seed")]
        return summary, sorted(kept)

    return searched


def test_a_search_ends_with_the_first_failure(found: Any) -> None:
    """The run that failed is kept and shown; an unknown one proved nothing, and is kept as well."""
    summary, kept = found(True, "unknown", True, False, True)

    assert (summary["valid"], summary["seed"], summary["seeds"]) == (False, 8, 4)
    assert (summary["seeds_not_valid"], summary["seeds_unknown"]) == ([6, 8], 1)
    assert kept == [6, 8]


def test_a_search_can_go_on(found: Any) -> None:
    """The first failure is shown; the newest run is kept, because `latest` leads there."""
    summary, kept = found(False, True, False, True, stop_at_first=False)

    assert (summary["seed"], summary["seeds"], kept) == (5, 4, [5, 7, 8])


def test_an_interrupted_search_continues_with_the_next_seed(found: Any) -> None:
    """What was found before the interruption counts, and a search that was over is not continued."""
    seeds: list[RunBrief] = []
    memory = SearchState(seeds, 3.0, lambda brief, _: seeds.append(brief))
    how = {"stop_at_first": False, "memory": memory, "seeds": None}
    summary, kept = found("unknown", True, "Ctrl-C", **how)
    assert (summary["interrupted"], summary["seeds"], kept) == (True, 2, [5, 6])

    summary, kept = found(True, False, "Ctrl-C", **how)
    assert (summary["seed"], summary["seeds"], summary["seeds_not_valid"]) == (8, 4, [5, 8])
    assert (summary["wall_s"] >= 3.0, kept) == (True, [5, 8])

    for over in ({"stop_at_first": True}, {"budget_s": 3.0}):
        summary, _ = found(**{**how, **over})
        assert (summary["interrupted"], summary["seeds"]) == (False, 4)


def test_a_system_that_does_not_start_once_is_started_again(found: Any) -> None:
    """It may happen on a busy machine; but if the first run does not start, the user must know."""
    summary, _ = found(True, None, True)

    assert (summary["valid"], summary["seeds"]) == (True, 2)
    with pytest.raises(RunFailed):
        found(None, True)


def test_what_needs_the_simulation_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    """The message names the options."""
    assert main(["search", "set", "--system", "redis", "--wide"]) == 254
    assert "work in simulation, and not with --system" in capsys.readouterr().err
