"""Exported files say what the frames say, and pictures have the names and sizes that a chat can
show.
"""

from __future__ import annotations

import csv
import json
from pathlib import Path

import pandas as pd
import pytest

from reprise.commands.cli import main
from reprise.harness.store import Store

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("kind", ["parquet", "csv"])
def test_export_writes_every_frame(old_store: Path, tmp_path: Path, kind: str) -> None:
    """A file per frame, with every row; values are JSON, times in CSV are seconds."""
    run = next(run for run in Store(old_store).runs() if run.start_time == "20261224T012723.591Z")
    operations = [
        operation for operation in run.read_history().operations if operation.process >= 0
    ]

    assert main(["export", str(run.path), "--to", kind, "--out", str(tmp_path)]) == 0
    assert sorted(path.name for path in tmp_path.iterdir()) == [
        f"{name}.{kind}" for name in ("events", "faults", "operations")
    ]
    if kind == "csv":
        with (tmp_path / "operations.csv").open() as file:
            rows = list(csv.DictReader(file))
        first, value = rows[0], json.loads(rows[0]["value"])
        assert float(first["invoked_s"]) * 1e9 == pytest.approx(operations[0].time_ns)
    else:
        frame = pd.read_parquet(tmp_path / "operations.parquet")
        rows = frame.to_dict("records")
        value = json.loads(rows[0]["value"])
        assert frame["invoked"].dtype.kind == "m"
    assert len(rows) == sum(operation.type == "invoke" for operation in operations)
    assert value["dek_id"] == operations[0].value["dek_id"]


def test_report_draws_the_pictures_on_request(old_store: Path, tmp_path: Path) -> None:
    """`reprise report --plots` leaves the three PNG files beside the page."""
    source = Store(old_store).runs()[0]
    copy = tmp_path / "set" / "t"
    copy.mkdir(parents=True)
    for name in ("scenario.toml", "results.json", "history.jsonl", "trace.jsonl"):
        (copy / name).write_bytes((source.path / name).read_bytes())

    assert main(["report", str(copy)]) == 0
    assert not list(copy.glob("*.png"))
    assert main(["report", str(copy), "--plots"]) == 0

    for name in ("latency-raw.png", "latency-quantiles.png", "rate.png"):
        picture = (copy / name).read_bytes()
        assert picture.startswith(b"\x89PNG")
        assert int.from_bytes(picture[16:20]) == 1320
    assert not list(copy.glob(".*"))
