"""`reprise.load`: frames with one row per operation, fault and event, for new and old runs and for
checks.
"""

from __future__ import annotations

import re
import subprocess
import sys
from itertools import pairwise
from pathlib import Path
from typing import Any

import msgspec
import pytest
from frame_rows import assert_operations
from synthetic_runs import synthetic_run

import reprise
from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import Operation
from reprise.harness.store import RunFolder, Store
from reprise.reports.results.events import events_of, read_events
from reprise.reports.results.frames import operations_frame

pytestmark = pytest.mark.slow

DOCS = Path(__file__).parents[3] / "docs" / "results.md"


def stored(store: Path, data: Any) -> RunFolder:
    """The run folder of a synthetic run."""
    folder = Store(store).create("synthetic", "20260101T000000.000Z")
    folder.write_scenario(data.scenario)
    folder.write_results(data.results)
    folder.write_trace(data.trace)
    folder.history.write_bytes(msgspec.json.Encoder().encode_lines(data.history))
    return folder


def test_a_run_without_operations_has_an_empty_frame(tmp_path: Path) -> None:
    """It ended before the first one."""
    (tmp_path / "history.jsonl").touch()

    frame = operations_frame(read_events(tmp_path / "history.jsonl"))

    assert (len(frame), "latency" in frame) == (0, True)


def test_an_operation_is_one_row_whatever_became_of_it() -> None:
    """Pairs, an operation without completion, a lone completion and a keyed value have the columns
    they should.
    """
    history = [
        Operation(index=0, time_ns=0, process=0, f="write", value=["x", 3]),
        Operation(index=1, time_ns=5, process=-1, type="info", f="kill"),
        Operation(index=2, time_ns=10, process=1, f="read", value=["x", None]),
        Operation(
            index=3, time_ns=1_000, process=0, type="ok", f="write", value=["x", 3], node="n2"
        ),
        Operation(index=4, time_ns=1_200, process=0, f="cas", value=["y", [1, 2]], node="n1"),
        Operation(
            index=5, time_ns=1_500, process=0, type="fail", f="cas", value=["y", [1, 2]], error="no"
        ),
        Operation(index=6, time_ns=1_600, process=7, type="ok", f="add", value=9),
    ]
    frame = operations_frame(events_of(history))

    assert list(frame["f"]) == ["write", "read", "cas", "add"]
    assert list(frame["type"]) == ["ok", "info", "fail", "ok"]
    assert frame["key"].tolist()[:3] == ["x", "x", "y"]
    assert frame["value"].tolist() == [3, None, [1, 2], 9]
    assert frame["node"].tolist()[::2] == ["n2", "n1"]
    assert frame["latency"].dropna().dt.nanoseconds.tolist() == [0, 300]
    assert frame["latency"].dropna().dt.microseconds.tolist() == [1, 0]
    assert frame["completed"].isna().tolist() == [False, True, False, False]
    assert frame["invoked"].isna().tolist() == [False, False, False, True]


def test_rows_are_those_of_a_plain_loop(tmp_path: Path) -> None:
    """However a history is read, a run has one row for each operation, with its times and texts."""
    assert_operations(stored(tmp_path, synthetic_run(True)).path)


def test_frames_of_an_empty_history_have_their_columns(tmp_path: Path) -> None:
    """A run that was killed at its start can be loaded, and looks like any other."""
    folder = Store(tmp_path).create("killed", "t")
    folder.write_scenario('workload = "set"\n')
    run = reprise.load(folder.path)

    assert (run.valid, dict(run.facts), run.scenario["workload"]) == (None, {}, "set")
    assert list(run.operations.columns)[:5] == ["process", "f", "key", "value", "type"]
    assert (len(run.operations), len(run.faults), len(run.events)) == (0, 0, 0)


def test_runs_of_the_first_release_are_loaded(old_store: Path) -> None:
    """Every stored run has the operations of its history, named events, and its facts."""
    for folder in Store(old_store).runs():
        run = reprise.load(folder.path)
        assert_operations(folder.path)
        assert len(run.events) == len(folder.read_trace())
        assert {"started", "role", "applied"} <= set(run.events["event"])
        assert run.events.query("event == 'role'")["term"].notna().all()
        assert run.facts == folder.read_results().facts
        assert not run.faults.empty


def test_a_check_is_loaded_with_the_history_it_was_about(tmp_path: Path) -> None:
    """The folder of `reprise check` has no history of its own; once the file is gone, the error
    names it.
    """
    history = tmp_path / "history.edn"
    history.write_text(
        "{:process 0, :type :invoke, :f :write, :value 1, :time 5}\n"
        "{:process 0, :type :ok, :f :write, :value 1, :time 9}\n"
    )
    command = [
        sys.executable,
        "-m",
        "reprise.commands.cli",
        "check",
        str(history),
        "--model",
        "register",
        "--out",
        str(tmp_path / "out"),
    ]
    subprocess.run(command, check=True, capture_output=True)
    run = reprise.load(tmp_path / "out")

    assert run.valid is True
    assert run.operations[["f", "value", "type"]].values.tolist() == [["write", 1, "ok"]]

    history.unlink()
    with pytest.raises(UserMistake, match=r"history\.edn"):
        _ = reprise.load(tmp_path / "out").operations


@pytest.mark.parametrize("name", ["missing", "empty"])
def test_what_is_no_run_is_refused(tmp_path: Path, name: str) -> None:
    """The error names the folder."""
    (tmp_path / "empty").mkdir()

    with pytest.raises(UserMistake, match=name):
        reprise.load(tmp_path / name)


def test_the_questions_of_the_documentation_are_answered(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Every example has at most five lines, and its answer is that of the plain history."""
    data = synthetic_run(True)
    stored(tmp_path / "store", data)
    monkeypatch.chdir(tmp_path)
    first, *questions = re.findall(
        r"^```python\n(.*?)^```", DOCS.read_text(), re.MULTILINE | re.DOTALL
    )
    names: dict[str, Any] = {}
    exec(first, names)
    for question in questions:
        assert len(question.splitlines()) <= 5
        exec(question, names)

    open_operations: dict[int, Operation] = {}
    pairs = []
    for operation in data.history:
        if operation.process >= 0 and operation.type == "invoke":
            open_operations[operation.process] = operation
        elif operation.process >= 0:
            pairs.append((open_operations.pop(operation.process), operation))
    done = sorted(b.time_ns for _, b in pairs if b.type == "ok")

    latencies_s = [(b.time_ns - a.time_ns) / 1e9 for a, b in pairs]
    assert names["plot"].collections[0].get_offsets()[:, 1].max() == pytest.approx(max(latencies_s))
    assert len(names["plot"].patches) == len(names["run"].faults) > 0
    assert names["run"].operations.latency.dtype == "timedelta64[ns]"
    assert names["outage"].value == max(b - a for a, b in pairwise(done))
    assert names["leaders"][["node", "term"]].values.tolist() == [["n1", 1], ["n2", 2]]
