"""A store from elsewhere: its text is no formula in CSV, and its links lead `serve` nowhere."""

from __future__ import annotations

import csv
import io
import json
import zipfile

import pandas as pd
import pytest

from reprise.commands.cli import main
from reprise.reports.site.folder_view import load_inside
from reprise.reports.site.server import make_app

pytestmark = pytest.mark.slow

FORMULAS = ["=1+1", "+1", "-1+1", "@SUM(1)", "\t=1", "\r=1", " =1", "a\r=1"]
SECRET = "NOTFORTHEBROWSER"


def write_run(folder, words):
    """Write a run in which each of `words` is key, value, f, node and error, and a fault."""
    folder.mkdir(parents=True)
    events = [
        {"process": process, "type": kind, "f": word, "value": [word, -5], "node": word}
        | {"error": word, "time_ns": 1_000}
        for word in words
        for process, kind in ((0, "invoke"), (0, "fail"), (-1, "info"), (-1, "info"))
    ]
    (folder / "history.jsonl").write_text("".join(json.dumps(event) + "\n" for event in events))
    (folder / "scenario.toml").write_text(f"workload = {json.dumps(words[0])}")
    results = {"valid": True, "workload": words[0], "model": words[0], "counts": {words[0]: 1}}
    (folder / "results.json").write_text(json.dumps(results))
    return folder


def test_no_cell_of_a_csv_is_a_formula(tmp_path):
    """Negative numbers stay numbers, and Parquet stays exact."""
    run = write_run(tmp_path / "run", FORMULAS)

    for kind in ("csv", "parquet"):
        assert main(["export", str(run), "--to", kind]) == 0

    cells = set()
    for path in (run / "frames").glob("*.csv"):
        with path.open(newline="") as file:
            cells |= {cell for row in csv.reader(file) for cell in row}
    assert {cell for cell in cells if cell.lstrip().startswith(tuple("=+-@"))} == {"-5"}
    assert "'=1+1" in cells
    assert list(pd.read_parquet(run / "frames" / "operations.parquet")["key"]) == FORMULAS


def test_no_page_reads_through_a_link_that_leaves_the_store(tmp_path):
    """Links to files and to folders, of runs, checks and nights; ``latest`` keeps working."""
    outside, store = write_run(tmp_path / "outside" / "t", [SECRET]), tmp_path / "store"
    write_run(store / "own" / "t", ["own"])
    (store / "latest").symlink_to("own/t")
    names = ["history.jsonl", "scenario.toml", "results.json"]
    for name in names:
        (write_run(store / name / "t", ["own"]) / name).unlink()
        (store / name / "t" / name).symlink_to(outside / name)
    (store / "scenario.toml" / "t" / "results.json").unlink()
    for folder in ("check/t", "nights/file/t", "names/t"):
        (store / folder).mkdir(parents=True)
    for folder in ("check/t", "nights/file/t"):
        (store / folder / "results.json").symlink_to(outside / "results.json")
    (store / "nights" / "folder").symlink_to(outside.parent)
    (store / "own" / "t" / "nodes").symlink_to(outside)
    named = {"valid": True, "file": str(store / "own" / "t" / "nodes" / "history.jsonl")}
    (store / "names" / "t" / "results.json").write_text(json.dumps(named))
    client = make_app(store).test_client()

    def content(address):
        with client.get(address) as answer:
            assert answer.status_code != 500, address
            if answer.mimetype != "application/zip":
                return answer.data
            with zipfile.ZipFile(io.BytesIO(answer.data)) as packed:
                return b"".join(packed.read(name) for name in packed.namelist())

    for run in (*names, "own", "check", "names", "nights/file", "nights/folder"):
        pages = ["/", f"/folder/{run}/t", f"/zip/{run}/t", f"/compare?run=latest&run={run}/t"]
        for address in (*pages, *(f"/files/{run}/t/{name}" for name in names)):
            assert SECRET.encode() not in content(address), address
    assert b"leaves the store" in content("/picture/history.jsonl/t/rate.png")
    assert b"own" in content("/files/latest/scenario.toml")
    assert b"own fail" in content("/compare?run=latest&run=own/t")


def test_a_check_is_served_with_the_history_that_it_names(tmp_path):
    """The user's file lies outside the store, and no link leads there."""
    file = write_run(tmp_path / "mine", ["own"]) / "history.jsonl"
    folder = tmp_path / "store" / "check" / "t"
    folder.mkdir(parents=True)
    results = {"valid": True, "file": str(file), "format": "jsonl"}
    (folder / "results.json").write_text(json.dumps(results))

    assert load_inside(tmp_path / "store", folder).history
