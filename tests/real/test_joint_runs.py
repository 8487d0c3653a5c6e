"""Several workloads run at once, a search joins those that do not collide, and other commands take
such a run.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from pathlib import Path
from typing import Any

import flawed_memory
import pytest

from reprise.commands.cli import main
from reprise.harness.history.joint import workload_of

pytestmark = [pytest.mark.real, pytest.mark.slow]

ALL = "append+counter+queue+register+set"
SHORT = "--world sim --nemesis none --seed 1 --time-limit 1 --rate 200 --quiet"


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)


def results_of(words: str, flaw: str) -> dict[str, Any]:
    main([*words.split(), *SHORT.split(), "--system", flawed_memory.__file__, "-o", f"flaw={flaw}"])
    return json.loads(Path("store/latest/results.json").read_text())


def history() -> list[dict[str, Any]]:
    return [*map(json.loads, Path("store/latest/history.jsonl").read_text().splitlines())]


def test_a_correct_system_passes_and_each_workload_of_its_history_does(capsys) -> None:
    """The model says which is meant; `convert` must be told."""
    results = results_of(f"run {ALL} -o register.keys=1 -o keys=3 -o burst=3", "none")

    assert results["valid"] is True
    assert (results["plan"]["register.keys"], results["plan"]["append.keys"]) == (1, 3)
    models = {"register": "register --independent", "set": "set-full", "append": "list-append"}
    for workload, model in (models | {"counter": "counter-bounds", "queue": "queue"}).items():
        words = ["convert", "store/latest", "--to", "edn", "--out", "run.edn"]
        assert main([*words, "--workload", workload]) == 0
        assert main(["check", "store/latest", "run.edn", "-m", *model.split()]) == 0
    assert main(["export", "store/latest", "--out", "tables"]) == 0
    capsys.readouterr()
    assert main(words) == main(["check", "store/latest", "-m", "bank"]) == 254
    assert capsys.readouterr().err.count("has the workloads append, counter, queue, reg") == 2


def test_a_workload_that_hangs_leaves_the_others_their_clients_at_every_node() -> None:
    """Each dequeue takes as long as the whole load; a fair share of the others is 50."""
    results_of("run queue+register+set -o final_timeout_s=1", "dequeue-hangs")

    done = Counter(
        (workload_of(operation["f"]), operation["node"])
        for operation in history()
        if "node" in operation
    )
    assert min(done[name, node] for name in ("register", "set") for node in ("n1", "n2")) > 25


def test_a_failure_is_shown_checked_and_replayed() -> None:
    """The finding names operations of the whole history."""
    results = results_of(f"run {ALL} --time-limit 0.5", "add-is-lost")
    found = results["evidence"][0]

    assert (found["checker"], found["workload"]) == ("set", "set")
    assert {history()[place]["f"] for place in found["operations"]} == {"set/add", "set/read"}
    assert f"{found['element']} is missing" in Path("store/latest/report.html").read_text()
    run = str(Path("store/latest").resolve())
    assert [main(["check", run, "-m", model]) for model in ("set-full", "list-append")] == [1, 0]
    assert main(["replay", run]) == 0


@pytest.mark.long("runs")
@pytest.mark.parametrize(("flaw", "first"), [("none", ALL), ("one-table", "set")])
def test_a_search_keeps_apart_what_collides(flaw: str, first: str, capsys) -> None:
    """A client whose `elements` also lists what `write` has stored gets no false alarm. The trial
    that failed is kept. This system has its data on no disk, so it cannot pass power losses.
    """
    words = f"search --world sim --seeds 1 --seed 0 --jobs 1 --time-limit 0.5 -o flaw={flaw}"

    code = main([*words.split(), "--nemesis", "none", "--system", flawed_memory.__file__])

    printed = capsys.readouterr()
    assert (code, printed.out.split(" on ")[0].replace(" but thin", "")) == (
        0,
        f"VALID  {first.replace('+', ', ')}",
    )
    assert ("seeds of their own for set:" in printed.err) == (flaw != "none")
    kept = re.findall(r"kept: (\S+)", printed.out)
    verdicts = [json.loads(Path(run, "results.json").read_text())["valid"] for run in kept]
    assert verdicts == ([] if flaw == "none" else [False])


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    ("workload", "flaw", "valid", "found"),
    [
        ("register", "key-is-stuck", False, "keys-take-writes"),
        ("append+set", "list-is-stuck", False, "keys-take-writes"),
        ("register", "read-only", False, "takes-writes"),
    ],
)
def test_a_key_that_takes_no_write_while_others_do_is_found(workload, flaw, valid, found) -> None:
    """If no key takes one, the whole system is blamed."""
    results = results_of(f"run {workload} -o keys=2", flaw)

    assert [finding["invariant"] for finding in results["evidence"]] == [found]
    assert results["valid"] == valid
    assert any(operation["f"] == "write-again" for operation in history())
