"""Each kind of fault shows a planted bug, in the episode that a search plans for it.

benchmarks/planted_faults.py finds them by whole searches.
"""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

import reprise
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit
from reprise.harness.store import Store
from tests.support.fragile import system as fragile
from tests.support.quorum import system as quorum

pytestmark = [pytest.mark.real, pytest.mark.slow]


def run(store: Path, opening: str, mistake: str, **drawn) -> reprise.Result:
    return reprise.run(
        "register" if opening == "wrong_clocks" else "set",
        system=fragile.__file__,
        world="sim",
        nemesis=["episodes"],
        options={"mistake": mistake},
        drawn={"episodes": [opening], "writes_max": 5, **drawn},
        rate=30.0,
        concurrency=2,
        time_limit_s=0.7,
        seed=1,
        store=store,
    )


@pytest.mark.long("bugs")
@pytest.mark.parametrize("mistake", fragile.MISTAKES)
def test_a_planted_bug_is_found_by_its_kind_of_fault(tmp_path: Path, mistake: str) -> None:
    """Clients miss what was acknowledged."""
    result = run(tmp_path, fragile.MISTAKES[mistake], mistake)

    assert result.valid is False
    assert result.data["evidence"][0]["checker"] in ("set", "linearizable")


@pytest.mark.long("bugs")
@pytest.mark.parametrize(
    ("opening", "table", "fact"),
    [
        ("clean_restarts", "faults", "clean-stop"),
        ("wrong_clocks", "faults", "clock-set"),
        ("torn_writes", "episodes", "crash points"),
        ("failing_disk", "episodes", "disk errors"),
    ],
)
def test_the_store_without_a_bug_passes(
    tmp_path: Path, opening: str, table: str, fact: str
) -> None:
    """It may end at an error of its disk."""
    result = run(tmp_path, opening, "none")

    assert result.valid is True, result.data["evidence"]
    assert result.data["facts"][table][fact] > 0


@pytest.mark.long("runs")
@pytest.mark.parametrize("has_bug", [True, False])
def test_only_a_simulated_seed_that_is_invalid_ends_early(tmp_path: Path, has_bug: bool) -> None:
    """Its replay ends at the same moment. Without the bug, a wait and the last crash follow."""
    mistake = next(name for name, kind in fragile.MISTAKES.items() if kind == "wrong_clocks")

    result = run(tmp_path, "wrong_clocks", mistake if has_bug else "none", ends_early=True)

    [folder] = Store(tmp_path).runs()
    episodes = result.data["facts"]["episodes"]["episodes"]
    assert (result.valid, episodes) == ((False, 1) if has_bug else (True, 3))
    assert not has_bug or main(["replay", str(folder.path), f"--store={tmp_path}"]) == Exit.VALID


def run_quorum(store: Path, **fields) -> reprise.Result:
    usual = {"world": "sim", "rate": 30.0, "time_limit_s": 0.7, "seed": 1, "store": store}
    return reprise.run("register", system=quorum.__file__, **usual | fields)


@pytest.mark.long("bugs")
def test_a_fault_falls_between_the_two_rounds_of_a_quorum_write(tmp_path: Path) -> None:
    """About every second episode shows the bug. The store without it passes that seed."""
    run = partial(
        run_quorum, tmp_path, nemesis=["episodes"], drawn={"episodes": ["between_rounds"]}
    )
    wrong = {"mistake": "a half-done write has failed"}

    failing = next(seed for seed in range(2, 22) if run(seed=seed, options=wrong).valid is False)

    assert run(seed=failing).valid is True


@pytest.mark.long("runs")
def test_an_episode_follows_one_of_several_leaders(tmp_path: Path) -> None:
    """The leader of another shard is neither its successor nor a follower."""
    steps = ["resume follower", "kill leader", "await-leader", "await-calm"]
    value = {"steps": steps, "order": ["n2", "n1", "n3"]}
    fault = {"f": "episode", "when": {"kind": "at", "time_s": 0.5}, "value": value}

    run_quorum(tmp_path, faults=[fault])

    history = next(iter(Store(tmp_path).runs())).read_history().operations
    seen = [operation for operation in history if operation.f == "episode"][-1].value["seen"]
    assert [note.partition(": ")[2] for note in seen[:3]] == ["resume n3", "kill n2", "n3 leads"]


@pytest.mark.long("bugs")
def test_the_node_of_an_armed_crash_is_the_latest(tmp_path: Path) -> None:
    """The steps after it would otherwise hit a healthy node."""
    steps = ["arm-disk n2 kill before write '*' 1", "await-crash", "restore latest", "await-calm"]
    fault = {"f": "episode", "when": {"kind": "at", "time_s": 0.5}, "value": {"steps": steps}}

    run_quorum(tmp_path, faults=[fault])

    history = next(iter(Store(tmp_path).runs())).read_history().operations
    seen = [operation for operation in history if operation.f == "episode"][-1].value["seen"]
    assert "n2 crashed" in seen[1]
    assert seen[2].endswith("restore n2")


def test_several_leaders_are_no_change_of_the_leader(tmp_path: Path) -> None:
    """A pass would seem to rest on failovers."""
    assert run_quorum(tmp_path, nemesis=["none"]).data["facts"]["leader_changes"] == 0


@pytest.mark.long("bugs")
def test_a_stored_budget_does_not_shorten_a_longer_time_limit(tmp_path: Path) -> None:
    """An episode that begins after that budget still makes its faults."""
    drawn = {"episodes": ["crashes"], "budget_s": 0.1}

    run_quorum(tmp_path, nemesis=["episodes"], drawn=drawn, time_limit_s=2.0)

    history = next(iter(Store(tmp_path).runs())).read_history().operations
    _, completed, *_ = (operation for operation in history if operation.f == "episode")
    assert completed.value["nodes"]


@pytest.mark.long("bugs")
def test_the_load_is_thin_only_while_an_episode_waits(tmp_path: Path) -> None:
    """No write succeeds while messages take longer than a round may."""
    value = {"steps": ["slow-motion 400", "await-writes 1", "sleep 1000", "await-calm"]}
    fault = {"f": "episode", "when": {"kind": "at", "time_s": 0.5}, "value": value}
    options = {"failover_timeout_s": 2}

    run_quorum(tmp_path, faults=[fault], options=options, drawn={"waiting_rate": 4})

    history = next(iter(Store(tmp_path).runs())).read_history().operations
    seconds = [
        round(operation.time_ns / 1e9) for operation in history if operation.type == "invoke"
    ]
    assert seconds.count(2) == 4
    assert seconds.count(3) > 12
